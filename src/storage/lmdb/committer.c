/* committer.c - measures a finished transaction, allocates its blocks, and limits LMDB to those
 * during the commit.  LMDB finds all pages before it writes the first, so a lack of space is
 * MDB_MAP_FULL, unless the file system copies on write.  Then writing the pages can fail.  That has
 * changed only free pages, so the transaction may be tried again.  But LMDB returns the same code
 * for a failed flush or header, which must end the process; the count of flushes tells them apart.
 *
 * LMDB lists the pages that a commit frees in one row, which needs adjacent pages if they are more
 * than about 500.  The tail provides those, but in a file that cannot grow it wears out: once used,
 * its pages are reused like all others.  The last attempt therefore leaves the freed pages out, and
 * small commits list them right afterwards.  After a crash in between, the next start finds them.
 */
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
    if (is_zero_or_power_of_two) /* full at each power of two */
        committer->unlisted = memory_grow(committer->unlisted, 2 * n + 1, sizeof(size_t));
    committer->unlisted[n] = page;
    committer->n_unlisted++;
}

/* Reads the whole file, but only if its pages do not add up.  The first two are LMDB's headers. */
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

/* What a transaction does to the file. */
struct effect {
    uint64_t used_bytes, freed_bytes, written_bytes;
    bool was_refused; /* by allocation_begin_write */
};

/* Returns the size of the row in which the commit will list the numbers of the freed pages. */
static uint64_t free_list_bytes(MDB_txn *txn)
{
    return lmdb_private_count_freed(txn) * sizeof(size_t);
}

static struct effect measure(const struct committer *committer, MDB_txn *txn)
{
    MDB_dbi all[ENV_DBS_MAX]; /* after LMDB's own two; those that are not open count as empty */
    for (MDB_dbi i = 0; i < ENV_DBS_MAX; i++)
        all[i] = LMDB_RESERVED_HANDLES + i;
    uint64_t used = lmdb_used_bytes(txn, all, ENV_DBS_MAX);
    uint64_t freed = lmdb_private_count_freed(txn) * lmdb_page_bytes(committer->env);
    /* Each written page either adds to the pages in use, or replaces a freed page. */
    uint64_t written = excess(used + freed, committer->used_bytes) + free_list_bytes(txn);
    return (struct effect){ .used_bytes = used, .freed_bytes = freed, .written_bytes = written };
}

static bool begin_write(struct committer *committer, struct lmdb_txn *txn, struct effect *effect)
{
    effect->was_refused =
        !allocation_begin_write(&committer->allocation, committer->env, effect->written_bytes);
    if (effect->was_refused)
        lmdb_txn_fail(txn, ENOSPC);
    return !effect->was_refused;
}

/* Ends `txn`.  `used`: the result of committer_build_fn. */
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
    /* An earlier commit that freed space may have moved the file's end into the tail.  A
     * transaction that does not move the end further only has to leave as many bytes unused as the
     * tail has. */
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
    if (grows || attempt == ATTEMPT_FREE_LATER) /* only listed pages may lie beyond the length */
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

/* The count proves that only if it includes LMDB's flushes.  In doubt, one is made to find out. */
static bool no_flush_has_begun(MDB_env *env, uint64_t count_before)
{
    if (paced_flush_count() != count_before)
        return false;
    if (count_before > 0)
        return true;
    return mdb_env_sync(env, 1) == 0 && paced_flush_count() > 0;
}

/* Returns true if `txn` has failed only for lack of space, and has left the file as it was. */
static bool may_be_retried(MDB_env *env, const struct lmdb_txn *txn, uint64_t flushes_before)
{
    if (txn->code == MDB_MAP_FULL)
        return true;
    if (!lmdb_is_disk_full(txn->code))
        return false;
    return !txn->committing || no_flush_has_begun(env, flushes_before);
}

/* Returns the ended transaction.  Even beginning one takes space, for the lock file. */
static struct lmdb_txn try_once(struct committer *committer, enum attempt attempt,
                                committer_build_fn *build, void *arg, struct effect *effect)
{
    struct lmdb_txn txn = { 0 };
    uint64_t flushes = paced_flush_count();
    *effect = (struct effect){ 0 };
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

/* Tries again as long as that releases blocks: before it begins, before it writes, and after a
 * failed write. */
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

/* Half a page of page numbers, because the commit itself frees more pages. */
static size_t pages_to_list(const struct committer *committer)
{
    return MIN(committer->n_unlisted, lmdb_page_bytes(committer->env) / 2 / sizeof(size_t));
}

static uint64_t build_release(void *arg, struct lmdb_txn *txn, enum attempt attempt)
{
    const struct committer *committer = arg;
    struct slice unused = slice_text("-");
    (void)attempt;
    MDB_dbi root = lmdb_txn_database(txn, NULL, 0);
    lmdb_txn_put(txn, root, unused, unused); /* LMDB skips a commit that has touched no page */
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
    /* The cheap attempts have already failed for a write that is blocked. */
    enum attempt attempt = committer->blocked ? ATTEMPT_ALL_SPACE : first;
    for (; txn.code != 0 && attempt < ATTEMPT_ALL_SPACE; attempt++)
        txn = try_commit(committer, attempt, build, arg);
    if (txn.code != 0) {
        committer_release_pages(committer);
        txn = try_commit(committer, ATTEMPT_ALL_SPACE, build, arg);
    }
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
    lmdb_release_readers(committer->env); /* the next write reports a failure */
    allocation_maintain(&committer->allocation, committer->env);
    if (committer->n_unlisted > 0 ||
        allocation_wants_free_pages(&committer->allocation, committer->env))
        committer_release_pages(committer);
}
