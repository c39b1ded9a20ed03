/* import_target.h - sends the steps of an import to the Holdfast cluster that receives the data.
 *
 * An import begins with target_begin, and ends with the step IMPORT_FINISH (enum import_action).
 * In between, the Holdfast cluster refuses its clients, because its data is incomplete.
 *
 * Each function returns one of these:
 *   - COMMAND_OK on success.
 *   - IMPORT_TAKEN_OVER if another etcd-import process has taken over the import.
 *   - An exit status for any other failure.  The function has then printed an error. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_TARGET_H
#define TOOLS_ETCD_IMPORT_IMPORT_TARGET_H

#include <base/slice.h>
#include <holdfast/client.h>
#include <wire/command/command_import.h>

struct target {
    struct holdfast *db;
    uint32_t timeout_ms;
    /* A random id that identifies this run of etcd-import to the Holdfast cluster, or 0 if no
     * import is in progress.  An IMPORT_BEGIN request with an unknown outcome (a timeout, say)
     * counts as starting the import, because the cluster may have applied it. */
    uint64_t session;
    /* The remaining fields come from the cluster's response to the most recent step of the
     * import. */
    uint64_t revision, digest;
    uint64_t n_keys_and_leases;
    /* True if the Holdfast cluster has exactly the keys that etcd had at `revision`.  An
     * interrupted import can then resume from that revision. */
    bool is_exact;
};

/* Begins an import, or takes over an earlier import that is unfinished.  `source` is the id of the
 * etcd cluster, and `revision` is etcd's current revision.
 *
 * If `revision` is 0, the call can take over an unfinished import, but does not begin a new one. */
int target_begin(struct target *target, uint64_t source, uint64_t revision);
/* Sends one step of the import that target_begin has started, and stores the cluster's response in
 * `target`.  enum import_action says what `revision` and `items` mean for each action. */
int target_step(struct target *target, enum import_action action, uint64_t revision,
                struct slice items);
/* Deletes all keys and leases that the cluster has imported so far. */
int target_clear(struct target *target);

#endif
