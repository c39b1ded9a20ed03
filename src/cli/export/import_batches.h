/* import_batches.h - writes the keys of an export to a cluster, several batches at a time. */
#ifndef CLI_EXPORT_IMPORT_BATCHES_H
#define CLI_EXPORT_IMPORT_BATCHES_H

#include <backup/export_format.h>
#include <base/blob.h>
#include <holdfast/client.h>

/* An import reads the export file twice.  The first pass verifies the file, and collects these
 * facts for the second pass. */
struct import_plan {
    uint64_t count;
    size_t largest_value;
    /* The key that has the largest value, or NULL if all values are empty. */
    struct blob *largest_key;
    /* True if the keys are in strictly ascending order.  No key then occurs twice, so batches may
     * be written in parallel. */
    bool ascending;
    bool has_deadlines; /* True if any key has `expires_ms`. */
};

enum { IMPORT_NAMED_MAX = 100 };

struct import_outcome {
    /* The numbers of keys written, keys skipped, and leases granted.  `revision` is the highest
     * revision of any write.  After a failure, these fields describe the work done up to the
     * failure. */
    uint64_t keys, skipped, leases, revision;
    uint64_t expired; /* The number of keys whose time to live has run out since the export. */
    /* The first of the skipped keys.  The caller releases them. */
    struct blob *skipped_keys[IMPORT_NAMED_MAX];
    /* The result of the first failed request, or NULL.  The caller frees it. */
    struct holdfast_result *failure;
    bool is_invalid; /* True if a line of the export could not be read or parsed. */
};

/* Writes all keys from `reader` to the cluster, and stops at the first failure.  Writes nothing if
 * the export's largest value (`plan->largest_value` bytes) is too large for the cluster. */
struct import_outcome import_write_batches(struct holdfast *db, const struct holdfast_call *call,
                                           struct export_reader *reader,
                                           const struct import_plan *plan);

#endif
