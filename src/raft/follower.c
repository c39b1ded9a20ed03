/* follower.c - what a follower does with its leader's appends and heartbeats: Figure 2,
 * AppendEntries RPC, Receiver implementation. */
#include "raft_state.h"
#include "raft_terms.h"

#include <holdfast/panic.h>
#include <holdfast/raft.h>

/* "If AppendEntries RPC received from new leader: convert to follower", Figure 2, Candidates. */
void follow(struct raft *r, raft_id leader)
{
    ASSERT(r->role != RAFT_LEADER);
    if (r->role != RAFT_FOLLOWER)
        become_follower(r, r->term, leader);
    r->leader = leader;
    if (r->promised_until < r->now + r->config.election_min_ms)
        r->promised_until = r->now + r->config.election_min_ms;
    election_timer_reset(r, WAIT_FOR_NETWORK);
}

/* The offset of the first entry in the message that the log does not hold; n: it holds all.
 * Entries before the base of the term index count as equal: they are committed, and so the same
 * everywhere (§5.4.3). */
static uint32_t first_new(const struct raft *r, const struct raft_msg *msg,
                          const struct raft_entry *entries)
{
    raft_index prev = msg->append.prev;
    uint32_t i = 0;
    if (prev < r->log.base) {
        raft_index forgotten = r->log.base - prev - 1; /* the term of base itself is known */
        i = forgotten < msg->append.n ? (uint32_t)forgotten : msg->append.n;
    }
    while (i < msg->append.n && prev + 1 + i <= r->log.last &&
           terms_at(&r->log, prev + 1 + i) == entries[i].term)
        i++;
    return i;
}

/* The entry at `index` is committed here with another term than the leader's.  Of a compacted
 * entry it is only known that its term is at most the base's. */
static bool differs(const struct raft *r, raft_index index, raft_term term)
{
    return index <= r->commit &&
           (index < r->log.base ? term > r->log.base_term : terms_at(&r->log, index) != term);
}

raft_index contradiction(const struct raft *r, const struct raft_msg *msg,
                         const struct raft_entry *entries)
{
    if (msg->type == RAFT_SNAPSHOT)
        return differs(r, msg->snapshot.base, msg->snapshot.base_term) ? msg->snapshot.base : 0;
    if (msg->type == RAFT_HEARTBEAT)
        return msg->heartbeat.commit > 0 &&
                       differs(r, msg->heartbeat.commit, msg->heartbeat.commit_term)
                   ? msg->heartbeat.commit
                   : 0;
    raft_index settled = members_known_commit(r);
    if (msg->type != RAFT_APPEND || msg->append.prev > settled)
        return 0;
    if (differs(r, msg->append.prev, msg->append.prev_term))
        return msg->append.prev;
    raft_index first = msg->append.prev + 1 + first_new(r, msg, entries);
    return first <= msg->append.prev + msg->append.n && first <= settled ? first : 0;
}

/* Figure 2, 2: "Reply false if log doesn't contain an entry at prevLogIndex whose term matches
 * prevLogTerm".  The hint of §5.3: the logs can agree at most up to the last entry here that is
 * not after prev and not of a later term than the leader's there. */
void append_refuse(struct raft *r, const struct raft_msg *msg)
{
    raft_index conflict = terms_find(&r->log, msg->append.prev, msg->append.prev_term);
    if (conflict > msg->append.prev)
        conflict = msg->append.prev; /* the term index no longer knows the terms before its base */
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
    /* Committed entries match, compacted ones too.  Uncommitted entries whose term the term index
     * has forgotten (after thousands of terms without a commit) cannot be compared, so they are not
     * overwritten. */
    if (prev < r->log.base)
        return r->log.base <= r->commit;
    return prev <= r->log.last && terms_at(&r->log, prev) == msg->append.prev_term;
}

/* Figure 2, 3 and 4: "If an existing entry conflicts with a new one, delete the existing entry
 * and all that follow it.  Append any new entries not already in the log".  An old or repeated
 * append whose entries are all here must erase nothing: later ones may have been acknowledged. */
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

/* If the entry here has the same term, then by Log Matching (§5.3: "if two entries in different
 * logs have the same index and term, then the logs are identical in all preceding entries")
 * everything up to it is what was committed. */
static void commit_from_heartbeat(struct raft *r)
{
    if (r->leader_commit > r->commit && r->leader_commit <= r->log.last &&
        terms_at(&r->log, r->leader_commit) == r->leader_commit_term)
        raft_commit_to(r, r->leader_commit);
}

void on_append(struct raft *r, const struct raft_msg *msg, const struct raft_entry *entries)
{
    follow(r, msg->from);
    if (!prev_matches(r, msg)) {
        append_refuse(r, msg);
        return;
    }
    store(r, msg, entries);
    raft_index last_new = msg->append.prev + msg->append.n;
    /* 5: "set commitIndex = min(leaderCommit, index of last new entry)": entries after it may still
     * be another leader's. */
    raft_commit_to(r, msg->append.commit < last_new ? msg->append.commit : last_new);
    commit_from_heartbeat(r);
    struct raft_msg *reply = raft_message(r, RAFT_APPEND_REPLY, msg->from);
    reply->append_reply.ok = true;
    reply->append_reply.match = last_new;
}

/* The leader has committed the entry (commit, commit_term).  A follower that missed the append
 * with this commit index catches up here, and one that still lacks the entries when they arrive. */
void on_heartbeat(struct raft *r, const struct raft_msg *msg)
{
    follow(r, msg->from);
    r->fewer_copies = msg->heartbeat.fewer_copies;
    r->bypassed = msg->heartbeat.bypassed;
    if (r->config.witness)
        witness_on_heartbeat(r, msg);
    if (msg->heartbeat.commit > r->commit) {
        r->leader_commit = msg->heartbeat.commit;
        r->leader_commit_term = msg->heartbeat.commit_term;
    }
    commit_from_heartbeat(r);
    struct raft_msg *reply = raft_message(r, RAFT_HEARTBEAT_REPLY, msg->from);
    reply->heartbeat_reply.round = msg->heartbeat.round;
    lease_promise(r, msg, reply);
}
