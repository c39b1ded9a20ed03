/* list.c - GET /kv: keys in order, a page at a time, or their number. */
#include "../handlers.h"

#include "cursor.h"

/* What the op writes to. */
struct list {
    struct kv_page page;
    struct kv_count count; /* with count_only */
    uint64_t digest;       /* of the query, for cursors */
    unsigned char after[KEY_SIZE_MAX];
};

static void write_items(struct json *out, const struct kv_page *page)
{
    struct kv_item item;
    size_t at = 0;

    json_open(out, "kvs", '[');
    while (kv_page_next(page, &at, &item))
        kv_write_item(out, &item, !page->query.keys_only);
    json_close(out, ']');
}

static void list_done(struct call *call)
{
    const struct list *list = call->room;
    const struct list_result *result = &list->page.result;
    bool counts = list->page.query.count_only;
    bool more = counts ? list->count.more : result->more;
    struct json out;

    if (call->op.err != OK) {
        kv_fail_read(call);
        return;
    }
    json_init_object(&out);
    write_items(&out, &list->page);
    json_u64(&out, "count", counts ? list->count.keys : result->count);
    json_bool(&out, "more", more);
    if (more && result->last_size > 0) {
        char cursor[CURSOR_TEXT_MAX];
        struct slice last = slice_of(result->last, result->last_size);
        json_string(
            &out, "cursor",
            slice_of(cursor, cursor_encode(list->digest, call->op.seen_revision, last, cursor)));
    }
    json_u64(&out, "revision", counts ? call->node.revision : call->op.seen_revision);
    call_reply_object(call, 200, &out);
}

/* Anyone can forge a cursor, and permissions are checked for the query's range only. */
static bool check_cursor(const struct list_query *query, struct problem *problem)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct slice lower, upper;
    list_query_range(query, buf, &lower, &upper);
    if (slice_compare(query->after, lower) >= 0 &&
        (upper.size == 0 || slice_compare(query->after, upper) < 0))
        return true;
    return problem_set(problem, ERR_BAD_REQUEST,
                       "pass the previous page's \"cursor\" unchanged, or omit it to start over",
                       "parameter \"cursor\" is outside the range of this list");
}

static void get_page(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    struct list *list = call->room = memory_new(sizeof *list);
    struct list_query *query = &list->page.query;
    struct problem problem;

    *query = (struct list_query) {
        .prefix = parameters->prefix,
        .start = parameters->start,
        .end = parameters->end,
        .descending = parameters->descending,
        .keys_only = parameters->keys_only,
        .count_only = parameters->count_only,
        .limit = parameters->limit,
    };
    call->op.revision = parameters->revision;
    list->digest = cursor_digest(call->front->api->identity.cluster, query);
    if ((parameters->given & PARAM_CURSOR) != 0 &&
        (!cursor_decode(list->digest, parameters->cursor, list->after, &query->after,
                        &call->op.revision, &problem) ||
         !check_cursor(query, &problem))) {
        call_fail(call, &problem);
        return;
    }
    if (query->count_only) {
        kv_count_begin(&list->count, query);
        call->op.count = &list->count;
        call_submit(call, OP_READ, list_done);
    } else {
        call->op.page = &list->page;
        call_submit(call, OP_LIST, list_done);
    }
}

void list_get(struct call *call)
{
    struct problem problem;

    if ((call->parameters.given & (PARAM_KEY | PARAM_RAW)) == 0) {
        get_page(call);
    } else if ((call->parameters.given & PARAM_KEY) == 0) {
        problem_set(&problem, ERR_BAD_REQUEST, "",
                    "parameter \"raw\" is for a single key, not for a list");
        call_fail(call, &problem);
    } else if (call->parameters.given & PARAMS_LIST & ~(uint32_t)PARAM_REVISION) {
        problem_set(
            &problem, ERR_BAD_REQUEST, "",
            "parameter \"key\" selects one key; it cannot be combined with list parameters");
        call_fail(call, &problem);
    } else {
        kv_get(call);
    }
}
