/* read_index.c - linearizable reads without a log entry: ReadIndex, thesis 6.4.
 *
 * A read gets the current commit index and a round.  Rounds travel in heartbeats.  When a majority
 * has echoed a round at least as high, this server was still the leader after the read arrived, so
 * no other leader had committed an entry by then that the index misses.
 *
 * The majority is one of the configuration in use when the round is counted, even if another was
 * in use when the read arrived (B34).  Why that is safe: let C be that configuration, and L
 * another leader, elected in a later term before the read arrived, under the configuration C'.  If
 * C and C' are the same or neighbours, the majority that elected L and the one that echoed share a
 * server, and it cannot have echoed in the older term.  They cannot be further apart, because a
 * configuration is appended only when the one before is committed.  If C' were ahead, a successor
 * of C was committed in a later term than this one, before the read arrived, by a majority of C:
 * it shares a server with the majority that echoed.  If C were ahead, a successor of C' was
 * committed in this term or before, and L lacks it: that contradicts Leader Completeness. */
#include "raft_state.h"
#include "raft_terms.h"

#include <holdfast/panic.h>
#include <holdfast/raft.h>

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

/* "If the leader has not yet marked an entry from its current term committed, it waits until it
 * has done so": before, its commit index may be behind what an earlier leader has answered. */
bool read_knows_commit(const struct raft *r)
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
    uint64_t echoed = members_reached(r, rounds);
    while (r->n_reads > 0 && read_at(r, 0)->round != 0 && read_at(r, 0)->round <= echoed)
        finish_oldest(r, true);
}

/* A new round: an echo of a heartbeat sent before the read arrived proves nothing. */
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
    struct pending_read *read = read_at(r, r->n_reads++);
    *read = (struct pending_read){ .tag = tag };
    if (!read_knows_commit(r))
        return RAFT_OK;
    begin_round(r);
    read->index = r->commit;
    read->round = r->round;
    read_release(r);
    return RAFT_OK;
}

/* The first commit of this term: waiting reads get their index and round now. */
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

void read_fail_all(struct raft *r)
{
    while (r->n_reads > 0)
        finish_oldest(r, false);
}
