/* queries.c - reads the state for a client and copies the result into its op.
 *
 * Copying and sending a value of 1 MiB, or a page of a list, takes about as long as a hundred small
 * requests.  So each loop iteration does one such read: many of them delay each other, not small
 * requests. */
#include "requests.h"

enum {
    LARGE_VALUE = 64 * 1024,
    LEASES_SCANNED_MAX = 16 * 1024, /* leases, for one page of a list */
    GATHER_WORK = 32 * 1024,        /* changes, for a historical read */
};

/* ---- historical reads */

static struct past *acquire_historical_read(struct node *node, const struct op *op)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice lower, upper;
    if (op->type == OP_GET) { /* the next possible key is this one plus a zero byte */
        memcpy(buf, op->get.key.data, op->get.key.size);
        buf[op->get.key.size] = 0;
        return statemachine_past_take(node->sm, op->read.revision, op->get.key,
                                      slice_of(buf, op->get.key.size + 1), false);
    }
    const struct list_query *query = &op->list.query;
    list_query_range(query, buf, &lower, &upper);
    if (query->after.size > 0)
        *(query->descending ? &upper : &lower) = query->after;
    return statemachine_past_take(node->sm, op->read.revision, lower, upper, query->descending);
}

/* Reconstructs the state at op->read.revision.  False: not finished yet. */
static bool build_historical_read(struct node *node, struct op *op, enum err *err)
{
    uint64_t oldest;
    bool ready;
    if (op->read.past == NULL)
        op->read.past = acquire_historical_read(node, op);
    if (op->read.past == NULL)
        return false;
    *err = statemachine_past_gather(node->sm, op->read.past, GATHER_WORK, &ready, &oldest);
    if (*err == ERR_COMPACTED)
        op->read.seen_revision = oldest;
    return *err != OK || ready;
}

/* ---- the state */

static enum err get(struct node *node, struct op *op, bool large, bool *later)
{
    struct kv_item item;
    enum err err = statemachine_get(node->sm, op->get.key, &item);
    *later = err == OK && item.value.size > LARGE_VALUE && !large;
    if (err != OK || *later)
        return err;
    op->get.buffer = blob_copy(item.value);
    op->get.item = item;
    op->get.item.key = slice_of(NULL, 0);
    op->get.item.value = blob_slice(op->get.buffer);
    return OK;
}

static enum err list(struct node *node, struct list_op *list)
{
    struct list_result result;
    enum err err = statemachine_list(node->sm, &list->query, kv_page_add, &list->items, &result);
    if (err != OK)
        return err;
    list->n = result.count;
    list->more = result.more;
    if (result.more)
        list->last = blob_copy(slice_of(result.last, result.last_size));
    return OK;
}

/* The caller's token; 0 if it may see everything. */
static uint64_t token_of(const struct op *op)
{
    enum credential_kind kind = op->credential.kind;
    return kind == CREDENTIAL_TOKEN || kind == CREDENTIAL_CERTIFICATE ? op->credential.id : 0;
}

static void list_auth(struct node *node, struct auth_list_op *auth, uint64_t token)
{
    auth->list = memory_new(sizeof *auth->list);
    auth->list->own = auth->own;
    auth->list->user = auth->user;
    statemachine_list_auth(node->sm, token, auth->list);
}

static void get_lease(struct node *node, struct lease_get_op *get, uint64_t token)
{
    const struct lease *lease = statemachine_lease(node->sm, get->id);
    struct kv_item item = { 0 };
    get->found = lease != NULL && statemachine_owns_lease(lease, token);
    if (!get->found)
        return;
    get->entry = (struct lease_entry) { lease->info, lease->n_keys };
    while ((item.key = statemachine_lease_key(lease, item.key)).size > 0)
        kv_page_add(&get->keys, &item);
}

static void list_leases(struct node *node, struct lease_list_op *page, uint64_t token)
{
    const struct lease *lease;
    page->at = memory_new_array(page->limit, sizeof *page->at);
    for (int scanned = 0; (lease = statemachine_next_lease(node->sm, page->after)) != NULL;
         scanned++) {
        if (page->n == page->limit || scanned == LEASES_SCANNED_MAX) {
            page->more = true;
            return;
        }
        page->after = lease->info.id;
        if (!lease->info.single && (token == 0 || lease->info.owner == token))
            page->at[page->n++] = (struct lease_entry) { lease->info, lease->n_keys };
    }
}

static enum err read_state(struct node *node, struct op *op, bool large, bool *later)
{
    enum err err = statemachine_read_begin(node->sm);
    if (err != OK)
        return err;
    if (op->read.past != NULL)
        statemachine_past_show(node->sm, op->read.past);
    err = op->type == OP_GET ? get(node, op, large, later) : list(node, &op->list);
    statemachine_read_end(node->sm);
    return err;
}

bool query_state(struct node *node, struct op *op, bool large, enum err *err)
{
    bool later = op->type == OP_LIST && !large;
    if (op->type == OP_AUTH_LIST)
        list_auth(node, &op->auth, token_of(op));
    else if (op->type == OP_LEASE_GET)
        get_lease(node, &op->lease, token_of(op));
    else if (op->type == OP_LEASE_LIST)
        list_leases(node, &op->leases, token_of(op));
    if ((op->type != OP_GET && op->type != OP_LIST) || later)
        return !later;
    uint64_t latest = statemachine_revision(node->sm);
    bool is_past = op->read.revision != 0 && op->read.revision < latest;
    if (is_past && (!large || !build_historical_read(node, op, err)))
        return false;
    if (*err != OK)
        return true;
    *err = read_state(node, op, large, &later);
    op->read.seen_revision = is_past ? op->read.revision : latest;
    return !later;
}

void node_damaged(struct node *node, enum err err)
{
    if (node->host.damaged != NULL && (err == ERR_CORRUPT || err == ERR_IO))
        node->host.damaged(node->host.arg, err);
}
