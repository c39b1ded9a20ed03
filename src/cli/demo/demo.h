/* demo.h - a small cluster of child processes on loopback. */
#ifndef CLI_DEMO_DEMO_H
#define CLI_DEMO_DEMO_H

#include <holdfast/client.h>

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { DEMO_NODES_MAX = 7, DEMO_PATH_MAX = 2048 };

struct demo_node {
    char name[16];
    uint16_t http_port, raft_port;
    char url[HOLDFAST_URL_MAX];
    char log_path[DEMO_PATH_MAX + 32];
    pid_t pid;   /* 0: not running */
    bool killed; /* by another program: started again soon */
    bool paused;
    bool witness;
    uint16_t listen_port; /* behind the demo's network; 0: it listens on raft_port itself */
    atomic_bool cut[DEMO_NODES_MAX]; /* its link to each other node */
};

struct demo {
    char dir[DEMO_PATH_MAX];
    bool dir_is_ours; /* made by this run under TMPDIR: removed at the end, if all went well */
    unsigned n_nodes;
    struct demo_node nodes[DEMO_NODES_MAX];
    int held[3 * DEMO_NODES_MAX]; /* sockets that keep ports for nodes that are down */
    unsigned n_held;
    struct holdfast *db;
    struct demo_network *network; /* or NULL */
    const char *page;             /* its origin may use the nodes; NULL: there is none */
};

int demo_command(int argc, char **argv);

/* These functions print an error to standard error before they return false. */

/* Creates the directory (a temporary one if `dir` is NULL) and chooses ports.  Prefers the ports of
 * an earlier run, then 8001.. and 9001.., then any free ports. */
bool demo_open(struct demo *demo, const char *dir, unsigned n_nodes);
/* Lets the nodes reach each other through a network that can be cut; before they start. */
bool demo_add_network(struct demo *demo);
bool demo_start_node(struct demo *demo, unsigned i);
/* Waits until a node says that it leads; -1 after the deadline or if a child died. */
int demo_wait_leader(struct demo *demo, uint64_t within_ms);
/* kill -9, and waits for the process to exit. */
void demo_kill_node(struct demo *demo, unsigned i);
/* Stops and continues the process. */
void demo_pause_node(struct demo *demo, unsigned i, bool paused);
/* Ctrl-C or SIGTERM is pending: give up soon. */
bool demo_interrupted(void);
/* Records and reports children that exited on their own.  Returns the count. */
unsigned demo_reap(struct demo *demo);
/* Stops all children in order, and frees. Prints what happens to the data: kept, or removed if it
 * is a fresh directory and `ok`. */
void demo_close(struct demo *demo, bool ok);

/* The status of node `i`, or NULL after a one-second timeout.  The caller frees it. */
struct holdfast_result *demo_status(struct demo *demo, unsigned i);

/* Needs `listen_port` of each node, and obeys its `cut`.  NULL: it has printed why. */
struct demo_network *demo_network_new(const struct demo *demo);
void demo_network_free(struct demo_network *network); /* NULL is fine */

/* The web page: the nodes, links and logs, with buttons that break them.  It listens on localhost,
 * at port 8000 if that is free, and sets demo->page.  NULL: it has printed why. */
struct event_base;
struct playground *playground_new(struct event_base *base, struct demo *demo);
void playground_free(struct playground *playground); /* NULL is fine */

/* The narrated tour; true if every step went well. */
bool demo_tour(struct demo *demo);

#endif
