/* import_target.h - sends the steps of an import to the Holdfast cluster that receives the data.
 *
 * An import begins with target_begin, which makes the cluster refuse clients, and ends with the
 * step IMPORT_FINISH.  The comments of enum import_action describe the steps.  Each function
 * returns COMMAND_OK, IMPORT_TAKEN_OVER, or an exit status after printing an error. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_TARGET_H
#define TOOLS_ETCD_IMPORT_IMPORT_TARGET_H

#include <holdfast/client.h>
#include <holdfast/command_import.h>
#include <holdfast/slice.h>

struct target {
    struct holdfast *db;
    uint32_t timeout_ms;
    /* The random id of this run's import.  It is 0 before the import begins and after it finishes,
     * so any other value means that the cluster may be refusing clients. */
    uint64_t session;
    /* The remaining fields are from the cluster's response to the last step. */
    uint64_t revision, digest;
    uint64_t n_keys_and_leases;
    /* True if the cluster's keys equal etcd's at `revision`, so that a copy can resume from
     * there. */
    bool is_exact;
};

/* Begins an import from the etcd cluster with the id `source`, whose current revision is
 * `revision`.  It takes over an unfinished import, and with `revision` 0 it does only that. */
int target_begin(struct target *target, uint64_t source, uint64_t revision);
/* Sends one step of the import that target_begin has begun, and waits until it is applied. */
int target_step(struct target *target, enum import_action action, uint64_t revision,
                struct slice items);
/* Deletes all keys and leases that the cluster has imported so far. */
int target_clear(struct target *target);

#endif
