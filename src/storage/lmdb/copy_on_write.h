/* copy_on_write.h - holds disk space for a store on a file system that needs new blocks to
 * overwrite old ones, such as btrfs or ZFS.  This is the second of the two strategies of
 * allocation.h.
 *
 * There, the blocks of the data file do not guarantee that a write succeeds.  So a second file
 * without contents, the *ballast* (ballast.h), holds the space, and is shortened just before a
 * write that the disk could not take otherwise.  The free pages of the data file are useless to the
 * store, and go back to the file system as holes.
 *
 * For example, a commit will write 3 MiB, and the disk has 1 MiB free.  With half a MiB for LMDB's
 * header, 2.5 MiB are missing, so the ballast shrinks by three pieces of 1 MiB.  After the commit,
 * the pages that it freed become holes, and the ballast grows again by as much as the disk allows.
 *
 * Call these functions only on the store's writer thread, unless they say otherwise. */
#ifndef STORAGE_LMDB_COPY_ON_WRITE_H
#define STORAGE_LMDB_COPY_ON_WRITE_H

#include <lmdb.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct copy_on_write {
    uint64_t step_bytes;   /* The ballast grows and shrinks in pieces of this size. */
    uint64_t least_bytes;  /* The smallest ballast with which a node can still vote and delete. */
    uint64_t wanted_bytes; /* The size that the ballast is brought to whenever the disk allows. */
    /* After a refusal by a quota, the ballast does not grow before this time. */
    uint64_t regrow_ms;

    /* The size of the ballast, but at most `wanted_bytes`.  The event loop reads this field. */
    atomic_uint_fast64_t spare_bytes;
    /* The errno of the last attempt to get blocks, or 0.  The event loop reads this field. */
    atomic_int refusal;

    /* The size of the blocks that were taken or released since the last syncfs.  The free space
     * that btrfs reports may be wrong by this much. */
    uint64_t uncounted_bytes;
    uint64_t unreturned_bytes; /* The size of the free pages that may still have disk blocks. */
    /* The pages freed by LMDB transactions with an id below this one are holes already. */
    size_t returned_before;
};

/* Moves the spare blocks of the data file into the ballast, which is created if it is missing.  A
 * witness, which writes only a few pages, passes `is_small`. */
void copy_on_write_start(struct copy_on_write *blocks, MDB_env *env, uint64_t step_bytes,
                         bool is_small);

/* Tries to grow the ballast to `bytes`.  Returns false if the disk lacks the space. */
bool copy_on_write_grow(struct copy_on_write *blocks, MDB_env *env, uint64_t bytes);

/* Returns true if the disk has the free space to write `bytes`.  The other store of this process
 * then leaves that space alone until this thread calls copy_on_write_end_write. */
bool copy_on_write_begin_write(const struct copy_on_write *blocks, MDB_env *env, uint64_t bytes);
/* Does nothing if this thread has not begun a write. */
void copy_on_write_end_write(void);

/* Releases disk blocks for a write of `bytes`, and returns true if the write should be tried again.
 * `code` is the errno with which the write failed, or 0 if copy_on_write_begin_write refused it. */
bool copy_on_write_make_space(struct copy_on_write *blocks, MDB_env *env, uint64_t bytes, int code);

/* Call after a commit that added `grown_bytes` to the pages in use, and freed `freed_bytes` of
 * pages.  Restores the ballast, and returns free pages to a disk that is getting short. */
void copy_on_write_on_commit(struct copy_on_write *blocks, MDB_env *env, uint64_t grown_bytes,
                             uint64_t freed_bytes);

/* Returns true if the disk is short enough that the data file's free pages should go back to it. */
bool copy_on_write_wants_free_pages(const struct copy_on_write *blocks, MDB_env *env);

/* LMDB writes to its lock file through a memory map, and on a full copy-on-write disk even that
 * raises SIGBUS.  The signal handler calls this function on any thread, with the path of that file.
 * It releases a piece of the ballast, or waits a second.  Returns true to repeat the write. */
bool copy_on_write_wait_for_lock_page(const char *file);

#endif
