/* range_read.h - the items of a RangeRequest: counted, filtered, sorted and limited.
 *
 * gRPC needs a message's size first.  So a range is *measured*, and its items are then *fetched*
 * from the same view, a page at a time.  Measuring keeps the first page: for a small range that is
 * all, after one operation.
 *
 * Both use call->op.  On an error the call fails, and `done` is not called. */
#ifndef API_ETCD_RANGE_READ_H
#define API_ETCD_RANGE_READ_H

#include "../call.h"
#include "message.h"
#include "sorter.h"

#include <holdfast/blob.h>
#include <holdfast/kv.h>

#include <src/api/etcd/etcd.pb-c.h>

enum { RANGE_PAGE_BYTES = 256 * 1024 }; /* but a page has at least one item */

struct range_read {
    const Etcd__RangeRequest *request; /* its keys are ignored */
    struct key_range keys;
    struct kv_position view; /* zeros: the first operation finds it, as the request says */

    /* after measuring */
    bool measured;
    uint64_t count;    /* of all keys in the range */
    uint64_t n, bytes; /* of the items in the response; see key_value_size */
    bool more;
    uint64_t revision; /* for the header, if `view` was zeros */

    /* the page: the next items of the response, for kv_items_next; perhaps none */
    struct slice items;
    uint64_t n_items;
    uint64_t n_sent; /* before these */
    size_t held;     /* memory that is counted by rpc_reserve */
    bool over_share; /* which has refused it */

    /* private */
    void (*done)(struct call *call);
    struct kv_page page; /* holds `items`, unless they are borrowed */
    struct kv_page last; /* the item that was sent last */
    struct blob *after;  /* a scan of the range has come this far; NULL: it has not begun */
    struct sorter sorter;
    size_t batch_at; /* the next item of the sorter's batch */
};

/* For a client that accepts serializable reads. */
void range_allow_stale(struct call *call);

/* These two need only `request`, `keys` and perhaps `view` to be set; the rest is zero. */
void range_measure(struct call *call, struct range_read *range, void (*done)(struct call *));
/* Measures a range whose only item, if any, is known.  Borrows it as the page. */
void range_measure_known(struct range_read *range, struct slice items);

/* Reads the next page.  There must be none, and n_sent < n. */
void range_fetch(struct call *call, struct range_read *range, void (*done)(struct call *));
void range_page_sent(struct call *call, struct range_read *range);
/* Frees what can be fetched again. */
void range_drop_page(struct call *call, struct range_read *range);
void range_clear(struct range_read *range); /* on any thread; releases no reservation */

#endif
