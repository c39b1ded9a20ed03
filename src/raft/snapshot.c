/* snapshot.c - log compaction, and snapshots for followers whose next entry is compacted (§7;
 * thesis chapter 5).
 *
 * The core never sees a snapshot.  A leader offers one; the follower's driver fetches it and
 * reports when it is complete.  So lost, repeated or late chunks do not matter here, and appends,
 * votes and elections continue meanwhile (B57). */
#include "progress.h"
#include "raft_state.h"
#include "raft_terms.h"

#include <holdfast/panic.h>
#include <holdfast/raft.h>

/* ---- compaction */

/* "once a server completes writing a snapshot, it may delete all log entries up through the last
 * included index", §7.  Only committed ones: a snapshot holds no others.  Term and index of the
 * last one are kept for the consistency check of the next append, and for elections (B58). */
enum raft_status on_compacted(struct raft *r, raft_index last)
{
    if (last > r->commit)
        return RAFT_INVALID;
    if (last <= r->log.base)
        return RAFT_OK;
    raft_emit(r, RAFT_TRACE_COMPACTED, r->log.base, last, 0, 0);
    terms_compact(&r->log, last);
    if (r->role == RAFT_LEADER) {
        snapshot_if_needed_all(r);
        for (uint32_t i = 0; i < r->n_slots; i++) {
            if (r->progress[i].state == PROGRESS_SNAPSHOT)
                replicate_to(r, i);
        }
    }
    return RAFT_OK;
}

/* ---- a leader */

/* "the leader must occasionally send snapshots to followers that lag behind", §7: when it "has
 * already discarded the next log entry that it needs to send".  An append needs the term of the
 * entry before its first; of base itself it is known, so next may be base + 1 and no less (B52). */
void snapshot_if_needed(struct raft *r, uint32_t slot)
{
    struct progress *p = &r->progress[slot];
    raft_index first_index = r->log.base + 1;
    if (slot == r->self || slot_is_witness(r, slot) || p->state == PROGRESS_SNAPSHOT ||
        p->next >= first_index)
        return;
    progress_become_snapshot(p);
    raft_emit(r, RAFT_TRACE_SNAPSHOT, r->slot_id[slot], r->log.base, 0, 0);
}

void snapshot_if_needed_all(struct raft *r)
{
    if (r->role != RAFT_LEADER)
        return;
    for (uint32_t i = 0; i < r->n_slots; i++)
        snapshot_if_needed(r, i);
}

/* A term index that has dropped terms may begin after the commit index: then no snapshot reaches
 * its base yet. */
void snapshot_offer(struct raft *r, uint32_t slot)
{
    r->progress[slot].probe_sent = true;
    if (r->log.base > r->commit)
        return;
    struct raft_msg *msg = raft_message(r, RAFT_SNAPSHOT, r->slot_id[slot]);
    msg->snapshot.base = r->log.base;
    msg->snapshot.base_term = r->log.base_term;
}

/* ---- a follower */

/* A snapshot offer.  It may be outdated: the missing entries may have arrived since.  What is
 * committed here is in the leader's log (§5.4.3); if the entry at base is the leader's, everything
 * up to it is (Log Matching, §5.3).  Nothing is known of later entries. */
void on_snapshot(struct raft *r, const struct raft_msg *msg)
{
    raft_index base = msg->snapshot.base;
    follow(r, msg->from);
    bool have = base <= r->commit || terms_at(&r->log, base) == msg->snapshot.base_term;
    if (!have) {
        r->update->what |= RAFT_FETCH;
        return;
    }
    struct raft_msg *reply = raft_message(r, RAFT_APPEND_REPLY, msg->from);
    reply->append_reply.ok = true;
    reply->append_reply.match = base > r->commit ? base : r->commit;
}

/* ---- installing one */

/* A leader has every committed entry.  A snapshot up to the commit index or less brings nothing
 * new, and installing it would undo committed entries (B51).  A snapshot of a later term was not
 * offered by any leader known here.  A log whose terms at `last` are forgotten cannot be compared:
 * it may hold entries after `last` that this server has acknowledged.
 *
 * A server without a state needs any snapshot that its log continues from, or that is beyond its
 * log.  It has followed no leader, so its term may be behind. */
static bool is_installable(const struct raft *r, raft_index last, raft_term last_term)
{
    if (r->stateless)
        return last <= RAFT_NUMBER_MAX && last_term > 0 && last_term <= RAFT_NUMBER_MAX &&
               (last > r->log.base || (last == r->log.base && last_term == r->log.base_term));
    return r->role != RAFT_LEADER && last > r->commit && last <= RAFT_NUMBER_MAX && last_term > 0 &&
           last_term <= r->term && last >= r->log.base;
}

/* §7, InstallSnapshot RPC, Receiver implementation, 6: "If existing log entry has same index and
 * term as snapshot's last included entry, retain log entries following it and reply"; 7: "Discard
 * the entire log".  The discarded entries were never committed: they followed an entry at whose
 * index another one is committed.
 *
 * Term and vote never go back (B3, B4).  As a rule the role stays: a candidate's request named
 * a log that has been replaced, but if that elects it, then no snapshot of an entry committed in an
 * earlier term can have been new to it. */
enum raft_status on_installed(struct raft *r, raft_index last, raft_term last_term,
                              const struct raft_members *members)
{
    ASSERT(members != NULL && members_are_valid(members));
    if (!is_installable(r, last, last_term))
        return RAFT_INVALID;
    if (last_term > r->term)
        become_follower(r, last_term, 0);
    r->stateless = false;
    bool keep = last <= r->log.last && terms_at(&r->log, last) == last_term;
    raft_emit(r, RAFT_TRACE_INSTALLED, last, last_term, keep, 0);
    if (keep)
        terms_compact(&r->log, last);
    else
        terms_reset(&r->log, last, last_term);
    if (last > r->commit)
        r->commit = last;
    r->update->what |= RAFT_SAVE_BASE;
    r->update->save.base = last;
    r->update->save.base_term = last_term;
    r->update->save.keep = keep;
    members_install(r, last, members, keep);
    if (r->role != RAFT_FOLLOWER && !may_campaign(r)) /* it is no longer a voter */
        become_follower(r, r->term, 0);
    if (r->leader != 0) {
        struct raft_msg *reply = raft_message(r, RAFT_APPEND_REPLY, r->leader);
        reply->append_reply.ok = true;
        reply->append_reply.match = last;
    }
    return RAFT_OK;
}
