/* sorter.c - selects the first `limit` items in a sort order, using a bounded number of bytes.
 *
 * New items are appended unsorted.  When the buffer is full, it is sorted and cut to `limit` items.
 * After a cut, an item that sorts after the last kept item is discarded at once.
 *
 * A cut keeps fewer than `limit` items if they would fill more than about half of the buffer's
 * bytes.  To get the missing items, the caller must scan its keys again (sorter.h). */
#include <api/etcd/sorter.h>

#include <api/etcd/etcd.pb-c.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/slice.h>

#include <stdlib.h>

/* The sorter collects items until it holds more than 2 * `limit` + SLACK_ITEMS of them.  It then
 * sorts them, and drops those beyond `limit`.  Without SLACK_ITEMS, a limit of 1 would cause a sort
 * for almost every item. */
enum { SLACK_ITEMS = 256 };

static int compare_by(Etcd__RangeRequest__Target target, const struct kv_item *a,
                      const struct kv_item *b)
{
    switch (target) {
    case ETCD__RANGE_REQUEST__TARGET__VERSION:
        return compare_numbers(a->version, b->version);
    case ETCD__RANGE_REQUEST__TARGET__CREATE:
        return compare_numbers(a->create_revision, b->create_revision);
    case ETCD__RANGE_REQUEST__TARGET__MOD:
        return compare_numbers(a->revision, b->revision);
    case ETCD__RANGE_REQUEST__TARGET__VALUE:
        return slice_compare(a->value, b->value);
    default:
        return slice_compare(a->key, b->key);
    }
}

int sorter_compare(const Etcd__RangeRequest *request, const struct kv_item *a,
                   const struct kv_item *b)
{
    int order = compare_by(request->sort_target, a, b);
    if (order == 0)
        return slice_compare(a->key, b->key);
    return request->sort_order == ETCD__RANGE_REQUEST__ORDER__DESCEND ? -order : order;
}

static int compare(const void *a, const void *b, void *sorter)
{
    return sorter_compare(((struct sorter *)sorter)->request, a, b);
}

/* Sorts `sorter->items`.  Then keeps items from the front until there are `sorter->limit` of them,
 * or until their total size has reached `bytes`. */
static void sort_and_truncate(struct sorter *sorter, size_t bytes)
{
    struct encoded_items unsorted = sorter->items;
    size_t n = (size_t)sorter->n, at = 0, kept = 0;
    if (n == 0)
        return;
    struct kv_item *items = memory_grow(NULL, n, sizeof *items);
    for (size_t i = 0; i < n; i++)
        encoded_items_next(&unsorted, &at, &items[i]);
    qsort_r(items, n, sizeof *items, compare, sorter);
    sorter->items = (struct encoded_items){ 0 };
    do {
        sorter->cutoff_at = sorter->items.size;
        encoded_items_add(&sorter->items, &items[kept]);
        kept++;
    } while (kept < n && kept < sorter->limit && sorter->items.size < bytes);
    sorter->truncated = sorter->truncated || kept < n;
    sorter->n = kept;
    free(items);
    encoded_items_clear(&unsorted);
}

void sorter_add(struct sorter *sorter, const struct kv_item *item)
{
    struct kv_item last;
    size_t at = sorter->cutoff_at;
    if (sorter->truncated && encoded_items_next(&sorter->items, &at, &last) &&
        sorter_compare(sorter->request, item, &last) > 0)
        return;
    encoded_items_add(&sorter->items, item);
    sorter->n++;
    bool has_too_many_bytes = sorter->items.size > sorter->bytes_max;
    bool has_too_many_items =
        sorter->n > SLACK_ITEMS && (sorter->n - SLACK_ITEMS) / 2 > sorter->limit;
    if (has_too_many_bytes || has_too_many_items)
        sort_and_truncate(sorter, sorter->bytes_max / 2);
}

void sorter_shrink(struct sorter *sorter, size_t bytes_max)
{
    sorter->bytes_max = bytes_max;
    if (sorter->items.size > bytes_max)
        sort_and_truncate(sorter, bytes_max / 2);
}

void sorter_finish(struct sorter *sorter)
{
    sort_and_truncate(sorter, SIZE_MAX);
}
