/* committer.c - commits an LMDB transaction only if the disk has space for it.
 *
 * Before a commit, the committer preallocates disk space for the file with fallocate.  It then
 * forbids LMDB to use any page beyond that space.  LMDB allocates all of a commit's pages before it
 * writes any.  So a lack of space shows up as MDB_MAP_FULL before anything is written, and the
 * transaction can be retried later.
 *
 * On a copy-on-write file system, a commit can still run out of space, at two points:
 *   - While it writes the data pages.  These writes overwrite no committed data, so the transaction
 *     can be retried.
 *   - In the fdatasync or the meta page write that follow.  The process must then end.
 *
 * A large delete has a further problem.  LMDB records all pages that one commit frees in a single
 * row of its free list.  For more than about 500 pages, that row needs adjacent free pages, which a
 * full file may lack.  As a last resort, the committer commits the transaction without that row.
 * Later commits add the freed pages to the free list, each in a row that fits into one page.  Until
 * then, these pages are called *unlisted*.  After a crash, the next start finds them by checking
 * the whole file. */
#include <storage/lmdb/committer.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb_internals/lmdb_numbers.h>
#include <storage/lmdb_internals/lmdb_private.h>
#include <storage/lmdb_internals/paced_flush.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/storage.h>

#include <errno.h>
#include <lmdb.h>
#include <stdlib.h>
#include <sys/param.h>

/* A write can run out of space at three steps, and a retry that gets past one step may fail at the
 * next.  So allow three retries:
 *   - for beginning the transaction;
 *   - for reserving disk space for its pages;
 *   - for writing those pages. */
enum { RETRIES_MAX = 3 };

static void add_unlisted(void *arg, uint64_t page)
{
    struct committer *committer = arg;
    size_t n = committer->n_unlisted;
    bool is_zero_or_power_of_two = (n & (n - 1)) == 0;
    if (is_zero_or_power_of_two)
        committer->unlisted = memory_grow(committer->unlisted, 2 * n + 1, sizeof(size_t));
    committer->unlisted[n] = page;
    committer->n_unlisted++;
}

/* After a crash, some free pages may be missing from LMDB's free list.  This function finds them.
 * That needs a scan of the whole file, so it runs only if the used pages and the listed free pages
 * do not add up to the file's total. */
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
    committer->can_reuse_freed = false;
    committer->n_unlisted = 0;
    committer->fast_id = 0;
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
    /* The total sizes of the pages that are in use afterward, freed, and written. */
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
    /* Measure all databases, without knowing which are open.  LMDB assigns handles consecutively
     * after its own reserved ones, so list every possible handle.  lmdb_used_bytes counts 0 bytes
     * for a handle that is not open. */
    MDB_dbi all[ENV_DBS_MAX];
    for (MDB_dbi i = 0; i < ENV_DBS_MAX; i++)
        all[i] = LMDB_RESERVED_HANDLES + i;
    uint64_t used = lmdb_used_bytes(txn, all, ENV_DBS_MAX);
    uint64_t freed = lmdb_private_count_freed(txn) * lmdb_page_bytes(committer->env);
    /* The pages in use grow by (written - freed), from `committer->used_bytes` before the
     * transaction to `used` after it.  Solve that for `written`, and add the list of freed pages,
     * which the commit writes too. */
    uint64_t written = saturating_sub(used + freed, committer->used_bytes) + free_list_bytes(txn);
    return (struct effect){ .used_bytes = used,
                            .freed_bytes = freed,
                            .written_bytes = written + committer->slot.size };
}

/* Reserves the disk blocks that `txn` will write (`effect->written_bytes`).  If the disk has too
 * few free blocks, makes `txn` fail with ENOSPC and returns false. */
static bool begin_write(struct committer *committer, struct lmdb_txn *txn, struct effect *effect)
{
    effect->was_refused =
        !allocation_begin_write(&committer->allocation, committer->env, effect->written_bytes);
    if (effect->was_refused)
        lmdb_txn_fail(txn, ENOSPC);
    return !effect->was_refused;
}

/* If the commit needs a longer file, extends the file to at least `end` bytes.  Returns 0, or an
 * errno if the commit must not go ahead. */
static int lengthen_before_commit(struct committer *committer, uint64_t end, bool appends_pages,
                                  bool bypasses_free_list)
{
    if (bypasses_free_list) {
        /* The file may end before `end`: LMDB never writes a page that one transaction both
         * allocates and frees, even if that page is the last.  This commit also leaves such pages
         * out of LMDB's free list.  The next start would report a page that is in neither the file
         * nor the free list as damage, so extend the file. */
        return allocation_lengthen(&committer->allocation, committer->env, end);
    }
    /* Extending the file once is faster than letting LMDB extend it in many small steps.  An error
     * can be ignored, because LMDB's writes then extend the file. */
    if (!appends_pages)
        return 0;
    allocation_lengthen(&committer->allocation, committer->env, end);
    bool is_fast = committer->slot.size > 0;
    return is_fast ? allocation_zero_ahead(&committer->allocation, committer->env, end) : 0;
}

void committer_make_fast(struct committer *committer, struct slice slot, uint64_t offset)
{
    committer->slot = slot;
    committer->slot_offset = offset;
}

static int commit(struct committer *committer, struct lmdb_txn *txn)
{
    MDB_env *env = committer->env;
    struct slice slot = committer->slot;
    bool is_fast = slot.size > 0;
    size_t id = mdb_txn_id(txn->txn);
    if (is_fast)
        lmdb_txn_fail(txn, files_write(lmdb_fd(env), slot.data, slot.size, committer->slot_offset));
    mdb_env_set_flags(env, MDB_NOMETASYNC, is_fast);
    int code = lmdb_txn_commit(txn);
    mdb_env_set_flags(env, MDB_NOMETASYNC, false);
    if (code == 0 && is_fast)
        committer->fast_id = id;
    return code;
}

/* Commits `txn`, or marks it as failed if there is not enough space.  A later `attempt` may use
 * more of the disk (see enum attempt).  Sets *effect to the sizes of the pages used, freed and
 * written, unless `txn` is rejected for not fitting into the file.
 *
 * `bytes_in_use` is the size of the pages in use after the changes of `txn`.  The transaction fails
 * if it would leave too little of the file free for later deletes.  Pass MAY_USE_RESERVE as
 * `bytes_in_use` to skip that check. */
static void commit_if_it_fits(struct committer *committer, struct lmdb_txn *txn,
                              uint64_t bytes_in_use, enum attempt attempt, struct effect *effect)
{
    MDB_env *env = committer->env;
    MDB_envinfo info;
    mdb_env_info(env, &info);
    uint64_t page = lmdb_page_bytes(env);
    uint64_t end = lmdb_private_end_page(txn->txn) * page;
    /* The last `reserve` bytes of the allocated space are kept for transactions that free space. */
    uint64_t reserve = allocation_increment_bytes(&committer->allocation, env);
    uint64_t wanted = end + free_list_bytes(txn->txn) + reserve;
    uint64_t disk_left_bytes = attempt < ATTEMPT_ALL_SPACE ? DISK_RESERVE_BYTES : 0;
    uint64_t allocated = allocation_grow(&committer->allocation, env, wanted, disk_left_bytes);
    bool appends_pages = end > (info.me_last_pgno + 1) * page;
    bool appends_into_reserve = appends_pages && end + reserve > allocated;
    /* For a transaction that appends no pages, test `bytes_in_use` instead of `end`.  Even a delete
     * writes new pages, so an earlier delete may have moved `end` into the reserve.  `end` never
     * goes down, so testing it would refuse writes even after deletes have freed many pages. */
    bool leaves_too_little_free = !appends_pages && bytes_in_use + reserve > allocated;
    bool uses_reserve = appends_into_reserve || leaves_too_little_free;
    bool may_use_reserve = bytes_in_use == MAY_USE_RESERVE;
    if (end > allocated || (uses_reserve && !may_use_reserve)) {
        lmdb_txn_fail(txn, MDB_MAP_FULL);
        return;
    }
    *effect = measure(committer, txn->txn);
    if (!begin_write(committer, txn, effect))
        return;
    bool bypasses_free_list = attempt == ATTEMPT_FREE_LATER;
    int lengthen_error = lengthen_before_commit(committer, end, appends_pages, bypasses_free_list);
    if (lengthen_error != 0) {
        lmdb_txn_fail(txn, lengthen_error);
        allocation_end_write();
        return;
    }
    size_t unlisted_before = committer->n_unlisted;
    if (bypasses_free_list)
        withhold_freed_pages(committer, txn->txn);
    size_t map_pages = lmdb_private_limit_pages(env, allocated / page);
    uint64_t began_us = clock_monotonic_us();
    if (commit(committer, txn) != 0)
        committer->n_unlisted = unlisted_before;
    committer->commit_us += clock_monotonic_us() - began_us;
    lmdb_private_limit_pages(env, map_pages);
    allocation_end_write();
}

/* Returns true if the current commit has certainly not reached fdatasync, so that it can be
 * retried.
 *
 * Our wrapper of fdatasync counts its calls.  `count_before` is that count from before the
 * commit. */
static bool no_fdatasync_has_begun(MDB_env *env, uint64_t count_before)
{
    if (paced_flush_count() != count_before)
        return false;
    bool lmdb_uses_wrapper = count_before > 0;
    if (lmdb_uses_wrapper)
        return true;
    /* paced_flush.c overrides libc's fdatasync and counts the calls.  A count of 0 means either
     * that there was no call, or that LMDB is not using the override.  So force a sync as a test:
     * if this call is counted, an earlier one would have been counted too. */
    return mdb_env_sync(env, 1) == 0 && paced_flush_count() > 0;
}

/* Returns true if the failed `txn` can safely be tried again.  It must have failed for lack of
 * space, and before its commit reached fdatasync.  Until that call, LMDB writes only to free pages,
 * so the stored data is untouched. */
static bool may_be_retried(MDB_env *env, const struct lmdb_txn *txn, uint64_t flushes_before)
{
    if (txn->code == MDB_MAP_FULL)
        return true;
    if (!lmdb_is_disk_full(txn->code))
        return false;
    return !txn->committing || no_fdatasync_has_begun(env, flushes_before);
}

/* Builds the transaction, tries to commit it, and returns it with its error code.  Ends the process
 * after any failure other than a lack of space. */
static struct lmdb_txn try_once(struct committer *committer, enum attempt attempt,
                                committer_build_fn *build, void *arg, struct effect *effect)
{
    struct lmdb_txn txn = { 0 };
    uint64_t flushes = paced_flush_count();
    *effect = (struct effect){ 0 };
    committer->slot = slice_of(NULL, 0);
    /* Even lmdb_txn_begin can need a new disk block, because it writes to LMDB's lock file.  So
     * reserve disk space around that call: begin_write reserves the space, and allocation_end_write
     * releases it. */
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

static bool has_unflushed_meta_page(const struct committer *committer)
{
    MDB_envinfo info;
    mdb_env_info(committer->env, &info);
    return committer->fast_id != 0 && committer->fast_id == info.me_last_txnid;
}

static void note_commit(struct committer *committer, const struct effect *effect)
{
    if (!has_unflushed_meta_page(committer))
        allocation_check_meta_pages(&committer->allocation, committer->env);
    allocation_on_commit(&committer->allocation, committer->env,
                         saturating_sub(effect->used_bytes, committer->used_bytes),
                         effect->freed_bytes);
    committer->used_bytes = effect->used_bytes;
}

/* Tries to commit a transaction.  If the disk is full, frees some of the blocks that the store
 * holds in reserve, and tries again. */
static struct lmdb_txn try_commit(struct committer *committer, enum attempt attempt,
                                  committer_build_fn *build, void *arg)
{
    struct allocation *allocation = &committer->allocation;
    struct effect effect;
    struct lmdb_txn txn = try_once(committer, attempt, build, arg, &effect);
    for (int retries = 0; retries < RETRIES_MAX && lmdb_is_disk_full(txn.code); retries++) {
        int write_error = effect.was_refused ? 0 : txn.code;
        if (!allocation_make_space(allocation, committer->env, effect.written_bytes, write_error))
            break;
        txn = try_once(committer, attempt, build, arg, &effect);
    }
    if (txn.code == 0)
        note_commit(committer, &effect);
    return txn;
}

static size_t pages_to_list(const struct committer *committer)
{
    size_t ids_per_page = lmdb_page_bytes(committer->env) / sizeof(size_t);
    /* The row of freed pages must fit into one page.  So fill at most half a page with ids from
     * `unlisted`, and leave the other half for the ids of pages that the commit itself frees. */
    return MIN(committer->n_unlisted, ids_per_page / 2);
}

/* A committer_build_fn for a transaction that changes no data.  This function records in LMDB that
 * the transaction has freed some of the pages in `committer->unlisted`, so that the commit adds
 * them to the free list. */
static uint64_t build_release(void *arg, struct lmdb_txn *txn, enum attempt attempt)
{
    const struct committer *committer = arg;
    struct slice unused = slice_text("-");
    (void)attempt;
    MDB_dbi root = lmdb_txn_database(txn, NULL, 0);
    /* This transaction must really commit, or the pages would not reach the free list.  LMDB skips
     * the commit if no page was changed, so write a dummy row and delete it again. */
    lmdb_txn_put(txn, root, unused, unused);
    lmdb_txn_delete(txn, root, unused);
    for (size_t i = pages_to_list(committer); txn->code == 0 && i > 0; i--)
        lmdb_private_add_freed(txn->txn, committer->unlisted[committer->n_unlisted - i]);
    return MAY_USE_RESERVE;
}

void committer_release_pages(struct committer *committer)
{
    paced_flush_enable(false);
    while (!committer->can_reuse_freed &&
           try_commit(committer, ATTEMPT_FIRST, build_release, committer).code == 0) {
        committer->can_reuse_freed = committer->n_unlisted == 0;
        committer->n_unlisted -= pages_to_list(committer);
    }
}

bool committer_write(struct committer *committer, enum attempt first, committer_build_fn *build,
                     void *arg)
{
    struct lmdb_txn txn = { .code = MDB_MAP_FULL };
    committer->commit_us = 0;
    /* If `blocked` is set, the previous write found no space, and this is normally a retry of it.
     * Skip the attempts before ATTEMPT_ALL_SPACE, which have already failed. */
    enum attempt attempt = committer->blocked ? ATTEMPT_ALL_SPACE : first;
    for (; txn.code != 0 && attempt < ATTEMPT_ALL_SPACE; attempt++)
        txn = try_commit(committer, attempt, build, arg);
    if (txn.code != 0) {
        committer_release_pages(committer);
        txn = try_commit(committer, ATTEMPT_ALL_SPACE, build, arg);
    }
    /* mdb_txn_commit needs extra pages to record the freed pages in LMDB's free list.  If it found
     * no space for them, retry and leave that recording to later commits. */
    bool free_list_did_not_fit = txn.code == MDB_MAP_FULL && txn.committing;
    if (free_list_did_not_fit)
        txn = try_commit(committer, ATTEMPT_FREE_LATER, build, arg);
    if (txn.code == 0)
        committer->can_reuse_freed = false;
    else if (!committer->blocked)
        log_error("no space; a write is blocked until space is freed", "store=%s", committer->name);
    if (txn.code == 0 && committer->blocked)
        log_info("a write is no longer blocked", "store=%s", committer->name);
    if (committer->n_unlisted > 0)
        committer_release_pages(committer);
    committer->blocked = txn.code != 0;
    return txn.code == 0;
}

bool committer_try_write(struct committer *committer, committer_build_fn *build, void *arg)
{
    struct effect effect;
    if (try_once(committer, ATTEMPT_FIRST, build, arg, &effect).code != 0)
        return false;
    note_commit(committer, &effect);
    committer->can_reuse_freed = false;
    return true;
}

void committer_flush(struct committer *committer)
{
    int code = has_unflushed_meta_page(committer) ? mdb_env_sync(committer->env, 1) : 0;
    if (code != 0)
        panic(EXIT_STATUS_IO, "cannot flush the %s in %s: %s", committer->name,
              lmdb_path(committer->env), mdb_strerror(code));
    committer->fast_id = 0;
}

/* After a failed flush, Linux keeps a page in its cache, but no longer as dirty.  A plain flush
 * would skip it, so the pages are written again. */
int committer_flush_inherited(struct committer *committer)
{
    struct allocation *allocation = &committer->allocation;
    MDB_env *env = committer->env;
    uint64_t bytes = (uint64_t)LMDB_META_PAGES * lmdb_page_bytes(env);
    for (int retries = 0;; retries++) {
        bool may_write = allocation_begin_write(allocation, env, bytes);
        int code = may_write ? lmdb_rewrite_meta_pages(lmdb_fd(env), lmdb_page_bytes(env)) : ENOSPC;
        bool lacks_space = lmdb_is_disk_full(code);
        if (code == 0)
            code = mdb_env_sync(env, 1);
        allocation_end_write();
        if (!lacks_space || retries == RETRIES_MAX ||
            !allocation_make_space(allocation, env, bytes, may_write ? code : 0))
            return code;
    }
}

void committer_maintain(struct committer *committer)
{
    committer_flush(committer);
    /* Any error is ignored here, because the next write will report it. */
    lmdb_release_readers(committer->env);
    allocation_maintain(&committer->allocation, committer->env);
    if (committer->n_unlisted > 0 ||
        allocation_wants_free_pages(&committer->allocation, committer->env))
        committer_release_pages(committer);
}
