/* crash.h - child processes that are killed at a chosen step, and what they reported until then.
 *
 * A step is a crash_point in the storage sources, or a system call that changes a disk.  This
 * program defines pwrite, write, writev, fdatasync, fsync, rename, mkdir, rmdir, unlink, ftruncate
 * and fallocate itself, and LMDB, a shared library, calls those.  At the chosen step the process
 * kills itself.  With `power_loss`, each unflushed page is first reverted or kept, at random,
 * and some of the renames whose directory was not flushed are undone.  `loss` offers other choices.
 */
#ifndef HOLDFAST_TESTS_STORAGE_CRASH_H
#define HOLDFAST_TESTS_STORAGE_CRASH_H

#include <storage/storage.h>
#include <wire/node_identity.h>

#include <stdatomic.h>
#include <sys/types.h>

enum { CRASH_PAGE = 4096, CRASH_CACHED_MAX = 256 };

/* What happens to the unflushed writes. */
enum crash_loss {
    LOSE_SOME,
    LOSE_ALL,
    LOSE_META_PAGES,
    KEEP_META_PAGES,
    POWER_LOSSES, /* the number of those above */
    /* The power stays on, so the next child inherits them. */
    JUST_KILL = POWER_LOSSES,
    /* The same, but a flush at which the child dies has failed.  As on Linux, no later flush then
     * includes these pages, until they are written again. */
    FAIL_FLUSH,
};

/* What stood in a part of a page before a write that is not flushed. */
struct crash_write {
    off_t offset;
    size_t size; /* at most CRASH_PAGE */
    bool has_failed;
    unsigned char before[CRASH_PAGE];
};

/* In memory that outlives the child. */
struct crash_shared {
    unsigned die_at;        /* the step, from 1; 0: never */
    bool dies_after_rename; /* at the next step; needs `power_loss` */
    bool power_loss;
    enum crash_loss loss;
    uint64_t seed;         /* of what a power loss keeps */
    atomic_int fail_flush; /* errno that each fdatasync of the child returns; 0: none */
    atomic_int fail_write; /* errno that each pwrite and writev of a page or more returns */
    atomic_uint no_space;  /* number of fallocate calls that fail with ENOSPC */
    atomic_uint steps;     /* passed so far */
    char where[64];        /* the step at which it died */
    atomic_uint flushes;   /* fdatasync and fsync calls, and writes through O_DSYNC */
    atomic_uint synchronous_writes; /* only the latter */

    /* Reported by the workload. */
    atomic_uint submitted, durable;       /* log jobs: all up to this number */
    atomic_uint state_submitted, flushed; /* state jobs */
    atomic_bool opened;
    atomic_uint phase; /* of test_crash_install */
    unsigned char incarnation[INCARNATION_SIZE];

    unsigned n_cached; /* the writes that the next child inherits, newest first */
    struct {
        char path[128];
        struct crash_write write;
    } cached[CRASH_CACHED_MAX];
    unsigned n_moves; /* the same for renames */
    struct {
        char from[128], to[128], replaced[128];
    } moves[2];
};

extern struct crash_shared *crash_shared; /* NULL in a process that is not to die */

typedef void crash_body_fn(void *arg);

/* A new shared record, zeroed. */
struct crash_shared *crash_shared_new(void);
void crash_shared_free(struct crash_shared *shared);

/* Starts a child that runs `body` and then exits with 0. */
pid_t crash_start(struct crash_shared *shared, crash_body_fn *body, void *arg);
/* True: it ran to its end. False: it was killed.  Any other end fails the test. */
bool crash_wait(pid_t pid, const struct crash_shared *shared);

/* Its exit status, or minus the signal that ended it. */
int crash_wait_status(pid_t pid);

/* For children: anything unexpected ends the process with a status that fails the test. */
void crash_require(bool condition, const char *what);

uint64_t crash_random(uint64_t *state); /* splitmix64 */

#endif
