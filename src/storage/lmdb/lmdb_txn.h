/* lmdb_txn.h - a write transaction that remembers its first failure.
 *
 * After a call has failed, the following ones do nothing, so the caller checks only the commit:
 *
 *     lmdb_txn_begin(&txn, env);
 *     lmdb_txn_put(&txn, dbi, key, value);    fails with MDB_MAP_FULL
 *     lmdb_txn_delete(&txn, dbi, other);      does nothing
 *     code = lmdb_txn_commit(&txn);           returns MDB_MAP_FULL */
#ifndef STORAGE_LMDB_LMDB_TXN_H
#define STORAGE_LMDB_LMDB_TXN_H

#include "../lmdb_internals/lmdb_numbers.h"
#include "lmdb_env.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/storage.h>

#include <lmdb.h>

struct lmdb_txn {
    MDB_txn *txn;    /* NULL once it has failed or ended */
    int code;        /* of the first failure; 0: none */
    bool committing; /* all changes were made, and the commit has begun */
    bool appends;    /* new rows of every table are probably its last */
    /* Open cursors, indexed by database handle (LMDB reserves two); or NULL.  Closed with `txn`. */
    MDB_cursor *cursors[LMDB_RESERVED_HANDLES + ENV_DBS_MAX];
    struct {
        uint64_t swept;   /* the id of the record that was swept last; 0: none */
        size_t leaf_used; /* bytes of the last leaf; 0: not known */
    } parts;              /* for parts.c */
};

void lmdb_txn_begin(struct lmdb_txn *txn, MDB_env *env);
/* `flags` of mdb_dbi_open; 0 after a failure. */
MDB_dbi lmdb_txn_database(struct lmdb_txn *txn, const char *name, unsigned flags);
MDB_cursor *lmdb_txn_cursor(struct lmdb_txn *txn, MDB_dbi dbi); /* borrowed; NULL after a failure */
void lmdb_txn_put(struct lmdb_txn *txn, MDB_dbi dbi, struct slice key, struct slice value);
/* Reserves a buffer for a value, to be filled before the next call; NULL after a failure.  `last`:
 * the key is probably greater than all others; then pages get full, which saves half of them. */
unsigned char *lmdb_txn_reserve(struct lmdb_txn *txn, MDB_dbi dbi, struct slice key, size_t size,
                                bool last);
void lmdb_txn_delete(struct lmdb_txn *txn, MDB_dbi dbi, struct slice key); /* need not exist */
/* Moves *key to the first key >= *key.  Both results are valid until the next change.  False if no
 * such key exists, or after a failure. */
bool lmdb_txn_seek(struct lmdb_txn *txn, MDB_dbi dbi, struct slice *key, struct slice *value);
/* The same for any operation of a cursor.  The row becomes the database's current one. */
bool lmdb_txn_move(struct lmdb_txn *txn, MDB_dbi dbi, MDB_cursor_op op, struct slice *key,
                   struct slice *value);
/* As lmdb_txn_reserve, for a new key.  If the key exists, its row becomes the current one, *old is
 * set to its value, and the result is NULL. */
unsigned char *lmdb_txn_insert(struct lmdb_txn *txn, MDB_dbi dbi, struct slice key, size_t size,
                               bool last, struct slice *old);
void lmdb_txn_replace_current(struct lmdb_txn *txn, MDB_dbi dbi, struct slice key,
                              struct slice value);
void lmdb_txn_delete_current(struct lmdb_txn *txn, MDB_dbi dbi);
void lmdb_txn_fail(struct lmdb_txn *txn, int code);     /* unless it has failed before */
void lmdb_txn_clear(struct lmdb_txn *txn, MDB_dbi dbi); /* deletes all its keys */
/* A row of `meta`, of the log or the state, with its checksum. */
void lmdb_txn_put_meta(struct lmdb_txn *txn, MDB_dbi dbi, const struct meta_put *row);
uint64_t lmdb_txn_used_bytes(struct lmdb_txn *txn, const MDB_dbi *dbis, size_t n);
/* 0: the transaction is durable.  Otherwise the code of the first failure. */
MUST_CHECK int lmdb_txn_commit(struct lmdb_txn *txn);

/* Ends the process after a failed commit: the next commit could succeed although this one's data
 * never reached the disk.  `what` is "log" or "state". */
_Noreturn void lmdb_txn_panic(MDB_env *env, int code, const char *what);

#endif
