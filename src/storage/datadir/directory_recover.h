/* directory_recover.h - `holdfast recover`: turns the data directory of one stopped node into a
 * new cluster, after the old cluster has lost its majority for good. */
#ifndef STORAGE_DATADIR_DIRECTORY_RECOVER_H
#define STORAGE_DATADIR_DIRECTORY_RECOVER_H

#include <base/err.h>
#include <base/error_text.h>
#include <raft/raft.h>
#include <storage/directory_identity.h>
#include <wire/node_identity.h>

struct state_checks;

/* What data_directory_recover has found in a data directory. */
struct recovery {
    /* The node's identity before the recovery, as far as it could be read. */
    struct identity identity;
    /* The state's applied index and term, its revision and its number of keys.  All four are 0 if
     * the state is unusable. */
    raft_index applied;
    raft_term applied_term;
    uint64_t revision, keys;
    /* The index of the last log entry that the recovery keeps.  It is at least `applied`. */
    raft_index last;
    raft_term last_term;
    /* The number of entries after `last` that are lost because the log is damaged, or 0 if the
     * number is unknown. */
    uint64_t lost;
    /* The wall-clock time of the newest data that is kept, or 0 if it is unknown. */
    uint64_t last_ms;
    /* The time stamp of entry `last`, or 0 if it is unknown.  `last_ms` may then be far earlier. */
    uint64_t last_entry_ms;
    uint64_t cluster_version; /* Of the old cluster, or 0 if it is unknown. */
    /* What is wrong with the log's file and with the state's file, as a phrase such as "is
     * missing".  The text is empty for an intact file.  The recovery moves a faulty file aside. */
    struct error_text log_fault, state_fault;
    /* True if the state is marked as differing from the states of the other members. */
    bool diverged;
    /* True if the newest configuration that the recovery keeps lists the node without a vote. */
    bool is_learner;
    /* The new cluster's purpose: that of the request, or else that of the old cluster. */
    enum recovery_purpose purpose;
    /* True if the directory has already been recovered.  This recovery then changes nothing. */
    bool done;
};
struct recovery_request {
    const char *name;
    /* The node's Raft address in the recovered cluster.  It is used only if the old log has no
     * valid address for the node. */
    const char *raft_addr;
    uint64_t min_revision; /* The new cluster's revision jumps forward to at least this number. */
    enum recovery_purpose purpose;
    /* If not 0, the recovery fails unless the node is in the cluster with this id. */
    uint64_t from_cluster;
    /* The functions with which the state machine validates the stored rows.  This pointer may be
     * NULL. */
    const struct state_checks *checks;
    /* Called before the new cluster is created, and returns false to cancel the recovery.  This
     * pointer may be NULL. */
    bool (*confirm)(void *arg, const struct recovery *found);
    void *arg;
};
/* Makes the node in `path` the only member of a new cluster.  The node keeps both its state and the
 * log entries that it has not applied yet, committed or not.  Returns ERR_CORRUPT if neither the
 * state nor the log is usable.  After a crash, the call can be repeated. */
MUST_CHECK enum err data_directory_recover(const char *path, const struct recovery_request *request,
                                           struct recovery *out, struct error_text *why);

#endif
