/* lock_state.c - the handler of GET /locks/{lock}, which shows a lock's holders and waiters.
 *
 * The handler lists the keys without their values, and then reads the oldest entries one by one at
 * the same revision.  A list with values would also read all other data under the lock's prefix. */
#include <api/call.h>
#include <api/respond.h>
#include <api/rest/handlers.h>
#include <api/rest/lock_name.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <node/lock_turn.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

#include <string.h>

struct lock_state {
    struct slice name;
    struct encoded_items items; /* The first `n_read` of `oldest`, with their values. */
    size_t n_read, n_oldest;
    struct candidate {
        uint64_t position, lease;
    } oldest[PAGE_KEYS_MAX];
    char key[]; /* The name, followed by a slash or by the suffix of the key being read. */
};

static void clear_state(void *state)
{
    encoded_items_clear(&((struct lock_state *)state)->items);
}

static uint32_t limit_of(struct call *call, uint64_t lease)
{
    const struct lock_state *state = call->ctx;
    return lock_turn_limit(state->name, lease, call_node_status(call)->cluster_version,
                           call->parameters.holders);
}

static size_t count_holders(struct call *call, const struct lock_state *state)
{
    struct lock_tally tally = {};
    size_t n = 0;
    while (n < state->n_oldest && lock_tally_admit(&tally, limit_of(call, state->oldest[n].lease)))
        n++;
    return n;
}

static void write_entry(struct call *call, struct json *out, const struct kv_item *item,
                        bool is_holder)
{
    json_bytes(out, "value", item->value);
    if (is_holder) {
        json_bytes(out, "key", item->key);
        json_u64(out, "token", item->create_revision);
        json_id(out, "lease", lock_key_lease(item->key));
    } else {
        json_u64(out, "since_revision", item->create_revision);
    }
    json_u64(out, "limit", limit_of(call, lock_key_lease(item->key)));
}

static void reply_state(struct call *call)
{
    const struct lock_state *state = call->ctx;
    size_t n_holders = count_holders(call, state), at = 0;
    struct kv_item item;
    struct json out;
    json_init_object(&out);
    json_bytes(&out, "lock", state->name);
    json_bool(&out, "held", n_holders > 0);
    if (encoded_items_next(&state->items, &at, &item))
        write_entry(call, &out, &item, true);
    if (call->parameters.holders > 1 ||
        (n_holders > 0 && limit_of(call, state->oldest[0].lease) > 1)) {
        json_open(&out, "other_holders", '[');
        for (size_t n = 1; n < n_holders && encoded_items_next(&state->items, &at, &item); n++) {
            json_open(&out, NULL, '{');
            write_entry(call, &out, &item, true);
            json_close(&out, '}');
        }
        json_close(&out, ']');
    }
    json_open(&out, "waiters", '[');
    while (encoded_items_next(&state->items, &at, &item)) {
        json_open(&out, NULL, '{');
        write_entry(call, &out, &item, false);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

static void read_values(struct call *call)
{
    struct lock_state *state = call->ctx;
    if (call_op_failed(call))
        return;
    if (call->op.type == OP_GET) {
        call->op.get.item.key = call->op.get.key;
        encoded_items_add(&state->items, &call->op.get.item);
    }
    if (state->n_read == state->n_oldest || state->items.size >= PAGE_BYTES_MAX) {
        reply_state(call);
        return;
    }
    uint64_t lease = state->oldest[state->n_read++].lease, revision = call->op.read.seen_revision;
    size_t size = state->name.size + lock_key_suffix(lease, state->key + state->name.size);
    call_prepare(call, OP_GET)->get.key = slice_of(state->key, size);
    op_read_at(&call->op, kv_view_at(revision));
    call_submit_op(call, read_values);
}

/* Inserts the entry into the sorted array state->oldest, if it is among the oldest so far. */
static void keep_if_old(struct lock_state *state, const struct kv_item *item)
{
    if (state->n_oldest < PAGE_KEYS_MAX)
        state->n_oldest++;
    else if (item->create_revision > state->oldest[state->n_oldest - 1].position)
        return;
    size_t i = state->n_oldest - 1;
    for (; i > 0 && state->oldest[i - 1].position > item->create_revision; i--)
        state->oldest[i] = state->oldest[i - 1];
    state->oldest[i] = (struct candidate){ item->create_revision, lock_key_lease(item->key) };
}

static void on_listed(struct call *call)
{
    const struct list_op *list = &call->op.list;
    struct kv_item item;
    for (size_t at = 0; call->op.err == OK && encoded_items_next(&list->page.items, &at, &item);)
        if (lock_key_is_entry(list->query.prefix, item.key, item.lease))
            keep_if_old(call->ctx, &item);
    if (call->op.err == OK && list->page.more) {
        op_next_page(&call->op);
        call_submit_op(call, on_listed);
    } else {
        read_values(call);
    }
}

void lock_get(struct call *call)
{
    if (!lock_name_check(call))
        return;
    struct slice name = call_path_rest(call);
    struct lock_state *state = memory_new(sizeof *state + name.size + LOCK_KEY_SUFFIX_MAX + 1);
    call->ctx = state;
    call->clear_ctx = clear_state;
    *(char *)slice_copy(state->key, name) = '/';
    state->name = slice_of(state->key, name.size);
    const struct list_query entries = { .prefix = slice_of(state->key, name.size + 1),
                                        .limit = PAGE_KEYS_MAX,
                                        .keys_only = true,
                                        .locks_only = true };
    call_list(call, &entries, 0, on_listed);
}
