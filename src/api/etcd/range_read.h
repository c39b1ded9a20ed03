/* range_read.h - reads the keys that a RangeRequest selects, with its filters, sort order and
 * limit.
 *
 * gRPC sends a message's size before the message, but a range may be too large for memory.  So a
 * range is read in two passes.  *Measuring* computes the number and the encoded size of the items
 * (keys with their values).  *Fetching* then reads those items one page at a time, at the same
 * revision.  Measuring keeps the first page, so a small range needs only one read.
 *
 *     range_measure                        sets `n` and `bytes`, and usually the first page
 *     while n_sent < n:
 *         range_fetch                      reads the next page into `items`
 *         send `items`
 *         range_page_sent
 *
 * Both passes use call->op.  After an error the call fails, and the `done` callback does not
 * run. */
#ifndef API_ETCD_RANGE_READ_H
#define API_ETCD_RANGE_READ_H

#include <api/call.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/sorter.h>
#include <base/blob.h>
#include <base/slice.h>
#include <wire/kv.h>

/* The approximate size of a page of items.  A page has at least one item, however large. */
enum { RANGE_PAGE_BYTES = 256 * 1024 };

struct range_read {
    /* The client's request.  Its `key` and `range_end` are ignored: `keys` says which keys to
     * read. */
    const Etcd__RangeRequest *request;
    struct key_range keys;
    /* The point in the store's history at which all pages of the range are read.  It may lie
     * between two changes of one transaction.  If the caller leaves `view` zero, the first read
     * sets it to the request's revision, or to the latest revision if the request names none. */
    struct kv_position view;

    /* ---- The results of measuring */
    bool measured;
    uint64_t count; /* The number of keys in the range, regardless of the filters and the limit. */
    /* The number of items that the response will have, and their total size when encoded as
     * protobuf. */
    uint64_t n, bytes;
    /* True if the request's limit has cut off further items. */
    bool more;
    /* The revision for the response's header.  It is set only if the first read chooses `view`, the
     * point in history to read at.  A caller that supplies its own `view` must also choose the
     * header's revision. */
    uint64_t revision;

    /* The current page, which holds the next `n_items` items of the response.  Read them with
     * kv_items_next.  The page is empty until it has been fetched. */
    struct slice items;
    uint64_t n_items;
    uint64_t n_sent; /* The number of items in the pages that were already sent. */
    /* The total size of this read's buffers, which counts against the client's memory limit. */
    size_t reserved_bytes;
    /* True if `reserved_bytes` exceeded the client's share of memory when it was last updated. */
    bool is_over_memory_limit;

    /* ---- Fields that only range_read.c uses */
    void (*done)(struct call *call);
    bool is_fetching;
    /* The buffer for the items that were last fetched from the node.  It stays empty if the items
     * were passed to range_measure_known, which does not copy them. */
    struct encoded_items page;
    /* Holds the item that was sent last.  The next page continues after that item. */
    struct encoded_items last;
    /* The key after which the current scan continues, or NULL to scan from the start of the
     * range. */
    struct blob *after;
    struct sorter sorter;
    /* The number of items whose sizes have been summed so far, for a sorted response.  The sorter's
     * memory is bounded, so such a response may be measured in several batches. */
    uint64_t n_measured;
    size_t batch_at; /* The byte offset in sorter.items of the next sorted item to return. */
};

/* Computes the number and the encoded size of the items in the range, and then calls `done`.  The
 * caller sets range->request and range->keys, and may set range->view, the point in the history to
 * read at.  The other fields must be zero. */
void range_measure(struct call *call, struct range_read *range, void (*done)(struct call *));
/* Call this instead of range_measure for a single key that a transaction has already read.  `items`
 * holds that key and its value, or is empty if the key does not exist.  The bytes are not
 * copied. */
void range_measure_known(struct range_read *range, struct slice items);

/* Reads the next page into range->items, and then calls `done`.  Calls `done` at once if that page
 * is in memory, or if all items have been sent.  Does nothing while an earlier fetch is running. */
void range_fetch(struct call *call, struct range_read *range, void (*done)(struct call *));
/* Records that the caller has sent the current page, and frees the page. */
void range_page_sent(struct call *call, struct range_read *range);
/* Frees the current page without sending it, to save memory.  range_fetch can read it again. */
void range_drop_page(struct call *call, struct range_read *range);
/* Frees the range's buffers, but does not release the bytes reserved for them with rpc_reserve.
 * rpc_release or the end of the call does that.  May be called on any thread. */
void range_clear(struct range_read *range);

#endif
