/* follower.c - handles the appends, commits and heartbeats that a follower receives from its
 * leader.
 *
 * This is the "Receiver implementation" of the AppendEntries RPC in the paper's Figure 2.  Unlike
 * in the paper, heartbeats are separate messages.  Their replies say nothing about the log, and so
 * need not wait until entries are on disk. */
#include <raft/follower.h>

#include <base/panic.h>
#include <raft/leader_lease.h>
#include <raft/members.h>
#include <raft/raft_state.h>
#include <raft/raft_terms.h>
#include <raft/raft_update.h>
#include <raft/role.h>
#include <raft/timers.h>
#include <raft/witness.h>

/* Implements "If AppendEntries RPC received from new leader: convert to follower" (paper, Figure 2,
 * Candidates). */
void follow_leader(struct raft *r, raft_id leader)
{
    ASSERT(r->role != RAFT_LEADER);
    if (r->role != RAFT_FOLLOWER)
        become_follower(r, r->term, leader);
    r->leader = leader;
    if (r->promised_until < r->now + r->config.election_min_ms)
        r->promised_until = r->now + r->config.election_min_ms;
    election_timer_reset(r, WAIT_FOR_NETWORK);
}

/* Returns the position in `entries` of the first entry that the log lacks, or msg->append.n if the
 * log has all of them.  Compacted entries count as present, because committed entries are the same
 * on every server (paper §5.4.3). */
static uint32_t first_new(const struct raft *r, const struct raft_msg *msg,
                          const struct raft_entry *entries)
{
    raft_index prev = msg->append.prev;
    uint32_t i = 0;
    if (prev < r->log.base) {
        /* Skip the compacted entries except the last one, `log.base`, whose term is still known and
         * can be compared. */
        raft_index forgotten = r->log.base - prev - 1;
        i = forgotten < msg->append.n ? (uint32_t)forgotten : msg->append.n;
    }
    while (i < msg->append.n && prev + 1 + i <= r->log.last &&
           terms_at(&r->log, prev + 1 + i) == entries[i].term)
        i++;
    return i;
}

/* Returns true if the entry at `index` is committed on this server, and its term is known not to be
 * `term`.
 *
 * Before `log.base`, the exact terms are forgotten, but none exceeds `base_term`.  So for such an
 * entry, the result is true only if `term` is above `base_term`. */
static bool differs(const struct raft *r, raft_index index, raft_term term)
{
    return index <= r->commit &&
           (index < r->log.base ? term > r->log.base_term : terms_at(&r->log, index) != term);
}

raft_index find_contradiction(const struct raft *r, const struct raft_msg *msg,
                              const struct raft_entry *entries)
{
    if (msg->type == RAFT_SNAPSHOT)
        return differs(r, msg->snapshot.base, msg->snapshot.base_term) ? msg->snapshot.base : 0;
    if (msg->type == RAFT_COMMIT)
        return differs(r, msg->commit.index, msg->term) ? msg->commit.index : 0;
    if (msg->type == RAFT_HEARTBEAT) {
        raft_index commit = msg->heartbeat.commit;
        bool conflicts = commit > 0 && differs(r, commit, msg->heartbeat.commit_term);
        return conflicts ? commit : 0;
    }
    raft_index committed = members_known_commit(r);
    if (msg->type != RAFT_APPEND || msg->append.prev > committed)
        return 0;
    if (differs(r, msg->append.prev, msg->append.prev_term))
        return msg->append.prev;
    raft_index first_missing = msg->append.prev + 1 + first_new(r, msg, entries);
    raft_index last_sent = msg->append.prev + msg->append.n;
    bool would_overwrite_committed = first_missing <= last_sent && first_missing <= committed;
    return would_overwrite_committed ? first_missing : 0;
}

/* Implements rule 2 of AppendEntries in the paper's Figure 2: "Reply false if log doesn't contain
 * an entry at prevLogIndex whose term matches prevLogTerm".
 *
 * The reply has a hint on where the leader should retry (§5.3).  That hint is this server's last
 * entry whose index is at most `prev` and whose term is at most `prev_term`.  The two logs cannot
 * agree beyond that entry. */
void append_refuse(struct raft *r, const struct raft_msg *msg)
{
    raft_index conflict = terms_find(&r->log, msg->append.prev, msg->append.prev_term);
    if (conflict > msg->append.prev) {
        /* This server has compacted the entry `prev`, so terms_find has returned `log.base`.  But
         * the leader rejects a hint beyond `prev` as invalid, so cap the hint. */
        conflict = msg->append.prev;
    }
    raft_emit(r, RAFT_TRACE_APPEND_REFUSED, msg->from, msg->append.prev, msg->append.prev_term,
              conflict);
    struct raft_msg *reply = raft_message(r, RAFT_APPEND_REPLY, msg->from);
    reply->append_reply.match = msg->append.prev;
    reply->append_reply.conflict = conflict;
    reply->append_reply.conflict_term = terms_at(&r->log, conflict);
}

static bool prev_matches(const struct raft *r, const struct raft_msg *msg)
{
    raft_index prev = msg->append.prev;
    bool is_prev_term_forgotten = prev < r->log.base;
    if (is_prev_term_forgotten) {
        /* The terms before `log.base` are no longer known.  If all entries up to `log.base` are
         * committed, they match every leader's log anyway.
         *
         * But `log.base` can pass `commit`: after RAFT_TERM_RANGES_MAX different terms, the server
         * forgets the oldest term, although the entries stay on disk (docs/internals/RAFT.md, "The
         * term index").  Then refuse the append, which might replace acknowledged entries. */
        bool are_forgotten_entries_committed = r->log.base <= r->commit;
        return are_forgotten_entries_committed;
    }
    return prev <= r->log.last && terms_at(&r->log, prev) == msg->append.prev_term;
}

/* Implements rules 3 and 4 of AppendEntries in the paper's Figure 2: "If an existing entry
 * conflicts with a new one, delete the existing entry and all that follow it.  Append any new
 * entries not already in the log".
 *
 * A delayed or repeated append whose entries are all present must erase nothing, because this
 * server may have acknowledged later entries. */
static void store(struct raft *r, const struct raft_msg *msg, const struct raft_entry *entries)
{
    uint32_t skip = first_new(r, msg, entries), n = msg->append.n;
    if (skip == n)
        return;
    raft_save_entries(r, msg->append.prev + 1 + skip, skip, n - skip);
    for (uint32_t i = skip; i < n; i++) {
        if (entries[i].kind == RAFT_MEMBERS)
            members_append(r, msg->append.prev + 1 + i, entries[i].members);
    }
    for (uint32_t i = skip; i < n;) {
        uint32_t same = 1;
        while (i + same < n && entries[i + same].term == entries[i].term)
            same++;
        raft_log_append(r, entries[i].term, same);
        i += same;
    }
}

/* Commits up to the entry that a leader has reported as committed, if the local entry at that index
 * has the same term.  That is safe by Log Matching: "if two entries in different logs have the same
 * index and term, then the logs are identical in all preceding entries" (paper §5.3). */
static void commit_reported_entry(struct raft *r)
{
    if (r->leader_commit > r->commit && r->leader_commit <= r->log.last &&
        terms_at(&r->log, r->leader_commit) == r->leader_commit_term)
        raft_commit_to(r, r->leader_commit);
}

/* Commits the log up to the entry `committed`.  If this server still lacks that entry, it does so
 * when the entry arrives. */
static void learn_commit(struct raft *r, struct raft_position committed)
{
    if (committed.index > r->commit) {
        r->leader_commit = committed.index;
        r->leader_commit_term = committed.term;
    }
    commit_reported_entry(r);
}

/* Returns true if `msg` has the first entry of a new cluster, which is not committed yet, and
 * records a disk that this server has lost since it voted.  If this server stored the only copy of
 * that entry, nobody could be elected: it would neither campaign nor vote for an empty log. */
static bool is_for_lost_disk(const struct raft *r, const struct raft_msg *msg,
                             const struct raft_entry *entries)
{
    return members_bootstrapping(r) && msg->append.commit <= r->log.base && msg->append.n > 0 &&
           entries[0].kind == RAFT_MEMBERS &&
           members_have_other_incarnation(entries[0].members, r->config.self,
                                          r->config.incarnation);
}

void on_append(struct raft *r, const struct raft_msg *msg, const struct raft_entry *entries)
{
    follow_leader(r, msg->from);
    if (is_for_lost_disk(r, msg, entries))
        return;
    if (!prev_matches(r, msg)) {
        append_refuse(r, msg);
        return;
    }
    store(r, msg, entries);
    raft_index last_new = msg->append.prev + msg->append.n;
    /* Rule 5 of AppendEntries in the paper's Figure 2: "set commitIndex = min(leaderCommit, index
     * of last new entry)".  Local entries after `last_new` may be left over from another leader, so
     * they must not be committed. */
    raft_commit_to(r, msg->append.commit < last_new ? msg->append.commit : last_new);
    commit_reported_entry(r);
    struct raft_msg *reply = raft_message(r, RAFT_APPEND_REPLY, msg->from);
    reply->append_reply.ok = true;
    reply->append_reply.match = last_new;
}

void on_commit(struct raft *r, const struct raft_msg *msg)
{
    follow_leader(r, msg->from);
    learn_commit(r, (struct raft_position){ msg->commit.index, msg->term });
}

void on_heartbeat(struct raft *r, const struct raft_msg *msg)
{
    follow_leader(r, msg->from);
    r->fewer_copies = msg->heartbeat.fewer_copies;
    r->bypassed = msg->heartbeat.bypassed;
    if (r->config.witness)
        witness_on_heartbeat(r, msg);
    learn_commit(r, (struct raft_position){ msg->heartbeat.commit, msg->heartbeat.commit_term });
    struct raft_msg *reply = raft_message(r, RAFT_HEARTBEAT_REPLY, msg->from);
    reply->heartbeat_reply.round = msg->heartbeat.round;
    lease_promise(r, msg, reply);
}
