/* process.h - the state of the server process, which the files of src/server share.
 *
 * There is one struct process.  startup.c opens the modules in it one after the other, and
 * process.c closes them at the end.  A pointer to a module is NULL until that module is open.
 * Only the main thread uses the struct. */
#ifndef SERVER_PROCESS_H
#define SERVER_PROCESS_H

#include <admission/admission.h>
#include <api/api.h>
#include <base/limits.h>
#include <base/os/descriptors.h>
#include <node/node.h>
#include <peer/peer.h>
#include <raft/raft.h>
#include <server/directory/directory_advice.h>
#include <server/loop.h>
#include <server/options/options.h>
#include <server/tls_files.h>
#include <storage/datadir/data_directory.h>
#include <storage/log_store.h>
#include <storage/state_store.h>
#include <trace/trace.h>

/* What the process does after its node has shut down. */
enum after_stop {
    AFTER_STOP_EXIT,
    /* The node was removed, and has --rejoin (rejoin.h). */
    AFTER_STOP_REJOIN,
    /* Wait for the tool that has asked for the data directory, and restart (directory_handover.h).
     */
    AFTER_STOP_RELEASE,
};

struct process {
    /* The arguments of `holdfast server`.  They are kept for reloads and restarts, and to build the
     * command lines that log messages suggest to the operator. */
    int argc;
    char **argv;
    struct options options;
    /* The options with which the node would start next, as of the last reload.  They are incomplete
     * if `are_next_options_invalid`. */
    struct options next_options;
    bool are_next_options_invalid;
    /* The path of this node's own data directory, which may not exist yet. */
    char path[DATA_PATH_MAX];
    struct node_config config;
    /* How the process's file descriptors are divided between clients and peers. */
    struct descriptors descriptors;
    /* The value of --memory, or else the amount of memory that was detected. */
    uint64_t memory_bytes;
    struct loop loop;

    /* The open and locked data directory.  It stays NULL with --storage=memory. */
    struct data_directory *directory;
    /* How thoroughly the data directory was checked for damage when this process started. */
    enum startup_check check;
    /* The simulated disk that replaces `directory` with --storage=memory.  Otherwise it is NULL. */
    struct memory_disk *disk;
    struct log_store *log;
    struct state_store *state;
    struct snapshot_store *snapshots;
    struct transport *transport;
    struct node *node;
    struct admission *admission;
    struct api *api;
    /* Both stay NULL if the node sends no traces. */
    struct trace_settings *trace_settings;
    struct tracer *tracer;
    struct locator *locator;
    struct cluster_log *cluster_log;

    /* The TLS settings of the client port and of the raft port.  Each is NULL if its port has no
     * TLS. */
    struct tls *client_tls, *peer_tls;
    struct tls_watch tls_watch;

    /* True if the data directory exists, and was last used with the same --raft-addr. */
    bool has_same_raft_addr;
    /* The raft address that is recorded in the data directory, or --raft-addr if the directory is
     * still to be created.  `holdfast recover` records "" there, which lets the node start at any
     * address. */
    char stored_raft_addr[ADDRESS_MAX + 1];
    /* True if the node may start with a --raft-addr that differs from `stored_raft_addr`.  That
     * requires --join or --discover, with which the operator confirms that the node has really
     * moved, and that the new address is not a typo. */
    bool may_move;
    /* True if the node started without a data directory, and finds its cluster with --discover. */
    bool must_discover;
    /* True if the node started without a data directory, and no member has admitted it yet. */
    bool must_join;
    /* The only cluster that the node may join at options.join.at[i].  0 means any, because that
     * address is from --join or --discover, and not merely remembered (rejoin.h). */
    uint64_t join_cluster[MEMBERS_MAX];
    /* True if the node started without a data directory, and is an initial member of a new
     * cluster. */
    bool is_founder;
    /* True if the node is a new witness that must get the cluster's id from one of its --peers. */
    bool must_ask_cluster_id;
    /* True if SIGTERM or SIGINT has interrupted a wait during startup, such as the wait for other
     * nodes, or if a tool has the data directory.  The remaining steps of the startup are then
     * skipped. */
    bool stopped_early;

    /* The peer that has most recently refused this node's connection, or 0 if none has. */
    raft_id refused_by;

    /* This timer runs the checks of on_upkeep_timer once a second. */
    struct event *upkeep_timer;
    /* The questions to the other nodes while `holdfast recover --running` waits, or NULL. */
    struct whois_round *recovery_round;
    /* True if the node was removed after it had joined, or caught up, in this process. */
    bool was_removed_in_this_run;
    /* True once the node has looked for directories that --rejoin has moved aside. */
    bool has_swept_old_directories;

    struct event *sigterm, *sigint, *sighup;
    struct shutdown *shutdown; /* NULL until a shutdown begins. */
    enum after_stop after_stop;
};

#endif
