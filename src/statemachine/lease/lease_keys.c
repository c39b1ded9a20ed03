/* lease_keys.c - writes and reads the rows of TABLE_LEASE_KEYS. */
#include <statemachine/lease/lease_keys.h>

#include <base/blob.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/tombstones.h>
#include <statemachine/mvcc/work.h>
#include <storage/state_store.h>
#include <wire/checksum.h>
#include <wire/kv.h>

/* Writes the lease `id` followed by the user's `key` to `out`, and returns those bytes as a row
 * key.  `out` must hold at least LEASE_ID_SIZE + key.size bytes. */
static struct slice row_key(uint64_t id, struct slice key, unsigned char *out)
{
    big_endian_put(out, id, LEASE_ID_SIZE);
    slice_copy(out + LEASE_ID_SIZE, key);
    return slice_of(out, LEASE_ID_SIZE + key.size);
}

void lease_keys_save(struct mvcc *mvcc, uint64_t id, struct slice key, int change)
{
    unsigned char buf[LEASE_ID_SIZE + KEY_SIZE_MAX];
    const struct slice empty = slice_of("", 0);
    tables_replace(&mvcc->tables, TABLE_LEASE_KEYS, row_key(id, key, buf),
                   change > 0 ? NO_ROW : empty, change > 0 ? empty : NO_ROW);
}

uint64_t lease_keys_checksum(uint64_t id, struct slice key)
{
    unsigned char buf[LEASE_ID_SIZE + KEY_SIZE_MAX];
    return row_checksum(TABLE_LEASE_KEYS, row_key(id, key, buf), slice_text(""));
}

enum err lease_keys_seek(struct mvcc *mvcc, uint64_t id, struct slice *key,
                         unsigned char buf[KEY_SIZE_MAX + 1], uint64_t *work)
{
    unsigned char lower[LEASE_ID_SIZE + KEY_SIZE_MAX + 1], upper[LEASE_ID_SIZE];
    struct walk_range range = { .lower = row_key(id, *key, lower), .keys_only = true };
    struct walk walk;
    /* *key is only a bound, and may be one byte longer than KEY_SIZE_MAX, which walk_open does not
     * accept.  So cut off that byte, and start after the shortened key.  That finds the same keys:
     * with a maximum of 2 bytes, ">= abc" selects the same as "> ab". */
    if (key->size > KEY_SIZE_MAX) {
        range.after = slice_of(lower, LEASE_ID_SIZE + KEY_SIZE_MAX);
        range.lower = slice_of(lower, LEASE_ID_SIZE); /* The start of the lease's rows. */
    }
    range.upper = slice_prefix_end(slice_of(lower, LEASE_ID_SIZE), upper);
    enum err err = walk_open(&walk, &mvcc->tables, TABLE_LEASE_KEYS, &range);
    /* This function cannot stop half-way and continue later, so the scan gets an unlimited work
     * budget.  The scan counts `unlimited` down, and the amount used is then charged to `*work`. */
    uint64_t unlimited = UINT64_MAX;
    if (err == OK)
        err = mvcc_skip_tombstones(mvcc, &walk, &unlimited);
    work_spend(work, UINT64_MAX - unlimited);
    *key = slice_of(buf, 0);
    if (err == OK && !walk.ended) {
        key->size = walk.key.size - LEASE_ID_SIZE;
        if (walk.key.size <= LEASE_ID_SIZE || key->size > KEY_SIZE_MAX)
            err = ERR_CORRUPT;
        else
            slice_copy(buf, slice_of((const char *)walk.key.data + LEASE_ID_SIZE, key->size));
    }
    walk_close(&walk);
    return err;
}

static enum err list_walked(struct mvcc *mvcc, struct walk *walk, size_t bytes_max,
                            struct list_result *result, uint64_t *work)
{
    enum { WORK_LEASE_KEY = 2 };
    while (!walk->ended) {
        if (walk->key.size <= LEASE_ID_SIZE || walk->key.size > LEASE_ID_SIZE + KEY_SIZE_MAX)
            return ERR_CORRUPT;
        const struct kv_item item = { .key = slice_of((const char *)walk->key.data + LEASE_ID_SIZE,
                                                      walk->key.size - LEASE_ID_SIZE) };
        size_t size_with_item = result->items.size + KV_ITEM_OVERHEAD + item.key.size;
        bool is_full = result->n == PAGE_KEYS_MAX || size_with_item > bytes_max;
        if (!walk->is_tombstone && result->n > 0 && is_full) {
            list_result_end_with_more(result);
            return OK;
        }
        if (!walk->is_tombstone) {
            encoded_items_add(&result->items, &item);
            result->n++;
        }
        enum err err = walk_next(walk);
        mvcc_spend(mvcc, work,
                   WORK_LEASE_KEY + key_extra_work(item.key) + item.key.size / WORK_READ_BYTES);
        if (err != OK || (*work == 0 && !walk->ended)) {
            list_result_set_last(result, item.key);
            return err;
        }
    }
    result->complete = true;
    return OK;
}

enum err lease_keys_list(struct mvcc *mvcc, uint64_t id, struct slice after, size_t bytes_max,
                         struct list_result *result, uint64_t *work)
{
    unsigned char lower[LEASE_ID_SIZE], upper[LEASE_ID_SIZE], cursor[LEASE_ID_SIZE + KEY_SIZE_MAX];
    struct walk_range range = {
        .lower = row_key(id, NO_ROW, lower),
        .after = row_key(id, result->last != NULL ? blob_slice(result->last) : after, cursor),
    };
    struct walk walk;
    range.upper = slice_prefix_end(range.lower, upper);
    work_spend(work, WORK_LOOKUP + key_extra_work(range.after));
    enum err err = walk_open(&walk, &mvcc->tables, TABLE_LEASE_KEYS, &range);
    if (err == OK)
        err = list_walked(mvcc, &walk, bytes_max, result, work);
    walk_close(&walk);
    return err;
}
