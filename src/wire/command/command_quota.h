/* command_quota.h - the commands that set, delete and count the quotas of prefixes.
 *
 * Each encoder returns a new blob, which the caller owns, or NULL if `prefix` is empty or longer
 * than QUOTA_PREFIX_MAX. */
#ifndef WIRE_COMMAND_COMMAND_QUOTA_H
#define WIRE_COMMAND_COMMAND_QUOTA_H

#include <base/blob.h>
#include <base/limits.h>
#include <base/slice.h>

/* The limits on the keys under one prefix, and how much those keys use. */
struct quota_info {
    struct slice prefix;
    uint64_t max_bytes, max_keys; /* 0 means no limit. */
    uint64_t bytes, keys;         /* Bytes are counted as for --quota (key_data_bytes). */
    /* True until the keys that existed before the quota have all been counted.  `bytes` and `keys`
     * are lower bounds until then. */
    bool is_counting;
    /* In a refusal by this or by the cluster's quota, the bytes or keys that the write would add.
     * Otherwise 0, as it always is before cluster version 4. */
    uint64_t needed;
};

static inline bool quota_prefix_valid(struct slice prefix)
{
    return prefix.size > 0 && prefix.size <= QUOTA_PREFIX_MAX;
}

/* Returns the higher of the shares of the two limits that are in use, rounded down. */
static inline uint64_t quota_percent(const struct quota_info *quota)
{
    uint64_t bytes = quota->max_bytes > 0 ? 100 * quota->bytes / quota->max_bytes : 0;
    uint64_t keys = quota->max_keys > 0 ? 100 * quota->keys / quota->max_keys : 0;
    return bytes > keys ? bytes : keys;
}

/* Encodes a command that creates a quota, or replaces its limits.  The command fails with
 * ERR_QUOTA_OVERLAP if one prefix would begin with another, and with ERR_TOO_LARGE if there would
 * be more than QUOTAS_MAX quotas. */
struct blob *command_encode_quota(struct slice prefix, uint64_t max_bytes, uint64_t max_keys);
/* The command fails with ERR_NO_QUOTA unless a quota has exactly this prefix. */
struct blob *command_encode_delete_quota(struct slice prefix);
struct blob *command_encode_count_quota(void);

#endif
