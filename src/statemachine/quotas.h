/* quotas.h - refuses the log entries that would exceed a quota: that of a prefix, or the cluster's.
 *
 * An entry is judged by its net effect, and only if it adds something.  So deletes and renames work
 * at any quota.  Locks and claims may exceed a quota by an allowance. */
#ifndef STATEMACHINE_QUOTAS_H
#define STATEMACHINE_QUOTAS_H

#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <statemachine/mvcc/quota_table.h>
#include <wire/command/command.h>
#include <wire/command/command_result.h>

struct statemachine;

/* How far a write may exceed the quotas, in ascending order. */
enum allowance {
    ALLOWANCE_NONE,
    ALLOWANCE_CLAIM, /* The claim of a job, or a lock's key with a large value. */
    ALLOWANCE_LOCK,
    ALLOWANCE_FEW_LOCKS, /* A lock of a client that holds few. */
};

/* Returns true if there is a quota for quotas_check to enforce.  In cluster version 2 there is
 * none, and charges_check enforces the cluster's quota at each put instead. */
bool quotas_apply(const struct statemachine *sm);
/* Returns the allowance for a put that attaches `key` to the granted lease `lease`. */
enum allowance quotas_allowance_of(const struct statemachine *sm, struct slice key,
                                   size_t value_size, uint64_t lease);

/* Judges what the current entry has changed or planned (quota_table_plan) so far.  `planned_bytes`
 * is the total of the planned changes.  Returns ERR_CLUSTER_QUOTA, or ERR_QUOTA_EXCEEDED for the
 * quota of a prefix, which it then describes in `result`. */
enum err quotas_check(const struct statemachine *sm, int64_t planned_bytes,
                      enum allowance allowance, struct command_result *result);

/* What the preview of a revert would change under each quota.  A preview runs between entries, and
 * quotas may come and go meanwhile, so it keeps its own sums.  Zero-initialize the struct. */
struct quota_preview {
    uint32_t n;
    struct previewed_quota {
        struct blob *prefix;
        struct quota_use change;
    } *at;
};
void quotas_add_to_preview(const struct statemachine *sm, struct quota_preview *preview,
                           struct slice key, struct quota_use change);
/* Like quotas_check, for the changes in `preview` on top of the last applied entry. */
enum err quotas_check_preview(const struct statemachine *sm, const struct quota_preview *preview,
                              int64_t planned_bytes, struct command_result *result);
void quotas_clear_preview(struct quota_preview *preview);

/* Applies a COMMAND_SET_QUOTA, COMMAND_DELETE_QUOTA or COMMAND_COUNT_QUOTA.  Returns only errors of
 * the store. */
MUST_CHECK enum err quotas_run(struct statemachine *sm, const struct command *command,
                               uint64_t *work, struct command_result *result);
void quotas_set_cluster_quota(struct statemachine *sm, uint64_t quota);
/* Must be called by the entry that changes the cluster version. */
void quotas_follow_version(struct statemachine *sm);
/* Must be called after each entry. */
void quotas_applied(struct statemachine *sm);

void quotas_save(struct statemachine *sm);
MUST_CHECK enum err quotas_load(struct statemachine *sm);

#endif
