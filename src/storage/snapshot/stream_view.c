/* stream_view.c - makes a mapped backup file readable as a state store, without unpacking it.
 *
 * The rows in the file are sorted.  This module divides each table into chunks of adjacent rows, of
 * about CHUNK_BYTES each.  A search bisects the chunks, and then scans one of them.  That takes 16
 * bytes of memory for each chunk, and no disk space. */
#include <storage/snapshot/stream_view.h>

#include <base/blob.h>
#include <base/slice.h>
#include <storage/state_store.h>
#include <wire/row_stream.h>

#include <stdlib.h>
#include <sys/param.h>

enum { CHUNK_BYTES = 2048 };

struct stream_view {
    struct state_store base;
    struct chunks {
        struct slice *at;
        size_t n;
    } tables[STATE_TABLES];
};

struct state_cursor {
    const struct chunks *chunks;
    size_t next_chunk;
    /* The bytes that follow `row` in the current chunk. */
    struct slice rest;
    struct stream_row row; /* The current row.  Its key is empty if the cursor is not on a row. */
};

enum err stream_view_add(void *view, const struct stream_row *row)
{
    struct chunks *chunks = &((struct stream_view *)view)->tables[row->table];
    const char *start = (const char *)row->key.data - ROW_HEADER_SIZE;
    const struct slice *last = chunks->n > 0 ? &chunks->at[chunks->n - 1] : NULL;
    if (last == NULL || last->size >= CHUNK_BYTES ||
        (const char *)last->data + last->size != start) {
        if (powerof2(chunks->n))
            chunks->at = memory_grow(chunks->at, 2 * chunks->n + 1, sizeof *chunks->at);
        chunks->at[chunks->n++] = slice_of(start, 0);
    }
    chunks->at[chunks->n - 1].size += ROW_HEADER_SIZE + row->key.size + row->value.size;
    return OK;
}

static bool advance(struct state_cursor *cursor)
{
    if (cursor->rest.size == 0 && cursor->next_chunk < cursor->chunks->n) {
        cursor->rest = cursor->chunks->at[cursor->next_chunk];
        cursor->next_chunk++;
    }
    cursor->row.key.size = 0;
    return row_stream_next(&cursor->rest, &cursor->row);
}

/* Moves to the next row.  Returns true if that row's key is below `key`, or at most `key` if
 * `inclusive` is set. */
static bool advance_below(struct state_cursor *cursor, struct slice key, bool inclusive)
{
    if (!advance(cursor))
        return false;
    /* With `inclusive`, an empty `key` counts as greater than all keys, so that a backward seek to
     * an empty key finds the table's last row.  Without `inclusive`, it is less than all keys, as
     * usual. */
    if (key.size == 0)
        return inclusive;
    int order = slice_compare(cursor->row.key, key);
    return inclusive ? order <= 0 : order < 0;
}

/* Moves the cursor to the last row whose key is below `key`, or at most `key` if `inclusive` is
 * true.  If there is no such row, the cursor is left before the first row. */
static void move_below(struct state_cursor *cursor, struct slice key, bool inclusive)
{
    *cursor = (struct state_cursor){ .chunks = cursor->chunks };
    for (size_t end = cursor->chunks->n; cursor->next_chunk < end;) {
        size_t middle = (cursor->next_chunk + end) / 2;
        struct state_cursor probe = { .chunks = cursor->chunks, .next_chunk = middle };
        if (advance_below(&probe, key, inclusive))
            *cursor = probe;
        else
            end = middle;
    }
    for (struct state_cursor probe = *cursor; advance_below(&probe, key, inclusive);)
        *cursor = probe;
}

static enum err deliver(const struct state_cursor *cursor, struct slice *key, struct slice *value)
{
    *key = cursor->row.key;
    if (value != NULL)
        *value = cursor->row.value;
    return key->size > 0 ? OK : ERR_NOT_FOUND;
}

static enum err view_seek(struct state_cursor *cursor, struct slice key, bool backward,
                          struct slice *found_key, struct slice *value)
{
    move_below(cursor, key, backward);
    if (!backward)
        advance(cursor);
    return deliver(cursor, found_key, value);
}

static enum err view_move(struct state_cursor *cursor, bool backward, struct slice *found_key,
                          struct slice *value)
{
    if (backward)
        move_below(cursor, cursor->row.key, false);
    else if (cursor->row.key.size > 0)
        advance(cursor);
    return deliver(cursor, found_key, value);
}

static enum err view_get(struct state_store *store, enum state_table table, struct slice key,
                         struct slice *value)
{
    struct state_cursor cursor = { .chunks = &((struct stream_view *)store)->tables[table] };
    move_below(&cursor, key, true);
    return slice_equal(cursor.row.key, key) ? deliver(&cursor, &key, value) : ERR_NOT_FOUND;
}

static struct state_cursor *view_cursor_open(struct state_store *store, enum state_table table)
{
    struct state_cursor *cursor = memory_new(sizeof *cursor);
    cursor->chunks = &((struct stream_view *)store)->tables[table];
    return cursor;
}

static void view_cursor_close(struct state_cursor *cursor)
{
    free(cursor);
}

static enum err view_begin(struct state_store *store)
{
    (void)store;
    return OK;
}

static void view_end(struct state_store *store)
{
    (void)store;
}

static void view_close(struct state_store *store)
{
    for (unsigned i = 0; i < STATE_TABLES; i++)
        free(((struct stream_view *)store)->tables[i].at);
    free(store);
}

struct state_store *stream_view_new(void)
{
    static const struct state_store_ops ops = {
        .read_begin = view_begin,
        .read_end = view_end,
        .get = view_get,
        .cursor_open = view_cursor_open,
        .cursor_close = view_cursor_close,
        .seek = view_seek,
        .move = view_move,
        .close = view_close,
    };
    struct stream_view *view = memory_new(sizeof *view);
    view->base.ops = &ops;
    return &view->base;
}
