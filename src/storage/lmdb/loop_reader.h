/* loop_reader.h - the event loop's read transactions, which the writer's thread begins and ends.
 *
 * To begin or end a read, LMDB writes to its table of readers, a mapped file.  That blocks while
 * the file system is frozen, or while a hung disk has the page.  So the writer begins a read after
 * each commit, and the loop only borrows it.  A reader of the latest commit pins no pages. */
#ifndef STORAGE_LMDB_LOOP_READER_H
#define STORAGE_LMDB_LOOP_READER_H

#include <lmdb.h>
#include <stdbool.h>
#include <stddef.h>

/* Gives `env` such a reader, once its databases are open.  0 or LMDB's code. */
int loop_reader_attach(MDB_env *env);
/* Must be called before `env` is closed.  Does nothing if it has no such reader. */
void loop_reader_detach(MDB_env *env);

/* Loop thread: borrows the latest transaction.  A nested call returns the same one. */
MDB_txn *loop_reader_begin(MDB_env *env);
void loop_reader_end(MDB_env *env);

/* Writer thread: offers the latest commit to the loop, and ends the transactions that the loop has
 * left.  0 or LMDB's code.  Does nothing if `env` has no such reader. */
int loop_reader_refresh(MDB_env *env);

/* Whether this process's slots with that thread in the table of readers are the loop's. */
bool loop_reader_owns(MDB_env *env, size_t thread);
/* Writer thread: the read of the last commit, valid until the next refresh.  The loop may use it at
 * the same time, so only for cursors on the free list, which change nothing in it. */
MDB_txn *loop_reader_latest(MDB_env *env);

#endif
