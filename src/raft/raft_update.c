/* raft_update.c - the basic actions of the event handlers: sending a message, saving entries and
 * committing them.  The core does no I/O, so each action only changes the state in memory and
 * records a request in the update that raft_handle returns. */
#include <raft/raft_update.h>

#include <base/panic.h>
#include <raft/members.h>
#include <raft/raft_state.h>
#include <raft/raft_terms.h>
#include <raft/snapshot.h>

void raft_emit(struct raft *r, uint32_t what, uint64_t a, uint64_t b, uint64_t c, uint64_t d)
{
    if (r->config.trace != NULL)
        r->config.trace(r->config.trace_arg, what, (const uint64_t[4]){ a, b, c, d });
}

struct raft_msg *raft_message(struct raft *r, enum raft_msg_type type, raft_id to)
{
    struct raft_update *update = r->update;
    ASSERT(update->n_msgs < RAFT_OUTBOX_MAX);
    struct raft_msg *msg = &update->msgs[update->n_msgs++];
    *msg = (struct raft_msg){ .type = type,
                              .from = r->config.self,
                              .incarnation = r->config.incarnation,
                              .to = to,
                              .term = r->term };
    return msg;
}

void raft_save_entries(struct raft *r, raft_index first, uint32_t skip, uint32_t n)
{
    ASSERT(!(r->update->what & RAFT_SAVE_ENTRIES));
    ASSERT(n > 0 && first > r->commit && first <= r->log.last + 1);
    if (first <= r->log.last) {
        raft_emit(r, RAFT_TRACE_TRUNCATE, first, r->log.last, r->term, 0);
        terms_truncate(&r->log, first);
        members_truncate(r, first);
    }
    r->update->what |= RAFT_SAVE_ENTRIES;
    r->update->save.first = first;
    r->update->save.skip = skip;
    r->update->save.n = n;
}

void raft_log_append(struct raft *r, raft_term term, uint64_t count)
{
    if (!terms_append(&r->log, term, count))
        return;
    raft_emit(r, RAFT_TRACE_TERMS_DROPPED, r->log.base, 0, 0, 0);
    snapshot_if_needed_all(r);
}

void raft_commit_to(struct raft *r, raft_index commit)
{
    if (commit <= r->commit)
        return;
    ASSERT(commit <= r->log.last);
    raft_emit(r, RAFT_TRACE_COMMIT, r->commit, commit, r->term, 0);
    r->commit = commit;
    members_committed(r);
}
