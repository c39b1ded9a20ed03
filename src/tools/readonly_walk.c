/* readonly_walk.c - scans a node's log or state in a series of short read transactions.  A
 * transaction ends after 50 ms, or after 1 MiB of data if the caller buffers its output.  The next
 * transaction resumes after the last entry or key that was visited. */
#include <tools/readonly_walk.h>

#include <base/blob.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_reads.h>

#include <string.h>

/* A scan ends its read transaction after this time, so that a running node can reuse the pages that
 * it has freed meanwhile. */
enum { TXN_US_MAX = 50 * 1000 };
/* A scan with an `after_txn` callback also ends its read transaction after reading this many bytes.
 * Output is buffered until that callback runs, so the limit keeps the buffer small. */
enum { TXN_BYTES_MAX = 1024 * 1024 };

/* Tracks how long a scan's current read transaction has been open, and how many bytes it has
 * read. */
struct read_txn {
    struct walk *walk;
    uint64_t began_us;
    size_t bytes;
    /* `paused` means that this read transaction has reached its limit on time or bytes, so the scan
     * continues in a new transaction.  `ended` means that the caller's callback has stopped the
     * scan. */
    bool paused, ended;
};

static enum err begin_txn(struct read_txn *txn)
{
    txn->began_us = clock_monotonic_us();
    txn->bytes = 0;
    txn->paused = false;
    enum err err = readonly_begin(txn->walk->readonly);
    if (err == OK && txn->walk->begin != NULL)
        txn->walk->begin(txn->walk->arg, txn->walk->readonly);
    return err;
}

static void end_txn(struct read_txn *txn)
{
    readonly_end(txn->walk->readonly);
    if (txn->walk->after_txn != NULL)
        txn->walk->after_txn(txn->walk->arg);
}

/* Counts one visited item of size `bytes`, and returns true if the scan may continue in the same
 * read transaction.  `wanted` is false if the caller's callback wants no more items. */
static bool txn_continues(struct read_txn *txn, bool wanted, size_t bytes)
{
    txn->ended = !wanted;
    txn->bytes += bytes;
    txn->paused = (txn->walk->after_txn != NULL && txn->bytes > TXN_BYTES_MAX) ||
                  clock_monotonic_us() - txn->began_us > TXN_US_MAX;
    return !txn->ended && !txn->paused;
}

/* ---- Scanning the log */

struct log_walk {
    struct read_txn txn;
    walk_entry_fn *fn;
    raft_index next;
    /* The term of the entry before `next`, or 0 if the current LMDB transaction has not read that
     * entry. */
    raft_term term;
};

static bool on_entry(void *arg, const struct readonly_entry *entry)
{
    struct log_walk *log = arg;
    bool more = true;
    /* Each read transaction starts one entry before `log->next`, only to learn that entry's term.
     * Do not pass that extra entry to the callback. */
    if (entry->index >= log->next) {
        bool wanted = log->fn(log->txn.walk->arg, entry, log->next, log->term);
        more = txn_continues(&log->txn, wanted, entry->bytes.size);
        log->next = entry->index + 1;
    }
    if (entry->err == OK)
        log->term = entry->record.term;
    return more;
}

enum err walk_log(struct walk *walk, raft_index first, walk_entry_fn *fn)
{
    struct log_walk log = { .txn = { .walk = walk, .paused = true }, .fn = fn, .next = first };
    enum err err = OK;
    while (err == OK && log.txn.paused && !log.txn.ended) {
        err = begin_txn(&log.txn);
        if (err != OK)
            break;
        /* Forget the term of the entry that we read last, because a running node may have replaced
         * that entry since our previous LMDB transaction.  The term is read again below. */
        log.term = 0;
        /* The node may also have compacted its log. */
        uint64_t base = 0;
        readonly_number(walk->readonly, "base_index", &base);
        if (log.next <= base + 1) {
            log.next = base + 1;
            readonly_number(walk->readonly, "base_term", &log.term);
        }
        raft_index start = log.next > base + 1 ? log.next - 1 : log.next;
        err = readonly_entries(walk->readonly, start, on_entry, &log);
        end_txn(&log.txn);
    }
    return err;
}

/* ---- Scanning the state */

struct state_walk {
    struct read_txn txn;
    readonly_item_fn *fn;
    struct slice prefix;
    /* The last key visited; the next transaction resumes after it. */
    unsigned char key[KEY_SIZE_MAX];
    size_t key_size;
};

static bool on_item(void *arg, const struct readonly_item *item)
{
    struct state_walk *state = arg;
    if (!slice_has_prefix(item->key, state->prefix) || item->key.size > sizeof state->key)
        return false;
    memcpy(state->key, item->key.data, item->key.size);
    state->key_size = item->key.size;
    bool wanted = state->fn(state->txn.walk->arg, item);
    return txn_continues(&state->txn, wanted, item->content.size);
}

enum err walk_state(struct walk *walk, enum state_table table, struct slice prefix,
                    readonly_item_fn *fn)
{
    struct state_walk state = { .txn = { .walk = walk, .paused = true },
                                .fn = fn,
                                .prefix = prefix };
    enum err err = OK;
    if (prefix.size > KEY_SIZE_MAX)
        return OK; /* No key can have such a long prefix. */
    while (err == OK && state.txn.paused && !state.txn.ended) {
        err = begin_txn(&state.txn);
        if (err != OK)
            break;
        /* Start from a copy of the key, because on_item overwrites state.key during the scan. */
        unsigned char from[KEY_SIZE_MAX];
        bool exclusive = state.key_size > 0;
        size_t size = exclusive ? state.key_size : prefix.size;
        slice_copy(from, slice_of(exclusive ? state.key : prefix.data, size));
        err =
            readonly_items(walk->readonly, table, slice_of(from, size), exclusive, on_item, &state);
        end_txn(&state.txn);
    }
    return err;
}

enum err walk_statemachine(struct walk *walk, walk_page_fn *fn, void *arg)
{
    struct read_txn txn = { .walk = walk };
    struct statemachine *sm = NULL;
    uint64_t loaded = 0, transaction;
    enum err err = OK;
    while (err == OK && !txn.ended) {
        err = begin_txn(&txn);
        if (err != OK)
            break;
        struct state_store *store = readonly_store(walk->readonly, &transaction);
        /* The state machine caches data from the file.  If a running node has written to the file
         * since this walk's previous read transaction, that cache is stale, so load a new state
         * machine. */
        if (sm == NULL || transaction != loaded) {
            statemachine_free(sm);
            sm = NULL;
            err = statemachine_new(store, &sm);
            loaded = transaction;
        }
        if (err == OK)
            err = fn(arg, sm, &txn.ended);
        end_txn(&txn);
    }
    statemachine_free(sm);
    return err;
}

struct keys_walk {
    struct walk *walk;
    walk_key_fn *fn;
    struct list_query query;
    struct blob *after; /* Owns the bytes of query.after, the last key visited. */
};

/* Visits the next page of keys.  It lists the keys without their values, and then reads each value
 * separately, so that one damaged value does not hide the other keys of the page. */
static enum err read_keys(void *arg, struct statemachine *sm, bool *done)
{
    struct keys_walk *keys = arg;
    const struct kv_position latest = kv_view_at(statemachine_revision(sm));
    struct list_result page = { 0 };
    struct kv_item listed = { 0 }, item;
    uint64_t work = UINT64_MAX;
    size_t at = 0, bytes = 0;
    enum err err = statemachine_list(sm, latest, &keys->query, &page, &work);
    while (!*done && bytes < TXN_BYTES_MAX && encoded_items_next(&page.items, &at, &listed)) {
        struct blob *buffer = NULL;
        struct key_lease lease = { 0 };
        bool is_damaged =
            statemachine_get(sm, latest, listed.key, SIZE_MAX, &item, &buffer) != OK ||
            statemachine_key_lease(sm, item.lease, &lease) != OK;
        *done = !keys->fn(keys->walk->arg, is_damaged ? &listed : &item, lease, is_damaged);
        blob_unref(buffer);
        bytes += listed.value_size;
    }
    *done = *done || (at == page.items.size && !page.more);
    blob_unref(keys->after);
    keys->after = blob_copy(listed.key);
    keys->query.after = blob_slice(keys->after);
    list_result_clear(&page);
    return err;
}

enum err walk_keys(struct walk *walk, struct slice prefix, walk_key_fn *fn)
{
    struct keys_walk keys = {
        .walk = walk,
        .fn = fn,
        .query = { .prefix = prefix, .keys_only = true, .limit = PAGE_KEYS_MAX },
    };
    enum err err = walk_statemachine(walk, read_keys, &keys);
    blob_unref(keys.after);
    return err;
}
