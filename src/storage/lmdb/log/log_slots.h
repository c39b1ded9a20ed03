/* log_slots.h - two places in the log's file for a copy of a commit's entries, so that an append is
 * durable after one flush.
 *
 * LMDB flushes a commit's pages, and then the meta page that points to them.  A *fast* commit skips
 * the second flush, so a power loss can hide it.  Its entries are therefore also written to a
 * *slot*, inside a value that never moves, where the previous meta page finds them:
 *
 *     commit   its flush makes durable             what a power loss then leaves at least
 *     8        pages of 8, slot 0, meta page of 7   commit 7, and the entries of 8 in slot 0
 *     9        pages of 9, slot 1, meta page of 8   commit 8, and the entries of 9 in slot 1
 *     10       pages of 10, slot 0, ...
 *
 * "One flush for an append" in docs/internals/STORAGE.md has the reasoning. */
#ifndef STORAGE_LMDB_LOG_LOG_SLOTS_H
#define STORAGE_LMDB_LOG_LOG_SLOTS_H

#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/log/log_row.h>
#include <storage/lmdb_internals/lmdb_numbers.h>
#include <storage/log_store.h>

#include <lmdb.h>

#define LOG_SLOTS_NAME "slots" /* The name of the database, and of its only key. */

enum {
    LOG_SLOTS = 2,
    LOG_SLOT_BYTES = 64 * 1024,
    /* The space of their value.  It begins with padding, so that the slots are aligned for each of
     * LMDB's page sizes, and a torn write cannot touch LMDB's header of the value. */
    LOG_SLOTS_FILE_BYTES = LMDB_PAGE_BYTES_MAX + LOG_SLOTS * LOG_SLOT_BYTES,
};

struct log_slots {
    MDB_dbi dbi;     /* The handle of their database, or 0 if the log has no slots. */
    uint64_t offset; /* Where the first slot begins in the file. */
    uint64_t seed;   /* The seed of their checksums, which differs between data directories. */
    /* Counts how often entries were erased from the log's end.  A slot with another count may hold
     * such entries, which must not return. */
    uint64_t erasures;
};

/* Adds empty slots to the log, and raises its format. */
void log_slots_create(struct lmdb_txn *txn, MDB_dbi meta);
/* Locates the slots, if the log has any.  Returns ERR_CORRUPT if they, or the rows of `meta` that
 * belong to them, are damaged, and ERR_IO if a read fails.  `txn` must not have created them. */
MUST_CHECK enum err log_slots_find(MDB_txn *txn, MDB_dbi meta, struct log_slots *out);
/* Stores slots->erasures.  The commit of `txn` must not be fast. */
void log_slots_save_erasures(const struct log_slots *slots, struct lmdb_txn *txn, MDB_dbi meta);

/* ---- Writing a slot */

/* The content of one slot.  Set `count` to 0 to begin a new one. */
struct slot_draft {
    raft_index first;
    uint32_t count;
    size_t size;
    unsigned char bytes[LOG_SLOT_BYTES];
};

/* Adds the job's entries, which must follow those of the draft.  Returns false if they do not fit,
 * which makes the draft useless. */
bool slot_draft_add(struct slot_draft *draft, const struct log_job *job);
/* Returns the whole pages that must be written at *offset before `txn` is committed. */
struct slice slot_draft_finish(struct slot_draft *draft, const struct log_slots *slots,
                               MDB_txn *txn, uint64_t *offset);

/* ---- Reading the slots */

/* The entries that are in the slots, but not in the log's rows. */
struct hidden_commits {
    unsigned n;
    struct log_row rows[LOG_SLOTS]; /* In the order of their indexes.  They point into `bytes`. */
    unsigned char bytes[LOG_SLOTS][LOG_SLOT_BYTES];
};

/* Reads the slots that continue a log whose last index is `last`.  A torn or outdated slot is
 * ignored.  Returns ERR_CORRUPT if a slot proves that the log had further entries, which are
 * lost. */
MUST_CHECK enum err log_slots_read(const struct log_slots *slots, MDB_env *env, raft_index last,
                                   struct hidden_commits *out);

#endif
