/* process.h - the server process: the modules that process.c opens, and the steps of startup. */
#ifndef SERVER_PROCESS_H
#define SERVER_PROCESS_H

#include "loop.h"

#include <holdfast/admission.h>
#include <holdfast/api.h>
#include <holdfast/data_directory.h>
#include <holdfast/descriptors.h>
#include <holdfast/directory_identity.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/log_store.h>
#include <holdfast/node.h>
#include <holdfast/op.h>
#include <holdfast/options.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>
#include <holdfast/state_store.h>
#include <holdfast/trace.h>

#include <stdio.h>

enum { DATA_PATH_MAX = OPTION_PATH_MAX + NODE_NAME_MAX + 2, ASIDE_PATH_MAX = DATA_PATH_MAX + 32 };

struct process {
    int argc;
    char **argv; /* as it was started */
    struct options options;
    char path[DATA_PATH_MAX]; /* of the data directory */
    struct node_config config;
    struct descriptors descriptors;
    uint64_t memory_bytes; /* --memory, or what was detected */
    struct loop loop;

    struct data_directory *directory; /* NULL with --storage=memory */
    enum startup_check check;         /* that the directory was opened with */
    struct memory_disk *disk;         /* NULL with --storage=lmdb */
    struct log_store *log;
    struct state_store *state;
    struct snapshot_store *snapshots;
    struct transport *transport;
    struct network_events events; /* the node's own */
    struct node *node;
    struct admission *admission;
    struct api *api;
    struct tracer *tracer; /* NULL: without --trace-collector */
    struct locator *locator;

    struct tls *client_tls, *peer_tls; /* NULL: that port is plain */
    struct event *tls_timer;           /* polls their files for changes */
    uint64_t expiry_logged_ms;         /* when it last warned of certificates that expire */
    bool client_expiry_is_logged, peer_expiry_is_logged; /* and that warning still applies */

    struct event *sigterm, *sigint, *sighup;
    struct event *stop_timer;      /* polls for the end of an orderly stop */
    uint64_t stop_deadline_ms;     /* 0: not stopping */
    struct op handover;            /* of leadership, before the stop */
    uint64_t handover_deadline_ms; /* 0: none is awaited */
    bool has_run_here;             /* it has a directory for this raft address */
    bool must_discover;            /* no directory yet: the others are to be found */
    bool stopped_early;            /* by a signal, before there was a cluster */
    bool must_join;                /* no directory yet: a member is to be asked */
    bool is_founder;               /* no directory yet: it is a first member of a new cluster */
    bool must_ask_id;              /* no directory yet: a witness asks its peers */
    char stored_raft_addr[ADDRESS_MAX + 1]; /* as stored in the directory */
    bool may_move;        /* from there: with join or discover, not by a mistyped address */
    unsigned idle_checks; /* how often in a row there was nothing left to do */
    enum { REMOVAL_EXIT, REMOVAL_WAIT, REMOVAL_REJOIN } after_removal; /* see rejoin.c */

    /* cluster_log.c */
    struct event *watch_timer;
    raft_id leader; /* the last one that was logged */
    bool learner_is_logged;
    unsigned logged_percent;
    uint64_t learner_next_log_ms;
    uint64_t waiting_since_ms, waiting_logged_ms; /* for a leader */
    bool quorum_lost;                             /* and the warning was logged */
    uint64_t witness_logged_ms;                   /* that a witness prevents an election */
    raft_id refused_by;                           /* the last peer that did; 0: none */
    uint64_t late_logged_ms;                      /* that the others have begun without this node */
    char advised_first[ADDRESS_MAX + 1];          /* see server_advise_on_first_start */
};

/* Fills process->config from the options: ids, members, identity without incarnation.  An error
 * comes with a message in `why` (WHY_MAX bytes); ERR_CORRUPT: the log is damaged; ERR_NOT_FOUND:
 * the disk is not mounted. */
enum err server_identity(struct process *process, char *why);

/* The part of it for a node that bootstraps a cluster, alone or with --peers. */
bool server_bootstrap(struct process *process, char *why);

/* --discover: returns when this node can bootstrap a cluster (its identity is filled in), or join
 * one (must_join and options.join are set), or a signal came (stopped_early).  False with a
 * message in `why`. */
bool server_discover(struct process *process, char *why);

/* --join: asks until a member accepts this node, and fills in cluster, id (unless it is set) and
 * members. False with a message in `why` if the cluster refuses. */
bool server_join(struct process *process, char *why);
/* A witness with --peers: waits for one of them, and takes its cluster id, which after a restore
 * depends on the backup. */
void server_ask_cluster_id(struct process *process);
/* From now on, looks for silent members, also at the addresses that the flags name. */
void server_locator_start(struct process *process);
void server_locator_free(struct locator *locator); /* NULL is fine */
/* This data directory is that of a node that joined. */
bool server_has_joined(const struct identity *identity);
/* If the node has run here before, waits until its addresses exist.  False: a signal came. */
bool server_await_addresses(const struct process *process);
/* All ports can be listened on; a warning where only this machine could reach them.  An error of
 * http_check_address comes with a message in `why`. */
enum err server_check_addresses(struct process *process, char *why);
/* False with a message in `why` if the disk of the data directory is not mounted. */
bool server_check_mounts(const struct process *process, char *why);
/* A mount point cannot be renamed, and a renamed link would take the node off its disk. */
bool server_is_movable(const char *path);
/* The cluster refuses this node permanently: logs the command to join again, and ends the process.
 */
_Noreturn void server_refused(const struct process *process, const char *why);
/* A newer cluster runs at `raft_addr`: logs the fence, and the commands for both choices. */
void server_advise_on_fence(const struct process *process, const char *raft_addr);
/* A shell command that makes this node a new member with an empty directory.  `join`: a member of
 * the cluster, NULL: those that this node knows; `replace`: the member to replace, or NULL.  The
 * caller frees it. */
char *server_rejoin_command(const struct process *process, const char *join, const char *replace);
/* Logs the commands that bring back a node whose files are damaged. */
void server_advise_on_damage(const struct process *process);
/* For a node without a data directory: logs the command that replaces its former self in the
 * cluster of its --peers. */
void server_advise_joining(const struct process *process);
/* Logs the command that starts a new cluster without its missing members: the node at `first`
 * begins alone, and the others join it. */
void server_advise_on_first_start(const struct process *process, const char *first, bool restored);
/* Prints a space and `word`, quoted for a shell. */
void server_print_word(FILE *out, const char *word);
/* An unused name to which the data directory `path` can be moved. */
void server_aside_path(const char *path, char out[ASIDE_PATH_MAX]);
/* Carries out process->after_removal, once everything is closed.  Returns the exit status. */
int server_after_removal(const struct process *process);
/* Warns if this node has a cluster of its own, although its flags name other nodes. */
void server_warn_if_alone(const struct process *process);

/* From now on damage or a crash makes the next start check the data directory.  Returns the check
 * that is due now. */
enum startup_check server_watch_damage(const struct process *process);
/* Called when startup fails with EXIT_STATUS_CORRUPT.  Restarts with a check, at most once. */
void server_damage_at_start(void);
/* Executes the program again, with the same arguments.  Returns only if that fails. */
void server_restart(void);
/* Whether damage restarts the process, instead of ending it. */
void server_allow_restart(const struct process *process);
void server_forbid_restart(void);

/* Reads certificates and keys.  False with a message in `why`, also if the raft port would be
 * unprotected without --insecure. */
bool server_open_tls(struct process *process, char *why);
/* Returns `host`, which is "" if the address is invalid. */
const char *server_host_of(const char *address, char host[256]);
/* Reloads the TLS files that have changed, or all of them if `now`. */
void server_reload_tls(struct process *process, bool now, struct reloaded *out /* or NULL */);
/* From now on changed files are noticed. */
void server_watch_tls(struct process *process);

/* The settings that may change while the node runs. */
void server_live_settings(const struct options *options, struct node_config *config);
void server_live_api_settings(const struct options *options, struct api_config *config);
struct admission_config server_admission_config(const struct options *options);
/* Reads options, certificates and keys again; an api_reload_fn, `process` is the argument. */
bool server_reload(void *process, struct reloaded *out, char *why);

/* The events for transport_start: those of the node, observed for the log. */
struct network_events cluster_log_events(struct process *process);
/* Starts to log the state of the cluster. */
void cluster_log_start(struct process *process);

#endif
