/* peers.h - the table of other nodes: the members, and non-members that were recently in contact.
 * It holds their addresses, and what each module remembers about each of them.
 *
 * A peer is added when a configuration lists it, or when its first message arrives.  For example:
 *
 *   id  member  last_ms
 *   A   yes     -         a voter or learner, which is never evicted
 *   B   no      10 s ago  was removed, or is in a configuration that has not arrived here yet
 *   C   no      60 s ago  is dropped by the next peers_expire */
#ifndef NODE_PEERS_H
#define NODE_PEERS_H

#include "node_private.h"

#include <holdfast/frame.h>
#include <holdfast/limits.h>
#include <holdfast/member_report.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>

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
    bool witness; /* True if the configuration lists the peer as a voter without data. */
    /* True if the peer is presumed down: nothing has arrived from it since its bulk connection
     * failed, or since it stopped sending heartbeats as leader. */
    bool silent;
    /* True if small messages reach the peer, but large ones do not (blocked_links.c). */
    bool is_blocked;
    uint64_t last_contact_ms; /* The time of the peer's last message, or 0 if none has arrived. */
    /* When the peer was added, sent a message, or ceased to be a member, whichever was last.  A
     * non-member is dropped some time after that. */
    uint64_t last_ms;
    uint64_t refusal_logged_ms; /* When an error about this peer was last logged (peers_may_log). */
    /* When the peer last answered that this node was removed or replaced, or 0 if it never did. */
    uint64_t refused_ms;
    /* When this node last contacted the peer, to learn whether the peer still refuses it. */
    uint64_t greeted_ms;

    /* True if the peer has contacted this node with a new address.  `raft_addr` is then no longer
     * taken from the log. */
    bool moved;
    /* The highest request id from each of the peer's last few processes, to detect duplicates.  The
     * array is a ring, and `n_runs` counts all processes seen. */
    uint64_t last_requests[8];
    uint32_t n_runs;

    /* If outbox.c has sent only part of the last append to the peer, this is the last index that it
     * sent.  Otherwise 0. */
    raft_index truncated_at;
    /* The checksum of the last snapshot that arrived damaged from the peer, or 0.  The next request
     * names it, so that the peer creates a new snapshot. */
    uint64_t damaged_snapshot;
    /* No new snapshot is created for the peer before this time (snapshot_send.c). */
    uint64_t next_snapshot_ms;

    /* On the leader, how quickly the peer acknowledges entries (follower_pacing.c). */
    struct {
        raft_index timed;   /* The entry whose acknowledgement is being timed, or 0. */
        uint64_t since_us;  /* When the entry `timed` was sent. */
        uint64_t ack_us;    /* The average time until an acknowledgement, or 0 if unknown. */
        uint32_t linger_ms; /* How long the transport may delay entries for the peer. */
    } pace;

    /* The peer's part in the current comparison of the members' data (digest_check.c). */
    struct {
        bool answered;
        enum digest_status answer;
        uint64_t digest;
        bool notified; /* True if the peer was sent the result of the comparison. */
        bool logged;   /* True if this node has logged that the peer's data differs. */
        bool confirms; /* True if the peer agrees with the leader against this node's digest. */
    } digest;

    /* On the leader, the peer's newest signed acknowledgement.  With it the leader can later prove
     * to the peer that it has lost entries (lost_writes.c).  `term` is 0 if there is none. */
    struct {
        raft_term term;
        raft_index index;
        uint64_t proof;
    } receipt;

    /* The peer's last status report, which arrived at `report_ms`.  Its pause_ms is reset to 0 when
     * the connection is lost. */
    struct member_report report;
    uint64_t report_ms;
    uint64_t report_valid_until_ms;
    /* An operator has chosen the peer to lead this term.  This node's reports tell the peer so. */
    raft_term pinned_term;

    /* What this node has measured with its status reports to the peer (health_probes.c). */
    struct {
        uint64_t sent_us;     /* When the last report was sent. */
        uint64_t answered_us; /* When the last report that the peer has answered was sent. */
        uint64_t unanswered;
        uint64_t valid_until_ms; /* The round trips and the clock below are outdated after this. */
        struct timings trips;
        uint32_t round_trip_us; /* The minimum of `trips`. */
        int64_t clock_ahead_ms;
    } probe;

    /* Whether the peer keeps up with the log, as judged by this node as the leader of `term`.  In
     * each *round*, the peer must store the entries up to `round_index` within a timeout of
     * `round_ms` (member_health.c). */
    struct health_record {
        raft_term term;
        raft_index round_index;
        uint64_t round_ms, check_ms;
        bool is_late;        /* True if the current round has exceeded the timeout. */
        bool keeps_up;       /* True if neither the current nor the last round was late. */
        enum health verdict; /* The peer's health at the last check. */
        uint64_t verdict_ms; /* When `verdict` last changed. */
    } health;
};

/* The interval at which nodes send status reports, and at which a non-voter looks for the
 * leader. */
enum { REPORT_MS = 1000 };

/* A peer that rejects this node's messages does so at least once in this time.  So an older
 * rejection no longer counts. */
enum { REFUSAL_VALID_MS = 10 * 1000 };

/* The table has room for all members, and for as many former members and unknown nodes. */
enum { PEERS_MAX = 2 * MEMBERS_MAX };

/* Returns NULL if the peer is unknown, or if `id` is this node. */
struct peer *peers_find(const struct node *node, raft_id id);
/* Adds a peer.  If the table is full, evicts the non-member that has been silent for longest.
 * Returns NULL if no peer can be evicted. */
struct peer *peers_add(struct node *node, raft_id id, const char *raft_addr);
void peers_set_address(struct node *node, struct peer *peer, const char *raft_addr);
/* Takes the address that the peer itself has stated.  If that is a new address, logs the move, and
 * from now on prefers it to the addresses in the log. */
void peers_note_address(struct node *node, struct peer *peer, const char *raft_addr);
/* Drops non-members that have been silent for a minute, and updates the members' addresses from the
 * applied state. */
void peers_expire(struct node *node, uint64_t now_ms);

/* Whether the frame must be neither sent nor accepted, because this node is fenced: a recovered or
 * restored cluster appears to have replaced its own (membership/split_guard.h). */
bool peers_fence_stops(const struct node *node, const struct frame *frame);
/* Encodes the frame, and queues it on the peer's connection `lane`.  An `urgent` frame is never
 * delayed for batching.  The frame is dropped if peers_fence_stops says so. */
void peers_send(struct node *node, raft_id to, enum lane lane, bool urgent,
                const struct frame *frame);
/* Returns the state of the connections to and from a peer, or zeros if the peer is unknown. */
struct link_status peers_link_status(const struct node *node, raft_id id);
/* Sends an empty message, only to make the peer check this node's identity.  The peer will object
 * if it knows that this node was removed, or has lost acknowledged writes. */
void peers_greet(struct node *node, raft_id to);
void peers_greet_all(struct node *node);

/* Records the id of a request from the peer.  Returns true if that request has arrived before, in
 * which case it must not be carried out again. */
bool peers_is_duplicate(struct peer *peer, uint64_t request);
/* Returns true at most once in ten seconds for each peer, to limit the rate of logged errors.  Pass
 * NULL for a node that is not in the table. */
bool peers_may_log(struct node *node, struct peer *peer);

/* Returns the highest cluster version that the program of the member `id` supports, or 0 if that is
 * unknown.  `id` may be this node. */
uint16_t peers_supported_version(const struct node *node, raft_id id);

#endif
