/* cluster.h - the harness for whole nodes in one process.  It runs the real src/node, state machine
 * and codecs, and supplies memory disks, a network and a virtual clock.  A test never sleeps, and a
 * seed always gives the same run.
 *
 *     struct cluster *cluster = cluster_new(&(struct cluster_options){ .n = 3, .seed = 1 });
 *     int leader = cluster_await_leader(cluster);
 *     cluster_crash(cluster, leader, 0);
 *     ck_assert_int_ge(cluster_await_leader(cluster), 0);
 *
 * one_node.h has the options for a single node behind an HTTP server. */
#ifndef TESTS_SUPPORT_CLUSTER_H
#define TESTS_SUPPORT_CLUSTER_H

#include <node/node.h>

enum { CLUSTER_NODES_MAX = 7 };

struct cluster;

struct cluster_options {
    uint32_t n;
    uint32_t witnesses; /* a set of nodes, also of those that join later */
    uint64_t seed;
    uint32_t delay_min_ms, delay_max_ms; /* of a body on the network */
    uint32_t loss_percent, duplicate_percent;
    uint32_t disk_min_ms, disk_max_ms; /* of one write */
    uint32_t slow_turns;               /* a millisecond passes per this many clock reads; 0: none */
    uint64_t log_keep;                 /* entries; 0: all */
    uint32_t snapshot_chunk;           /* bytes; 0: the node's default */
    uint64_t snapshot_rate;            /* bytes a second; 0: unlimited */
    uint64_t history_bytes;            /* 0: plenty */
    uint64_t history_age_ms;           /* 0: any age */
    uint64_t write_buffer_bytes;       /* 0: 8 MiB */
    uint64_t log_map_bytes;            /* 0: the default */
    uint64_t state_map_bytes;          /* 0: plenty */

    /* The monotonic and the wall clock at the start.  0 selects a fixed default. */
    uint64_t start_ms, start_wall_ms;
    /* No body overtakes an earlier one to the same peer on the same lane, as with TCP. */
    bool keeps_order;
    /* Each write is durable as soon as the node submits it, and needs no step of the cluster. */
    bool has_instant_disks;
    /* An empty state store, such as one on LMDB, in place of the memory store.  The cluster takes
     * ownership.  It must have one node, which cannot restart or make snapshots. */
    struct state_store *state;
    /* If not NULL, this may change a node's configuration before each start. */
    void (*configure)(struct node_config *config);
};

struct cluster *cluster_new(const struct cluster_options *options);
void cluster_free(struct cluster *cluster);

uint64_t cluster_now(const struct cluster *cluster);
/* Runs the next thing that happens; false when `until_ms` came first. */
bool cluster_step(struct cluster *cluster, uint64_t until_ms);
void cluster_run(struct cluster *cluster, uint64_t ms);
/* Delivers the bodies that are on their way, without moving the clock.  What the nodes send in
 * return stays on its way.  False if there was none. */
bool cluster_deliver_now(struct cluster *cluster);
/* For a test that calls node_run itself.  The first function moves the clocks and runs nothing. The
 * second returns whether the node or its disk has asked for another iteration since the last call.
 */
void cluster_skip_time(struct cluster *cluster, uint64_t ms);
bool cluster_take_wake(struct cluster *cluster, uint32_t i);
void cluster_set_clocks(struct cluster *cluster, uint64_t ahead_ms); /* wall clocks alone */
void cluster_set_clock(struct cluster *cluster, uint32_t i, int64_t ahead_ms);
/* Runs until `condition` holds; false if it does not within `ms`. */
bool cluster_run_until(struct cluster *cluster, bool (*condition)(struct cluster *, void *),
                       void *arg, uint64_t ms);

struct node *cluster_node(struct cluster *cluster, uint32_t i); /* NULL while it is down */
/* The one that leads in the highest term, or -1. */
int cluster_leader(struct cluster *cluster);
int cluster_await_leader(struct cluster *cluster); /* -1 if none within 10 s */

/* Power failure: what was not yet on the disk is lost, but for the first `kept` writes. */
void cluster_crash(struct cluster *cluster, uint32_t i, size_t kept);
void cluster_restart(struct cluster *cluster, uint32_t i);
void cluster_set_state_map(struct cluster *cluster, uint32_t i,
                           uint64_t bytes);             /* from its next start */
void cluster_wipe(struct cluster *cluster, uint32_t i); /* a down node gets an empty disk */
struct memory_disk *cluster_disk(struct cluster *cluster, uint32_t i);
/* A node with an empty disk and a new id, as after a successful join request: it has the initial
 * configuration from node `via`.  Returns its index; the caller adds it as a member. */
uint32_t cluster_add_joiner(struct cluster *cluster, uint32_t via);
raft_id cluster_id(struct cluster *cluster, uint32_t i);
const char *cluster_raft_addr(struct cluster *cluster, uint32_t i);
/* Restarts under another raft address. */
void cluster_move(struct cluster *cluster, uint32_t i, const char *raft_addr);
/* The reason for its removal, or NULL. */
const char *cluster_removed(struct cluster *cluster, uint32_t i);
const char *cluster_refused(struct cluster *cluster, uint32_t i); /* why, or NULL */

/* Cuts or heals one direction. */
void cluster_link(struct cluster *cluster, uint32_t from, uint32_t to, bool up);
void cluster_isolate(struct cluster *cluster, uint32_t i, bool isolated);
/* Returns how many bodies `from` has sent to `to` on the bulk lane. */
uint64_t cluster_bulk_sends(struct cluster *cluster, uint32_t from, uint32_t to);
void cluster_set_loss(struct cluster *cluster, uint32_t percent);
void cluster_hold_disk(struct cluster *cluster, uint32_t i, bool held);
/* Holds only the flushes of the state.  The log is still written. */
void cluster_hold_state(struct cluster *cluster, uint32_t i, bool held);
/* The node does nothing for `ms`; what is sent to it waits. */
void cluster_pause(struct cluster *cluster, uint32_t i, uint64_t ms);
struct log_store *cluster_log(struct cluster *cluster, uint32_t i);
struct state_store *cluster_state(struct cluster *cluster, uint32_t i);

/* A frame in the name of `from`, which need not be up (takes the reference).  It arrives at once;
 * the verdict is the receiver's. */
enum verdict cluster_inject_frame(struct cluster *cluster, uint32_t from, uint32_t to,
                                  struct blob *frame);
/* Is called with the frames of all that arrives at this node. */
void cluster_listen(struct cluster *cluster, uint32_t to, void (*fn)(void *, struct slice),
                    void *arg);

/* A client's request; the caller keeps it until done. */
struct client_op {
    struct op op;
    bool done;
    enum err err;
    enum outcome outcome;
    uint64_t revision;
    raft_index index;
    bool found;
    char value[64]; /* of a read */
    char key[32];
    struct cluster *cluster;
    uint32_t node;
    struct info_member info[MEMBERS_MAX];
    uint32_t n_info;
    uint8_t may_fail;
    struct member_change change;
    char why[CHANGE_WHY_MAX + 1];
    struct configuration configuration; /* of a change that is done */
};
void client_put(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                const char *value, uint64_t timeout_ms);
void client_delete(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                   uint64_t timeout_ms);
void client_put_if(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                   const char *value, uint64_t revision, uint64_t timeout_ms);
void client_get(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                enum consistency consistency, uint64_t timeout_ms);
/* A stale read that must not be older than max_stale_ms. */
void client_get_fresh(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                      uint64_t max_stale_ms);
void client_info(struct cluster *cluster, uint32_t node, struct client_op *op, uint64_t timeout_ms);
void client_change(struct cluster *cluster, uint32_t node, struct client_op *op,
                   const struct member_change *change, uint64_t timeout_ms);
void client_transfer(struct cluster *cluster, uint32_t node, struct client_op *op, raft_id to,
                     uint64_t timeout_ms);
/* Runs until the op is done (ASSERT: within its timeout and a little). */
void client_wait(struct client_op *op);

#endif
