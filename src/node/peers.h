/* peers.h - the other nodes: members, and others that have called of late.  Where each is reached,
 * and what the modules remember about it. */
#ifndef NODE_PEERS_H
#define NODE_PEERS_H

#include "node_private.h"

enum { TIMINGS = 5 };
struct timings { /* the last samples; 0: none */
    uint32_t us[TIMINGS], next;
};

struct peer {
    raft_id id;
    char raft_addr[ADDRESS_MAX + 1];
    uint32_t level;             /* what it understands, as it last said; 0: it has not called yet */
    bool member;                /* of a configuration that may be in use */
    bool silent;                /* bulk to it has failed, and it has not called since */
    uint64_t heard_ms;          /* when it last called; 0: never */
    uint64_t last_ms;           /* no member: when it last called, or left */
    uint64_t refusal_logged_ms;
    uint64_t refused_ms;        /* when it last called this node removed or replaced; 0: never */
    raft_life first_seen;       /* as the first release noted it; 0: it did not */

    /* peers.c: has it moved, does it repeat itself? */
    bool moved;                 /* it has named another address than the configuration */
    char left_addr[ADDRESS_MAX + 1]; /* where it was until moved_ms */
    uint64_t moved_ms;
    uint64_t twins_ms;          /* when it was last found to run twice; 0: never */
    uint32_t lives[8];          /* the newest lives that its requests came from, */
    uint32_t life;              /* and the place of the last */
    uint32_t last_request;      /* in that life */

    raft_index cut_short; /* outbox.c: the last append to it was sent only up to here; 0: whole */
    struct {                    /* pace.c, on the leader: how quickly it acknowledges */
        raft_index timed;       /* this entry's acknowledgement is awaited; 0: none */
        uint64_t since_us;      /* when it was sent */
        uint64_t ack_us;        /* smoothed; 0: not known */
        uint32_t linger_ms;     /* as set in the network */
    } pace;
    struct {                    /* digests.c, in this round */
        bool answered;
        enum digest_answer answer;
        uint64_t digest;
        bool told;              /* the result of the round */
        bool logged;            /* that it differs */
        bool witness;           /* it holds what a leader says, and this node does not */
    } digest;
    struct {                    /* lost_writes.c, on the leader: its newest receipt */
        raft_term term;         /* 0: none */
        raft_index index;
        uint64_t proof;
    } receipt;
    struct {                    /* space.c: what it can store, as it last said */
        bool known;
        uint64_t bytes;
        raft_index index;
    } room;
    struct {                    /* probes.c */
        uint64_t sent_us, answered_us; /* when the last probe left, and the last answered one */
        uint64_t valid_until_ms;       /* of the following */
        struct timings trips;
        struct vitals vitals;
        int64_t clock_ahead_ms;
    } probe;
    struct {                    /* member_plan.c, on the leader */
        uint64_t since_ms;      /* 0: not seen as a learner yet */
        raft_index catch_up_to; /* what was committed at the last look */
        uint32_t caught_up;     /* good looks in a row */
    } learner;
};

/* Members, and others that were until lately or are not known yet. */
enum { PEERS_MAX = 2 * MEMBERS_MAX };

struct peer *peers_find(const struct node *node, raft_id id); /* NULL: not known, or this node */
/* Adds a peer, if need be at the price of the one that has been no member for longest; NULL: all
 * are members, or speaking. */
struct peer *peers_add(struct node *node, raft_id id, const char *raft_addr);
void peers_set_address(struct node *node, struct peer *peer, const char *raft_addr);
/* It calls from this address. */
void peers_heard_address(struct node *node, struct peer *peer, const char *raft_addr);
bool peers_runs_twice(const struct peer *peer, uint64_t now_ms);
/* Forgets peers that have been no members for long, and takes the addresses that the log
 * announced. */
void peers_sweep(struct node *node, uint64_t now_ms);

/* Queues a frame.  `answer`: see struct network_ops. */
void peers_send(struct node *node, raft_id to, enum lane lane, bool answer,
                const struct frame *frame);
/* Lets the peer see this node's envelope: it may know that this node was removed, or has lost
 * writes. */
void peers_greet(struct node *node, raft_id to);
void peers_greet_all(struct node *node);

/* True: the network has repeated this request (I9). */
bool peers_repeats(struct peer *peer, uint64_t request);
/* What a peer (NULL: an unknown node) does wrong is logged at most once in ten seconds. */
bool peers_may_log(struct node *node, struct peer *peer);

#endif
