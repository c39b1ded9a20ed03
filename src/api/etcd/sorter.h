/* sorter.h - sorts the keys of a range in the order that a RangeRequest asks for, in bounded
 * memory.
 *
 * The caller adds all items of the range, in any order.  The sorter keeps only those that sort
 * first and fit into its memory, which form a *batch*.  To get the next batch, the caller scans the
 * range again, and adds the items that sort after the previous batch to a new sorter. */
#ifndef API_ETCD_SORTER_H
#define API_ETCD_SORTER_H

#include <api/etcd/etcd.pb-c.h>
#include <wire/kv.h>

struct sorter {
    /* The caller sets these three fields, and leaves the other fields zero. */
    const Etcd__RangeRequest *request;
    uint64_t limit; /* The most items that the sorter keeps.  Must not be 0. */
    /* The limit on the total size of the items that the sorter keeps.  It always keeps at least one
     * item, however large. */
    size_t bytes_max;

    /* The `n` items kept so far.  They are in order only after sorter_finish.  The caller frees
     * `items`. */
    struct encoded_items items;
    uint64_t n;
    /* True once items have been discarded. */
    bool truncated;
    /* If `truncated` is set, sorter_add ignores anything that sorts after the item at this byte
     * offset in `items`. */
    size_t cutoff_at;
};

/* Compares two items in the request's sort order, like strcmp.  Ties are broken by key, in
 * ascending order. */
int sorter_compare(const Etcd__RangeRequest *request, const struct kv_item *a,
                   const struct kv_item *b);
/* Copies the item into `sorter->items`.  If the sorter has already discarded items to stay within
 * its memory limit, it ignores an item that sorts after the last item kept. */
void sorter_add(struct sorter *sorter, const struct kv_item *item);
/* Lowers the memory limit, and discards items that no longer fit.  May be called between two calls
 * of sorter_add. */
void sorter_shrink(struct sorter *sorter, size_t bytes_max);
void sorter_finish(struct sorter *sorter);

#endif
