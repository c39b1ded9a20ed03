/* prefix_tally.c - finds the prefixes with the most bytes and keys, in one pass over sorted keys.
 *
 * A prefix here is what two adjacent keys have in common, up to the last separator such as '/' or
 * ':'.  So "/a/b/1", "/a/b/2" and "/a/c" have the prefixes "/a/b/" and "/a/".  "/" is not counted,
 * because its totals would be the same as those of "/a/".
 *
 * In sorted order, all keys with a given prefix are adjacent.  So only the prefixes of the latest
 * key can still gain keys.  These prefixes are kept on a stack.  When a new key does not start with
 * the top prefix, that prefix's totals are final, and it is popped and ranked. */
#include "prefix_tally.h"

#include <stdlib.h>

struct open_prefix {
    size_t size;
    /* The running total over all keys, just before this prefix's first key.  Subtracting it from
     * the running total after the prefix's last key gives the sum for the prefix. */
    struct tally_sum before;
};

static void rank(struct tally_ranking *ranking, struct slice name, struct tally_sum sum,
                 uint64_t score)
{
    struct tally_row *rows = ranking->rows;
    if (ranking->n == TALLY_ROWS_MAX) {
        if (score <= rows[ranking->n - 1].score)
            return;
        ranking->n--;
        blob_unref(rows[ranking->n].name);
    }
    size_t at = ranking->n;
    ranking->n++;
    for (; at > 0 && rows[at - 1].score < score; at--)
        rows[at] = rows[at - 1];
    rows[at] = (struct tally_row){ blob_copy(name), sum, score };
}

/* Pops the prefixes that are longer than `size` bytes from `tally->stack`, and ranks them by their
 * sums.  `size` is the length of the prefix that the new key shares with the previous key.  For
 * example, if "/a/c" follows "/a/b/2", they share "/a/", and "/a/b/" is popped.  Keys arrive in
 * sorted order, so no later key can start with "/a/b/".
 *
 * Returns the value that `tally->total` had just before the first key of the last popped prefix, or
 * just before the previous key if nothing was popped.  The caller needs that value to push the
 * shared prefix. */
static struct tally_sum close_prefixes(struct prefix_tally *tally, size_t size)
{
    struct tally_sum before = tally->before_last;
    while (tally->depth > 0 && tally->stack[tally->depth - 1].size > size) {
        tally->depth--;
        const struct open_prefix *prefix = &tally->stack[tally->depth];
        struct slice name = slice_of(tally->last, prefix->size);
        before = prefix->before;
        struct tally_sum sum = { tally->total.keys - before.keys,
                                 tally->total.bytes - before.bytes };
        rank(&tally->by_bytes, name, sum, sum.bytes);
        rank(&tally->by_keys, name, sum, sum.keys);
    }
    return before;
}

static void push_prefix(struct prefix_tally *tally, struct open_prefix prefix)
{
    if (tally->depth == tally->capacity) {
        tally->capacity = 2 * tally->capacity + 1;
        tally->stack = memory_grow(tally->stack, tally->capacity, sizeof prefix);
    }
    tally->stack[tally->depth++] = prefix;
}

static bool is_separator(unsigned char byte)
{
    return byte == '/' || byte == ':' || byte == '.' || byte == '-' || byte == '_';
}

static size_t shared_prefix_size(const struct prefix_tally *tally, struct slice key)
{
    const unsigned char *bytes = key.data;
    size_t size = 0;
    for (size_t i = 0; i < key.size && i < tally->last_size && bytes[i] == tally->last[i]; i++)
        if (is_separator(bytes[i]))
            size = i + 1;
    return size;
}

bool prefix_tally_add(struct prefix_tally *tally, struct slice key, uint32_t value_size)
{
    if (tally->total.keys == TALLY_KEYS_MAX)
        return false;
    size_t shared = shared_prefix_size(tally, key);
    struct tally_sum before = close_prefixes(tally, shared);
    size_t longest_open = tally->depth > 0 ? tally->stack[tally->depth - 1].size : tally->base_size;
    if (shared > longest_open)
        push_prefix(tally, (struct open_prefix){ shared, before });

    uint64_t bytes = KEY_OVERHEAD + key.size + value_size;
    rank(&tally->by_bytes, key, (struct tally_sum){ 1, bytes }, bytes);
    tally->before_last = tally->total;
    tally->total.keys++;
    tally->total.bytes += bytes;
    slice_copy(tally->last, key);
    tally->last_size = key.size;
    return true;
}

void prefix_tally_end(struct prefix_tally *tally)
{
    close_prefixes(tally, 0);
}

void prefix_tally_fini(struct prefix_tally *tally)
{
    for (size_t i = 0; i < tally->by_bytes.n; i++)
        blob_unref(tally->by_bytes.rows[i].name);
    for (size_t i = 0; i < tally->by_keys.n; i++)
        blob_unref(tally->by_keys.rows[i].name);
    free(tally->stack);
}
