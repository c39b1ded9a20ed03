/* peers.h - the other nodes: members, and non-members with recent contact.  Holds their addresses
 * and each module's per-peer state.
 *
 * A peer is added by a configuration or by its first message:
 *
 *   id  member  last_ms
 *   A   yes     -         a voter or learner: never evicted
 *   B   no      10 s ago  was removed, or is in a configuration that has not arrived yet
 *   C   no      60 s ago  dropped by the next peers_expire */
#ifndef NODE_PEERS_H
#define NODE_PEERS_H

#include "node_private.h"

#include <holdfast/limits.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>
#include <holdfast/wire.h>

enum { TIMINGS = 5 };
struct timings { /* the last samples; 0: none */
    uint32_t us[TIMINGS], next;
};

struct peer {
    raft_id id;
    char raft_addr[ADDRESS_MAX + 1];
    uint16_t cluster_version; /* the highest that it supports; 0: no contact yet */
    bool member;              /* of a configuration that may be in use */
    bool witness;             /* by that configuration */
    bool silent;              /* no contact since its bulk lane failed, or it timed out as leader */
    bool is_blocked;          /* only small messages reach it (blocked_links.c) */
    uint64_t last_contact_ms; /* time of its last message; 0: never */
    uint64_t last_ms;         /* non-member: time of its last message, or of its removal */
    uint64_t refusal_logged_ms;
    /* refusals.c: when the peer last refused this node as removed or replaced (0: never), and when
     * this node last greeted it to learn whether it still does. */
    uint64_t refused_ms, greeted_ms;

    /* peers.c: detects address changes and duplicate requests */
    bool moved;                /* it advertises another address than the configuration */
    uint64_t last_requests[8]; /* of each of its latest process runs */
    uint32_t n_runs;

    /* outbox.c: the last append to it was sent only up to here; 0: whole */
    raft_index truncated_at;
    /* snapshot_fetch.c: the checksum of its last snapshot that arrived damaged; 0: none */
    uint64_t damaged_snapshot;
    /* snapshot_send.c: no snapshot is created for it before this */
    uint64_t next_snapshot_ms;
    struct {                /* follower_pacing.c, on the leader: how quickly it acknowledges */
        raft_index timed;   /* this entry's acknowledgement is awaited; 0: none */
        uint64_t since_us;  /* when it was sent */
        uint64_t ack_us;    /* smoothed; 0: not known */
        uint32_t linger_ms; /* as set in the network */
    } pace;
    struct { /* digest_check.c, in this round */
        bool answered;
        enum digest_status answer;
        uint64_t digest;
        bool notified; /* it was sent the round's result */
        bool logged;   /* that it differs */
        bool confirms; /* it confirms the leader's digest against this node's */
    } digest;
    struct {            /* lost_writes.c, on the leader: its newest receipt */
        raft_term term; /* 0: none */
        raft_index index;
        uint64_t proof;
    } receipt;
    struct member_report report; /* its last one; pause_ms is 0 once its connection has been lost */
    uint64_t report_ms;          /* when that report arrived */
    uint64_t report_valid_until_ms;
    raft_term pinned_term;             /* for the reports to it */
    struct {                           /* health_probes.c */
        uint64_t sent_us, answered_us; /* when the last report left, and the last answered one */
        uint64_t unanswered;
        uint64_t valid_until_ms; /* of the following */
        struct timings trips;
        uint32_t round_trip_us; /* the best of them */
        int64_t clock_ahead_ms;
    } probe;
    struct health_record { /* member_health.c, on the leader of `term` */
        raft_term term;
        raft_index round_index; /* the round ends when it has stored this entry */
        uint64_t round_ms, check_ms;
        bool is_late, keeps_up; /* in this round; in this one and the last */
        enum health verdict;    /* at the last check, */
        uint64_t verdict_ms;    /* and since when */
    } health;
};

/* How often the nodes report to each other, and a non-voter searches for the leader. */
enum { REPORT_MS = 1000 };

/* A peer repeats a refusal at least this often while its reason lasts. */
enum { REFUSAL_VALID_MS = 10 * 1000 };

/* Members, recent former members and unknown nodes. */
enum { PEERS_MAX = 2 * MEMBERS_MAX };

struct peer *peers_find(const struct node *node, raft_id id); /* NULL: not known, or this node */
/* Adds a peer, evicting the least recently active non-member if necessary.  NULL: every slot holds
 * a member or the current sender. */
struct peer *peers_add(struct node *node, raft_id id, const char *raft_addr);
void peers_set_address(struct node *node, struct peer *peer, const char *raft_addr);
/* Records the address that the peer advertises. */
void peers_note_address(struct node *node, struct peer *peer, const char *raft_addr);
/* Drops inactive non-members, and adopts the addresses announced in the log. */
void peers_expire(struct node *node, uint64_t now_ms);

/* Whether this node's fence stops the frame, in either direction (membership/split_guard.h). */
bool peers_fence_stops(const struct node *node, const struct frame *frame);
/* Queues a frame, unless the fence stops it.  `answer`: see struct network_ops. */
void peers_send(struct node *node, raft_id to, enum lane lane, bool answer,
                const struct frame *frame);
/* The state of the connections to and from a peer; zero for an unknown one. */
struct link_status peers_link_status(const struct node *node, raft_id id);
/* Lets the peer see this node's envelope: it may know that this node was removed, or has lost
 * writes. */
void peers_greet(struct node *node, raft_id to);
void peers_greet_all(struct node *node);

/* True: the network has repeated this request (I9). */
bool peers_is_duplicate(struct peer *peer, uint64_t request);
/* Limits error logging for a peer (NULL: an unknown node) to once in ten seconds. */
bool peers_may_log(struct node *node, struct peer *peer);

/* The highest cluster version of a member's program, also of this node's; 0: unknown. */
uint16_t peers_supported_version(const struct node *node, raft_id id);

#endif
