/* read_index.c - linearizable reads without a log entry (ReadIndex, thesis 6.4).
 *
 * When a read arrives, the leader notes its commit index, and sends a round of heartbeats with a
 * new round number.  Once a majority has echoed that number or a higher one, the leader knows that
 * it was still the leader after the read arrived.  So the noted index covers every write that was
 * committed before the read arrived.  A read at a follower often needs no round
 * (raft_read_index_for).
 *
 * The configuration may change during a read.  The majority is then counted again, in the new
 * configuration.  docs/internals/RAFT.md, "Reads", proves that this is safe. */
#include <raft/read_index.h>

#include <base/panic.h>
#include <raft/heartbeat.h>
#include <raft/members.h>
#include <raft/raft_state.h>
#include <raft/raft_terms.h>

static struct pending_read *read_at(struct raft *r, uint32_t i)
{
    return &r->reads[(r->reads_head + i) % RAFT_READS_MAX];
}

static void finish_oldest(struct raft *r, bool ok)
{
    const struct pending_read *read = read_at(r, 0);
    ASSERT(r->update->n_reads < RAFT_READS_MAX);
    r->update->reads[r->update->n_reads++] =
        (struct raft_read){ .tag = read->tag, .index = ok ? read->index : 0, .ok = ok };
    r->reads_head = (r->reads_head + 1) % RAFT_READS_MAX;
    r->n_reads--;
}

/* "If the leader has not yet marked an entry from its current term committed, it waits until it has
 * done so" (thesis 6.4).  Until then, its commit index may lack writes that an earlier leader has
 * acknowledged. */
bool has_committed_in_term(const struct raft *r)
{
    return terms_at(&r->log, r->commit) == r->term;
}

void read_release(struct raft *r)
{
    if (r->n_reads == 0)
        return;
    uint64_t rounds[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        rounds[i] = i == r->self ? r->round : r->progress[i].round;
    uint64_t echoed = members_quorum_value(r, rounds);
    while (r->n_reads > 0 && read_at(r, 0)->round != 0 && read_at(r, 0)->round <= echoed)
        finish_oldest(r, true);
}

/* Sends heartbeats with a new round number.  A reply to an earlier round cannot confirm a new read,
 * because the follower may have sent that reply before the read arrived. */
static void begin_round(struct raft *r)
{
    r->round++;
    heartbeat_all(r, r->witness.is_needed);
}

enum raft_status on_read(struct raft *r, uint64_t tag)
{
    if (r->role != RAFT_LEADER)
        return RAFT_NOT_LEADER;
    if (r->n_reads == RAFT_READS_MAX)
        return RAFT_BUSY;
    struct pending_read *read = read_at(r, r->n_reads);
    r->n_reads++;
    *read = (struct pending_read){ .tag = tag };
    if (!has_committed_in_term(r))
        return RAFT_OK;
    begin_round(r);
    read->index = r->commit;
    read->round = r->round;
    read_release(r);
    return RAFT_OK;
}

/* Starts all reads that have been waiting for the leader to commit an entry of its term, with one
 * shared round of heartbeats. */
void read_on_commit(struct raft *r)
{
    if (r->n_reads == 0 || read_at(r, r->n_reads - 1)->round != 0)
        return;
    begin_round(r);
    for (uint32_t i = 0; i < r->n_reads; i++) {
        struct pending_read *read = read_at(r, i);
        if (read->round != 0)
            continue;
        read->index = r->commit;
        read->round = r->round;
    }
    read_release(r);
}

/* A question in this leader's term shows what the echo of a heartbeat shows: its sender had voted
 * in no later term when the read began.  Neither has this server.  If the two are a majority, no
 * round is needed.
 *
 * The question may have been delayed for any time.  So it says nothing about reads that began
 * later, nor about the lease or the contact with a majority, and it changes no state. */
raft_index raft_read_index_for(const struct raft *r, struct raft_question question)
{
    if (r->role != RAFT_LEADER || question.term != r->term || !has_committed_in_term(r))
        return 0;
    if (members_have_other_incarnation(&r->members, question.from, question.incarnation))
        return 0;
    uint64_t confirms[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        confirms[i] = i == r->self || r->members.at[i].id == question.from;
    return members_quorum_value(r, confirms) > 0 ? r->commit : 0;
}

void read_fail_all(struct raft *r)
{
    while (r->n_reads > 0)
        finish_oldest(r, false);
}
