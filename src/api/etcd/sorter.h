/* sorter.h - finds the first items of a range in the order of a RangeRequest, in bounded memory.
 *
 * It is shown all items, in any order, and keeps the first ones that fit: a *batch*.  For the next
 * batch it is shown all items again. */
#ifndef API_ETCD_SORTER_H
#define API_ETCD_SORTER_H

#include <holdfast/kv.h>

#include <src/api/etcd/etcd.pb-c.h>

struct sorter {
    /* set by the caller; the rest is zero at first */
    const Etcd__RangeRequest *request;
    uint64_t limit;   /* of items; not 0 */
    size_t bytes_max; /* a batch has at least one item */

    struct kv_page items; /* after sorter_finish: the batch, in order.  The caller frees it */
    uint64_t n;
    bool truncated; /* items that sort after `last_at` are dropped */
    size_t last_at;
};

/* Items with equal fields are in the order of their keys. */
int sorter_compare(const Etcd__RangeRequest *request, const struct kv_item *a,
                   const struct kv_item *b);
void sorter_add(struct sorter *sorter, const struct kv_item *item); /* copies it */
void sorter_shrink(struct sorter *sorter, size_t bytes_max);        /* at any time */
void sorter_finish(struct sorter *sorter);

#endif
