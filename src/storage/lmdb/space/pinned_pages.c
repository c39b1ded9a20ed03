/* pinned_pages.c - counts the freed pages that LMDB cannot reuse because of the oldest read
 * transaction.  It finds that transaction in LMDB's reader table.
 *
 * LMDB's free list has one row per commit, keyed by transaction id.  The pages freed since the
 * reader began are therefore in the rows from the reader's transaction id on. */
#include <storage/lmdb/space/pinned_pages.h>

#include <base/arithmetic.h>
#include <base/log.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/lmdb_internals/reader_table.h>

#include <lmdb.h>
#include <sys/param.h>

/* The state of a search for the oldest read transaction. */
struct readers {
    /* If not NULL, the search ignores the event loop's own read transactions in this
     * environment. */
    MDB_env *ignore_loop_in;
    size_t oldest; /* The id of the oldest read transaction found so far, or 0 if none was found. */
    /* The pid field of the oldest read transaction's slot in LMDB's reader table (see
     * reader_own_id). */
    long oldest_id;
};

static void note_reader(void *arg, const struct reader_slot *slot)
{
    struct readers *readers = arg;
    bool is_left_out = readers->ignore_loop_in != NULL && slot->id == reader_own_id() &&
                       loop_reader_owns(readers->ignore_loop_in, slot->thread);
    if (!slot->is_reading || is_left_out)
        return;
    if (readers->oldest == 0 || slot->transaction < readers->oldest) {
        readers->oldest = slot->transaction;
        readers->oldest_id = slot->id;
    }
}

size_t pinned_pages_oldest_read(MDB_env *env)
{
    struct readers readers = { .oldest = mdb_txn_id(loop_reader_latest(env)) };
    reader_table_visit(env, note_reader, &readers);
    return readers.oldest;
}

/* Sets `out->pinned_by` to the pid of the process that pins pages, or to 0 if that process runs in
 * another container.
 *
 * `id` identifies that process in LMDB's reader table.  The id need not be a pid, so
 * reader_find_process looks the pid up.  `used`, the bytes in pages that are in use, helps to
 * decide whether to log a warning. */
static void name_pinning_process(struct pinned_pages *pinned, MDB_env *env, long id, uint64_t used,
                                 struct store_space *out)
{
    if (id != pinned->pinning_id && reader_find_process(env, id, &pinned->pinning_pid))
        pinned->pinning_id = id;
    out->pinned_by = pinned->pinning_pid;

    uint64_t growth = MIN(store_usable_disk_bytes(out), out->limit_bytes - out->allocated_bytes);
    uint64_t unused = saturating_sub(out->allocated_bytes + growth, used);
    bool pins_half_of_unused = 2 * out->pinned_bytes >= unused;
    bool is_in_other_container = id == pinned->pinning_id && out->pinned_by == 0;
    /* We cannot see the pid of a process in another container, so a later "no space" error could
     * not point to that process.  So warn once in advance, when it pins half of the unused
     * space. */
    if (!is_in_other_container || !pins_half_of_unused || pinned->logged)
        return;
    pinned->logged = true;
    log_warn("a process in another container is reading the data directory and pinning free pages; "
             "stop it before the storage is full",
             "path=%s pinned=%llu", lmdb_path(env), (unsigned long long)out->pinned_bytes);
}

void pinned_pages_measure(struct pinned_pages *pinned, MDB_env *env, uint64_t used,
                          struct store_space *out)
{
    /* Find the oldest read transaction.  Ignore the event loop's own transaction, which is too
     * short-lived to keep LMDB from reusing pages. */
    struct readers readers = { .ignore_loop_in = env };
    reader_table_visit(env, note_reader, &readers);
    if (readers.oldest != pinned->oldest) {
        pinned->oldest = readers.oldest;
        pinned->counted = readers.oldest - 1;
        pinned->pages = 0;
        if (pinned->logged)
            log_info("the process in another container has finished its read", "path=%s",
                     lmdb_path(env));
        pinned->logged = false;
    }
    /* `pinned->pages` already includes those freed by the transactions up to `pinned->counted`, so
     * add only the pages that later transactions have freed. */
    if (readers.oldest != 0) {
        pinned->pages += lmdb_count_freed(loop_reader_begin(env), &pinned->counted);
        loop_reader_end(env);
    }
    out->pinned_bytes = pinned->pages * out->page_bytes;
    if (pinned->pages > 0 && readers.oldest_id != reader_own_id())
        name_pinning_process(pinned, env, readers.oldest_id, used, out);
}
