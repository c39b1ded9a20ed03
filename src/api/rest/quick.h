/* quick.h - the bodies that are by far the most frequent, read without a tree.
 *
 * False only means that the fast path does not apply: the general parser then runs and reports any
 * error.  What is accepted here means the same there (tests/fuzz/fuzz_json.c).  Slices are borrowed
 * from the body. */
#ifndef API_QUICK_H
#define API_QUICK_H

#include <holdfast/wire.h>

/* Exactly {"value":"..."} without a backslash in the string. */
bool quick_value(struct slice body, struct slice *value);

/* {"operations":[...]} of plain sets, gets and deletes: strings without a backslash, no conditions,
 * nothing in base64.  `ops` has BATCH_OPS_MAX elements. */
bool quick_batch(struct slice body, struct kv_op *ops, uint32_t *n);

#endif
