/* op.c - the memory that an op owns: how results are copied into it, and released. */
#include <holdfast/op.h>

#include <stdlib.h>

enum { PAGE_BYTES_MIN = 4096 };

/* ---- pages of items */

/* Each item is stored as its struct, whose slices mean nothing there, then its key, then its
 * value. */
void kv_page_add(void *arg, const struct kv_item *item)
{
    struct kv_page *page = arg;
    size_t size = sizeof *item + item->key.size + item->value.size;
    if (page->capacity - page->size < size) {
        while (page->capacity - page->size < size)
            page->capacity = page->capacity == 0 ? PAGE_BYTES_MIN : page->capacity * 2;
        page->bytes = memory_grow(page->bytes, page->capacity, 1);
    }
    unsigned char *to = page->bytes + page->size;
    memcpy(to, item, sizeof *item);
    memcpy(to + sizeof *item, item->key.data, item->key.size);
    slice_copy(to + sizeof *item + item->key.size, item->value);
    page->size += size;
}

bool kv_page_next(const struct kv_page *page, size_t *at, struct kv_item *out)
{
    if (*at == page->size)
        return false;
    const unsigned char *from = page->bytes + *at;
    memcpy(out, from, sizeof *out);
    out->key.data = from + sizeof *out;
    out->value.data = from + sizeof *out + out->key.size;
    *at += sizeof *out + out->key.size + out->value.size;
    return true;
}

void op_next_page(struct op *op)
{
    blob_unref(op->list.after);
    op->list.after = blob_ref(op->list.last);
    op->list.query.after = blob_slice(op->list.after);
    op_clear_result(op);
}

/* ---- changes */

bool watch_contains(const struct watch_cursor *cursor, struct slice key)
{
    return slice_compare(key, cursor->lower) >= 0 &&
           (cursor->upper.size == 0 || slice_compare(key, cursor->upper) < 0);
}

void watch_parts_add(struct watch_parts *parts, struct blob *part)
{
    if ((parts->n & (parts->n - 1)) == 0) /* capacity is the next power of two */
        parts->at =
            memory_grow(parts->at, parts->n > 0 ? 2 * (size_t)parts->n : 1, sizeof *parts->at);
    parts->at[parts->n++] = blob_ref(part);
}

void watch_parts_clear(struct watch_parts *parts)
{
    while (parts->n > 0)
        blob_unref(parts->at[--parts->n]);
    free(parts->at);
    parts->at = NULL;
}

/* ---- results */

void op_set_why(struct op *op, const char *why)
{
    free(op->why);
    op->why = why != NULL ? memory_strdup(why) : NULL;
}

/* The results and then their values, in one allocation unless they fit into the op. */
void op_set_write_result(struct op *op, const struct command_result *result)
{
    struct write_op *write = &op->write;
    size_t size = result->n * sizeof *result->results;
    for (uint32_t i = 0; i < result->n; i++)
        size += result->results[i].value.size;
    struct kv_result *to =
        size <= sizeof write->stored_one ? &write->stored_one : memory_grow(NULL, size, 1);
    void *values = to + result->n;
    for (uint32_t i = 0; i < result->n; i++) {
        to[i] = result->results[i];
        to[i].value.data = values;
        values = slice_copy(values, result->results[i].value);
    }
    write->stored = *result;
    write->stored.results = to;
    write->result = &write->stored;
}

static void clear_write_result(struct write_op *write)
{
    if (write->stored.results != NULL && write->stored.results != &write->stored_one)
        free(write->stored.results);
    write->stored.results = NULL;
    write->result = NULL;
    write->timing = (struct write_timing) { 0 };
    write->confirming_term = 0;
}

void op_clear_result(struct op *op)
{
    if (op->why != NULL)
        op_set_why(op, NULL);
    switch (op->type) {
    case OP_WRITE:
    case OP_KEEPALIVE:
        clear_write_result(&op->write);
        break;
    case OP_GET:
        blob_unref(op->get.buffer);
        op->get = (struct get_op) { .key = op->get.key };
        break;
    case OP_LIST:
        free(op->list.items.bytes);
        blob_unref(op->list.last);
        op->list = (struct list_op) { .query = op->list.query, .after = op->list.after };
        break;
    case OP_COUNT:
        free(op->count.progress);
        op->count = (struct count_op) { .query = op->count.query };
        break;
    case OP_AUTH_LIST:
        if (op->auth.list != NULL)
            auth_list_clear(op->auth.list);
        free(op->auth.list);
        op->auth.list = NULL;
        break;
    case OP_LEASE_GET:
        free(op->lease.keys.bytes);
        op->lease = (struct lease_get_op) { .id = op->lease.id };
        break;
    case OP_LEASE_LIST:
        free(op->leases.at);
        op->leases =
            (struct lease_list_op) { .after = op->leases.after, .limit = op->leases.limit };
        break;
    case OP_WATCH:
        watch_parts_clear(&op->watch.parts);
        break;
    case OP_INFO:
        free(op->info.view);
        op->info.view = NULL;
        break;
    case OP_CHANGE:
        free(op->change.configuration);
        op->change.configuration = NULL;
        break;
    case OP_BACKUP_READ:
        blob_unref(op->backup_read.bytes);
        op->backup_read.bytes = NULL;
        break;
    default:
        break;
    }
}

void op_clear(struct op *op)
{
    op_clear_result(op);
    if (op_is_write(op))
        blob_unref(op->write.command);
    else if (op->type == OP_LIST)
        blob_unref(op->list.after);
    memset((char *)op + offsetof(struct op, write), 0, sizeof *op - offsetof(struct op, write));
}
