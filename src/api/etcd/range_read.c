/* range_read.c - reads the keys of a RangeRequest from the node, page by page, all at one revision.
 *
 * The node lists keys only in key order, and a range may not fit into memory.  So for any other
 * order, a pass may scan the whole range several times.  The first scan keeps the first N items in
 * sort order, the second scan keeps the next N, and so on (sorter.h).
 *
 * See range_read.h, and "Large responses" in docs/internals/REQUESTS.md. */
#include <api/etcd/range_read.h>

#include <api/etcd/encoder.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/rpc.h>
#include <base/err.h>
#include <http/grpc.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>

#include <sys/param.h>

/* A range is sorted in batches, and one batch may take this many bytes of memory.  While memory is
 * short, a batch is limited to RANGE_PAGE_BYTES. */
enum { BATCH_BYTES = 4 * 1024 * 1024 };

/* The error for a sort that misses its deadline.  It is RESOURCE_EXHAUSTED and not a timeout,
 * because etcd's clients retry after a timeout, and would repeat the expensive sort. */
static const struct rpc_error SORT_TOO_SLOW = {
    .code = GRPC_RESOURCE_EXHAUSTED,
    .text = "sorting takes too long; use a smaller limit or range, or sort by key"
};

/* How much a read returns: only the number of keys, the keys, or the keys with their values. */
enum detail { COUNT, KEYS, VALUES };

/* ---- What the request asks for */

static bool is_by_key(const struct range_read *range)
{
    return range->request->sort_target == ETCD__RANGE_REQUEST__TARGET__KEY ||
           range->request->count_only || !range->keys.ranged;
}

static bool is_by_value(const struct range_read *range)
{
    return !is_by_key(range) && range->request->sort_target == ETCD__RANGE_REQUEST__TARGET__VALUE;
}

static uint64_t limit_of(const Etcd__RangeRequest *request)
{
    return request->limit > 0 ? (uint64_t)request->limit : UINT64_MAX;
}

static bool has_filter(const Etcd__RangeRequest *r)
{
    return r->min_mod_revision != 0 || r->max_mod_revision != 0 || r->min_create_revision != 0 ||
           r->max_create_revision != 0;
}

static bool is_between(uint64_t revision, int64_t min, int64_t max)
{
    return (int64_t)revision >= min && (max == 0 || (int64_t)revision <= max);
}

static bool is_wanted(const Etcd__RangeRequest *r, const struct kv_item *item)
{
    return !r->count_only && is_between(item->revision, r->min_mod_revision, r->max_mod_revision) &&
           is_between(item->create_revision, r->min_create_revision, r->max_create_revision);
}

static enum detail response_detail(const Etcd__RangeRequest *request)
{
    if (request->count_only)
        return COUNT;
    return request->keys_only ? KEYS : VALUES;
}

/* ---- Buffers, and accounting for their memory */

/* Sets the range's memory reservation to the current size of its buffers.  Returns false if the
 * client now holds more than its share of the node's memory. */
static bool update_reservation(struct call *call, struct range_read *range)
{
    rpc_release(call, range->reserved_bytes);
    range->reserved_bytes = range->page.size + range->sorter.items.size + range->last.size;
    range->is_over_memory_limit =
        range->reserved_bytes > 0 && !rpc_reserve(call, range->reserved_bytes);
    return !range->is_over_memory_limit;
}

static void clear_page(struct range_read *range)
{
    encoded_items_clear(&range->page);
    range->items = slice_of(NULL, 0);
    range->n_items = 0;
}

static void clear_batch(struct range_read *range)
{
    encoded_items_clear(&range->sorter.items);
    range->batch_at = 0;
}

static void add_to_page(struct range_read *range, const struct kv_item *item)
{
    encoded_items_add(&range->page, item);
    range->items = encoded_items_slice(&range->page);
    range->n_items++;
}

static void set_last(struct range_read *range, struct kv_item item)
{
    if (!is_by_value(range))
        item.value.size = 0;
    encoded_items_clear(&range->last);
    encoded_items_add(&range->last, &item);
}

/* Sets the key after which the scan continues, and takes over the caller's reference to `after`. */
static void set_after(struct range_read *range, struct blob *after)
{
    blob_unref(range->after);
    range->after = after;
}

void range_page_sent(struct call *call, struct range_read *range)
{
    struct kv_item item, last = { 0 };
    range->n_sent += range->n_items;
    if (range->n_sent == range->n) {
        range_clear(range);
    } else if (range->n_items > 0) {
        while (kv_items_next(&range->items, &item))
            last = item;
        set_last(range, last);
    }
    clear_page(range);
    update_reservation(call, range);
}

void range_drop_page(struct call *call, struct range_read *range)
{
    if (range->page.size > 0)
        clear_page(range);
    clear_batch(range);
    update_reservation(call, range);
}

void range_clear(struct range_read *range)
{
    clear_page(range);
    clear_batch(range);
    encoded_items_clear(&range->last);
    set_after(range, NULL);
}

/* ---- Reading one page from the node */

static void submit(struct call *call, void (*finish)(struct call *))
{
    const struct range_read *range = call->rpc->read;
    struct read_point *read = &call->op.read;
    if (range->view.revision != 0) {
        op_read_at(&call->op, range->view);
        /* The revision at which to read this range is already chosen.  The data at one revision
         * never changes, so this node can read it without asking the leader again. */
        call->parameters.consistency = CONSISTENCY_STALE;
    } else {
        read->revision = (uint64_t)MAX(range->request->revision, 0);
        read->sub = 0;
        read->resumed = false;
    }
    call_submit_op(call, finish);
}

static void read_key(struct call *call, struct slice key, void (*finish)(struct call *))
{
    call_prepare(call, OP_GET)->get.key = key;
    submit(call, finish);
}

/* Asks the node for the next page of the range.  `wanted` is how many more items the response can
 * take, and limits the page.  If the request has filters, `wanted` is ignored, because the node
 * returns the items unfiltered and some of them may be dropped afterwards. */
static void read_page(struct call *call, enum detail detail, uint64_t wanted,
                      void (*finish)(struct call *))
{
    const struct range_read *range = call->rpc->read;
    const Etcd__RangeRequest *request = range->request;
    if (!range->keys.ranged) {
        read_key(call, range->keys.lower, finish);
        return;
    }
    call_prepare(call, OP_LIST)->list.query = (struct list_query){
        .start = range->keys.lower,
        .end = range->keys.upper,
        .after = range->after != NULL ? blob_slice(range->after) : slice_of(NULL, 0),
        .descending =
            is_by_key(range) && request->sort_order == ETCD__RANGE_REQUEST__ORDER__DESCEND,
        .keys_only = detail == KEYS,
        .count_only = detail == COUNT,
        .limit = has_filter(request) || wanted > UINT32_MAX ? 0 : (uint32_t)wanted,
        .bytes_max = RANGE_PAGE_BYTES,
    };
    submit(call, finish);
}

/* Moves the result of read_page into `out`, and advances the scan.  If the read failed, fails the
 * call with that error and returns false. */
static bool take_page(struct call *call, struct list_result *out)
{
    struct range_read *range = call->rpc->read;
    struct op *op = &call->op;
    *out = (struct list_result){ 0 };
    if (op->err != ERR_KEY_NOT_FOUND && rpc_failed(call, 0))
        return false;
    if (range->view.revision == 0) {
        /* Read all later pages at the same revision as this first page. */
        range->view = kv_view_at(op->read.seen_revision);
        range->revision =
            range->request->revision > 0 ? call->node_status.revision : op->read.seen_revision;
    }
    if (op->type == OP_LIST) {
        *out = op->list.page;
        op->list.page = (struct list_result){ 0 };
    } else if (op->err == OK) {
        op->get.item.key = op->get.key;
        encoded_items_add(&out->items, &op->get.item);
        out->n = 1;
    }
    op_clear_result(op);
    set_after(range, out->more ? blob_ref(out->last) : NULL);
    return true;
}

static void end_fetch(struct call *call, struct range_read *range)
{
    range->is_fetching = false;
    range->done(call);
}

/* ---- Responses in key order */

static void select_items(struct range_read *range, struct list_result *found)
{
    uint64_t needed = range->n - range->n_sent;
    struct kv_item item;
    if (!has_filter(range->request) && found->n <= needed) {
        range->page = found->items;
        range->items = encoded_items_slice(&range->page);
        range->n_items = found->n;
        found->items = (struct encoded_items){ 0 };
    }
    for (size_t at = 0; range->n_items < needed && encoded_items_next(&found->items, &at, &item);)
        if (is_wanted(range->request, &item))
            add_to_page(range, &item);
}

/* Counts the items that pass the request's filters, and adds their size to the size of the
 * response.  Sets range->more if there are more such items than the request's limit allows. */
static void measure_items(struct range_read *range, struct slice items)
{
    const Etcd__RangeRequest *request = range->request;
    struct kv_item item;
    while (kv_items_next(&items, &item)) {
        if (!is_wanted(request, &item))
            continue;
        if (range->n == limit_of(request)) {
            range->more = true;
            return;
        }
        range->n++;
        range->bytes += key_value_size(&item, !request->keys_only);
    }
}

static void measure_by_key(struct call *call);

static void on_page_measured(struct call *call)
{
    struct range_read *range = call->rpc->read;
    const Etcd__RangeRequest *request = range->request;
    bool is_first = range->after == NULL;
    struct list_result found;
    if (!take_page(call, &found))
        return;
    range->count += found.n;
    measure_items(range, encoded_items_slice(&found.items));
    if (is_first)
        select_items(range, &found);
    if (found.more && range->n == limit_of(request) && !has_filter(request))
        range->more = true;
    range->measured = !found.more;
    list_result_clear(&found);
    if (!update_reservation(call, range) && !range->measured)
        range_drop_page(call, range);
    if (range->measured)
        range->done(call);
    else
        rpc_defer(call, measure_by_key);
}

static void measure_by_key(struct call *call)
{
    const struct range_read *range = call->rpc->read;
    bool is_first_page = range->after == NULL;
    enum detail detail = KEYS;
    if (is_first_page)
        detail = response_detail(range->request);
    else if (range->more)
        detail = COUNT;
    read_page(call, detail, limit_of(range->request) - range->n, on_page_measured);
}

static void fetch_by_key(struct call *call);

static void on_page_fetched(struct call *call)
{
    struct range_read *range = call->rpc->read;
    struct list_result found;
    if (!take_page(call, &found))
        return;
    select_items(range, &found);
    list_result_clear(&found);
    if (range->n_items > 0)
        end_fetch(call, range);
    else if (range->after != NULL)
        rpc_defer(call, fetch_by_key);
    else
        rpc_fail(call, ETCD_VIEW_CHANGED);
}

static void fetch_by_key(struct call *call)
{
    const struct range_read *range = call->rpc->read;
    read_page(call, response_detail(range->request), range->n - range->n_sent, on_page_fetched);
}

/* ---- Responses sorted by version, revision or value */

static void scan_for_batch(struct call *call);
static void fetch_sorted(struct call *call);

/* Starts to collect the next batch of a sorted response: up to `limit` items that follow
 * `range->last` in the requested sort order. */
static void begin_batch(struct call *call, uint64_t limit)
{
    struct range_read *range = call->rpc->read;
    clear_batch(range);
    set_after(range, NULL);
    range->sorter =
        (struct sorter){ .request = range->request, .limit = limit, .bytes_max = BATCH_BYTES };
    scan_for_batch(call);
}

/* Moves items from the sorter's output to range->page, until the page is full or no items are left.
 * Returns true if it stopped early because the value of the next item, which is in *next, has not
 * been read yet. */
static bool fill_page(struct range_read *range, struct kv_item *next)
{
    size_t at = range->batch_at;
    while (range->page.size < RANGE_PAGE_BYTES &&
           encoded_items_next(&range->sorter.items, &at, next)) {
        bool lacks_value = next->value.size != next->value_size;
        if (lacks_value && !range->request->keys_only)
            return true;
        add_to_page(range, next);
        range->batch_at = at;
    }
    return false;
}

/* One step in computing `range->bytes`, the size of a sorted response.  Counts the batch just
 * sorted, if necessary.  Then starts the next batch, or calls range->done if the size is now
 * known. */
static void measure_batch(struct call *call)
{
    struct range_read *range = call->rpc->read;
    bool is_first_batch = range->n_measured == 0;
    bool is_cut_by_limit = range->more;
    struct kv_item item = { 0 };
    /* `range->bytes` was first computed in key order.  If the request's limit leaves items out,
     * the client's sort order may select different items than key order did.  So add up the
     * sizes again, in sort order. */
    if (is_cut_by_limit) {
        if (is_first_batch)
            range->bytes = 0;
        for (size_t at = 0; encoded_items_next(&range->sorter.items, &at, &item);
             range->n_measured++)
            range->bytes += key_value_size(&item, !range->request->keys_only);
        if (range->n_measured < range->n) {
            set_last(range, item);
            begin_batch(call, range->n - range->n_measured);
            return;
        }
    }
    if (!is_first_batch)
        clear_batch(range);
    encoded_items_clear(&range->last);
    range->n_measured = 0;
    range->measured = true;
    fill_page(range, &item);
    update_reservation(call, range);
    range->done(call);
}

static void add_to_batch(struct range_read *range, const struct encoded_items *items)
{
    struct kv_item item, last;
    bool has_last = encoded_items_next(&range->last, &(size_t){ 0 }, &last);
    for (size_t at = 0; encoded_items_next(items, &at, &item);)
        if (is_wanted(range->request, &item) &&
            (!has_last || sorter_compare(range->request, &item, &last) > 0))
            sorter_add(&range->sorter, &item);
}

/* Counts the batch of items in range->sorter against the client's memory limit.  If they exceed it,
 * shrinks the batch.  Returns false if the smaller batch still takes too much memory, in which case
 * the call must fail. */
static bool may_keep_batch(struct call *call, struct range_read *range)
{
    if (update_reservation(call, range))
        return true;
    /* A later scan of the range finds the discarded items again. */
    sorter_shrink(&range->sorter, RANGE_PAGE_BYTES);
    if (update_reservation(call, range))
        return true;
    /* Until the response's size is known, nothing has been sent, so the call can simply fail. */
    if (!range->measured)
        return false;
    /* The memory limit is still exceeded, but the client is already receiving the response.  So
     * continue if the call holds no more memory than it needs to make progress: RANGE_PAGE_BYTES
     * for the sorter, and as much again for the items that are being sent. */
    return range->reserved_bytes <= 2 * (size_t)RANGE_PAGE_BYTES;
}

static void on_page_scanned(struct call *call)
{
    struct range_read *range = call->rpc->read;
    struct list_result found;
    bool is_first_scan = !range->measured && range->n_measured == 0;
    bool is_measuring_again = !range->measured && range->n_measured > 0;
    if (is_measuring_again && call_now_ms(call) > call->rpc->measuring_deadline_ms) {
        rpc_fail(call, SORT_TOO_SLOW);
        return;
    }
    if (!take_page(call, &found))
        return;
    if (is_first_scan) {
        range->count += found.n;
        measure_items(range, encoded_items_slice(&found.items));
    }
    add_to_batch(range, &found.items);
    list_result_clear(&found);
    if (!may_keep_batch(call, range)) {
        range_clear(range);
        update_reservation(call, range);
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
        return;
    }
    if (range->after != NULL) {
        rpc_defer(call, scan_for_batch);
        return;
    }
    sorter_finish(&range->sorter);
    if (range->sorter.n == 0 && range->n > 0)
        rpc_fail(call, ETCD_VIEW_CHANGED);
    else
        rpc_defer(call, range->measured ? fetch_sorted : measure_batch);
}

static void scan_for_batch(struct call *call)
{
    const struct range_read *range = call->rpc->read;
    bool is_first_page = range->after == NULL;
    enum detail detail = KEYS;
    if (is_by_value(range))
        detail = VALUES;
    else if (is_first_page)
        detail = response_detail(range->request);
    read_page(call, detail, UINT64_MAX, on_page_scanned);
}

static void on_value_fetched(struct call *call)
{
    struct range_read *range = call->rpc->read;
    struct kv_item item;
    if (rpc_failed(call, 0))
        return;
    encoded_items_next(&range->sorter.items, &range->batch_at, &item);
    item.value = call->op.get.item.value;
    add_to_page(range, &item);
    op_clear_result(&call->op);
    rpc_defer(call, fetch_sorted);
}

static void fetch_sorted(struct call *call)
{
    struct range_read *range = call->rpc->read;
    struct kv_item next;
    if (fill_page(range, &next))
        read_key(call, next.key, on_value_fetched);
    else if (range->n_items > 0)
        end_fetch(call, range);
    else
        begin_batch(call, range->n - range->n_sent);
}

/* ---- Starting to measure or to fetch */

static void begin_measuring(struct call *call)
{
    const struct range_read *range = call->rpc->read;
    if (is_by_key(range))
        measure_by_key(call);
    else
        begin_batch(call, limit_of(range->request));
}

static void on_revision_checked(struct call *call)
{
    if (rpc_failed(call, 0))
        return;
    call->parameters.consistency = CONSISTENCY_STALE;
    begin_measuring(call);
}

void range_measure(struct call *call, struct range_read *range, void (*done)(struct call *))
{
    call->rpc->read = range;
    call->op.need.identity = true;
    range->done = done;
    if (call->rpc->measuring_deadline_ms == 0)
        call->rpc->measuring_deadline_ms = call_now_ms(call) + call->parameters.timeout_ms;
    /* etcd's clients expect an error for a future revision, but the read would wait for it. */
    if (range->view.revision == 0 && range->request->revision > 0)
        call_check_revision(call, (uint64_t)range->request->revision, on_revision_checked);
    else
        begin_measuring(call);
}

void range_measure_known(struct range_read *range, struct slice items)
{
    measure_items(range, items);
    range->measured = true;
    range->count = items.size > 0 ? 1 : 0;
    range->n_items = range->n;
    range->items = range->n > 0 ? items : slice_of(NULL, 0);
}

void range_fetch(struct call *call, struct range_read *range, void (*done)(struct call *))
{
    struct kv_item last;
    if (range->is_fetching)
        return;
    if (range->n_items > 0 || range->n_sent >= range->n) {
        done(call);
        return;
    }
    call->rpc->read = range;
    range->done = done;
    range->is_fetching = true;
    if (!is_by_key(range)) {
        fetch_sorted(call);
        return;
    }
    bool has_last = encoded_items_next(&range->last, &(size_t){ 0 }, &last);
    set_after(range, has_last ? blob_copy(last.key) : NULL);
    fetch_by_key(call);
}
