/* state_file.h - a harness whose state has a chosen page size, and the measures of its file. */
#ifndef HOLDFAST_TESTS_STORAGE_STATE_FILE_H
#define HOLDFAST_TESTS_STORAGE_STATE_FILE_H

#include "harness.h"

/* Like harness_init with KIND_LMDB.  `page_bytes`: a power of two, up to 32 KiB. */
void state_file_init(struct harness *h, uint32_t page_bytes);

/* Up to the highest page that LMDB has ever taken, without what is allocated ahead. */
uint64_t state_file_bytes(struct harness *h);
uint64_t state_file_used_bytes(struct harness *h);

/* Commits until LMDB may reuse all pages that were freed so far. */
void state_file_settle(struct harness *h);

/* From pin to unpin, no page that a flush frees is reused. */
struct MDB_txn *state_file_pin(struct harness *h);
void state_file_unpin(struct MDB_txn *pin);

#endif
