/* committer.c - measures a finished transaction, allocates its blocks, and limits LMDB to those
 * during the commit.  LMDB finds all pages before it writes the first, so a lack of space is
 * MDB_MAP_FULL, and never a failed write.
 *
 * LMDB lists the pages that a commit frees in one row, which needs adjacent pages if they are more
 * than about 500.  The tail provides those, but in a file that cannot grow it wears out: once used,
 * its pages are reused like all others.  The last attempt therefore leaves the freed pages out, and
 * small commits list them right afterwards.  After a crash in between, the next start finds them.
 */
#include "committer.h"
#include "../pages/lmdb_private.h"
#include "../pages/page_check.h"
#include "paced_flush.h"

#include <holdfast/clock.h>
#include <holdfast/log.h>

#include <stdlib.h>
#include <sys/param.h>

static void add_unlisted(void *arg, uint64_t page)
{
    struct committer *committer = arg;
    size_t n = committer->n_unlisted++;
    if ((n & (n - 1)) == 0) /* full at each power of two */
        committer->unlisted = memory_grow(committer->unlisted, 2 * n + 1, sizeof(size_t));
    committer->unlisted[n] = page;
}

/* Reads the whole file, but only if its pages do not add up.  The first two are LMDB's headers. */
static void find_unlisted(struct committer *committer, uint64_t used_bytes)
{
    const struct page_visitor visitor = { .unlisted = add_unlisted, .arg = committer };
    MDB_env *env = committer->env;
    MDB_envinfo info;
    int fd;
    uint64_t listed = lmdb_count_freed(loop_reader_begin(env), &(size_t){ 0 });
    loop_reader_end(env);
    mdb_env_info(env, &info);
    if (2 + used_bytes / lmdb_page_bytes(env) + listed <= info.me_last_pgno &&
        mdb_env_get_fd(env, &fd) == 0 && pages_check(fd, &visitor) == ERR_CORRUPT)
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
    find_unlisted(committer, used_bytes);
    allocation_find(&committer->allocation, env);
}

void committer_fini(struct committer *committer)
{
    free(committer->unlisted);
}

static void withhold_freed_pages(struct committer *committer, MDB_txn *txn)
{
    for (size_t *freed = lmdb_private_freed_pages(txn); freed[0] > 0; freed[0]--)
        add_unlisted(committer, freed[freed[0]]);
}

/* Ends `txn`.  `used`: the result of committer_build_fn. */
static void commit_if_it_fits(struct committer *committer, struct lmdb_txn *txn, uint64_t used,
                              enum attempt attempt)
{
    MDB_env *env = committer->env;
    MDB_envinfo info;
    mdb_env_info(env, &info);
    uint64_t page = lmdb_page_bytes(env), end = lmdb_private_end_page(txn->txn) * page;
    uint64_t list = lmdb_private_freed_pages(txn->txn)[0] * sizeof(size_t);
    uint64_t tail = allocation_tail_bytes(&committer->allocation, env);
    uint64_t owned = allocation_grow(&committer->allocation, env, end + list + tail,
                                     attempt < ATTEMPT_ALL_SPACE ? DISK_RESERVE_BYTES : 0);
    bool grows = end > (info.me_last_pgno + 1) * page;
    if (end > owned || (used > 0 && (grows ? end : used) + tail > owned)) {
        lmdb_txn_fail(txn, MDB_MAP_FULL);
        return;
    }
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
}

/* Returns the ended transaction. */
static struct lmdb_txn try_commit(struct committer *committer, enum attempt attempt,
                                  committer_build_fn *build, void *arg)
{
    struct lmdb_txn txn;
    lmdb_txn_begin(&txn, committer->env);
    uint64_t used = build(arg, &txn, attempt);
    if (txn.code == 0)
        commit_if_it_fits(committer, &txn, used, attempt);
    bool may_wait = txn.code == MDB_MAP_FULL || (!txn.committing && lmdb_is_disk_full(txn.code));
    if (txn.code != 0 && !may_wait)
        lmdb_txn_panic(committer->env, txn.code, committer->name);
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
    for (size_t i = pages_to_list(committer); txn->code == 0 && i > 0; i--) {
        size_t *freed = lmdb_private_freed_pages(txn->txn), n = ++freed[0];
        freed[n] = committer->unlisted[committer->n_unlisted - i];
    }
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
    for (; !committer->blocked && txn.code != 0 && first < ATTEMPT_ALL_SPACE; first++)
        txn = try_commit(committer, first, build, arg);
    if (txn.code != 0) {
        committer_release_pages(committer);
        txn = try_commit(committer, ATTEMPT_ALL_SPACE, build, arg);
    }
    if (txn.code != 0 && txn.committing)
        txn = try_commit(committer, ATTEMPT_FREE_LATER, build, arg);
    if (txn.code == 0)
        committer->released = false;
    else if (!committer->blocked)
        log_error("no space; a write is blocked until space is freed", "store=%s", committer->name);
    if (committer->n_unlisted > 0)
        committer_release_pages(committer);
    committer->blocked = txn.code != 0;
    return txn.code == 0;
}

void committer_maintain(struct committer *committer)
{
    lmdb_release_readers(committer->env); /* the next write reports a failure */
    allocation_serve_request(&committer->allocation, committer->env);
    if (committer->n_unlisted > 0)
        committer_release_pages(committer);
}
