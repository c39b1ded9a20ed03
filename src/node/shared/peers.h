/* peers.h - the table of other nodes: the members, and non-members that were recently in contact.
 * It holds their addresses, and what each module remembers about each of them.
 *
 * A peer is added when a configuration lists it, or when its first message arrives.  A member,
 * whether voter or learner, is never evicted from the table.
 *
 * A non-member may have been removed from the cluster, or may be in a configuration that has not
 * reached this node yet.  peers_expire drops a non-member after 60 seconds without contact. */
#ifndef NODE_SHARED_PEERS_H
#define NODE_SHARED_PEERS_H

#include <base/err.h>
#include <base/limits.h>
#include <node/shared/clock_majority.h>
#include <node/shared/node_private.h>
#include <peer/peer.h>
#include <raft/raft.h>
#include <wire/configuration.h>
#include <wire/frame/frame.h>
#include <wire/member_report.h>

/* A ring buffer of the last few measurements of one latency.  Unused slots are 0. */
enum { TIMINGS = 5 };
struct timings {
    uint32_t us[TIMINGS], next;
};

struct peer {
    raft_id id;
    char raft_addr[ADDRESS_MAX + 1];
    /* The highest cluster version that the peer's program supports, or 0 before any contact. */
    uint16_t cluster_version;
    /* True if the applied configuration, or a later one in the log, lists the peer. */
    bool member;
    bool witness; /* True if the configuration lists the peer as a witness. */
    /* True if the peer is presumed down.  The flag is set when the connection for bulk data to the
     * peer fails, or when the peer was the leader and its heartbeats stop.  Any message from the
     * peer clears the flag. */
    bool silent;
    /* As the leader of `refused_term`, the peer gets no forwarded request before this time. */
    uint64_t forward_after_ms;
    raft_term refused_term;
    uint64_t last_contact_ms; /* The time of the peer's last message, or 0 if none has arrived. */
    /* The latest of three times: when the peer was added, when it last sent a message, and when it
     * ceased to be a member.  A peer that is not a member is forgotten some time after
     * `last_ms`. */
    uint64_t last_ms;
    uint64_t error_logged_ms; /* When an error about this peer was last logged (peers_may_log). */
    /* When the peer last answered that this node was removed or replaced, or 0 if it never did. */
    uint64_t refused_ms;
    /* What that answer said: the cause of the removal, and how many voters the cluster has.  The
     * number is 0 unless the peer is one of them, and has reported a removal. */
    enum removal refused_cause;
    uint32_t refused_voters;
    /* The checksum of the address at which this node has found the peer by itself, or 0. */
    uint64_t contact_checksum;
    /* When this node last asked the peer again, to see whether the answer is still "removed" or
     * "replaced". */
    uint64_t refusal_rechecked_ms;
    /* The first and the last time in the peer's latest series of refusals as a duplicate. */
    uint64_t duplicate_since_ms, duplicate_ms;

    /* True if the peer has notified this node directly that the peer has a new address.  From then
     * on, addresses in the replicated state no longer overwrite `raft_addr`. */
    bool moved;
    /* For detecting duplicate requests (peers_is_duplicate).  The upper 32 bits of a request id
     * identify one process of the peer, and change when the peer restarts.  The lower 32 bits count
     * up. The array has the highest id received from each recent process. */
    uint64_t last_requests[8];
    uint32_t
        n_processes; /* How many elements were ever added to the ring buffer `last_requests`. */

    /* If outbox.c could send the peer only some of the entries of the last append, this is the
     * index of the last entry that it sent.  Otherwise it is 0. */
    raft_index resend_after;
    /* The checksum of the last snapshot that arrived damaged from the peer, or 0.  The next
     * snapshot request includes this checksum, so that the peer creates a new snapshot instead of
     * resending the damaged one. */
    uint64_t damaged_snapshot;
    /* No new snapshot is created for the peer before this time (follower_transfers.c). */
    uint64_t next_snapshot_ms;
    const char *snapshot_refusal; /* Why its last request for a snapshot was refused, or NULL. */

    /* The members compare digests of their data (digest_check.c).  These fields hold this peer's
     * answer in the current comparison, and what was done about it. */
    struct {
        bool answered;
        enum digest_status answer;
        uint64_t digest;
        bool notified; /* True if the peer was sent the result of the comparison. */
        bool logged;   /* True once this node has logged that the peer's data differs. */
        /* True if the peer has confirmed the digest that the leader announced, by reporting the
         * same one.  If a majority of the voters (not counting witnesses) confirms, a follower
         * whose own digest differs concludes that its own data is wrong. */
        bool confirms;
    } digest;

    /* The peer's last status report.  `report.pause_ms` is how long the peer expects to stall on
     * disk reads, and this node waits that much longer for the peer.  A failed connection resets
     * `report.pause_ms` to 0, because the peer is then lost, not merely stalled. */
    struct member_report report;
    uint64_t report_ms; /* When `report` arrived. */
    uint64_t report_valid_until_ms;
    /* Set when an operator names the peer as the target of a leadership transfer: the term in which
     * the peer will lead.  0 if there has been no such transfer.  Status reports carry the value to
     * the peer.  During that term, the peer does not hand the leadership on to a voter with a
     * higher --leader-priority. */
    raft_term chosen_leader_term;

    /* This node's measurements of the peer, such as the round-trip time.  They come from the peer's
     * replies to this node's status reports (health_reports.c). */
    struct {
        uint64_t sent_us; /* When the last report was sent. */
        /* When this node sent the latest status report that the peer has answered. */
        uint64_t answered_us;
        uint64_t unanswered;
        /* The measurements below are outdated from this time on. */
        uint64_t valid_until_ms;
        struct timings trips;
        uint32_t round_trip_us; /* The shortest recent round trip, from `trips`. */
        int64_t clock_ahead_ms;
        struct clock_bounds clock; /* Set by cluster_clock.c. */
    } probe;

    /* The leader's record of whether the peer keeps up with the log (member_health.c).  It is valid
     * only in the Raft term `term`.
     *
     * The leader tests the peer in rounds.  The current round began at the time `round_ms`.  To
     * keep up, the peer must store the entries up to `round_index` before the round times out. */
    struct health_record {
        raft_term term;
        raft_index round_index;
        uint64_t round_ms, check_ms;
        /* True if the current round has timed out. */
        bool is_late;
        /* True if the peer finished the previous round in time, and the current round has not timed
         * out. */
        bool keeps_up;
        enum health verdict; /* The peer's health at the last check. */
        uint64_t verdict_ms; /* When `verdict` last changed. */
        /* How long the peer has been down without a break.  Down means that `verdict` is
         * HEALTH_DOWN, and that no member hears from the peer.  Time in which this leader was
         * stalled or cut off does not count. */
        uint64_t down_ms;
        uint64_t checked_ms; /* When `down_ms` was last updated. */
    } health;
};

/* The interval at which nodes send status reports, and at which a non-voter looks for the
 * leader. */
enum { REPORT_MS = 1000 };

/* A peer that keeps refusing this node's messages repeats its refusal at least once in this
 * interval.  So a refusal that is older than this interval no longer counts. */
enum { REFUSAL_VALID_MS = 10 * 1000 };

/* The peer table has capacity for MEMBERS_MAX members, plus the same number of former members and
 * unknown nodes. */
enum { PEERS_MAX = 2 * MEMBERS_MAX };

/* Returns NULL if the peer is unknown, or if `id` is this node. */
struct peer *peers_find(const struct node *node, raft_id id);
/* Returns the peer, and adds it with `raft_addr` if it is unknown.  If the table is full, evicts
 * the non-member that has been silent for longest.  Returns NULL if no peer can be evicted. */
struct peer *peers_add(struct node *node, raft_id id, const char *raft_addr);
void peers_set_address(struct node *node, struct peer *peer, const char *raft_addr);
/* `raft_addr` is the sender address that the peer has written into a message.  If it differs from
 * `peer->raft_addr`, this function adopts the new address, logs the change, and sets
 * `peer->moved`. */
void peers_note_address(struct node *node, struct peer *peer, const char *raft_addr);
/* Drops non-members that have been silent for a minute, and updates the members' addresses from the
 * applied state. */
void peers_expire(struct node *node, uint64_t now_ms);

/* Returns true if the frame must not be sent or accepted, because this node is fenced
 * (identity/split.h).  Only status reports then pass. */
bool peers_is_frame_fenced(const struct node *node, const struct frame *frame);
/* Encodes the frame, and queues it for the peer `to` on `lane`.  If this node is fenced, most
 * frames are dropped instead (peers_is_frame_fenced). */
void peers_send(struct node *node, raft_id to, enum lane lane, const struct frame *frame);
/* Returns the state of the connections to and from a peer, or zeros if the peer is unknown. */
struct link_status peers_link_status(const struct node *node, raft_id id);
/* Sends an empty message, only to make the peer check this node's identity.  The peer objects if it
 * knows that this node was removed or replaced. */
void peers_greet(struct node *node, raft_id to);
void peers_greet_all(struct node *node);

/* Returns true if there is a leader that answers, and it has not just refused a request. */
bool peers_can_forward(struct node *node);
/* Call when `leader` refuses a request that was forwarded for `term`, with ERR_NO_LEADER or
 * ERR_SHUTTING_DOWN.  This node follows that leader until its election timeout, so without a pause
 * the request would bounce between the two as fast as the network allows. */
void peers_pause_forwarding(struct node *node, raft_id leader, raft_term term, enum err err);

/* Records the id of a request from the peer.  Returns true if that request has arrived before, in
 * which case it must not be carried out again. */
bool peers_is_duplicate(struct peer *peer, uint64_t request);
/* Returns true at most once in ten seconds for each peer, to limit the rate of logged errors.
 * `peer` is NULL for a sender that is not in `node->peers`.  All such senders share one limit. */
bool peers_may_log(struct node *node, struct peer *peer);

/* Returns the highest cluster version (see cluster_version.h) supported by the Holdfast release
 * that the member `id` runs, or 0 if that is unknown.  `id` may be this node. */
uint16_t peers_supported_version(const struct node *node, raft_id id);

#endif
