/* import_batches.h - writes the keys of an export to a cluster, several batches at a time. */
#ifndef CLI_EXPORT_IMPORT_BATCHES_H
#define CLI_EXPORT_IMPORT_BATCHES_H

#include "export_format.h"

#include <holdfast/blob.h>
#include <holdfast/client.h>

/* What the verification has found. */
struct import_plan {
    uint64_t count;
    size_t largest_value;
    struct blob *largest_key; /* of that value; or NULL */
    bool ascending; /* so no key occurs twice, and the order of the writes does not matter */
};

struct import_outcome {
    uint64_t keys, skipped, leases, revision; /* so far */
    struct holdfast_result *failure;          /* the caller's; or NULL */
    bool is_invalid;                          /* the reader has failed */
};

/* Changes nothing if the cluster would refuse the largest value. */
struct import_outcome import_write_batches(struct holdfast *db, const struct holdfast_call *call,
                                           struct export_reader *reader,
                                           const struct import_plan *plan);

#endif
