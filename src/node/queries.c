/* queries.c - reads what operations return: copies of items.
 *
 * To copy and answer a value of 1 MiB, or a page of a list, takes about as long as a hundred small
 * requests.  So there is one such read in each turn of the loop; many of them delay each other, not
 * small requests. */
#include "clients.h"

enum {
    LARGE_VALUE = 64 * 1024,
    LOOKED_AT_MAX = 16 * 1024, /* leases, for one page of a list */
    GATHER_WORK = 32 * 1024,   /* changes, for a read of the past */
};

/* ---- the past */

static struct past *take_past(struct node *node, const struct op *op)
{
    unsigned char room[KEY_SIZE_MAX + 1];
    struct slice lower, upper;
    if (op->type == OP_GET) { /* the next possible key is this one plus a zero byte */
        memcpy(room, op->key.data, op->key.size);
        room[op->key.size] = 0;
        return statemachine_past_take(node->sm, op->revision, op->key,
                                      slice_of(room, op->key.size + 1), false);
    }
    const struct list_query *query = &op->page->query;
    list_query_range(query, room, &lower, &upper);
    if (query->after.size > 0)
        *(query->descending ? &upper : &lower) = query->after;
    return statemachine_past_take(node->sm, op->revision, lower, upper, query->descending);
}

/* Reconstructs the state at op->revision.  False: not finished yet. */
static bool gather_past(struct node *node, struct op *op, enum err *err)
{
    uint64_t oldest;
    bool ready;
    if (op->past == NULL)
        op->past = take_past(node, op);
    if (op->past == NULL)
        return false;
    *err = statemachine_past_gather(node->sm, op->past, GATHER_WORK, &ready, &oldest);
    if (*err == ERR_COMPACTED)
        op->seen_revision = oldest;
    return *err != OK || ready;
}

/* ---- the state */

static enum err get(struct node *node, struct op *op, bool large, bool *later)
{
    enum err err = statemachine_get(node->sm, op->key, &op->item);
    *later = err == OK && op->item.value.size > LARGE_VALUE && !large;
    if (err != OK || *later)
        return err;
    op->bytes = blob_copy(op->item.value);
    op->item.key = slice_of(NULL, 0);
    op->item.value = blob_slice(op->bytes);
    return OK;
}

static void add(struct lease_page *page, const struct lease *lease)
{
    page->at[page->n].info = lease->info;
    page->at[page->n++].n_keys = lease->n_keys;
}

static void list_leases(struct node *node, struct op *op)
{
    struct lease_page *page = op->leases;
    uint64_t token = op->who.kind == WHO_TOKEN || op->who.kind == WHO_CERTIFICATE ? op->who.id : 0;
    const struct lease *lease = page->id != 0 ? statemachine_lease(node->sm, page->id) : NULL;
    struct kv_item item = { 0 };
    page->n = 0;
    page->more = false;
    if (lease != NULL && statemachine_owns_lease(lease, token)) {
        add(page, lease);
        while ((item.key = statemachine_lease_key(lease, item.key)).size > 0)
            kv_page_add(&page->keys, &item);
    }
    if (page->id != 0)
        return;
    for (int looked = 0; (lease = statemachine_next_lease(node->sm, page->after)) != NULL;
         looked++) {
        if (page->n == page->limit || looked == LOOKED_AT_MAX) {
            page->more = true;
            return;
        }
        page->after = lease->info.id;
        if (!lease->info.single && (token == 0 || lease->info.owner == token))
            add(page, lease);
    }
}

static enum err read_state(struct node *node, struct op *op, bool large, bool *later)
{
    enum err err = statemachine_read_begin(node->sm);
    if (err != OK)
        return err;
    if (op->past != NULL)
        statemachine_past_show(node->sm, op->past);
    if (op->type == OP_GET)
        err = get(node, op, large, later);
    else
        err =
            statemachine_list(node->sm, &op->page->query, kv_page_add, op->page, &op->page->result);
    statemachine_read_end(node->sm);
    return err;
}

bool query_state(struct node *node, struct op *op, bool large, enum err *err)
{
    bool later = op->type == OP_LIST && !large;
    if (op->type == OP_READ && op->auth != NULL)
        statemachine_list_auth(
            node->sm, op->who.kind == WHO_TOKEN || op->who.kind == WHO_CERTIFICATE ? op->who.id : 0,
            op->auth);
    if (op->type == OP_READ && op->leases != NULL)
        list_leases(node, op);
    if ((op->type != OP_GET && op->type != OP_LIST) || later)
        return !later;
    uint64_t latest = statemachine_revision(node->sm);
    bool is_past = op->revision != 0 && op->revision < latest;
    if (is_past && (!large || !gather_past(node, op, err)))
        return false;
    if (*err != OK)
        return true;
    *err = read_state(node, op, large, &later);
    op->seen_revision = is_past ? op->revision : latest;
    return !later;
}

void node_damaged(struct node *node, enum err err)
{
    if (node->host.damaged != NULL && (err == ERR_CORRUPT || err == ERR_IO))
        node->host.damaged(node->host.arg, err);
}
