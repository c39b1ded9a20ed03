/* committer.c - commits an LMDB transaction only if the disk has the blocks for it.
 *
 * The committer measures the finished transaction, allocates its blocks, and limits LMDB to those
 * blocks during the commit.  LMDB finds a place for every page before it writes the first one.  So
 * a lack of space shows as MDB_MAP_FULL while nothing is written yet, and the transaction can wait.
 *
 * On a copy-on-write file system, writing the pages can still fail.  Such a failure has changed
 * only free pages, so the transaction can wait as well.  A failed fdatasync or header write must
 * end the process, but LMDB returns the same error for those.  A count of the calls of fdatasync
 * tells the two cases apart.
 *
 * A large delete has a further problem.  LMDB lists the pages that a commit frees in one row.  For
 * more than about 500 pages, that row needs adjacent free pages, which a full file may lack.  So
 * the last attempt commits without the list, and several small commits add the freed pages right
 * afterwards.  Until then those pages are *unlisted*.  After a crash in between, the next start
 * finds them by checking the whole file. */
#include "committer.h"

#include "../lmdb_internals/lmdb_numbers.h"
#include "../lmdb_internals/lmdb_private.h"
#include "../lmdb_internals/paced_flush.h"
#include "../lmdb_internals/page_access.h"
#include "../lmdb_internals/page_check.h"
#include "lmdb_env.h"
#include "loop_reader.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>
#include <holdfast/clock.h>
#include <holdfast/log.h>
#include <holdfast/slice.h>
#include <holdfast/storage.h>

#include <errno.h>
#include <lmdb.h>
#include <stdlib.h>
#include <sys/param.h>

static void add_unlisted(void *arg, uint64_t page)
{
    struct committer *committer = arg;
    size_t n = committer->n_unlisted;
    bool is_zero_or_power_of_two = (n & (n - 1)) == 0;
    if (is_zero_or_power_of_two) /* The array doubles, so it is full at exactly these counts. */
        committer->unlisted = memory_grow(committer->unlisted, 2 * n + 1, sizeof(size_t));
    committer->unlisted[n] = page;
    committer->n_unlisted++;
}

/* Finds the free pages that a crash has kept out of LMDB's free list.  That takes a check of the
 * whole file, so it is done only if the file has more pages than are in use or listed. */
static void find_unlisted(struct committer *committer, uint64_t used_bytes)
{
    const struct page_visitor visitor = { .unlisted = add_unlisted, .arg = committer };
    MDB_env *env = committer->env;
    MDB_envinfo info;
    size_t last_counted = 0;
    uint64_t listed = lmdb_count_freed(loop_reader_begin(env), &last_counted);
    loop_reader_end(env);
    mdb_env_info(env, &info);
    uint64_t known_pages = LMDB_META_PAGES + used_bytes / lmdb_page_bytes(env) + listed;
    uint64_t all_pages = info.me_last_pgno + 1;
    if (known_pages < all_pages && pages_check(lmdb_fd(env), &visitor) == ERR_CORRUPT)
        lmdb_txn_panic(env, MDB_CORRUPTED, committer->name);
}

void committer_attach(struct committer *committer, const char *name, MDB_env *env,
                      uint64_t used_bytes)
{
    committer->name = name;
    committer->env = env;
    committer->blocked = false;
    committer->released = false;
    committer->n_unlisted = 0;
    committer->used_bytes = used_bytes;
    find_unlisted(committer, used_bytes);
    allocation_start(&committer->allocation, env);
}

void committer_fini(struct committer *committer)
{
    free(committer->unlisted);
}

static void withhold_freed_pages(struct committer *committer, MDB_txn *txn)
{
    while (lmdb_private_count_freed(txn) > 0)
        add_unlisted(committer, lmdb_private_take_freed(txn));
}

/* What a transaction does to the file if it is committed. */
struct effect {
    /* The sizes of the pages that are in use afterwards, that are freed, and that are written. */
    uint64_t used_bytes, freed_bytes, written_bytes;
    bool was_refused; /* True if the write did not begin, because the disk lacked free blocks. */
};

/* Returns the size of the row in which the commit will list the numbers of the freed pages. */
static uint64_t free_list_bytes(MDB_txn *txn)
{
    return lmdb_private_count_freed(txn) * sizeof(size_t);
}

static struct effect measure(const struct committer *committer, MDB_txn *txn)
{
    /* These are the handles of all databases that the store can have.  A handle that is not open
     * counts as an empty database. */
    MDB_dbi all[ENV_DBS_MAX];
    for (MDB_dbi i = 0; i < ENV_DBS_MAX; i++)
        all[i] = LMDB_RESERVED_HANDLES + i;
    uint64_t used = lmdb_used_bytes(txn, all, ENV_DBS_MAX);
    uint64_t freed = lmdb_private_count_freed(txn) * lmdb_page_bytes(committer->env);
    /* Each written page either adds to the pages in use, or replaces a freed page. */
    uint64_t written = excess(used + freed, committer->used_bytes) + free_list_bytes(txn);
    return (struct effect){ .used_bytes = used, .freed_bytes = freed, .written_bytes = written };
}

/* Claims the disk blocks for `effect->written_bytes`.  If the disk lacks them, makes `txn` fail
 * with ENOSPC and returns false. */
static bool begin_write(struct committer *committer, struct lmdb_txn *txn, struct effect *effect)
{
    effect->was_refused =
        !allocation_begin_write(&committer->allocation, committer->env, effect->written_bytes);
    if (effect->was_refused)
        lmdb_txn_fail(txn, ENOSPC);
    return !effect->was_refused;
}

/* Commits `txn`, or makes it fail if the file cannot get the blocks for it.  `used` is the value
 * that the committer_build_fn has returned. */
static void commit_if_it_fits(struct committer *committer, struct lmdb_txn *txn, uint64_t used,
                              enum attempt attempt, struct effect *effect)
{
    MDB_env *env = committer->env;
    MDB_envinfo info;
    mdb_env_info(env, &info);
    uint64_t page = lmdb_page_bytes(env);
    uint64_t end = lmdb_private_end_page(txn->txn) * page;
    uint64_t tail = allocation_step_bytes(&committer->allocation, env);
    uint64_t wanted = end + free_list_bytes(txn->txn) + tail;
    uint64_t disk_left_bytes = attempt < ATTEMPT_ALL_SPACE ? DISK_RESERVE_BYTES : 0;
    uint64_t owned = allocation_grow(&committer->allocation, env, wanted, disk_left_bytes);
    bool grows = end > (info.me_last_pgno + 1) * page;
    /* The tail is the last step of the allocated blocks, which only transactions that free space
     * may use.  One of those may already have moved the file's end into the tail.  So a transaction
     * that does not move the end only has to leave as many bytes unused as the tail has. */
    uint64_t occupied = grows ? end : used;
    bool may_take_tail = used == 0;
    bool takes_tail = occupied + tail > owned;
    if (end > owned || (takes_tail && !may_take_tail)) {
        lmdb_txn_fail(txn, MDB_MAP_FULL);
        return;
    }
    *effect = measure(committer, txn->txn);
    if (!begin_write(committer, txn, effect))
        return;
    /* LMDB never writes a page that a transaction has both added and freed.  Such a page may lie
     * beyond the file's length only if it is in the free list, or the file would look truncated. */
    if (grows || attempt == ATTEMPT_FREE_LATER)
        allocation_lengthen(&committer->allocation, env, end);
    size_t unlisted_before = committer->n_unlisted;
    if (attempt == ATTEMPT_FREE_LATER)
        withhold_freed_pages(committer, txn->txn);
    size_t map_pages = lmdb_private_limit_pages(env, owned / page);
    uint64_t began_us = clock_monotonic_us();
    if (lmdb_txn_commit(txn) != 0)
        committer->n_unlisted = unlisted_before;
    committer->commit_us += clock_monotonic_us() - began_us;
    lmdb_private_limit_pages(env, map_pages);
    allocation_end_write();
}

/* Returns true if it is certain that LMDB has not called fdatasync since paced_flush_count returned
 * `count_before`.  A count of 0 could also mean that LMDB's calls bypass our counting wrapper.  In
 * that case one call is forced, to see whether it is counted. */
static bool no_flush_has_begun(MDB_env *env, uint64_t count_before)
{
    if (paced_flush_count() != count_before)
        return false;
    if (count_before > 0)
        return true;
    return mdb_env_sync(env, 1) == 0 && paced_flush_count() > 0;
}

/* Returns true if `txn` has failed only for lack of space, and has changed no page that is in
 * use. */
static bool may_be_retried(MDB_env *env, const struct lmdb_txn *txn, uint64_t flushes_before)
{
    if (txn->code == MDB_MAP_FULL)
        return true;
    if (!lmdb_is_disk_full(txn->code))
        return false;
    return !txn->committing || no_flush_has_begun(env, flushes_before);
}

/* Builds the transaction, tries to commit it, and returns it with its error code.  Ends the process
 * after any failure other than a lack of space. */
static struct lmdb_txn try_once(struct committer *committer, enum attempt attempt,
                                committer_build_fn *build, void *arg, struct effect *effect)
{
    struct lmdb_txn txn = { 0 };
    uint64_t flushes = paced_flush_count();
    *effect = (struct effect){ 0 };
    /* Beginning a transaction writes to LMDB's lock file, which can need a new block too. */
    if (!begin_write(committer, &txn, effect))
        return txn;
    lmdb_txn_begin(&txn, committer->env);
    allocation_end_write();
    uint64_t used = build(arg, &txn, attempt);
    if (txn.code == 0)
        commit_if_it_fits(committer, &txn, used, attempt, effect);
    if (txn.code != 0 && !may_be_retried(committer->env, &txn, flushes))
        lmdb_txn_panic(committer->env, txn.code, committer->name);
    return txn;
}

/* Calls try_once, and repeats that while the disk is full and the store can release blocks.  Space
 * can be missing at three points, hence three retries: when the transaction begins, before its
 * pages are written, and while they are written. */
static struct lmdb_txn try_commit(struct committer *committer, enum attempt attempt,
                                  committer_build_fn *build, void *arg)
{
    enum { RETRIES_MAX = 3 };
    struct allocation *allocation = &committer->allocation;
    struct effect effect;
    struct lmdb_txn txn = try_once(committer, attempt, build, arg, &effect);
    for (int retries = 0; retries < RETRIES_MAX && lmdb_is_disk_full(txn.code); retries++) {
        int write_error = effect.was_refused ? 0 : txn.code;
        if (!allocation_make_space(allocation, committer->env, effect.written_bytes, write_error))
            break;
        txn = try_once(committer, attempt, build, arg, &effect);
    }
    if (txn.code == 0) {
        allocation_on_commit(allocation, committer->env,
                             excess(effect.used_bytes, committer->used_bytes), effect.freed_bytes);
        committer->used_bytes = effect.used_bytes;
    }
    return txn;
}

/* Returns how many unlisted pages one commit adds to LMDB's free list.  Their numbers fill at most
 * half a page, because the commit frees further pages itself, and the whole list must fit in one
 * page. */
static size_t pages_to_list(const struct committer *committer)
{
    return MIN(committer->n_unlisted, lmdb_page_bytes(committer->env) / 2 / sizeof(size_t));
}

/* A committer_build_fn that changes no data, and adds some unlisted pages to LMDB's free list. */
static uint64_t build_release(void *arg, struct lmdb_txn *txn, enum attempt attempt)
{
    const struct committer *committer = arg;
    struct slice unused = slice_text("-");
    (void)attempt;
    MDB_dbi root = lmdb_txn_database(txn, NULL, 0);
    /* LMDB skips a commit that has touched no page, so a row is written and deleted again. */
    lmdb_txn_put(txn, root, unused, unused);
    lmdb_txn_delete(txn, root, unused);
    for (size_t i = pages_to_list(committer); txn->code == 0 && i > 0; i--)
        lmdb_private_add_freed(txn->txn, committer->unlisted[committer->n_unlisted - i]);
    return 0;
}

void committer_release_pages(struct committer *committer)
{
    paced_flush_enable(false);
    while (!committer->released &&
           try_commit(committer, ATTEMPT_FIRST, build_release, committer).code == 0) {
        committer->released = committer->n_unlisted == 0;
        committer->n_unlisted -= pages_to_list(committer);
    }
}

bool committer_write(struct committer *committer, enum attempt first, committer_build_fn *build,
                     void *arg)
{
    struct lmdb_txn txn = { .code = MDB_MAP_FULL };
    committer->commit_us = 0;
    /* While the store is blocked, the first two attempts have failed already, and are skipped. */
    enum attempt attempt = committer->blocked ? ATTEMPT_ALL_SPACE : first;
    for (; txn.code != 0 && attempt < ATTEMPT_ALL_SPACE; attempt++)
        txn = try_commit(committer, attempt, build, arg);
    if (txn.code != 0) {
        committer_release_pages(committer);
        txn = try_commit(committer, ATTEMPT_ALL_SPACE, build, arg);
    }
    /* If the changes fitted and only the commit failed, the list of freed pages is what lacks
     * space. */
    if (txn.code == MDB_MAP_FULL && txn.committing)
        txn = try_commit(committer, ATTEMPT_FREE_LATER, build, arg);
    if (txn.code == 0)
        committer->released = false;
    else if (!committer->blocked)
        log_error("no space; a write is blocked until space is freed", "store=%s", committer->name);
    if (txn.code == 0 && committer->blocked)
        log_info("a write is no longer blocked", "store=%s", committer->name);
    if (committer->n_unlisted > 0)
        committer_release_pages(committer);
    committer->blocked = txn.code != 0;
    return txn.code == 0;
}

void committer_maintain(struct committer *committer)
{
    /* Any error is ignored here, because the next write will report it. */
    lmdb_release_readers(committer->env);
    allocation_maintain(&committer->allocation, committer->env);
    if (committer->n_unlisted > 0 ||
        allocation_wants_free_pages(&committer->allocation, committer->env))
        committer_release_pages(committer);
}
