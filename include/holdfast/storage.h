/* storage.h - what the three stores (log_store.h, state_store.h, snapshot_store.h) have in common.
 *
 * Each store is a table of functions with two implementations.  One uses LMDB and has a writer
 * thread.  The other keeps its data in memory, and can simulate crashes.  Call the stores only on
 * the event loop's thread: `submit` queues a job, and `drain` returns the finished jobs in order.
 * In between, the job belongs to the store.
 *
 * A failed commit ends the process with EXIT_STATUS_IO.  The exception is a full disk or a full
 * LMDB map that is found before any fdatasync has begun: the job then waits for space.  Reading a
 * record that does not match its checksum returns ERR_CORRUPT, and the caller must stop serving. */
#ifndef HOLDFAST_STORAGE_H
#define HOLDFAST_STORAGE_H

#include <holdfast/shortage.h>

#include <stdbool.h>
#include <stdint.h>

/* This is LMDB's usual page size.  Use it only for estimates, because a file may have another. */
enum { PAGE_BYTES = 4096 };

/* How much disk space a store holds, and how much more it could get.  Fragmentation does not
 * matter: large rows are stored in parts, so any allocated page is usable unless it is in use or
 * pinned by a reader. */
struct store_space {
    /* The disk blocks that the store holds, used or not.  This excludes a small reserve for LMDB's
     * list of free pages. */
    uint64_t allocated_bytes;
    /* The size of LMDB's map allows `allocated_bytes` to grow up to this value. */
    uint64_t limit_bytes;
    /* The free space of the file system.  It includes the blocks of a replaced data file that is
     * still being closed.  UINT64_MAX means that the file system has no size limit. */
    uint64_t disk_bytes;
    /* The size of the largest snapshot that would fit in place of this store. */
    uint64_t snapshot_bytes;
    /* The size of the freed pages that LMDB cannot reuse yet, because an open read transaction may
     * still need them. */
    uint64_t pinned_bytes;
    /* The pid of the process with the oldest read transaction.  It is 0 if no pages are pinned, or
     * if that process is this one or runs in another container. */
    long pinned_by;
    uint64_t file_bytes; /* The length of the data file. */
    uint32_t page_bytes;
    /* True if the file system needs new blocks to overwrite old ones, as btrfs does.  The store
     * then reserves its spare disk blocks in a separate file.  A snapshot of the file system can
     * prevent the store from freeing those blocks. */
    bool copies_on_write;
    bool blocked;           /* True while a job cannot be written for lack of space. */
    enum shortage shortage; /* Why the file system refused the store's last allocation. */
    /* True for a second after the file system has refused an allocation.  `disk_bytes` cannot be
     * trusted during that time, because some quotas do not show in it. */
    bool was_refused;
};

/* Returns the free disk space that the store can count on for growing. */
static inline uint64_t store_usable_disk_bytes(const struct store_space *space)
{
    return space->was_refused ? 0 : space->disk_bytes;
}

/* The state file and the snapshot files must leave this many bytes of the disk free, so that the
 * log can still grow. */
enum { DISK_RESERVE_BYTES = 16 * 1024 * 1024 };

/* Wakes the event loop, so that it calls the stores' `drain`.  A writer thread calls this function
 * when a job has finished. */
typedef void storage_wake_fn(void *arg);

/* In the header files of the storage layer, each `message` parameter points to a buffer of this
 * size.  A function that fails writes an explanation for the operator there. */
enum { STORAGE_MESSAGE_MAX = 512 };

struct storage_options {
    /* The sizes of LMDB's memory maps.  A map limits the size of its file, and uses only address
     * space.  0 selects the default size. */
    uint64_t log_map_bytes, state_map_bytes;
    storage_wake_fn *wake;
    void *wake_arg;
};

/* Returns true if the calling thread's last storage error may be temporary: a lock was held, or a
 * disk was full, read-only or unreachable.  Only errors that came with a `message` are
 * considered. */
bool storage_failure_is_temporary(void);

#endif
