/* demo_cluster.h - the cluster of `holdfast demo`: a few nodes that run as child processes on
 * loopback addresses. */
#ifndef CLI_DEMO_DEMO_CLUSTER_H
#define CLI_DEMO_DEMO_CLUSTER_H

#include <holdfast/client.h>

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    DEMO_NODES_MAX = 7,
    DEMO_PATH_MAX = 2048,
    DEMO_RAFT_PORT_OFFSET = 1000, /* A node's Raft port is this far above its HTTP port. */
};

struct demo_node {
    char name[16];
    uint16_t http_port, raft_port;
    char url[HOLDFAST_URL_MAX];
    char log_path[DEMO_PATH_MAX + 32];
    pid_t pid; /* The node's process, or 0 if the node is not running. */
    /* True if a signal from outside the demo killed the node.  The demo then restarts it after a
     * few seconds. */
    bool killed;
    bool paused;
    bool witness;
    /* The port on which the node really listens for peers while the demo's relay (demo_network.c)
     * occupies `raft_port`.  It is 0 if there is no relay. */
    uint16_t listen_port;
    /* cut[j] is true if the link between this node and node j is cut.  The relay thread reads these
     * flags. */
    atomic_bool cut[DEMO_NODES_MAX];
};

struct demo {
    char dir[DEMO_PATH_MAX];
    /* True if `dir` is a temporary directory that this run created.  It is removed at the end,
     * unless the demo failed. */
    bool dir_is_temporary;
    unsigned n_nodes;
    struct demo_node nodes[DEMO_NODES_MAX];
    /* Bound sockets that reserve the nodes' ports, so that no other process takes a port while its
     * node is down. */
    int reserved_fds[3 * DEMO_NODES_MAX];
    unsigned n_reserved;
    struct holdfast *db;
    /* The relay that can cut links between the nodes, or NULL if they connect directly. */
    struct demo_network *network;
    /* The URL of the demo's web page, or NULL if there is none.  The nodes are started with
     * --allow-origin for it. */
    const char *page;
    uint16_t page_port;
};

/* The functions below that return a bool print an error before they return false, except for
 * demo_interrupted. */

/* Initializes `demo`, creates its directory (a temporary one if `dir` is NULL), and chooses the
 * ports.  `port` is the first node's, and fails if it cannot be used.  If it is 0, the first choice
 * is the ports that an earlier run in this directory used.  The second is consecutive ports
 * starting at 8001 and at 9001, and the last is any free ports. */
bool demo_open(struct demo *demo, const char *dir, unsigned n_nodes, unsigned port);
/* Routes the connections between the nodes through a relay that can cut them.  Call it before the
 * nodes start. */
bool demo_add_network(struct demo *demo);
bool demo_start_node(struct demo *demo, unsigned i);
/* Waits until a node reports that it is the leader, and returns that node's index.  Returns -1 if
 * `within_ms` passes, if a node has died, or if the demo is interrupted. */
int demo_wait_leader(struct demo *demo, uint64_t within_ms);
/* Kills node `i` with SIGKILL, and waits for its process to exit. */
void demo_kill_node(struct demo *demo, unsigned i);
/* Sends SIGSTOP to node `i` if `paused` is true, and SIGCONT otherwise. */
void demo_pause_node(struct demo *demo, unsigned i, bool paused);
/* Returns true if Ctrl-C or another signal that ends the demo is pending.  These signals are
 * blocked, so long loops poll this function. */
bool demo_interrupted(void);
/* Reaps the nodes that have exited by themselves or were killed from outside, and prints the end of
 * their logs.  Returns how many there were. */
unsigned demo_reap(struct demo *demo);
/* Stops all nodes, and frees the demo's resources.  Removes the data directory if it is a temporary
 * one and `ok` is true, and keeps it otherwise.  Prints whether the data was removed or kept. */
void demo_close(struct demo *demo, bool ok);

/* Returns the status of node `i`, which the caller frees.  Returns NULL if the node is not running,
 * or does not answer within a second. */
struct holdfast_result *demo_status(struct demo *demo, unsigned i);

#endif
