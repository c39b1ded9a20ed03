/* range_read.c - serves etcd's Range: reads page by page at one revision, then filters, sorts
 * and limits.
 *
 * As in etcd, `count` is the number of all keys in the range, regardless of the limit and the
 * filters.  So a read always visits the whole range, at the end without values. */
#include "range_read.h"

#include <stdlib.h>

struct range_read {
    const Etcd__RangeRequest *request;
    Etcd__RangeResponse *response;
    range_done_fn *done;
    Etcd__Header header;
};

/* ---- what the request wants */

static bool is_by_key(const Etcd__RangeRequest *request)
{
    return request->sort_target == ETCD__RANGE_REQUEST__TARGET__KEY;
}

static bool descends(const Etcd__RangeRequest *request)
{
    return request->sort_order == ETCD__RANGE_REQUEST__ORDER__DESCEND;
}

static bool needs_values(const Etcd__RangeRequest *request)
{
    return !request->count_only &&
           (!request->keys_only || request->sort_target == ETCD__RANGE_REQUEST__TARGET__VALUE);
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

static bool is_over_limit(const Etcd__RangeRequest *request, const Etcd__RangeResponse *response)
{
    return request->limit > 0 && response->n_kvs > (uint64_t)request->limit;
}

static int compare_by(Etcd__RangeRequest__Target target, const Etcd__KeyValue *a,
                      const Etcd__KeyValue *b)
{
    switch (target) {
    case ETCD__RANGE_REQUEST__TARGET__VERSION:
        return (a->version > b->version) - (a->version < b->version);
    case ETCD__RANGE_REQUEST__TARGET__CREATE:
        return (a->create_revision > b->create_revision) -
               (a->create_revision < b->create_revision);
    case ETCD__RANGE_REQUEST__TARGET__MOD:
        return (a->mod_revision > b->mod_revision) - (a->mod_revision < b->mod_revision);
    case ETCD__RANGE_REQUEST__TARGET__VALUE:
        return slice_compare(slice_of_field(a->value), slice_of_field(b->value));
    default:
        return slice_compare(slice_of_field(a->key), slice_of_field(b->key));
    }
}

static int compare(const void *one, const void *other, void *arg)
{
    const Etcd__RangeRequest *request = arg;
    const Etcd__KeyValue *a = *(Etcd__KeyValue *const *)one, *b = *(Etcd__KeyValue *const *)other;
    int order = compare_by(request->sort_target, a, b);
    if (order == 0)
        return compare_by(ETCD__RANGE_REQUEST__TARGET__KEY, a, b);
    return descends(request) ? -order : order;
}

static void sort_and_limit(const Etcd__RangeRequest *request, Etcd__RangeResponse *response,
                           bool sorted)
{
    if (!sorted && response->n_kvs > 1)
        qsort_r(response->kvs, response->n_kvs, sizeof *response->kvs, compare,
                (void *)(uintptr_t)request);
    response->more = is_over_limit(request, response);
    if (response->more)
        response->n_kvs = (size_t)request->limit;
    for (size_t i = 0; request->keys_only && i < response->n_kvs; i++)
        response->kvs[i]->value.len = 0;
}

/* ---- inside a program */

struct kv_op range_op(struct arena *arena, const Etcd__RangeRequest *r)
{
    struct key_range range = key_range_of(arena, r->key, r->range_end);
    bool filters = r->min_mod_revision != 0 || r->max_mod_revision != 0 ||
                   r->min_create_revision != 0 || r->max_create_revision != 0;
    bool needs_all = r->limit <= 0 || filters || !is_by_key(r) || descends(r);
    uint64_t limit = needs_all ? UINT64_MAX : (uint64_t)r->limit + 1;
    return (struct kv_op) { .type = KV_RANGE,
                            .key = range.lower,
                            .end = range.upper,
                            .ranged = range.ranged,
                            .keys_only = !needs_values(r),
                            .number = r->count_only ? 0 : limit };
}

Etcd__RangeResponse *range_of_result(struct arena *arena, const Etcd__RangeRequest *request,
                                     const struct kv_result *result)
{
    Etcd__RangeResponse *response = MESSAGE_NEW(arena, range_response);
    struct kv_item item;
    for (struct slice items = result->value; kv_items_next(&items, &item);)
        if (is_wanted(request, &item))
            MESSAGE_ADD(arena, response, kvs, key_value_of(arena, &item));
    response->count = (int64_t)result->count;
    sort_and_limit(request, response, is_by_key(request) && !descends(request));
    return response;
}

/* ---- from the node */

static bool has_enough(const struct range_read *read)
{
    return is_by_key(read->request) && is_over_limit(read->request, read->response);
}

/* False: the call has failed. */
static bool add(struct call *call, struct kv_item item)
{
    struct range_read *read = call->rpc->read;
    struct arena *arena = &call->rpc->results;
    read->response->count++;
    if (!is_wanted(read->request, &item) || has_enough(read))
        return true;
    bool fits = rpc_reserve(call, sizeof(Etcd__KeyValue) + item.key.size + item.value.size);
    if (call->rpc->reserved > RANGE_BYTES_MAX) {
        rpc_fail(call, (struct rpc_error){ GRPC_RESOURCE_EXHAUSTED,
                                           "the response would be larger than 64 MiB: read the "
                                           "range in pages, with a limit" });
        return false;
    }
    if (!fits) {
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
        return false;
    }
    item.key.data = arena_copy(arena, item.key);
    item.value.data = arena_copy(arena, item.value);
    MESSAGE_ADD(arena, read->response, kvs, key_value_of(arena, &item));
    return true;
}

static void finish(struct call *call)
{
    struct range_read *read = call->rpc->read;
    bool is_past = read->request->revision > 0;
    read->header = rpc_header(call, is_past ? call->node.revision : call->op.read.seen_revision);
    read->response->header = &read->header;
    sort_and_limit(read->request, read->response, is_by_key(read->request));
    call->parameters.consistency = CONSISTENCY_LINEARIZABLE;
    read->done(call, read->response);
}

static void on_key_read(struct call *call)
{
    call->op.get.item.key = call->op.get.key;
    if (call->op.err == ERR_KEY_NOT_FOUND || (!rpc_failed(call, 0) && add(call, call->op.get.item)))
        finish(call);
}

static void on_listed(struct call *call)
{
    struct range_read *read = call->rpc->read;
    struct list_op *page = &call->op.list;
    struct kv_item item;
    if (rpc_failed(call, 0))
        return;
    for (size_t at = 0; kv_page_next(&page->items, &at, &item);)
        if (!add(call, item))
            return;
    if (!page->more) {
        op_clear_result(&call->op);
        finish(call);
        return;
    }
    op_next_page(&call->op);
    page->query.keys_only = page->query.keys_only || has_enough(read);
    page->query.limit = PAGE_KEYS_MAX;
    call->op.read.revision = call->op.read.seen_revision;
    call->parameters.consistency = CONSISTENCY_STALE; /* that revision does not change */
    call_submit_op(call, on_listed);
}

static void fetch(struct call *call, uint64_t revision)
{
    struct range_read *read = call->rpc->read;
    struct kv_op op = range_op(&call->rpc->arena, read->request);
    if (!op.ranged) {
        call_get(call, op.key, revision, on_key_read);
        return;
    }
    const struct list_query query = {
        .start = op.key,
        .end = op.end,
        .keys_only = op.keys_only,
        .descending = is_by_key(read->request) && descends(read->request),
        .limit = op.number > 0 && op.number < PAGE_KEYS_MAX ? (uint32_t)op.number : PAGE_KEYS_MAX,
    };
    call_list(call, &query, revision, on_listed);
}

/* The node would wait for a future revision; etcd refuses it. */
static void check_revision(struct call *call)
{
    uint64_t revision = (uint64_t)call->rpc->read->request->revision;
    if (rpc_failed(call, 0))
        return;
    if (revision > call->node.revision && call->op.read.consistency == CONSISTENCY_STALE &&
        call->node.leader != 0) { /* perhaps this node only lags */
        call->parameters.consistency = CONSISTENCY_LINEARIZABLE;
        call_submit(call, OP_BARRIER, check_revision);
    } else if (revision > call->node.revision) {
        rpc_fail(call, error_of(ERR_OUT_OF_RANGE, NULL));
    } else if (revision < call->node.compacted) {
        rpc_fail(call, error_of(ERR_COMPACTED, NULL));
    } else {
        call->parameters.consistency = CONSISTENCY_STALE;
        fetch(call, revision);
    }
}

void range_read(struct call *call, const Etcd__RangeRequest *request, range_done_fn *done)
{
    struct rpc *rpc = call->rpc;
    if (rpc->read == NULL)
        rpc->read = arena_take(&rpc->arena, sizeof *rpc->read);
    rpc->read->request = request;
    rpc->read->response = MESSAGE_NEW(&rpc->results, range_response);
    rpc->read->done = done;
    call->op.need.identity = true;
    if (request->serializable) {
        call->parameters.consistency = CONSISTENCY_SERIALIZABLE;
        /* A member of etcd answers a write after it has applied it; our followers answer
         * earlier. */
        if (call_node(call)->leader != 0)
            call->parameters.min_revision = call->worker->written;
    }
    if (request->revision > 0)
        call_submit(call, OP_BARRIER, check_revision);
    else
        fetch(call, 0);
}
