/* tables.c - reads and writes rows through three layers.  From newest to oldest, they are the open
 * write buffer, the sealed write buffer that is being flushed, and the store.
 *
 * A walk keeps a position in each layer, and its current key is whichever of the three keys comes
 * first.  If several layers have that key, the row comes from the newest layer, and the next step
 * advances all of those layers. */
#include <statemachine/mvcc/tables.h>

#include <base/encoding/text.h>
#include <base/panic.h>
#include <wire/checksum.h>
#include <wire/kv.h>

#include <inttypes.h>
#include <stdio.h>

enum { BUFFERS = 2, IN_STORE = 1 << BUFFERS };

static enum err begin_read(struct tables *tables)
{
    enum err err = tables->store_reading ? OK : tables->store->ops->read_begin(tables->store);
    tables->store_reading = err == OK;
    return err;
}

void tables_end_read(struct tables *tables)
{
    tables_free_copies_since(tables, 0);
    if (!tables->store_reading || tables->batch_depth > 0)
        return;
    tables->store->ops->read_end(tables->store);
    tables->store_reading = false;
}

enum err tables_get(struct tables *tables, enum state_table table, struct slice key,
                    struct slice *row)
{
    const struct buffer_entry *node = buffer_find(&tables->open, table, key);
    if (node == NULL)
        node = buffer_find(&tables->sealed, table, key);
    if (node != NULL) {
        *row = buffer_row(node);
        return node->tombstone ? ERR_NOT_FOUND : OK;
    }
    enum err err = begin_read(tables);
    return err == OK ? tables->store->ops->get(tables->store, table, key, row) : err;
}

void tables_forget_gaps(struct tables *tables)
{
    for (int table = 0; table < STATE_TABLES; table++)
        key_gaps_clear(&tables->gaps[table]);
}

void tables_replace(struct tables *tables, enum state_table table, struct slice key,
                    struct slice old, struct slice row)
{
    ASSERT(state_table_is_replicated(table));
    if (old.data != NULL)
        tables->sum -= row_checksum(table, key, old);
    if (row.data == NULL) {
        buffer_delete(&tables->open, table, key);
        return;
    }
    if (old.data == NULL)
        key_gaps_split(&tables->gaps[table], key);
    tables->sum += row_checksum(table, key, row);
    slice_copy(buffer_put(&tables->open, table, key, row.size, old.data == NULL), row);
}

void tables_put_text(struct tables *tables, const char *name, struct slice text)
{
    if (text.data == NULL)
        buffer_delete(&tables->open, TABLE_META, slice_text(name));
    else
        slice_copy(buffer_put(&tables->open, TABLE_META, slice_text(name), text.size, false), text);
}

enum err tables_get_text(struct tables *tables, const char *name, struct slice *text)
{
    return tables_get(tables, TABLE_META, slice_text(name), text);
}

void tables_put_number(struct tables *tables, const char *name, uint64_t number)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, number);
    tables_put_text(tables, name, slice_text(text));
}

void tables_put_id(struct tables *tables, const char *name, uint64_t id)
{
    char text[17];
    snprintf(text, sizeof text, "%016" PRIx64, id);
    tables_put_text(tables, name, slice_text(text));
}

enum err tables_get_number(struct tables *tables, const char *name, uint64_t *number)
{
    struct slice text;
    enum err err = tables_get_text(tables, name, &text);
    if (err != OK)
        return err;
    return text_read_number(text, number) ? OK : ERR_CORRUPT;
}

enum err tables_get_id(struct tables *tables, const char *name, uint64_t *id)
{
    struct slice text;
    enum err err = tables_get_text(tables, name, &text);
    if (err != OK)
        return err;
    return text_read_id(text, id) ? OK : ERR_CORRUPT;
}

/* ---- walks */

static bool is_beyond(const struct walk_range *range, struct slice key)
{
    if (range->backward)
        return slice_compare(key, range->lower) < 0;
    return range->upper.size > 0 && slice_compare(key, range->upper) >= 0;
}

static void set_buffer_position(struct walk *walk, int i, struct buffer_entry *node)
{
    walk->nodes[i] = node != NULL && !is_beyond(&walk->range, buffer_key(node)) ? node : NULL;
}

/* Records the outcome `err` of moving the store's cursor.  Reaching the end of the table or of the
 * walk's range is not an error; it only means that the store has no further row for this walk. */
static enum err note_store_position(struct walk *walk, enum err err)
{
    walk->store_has_row = err == OK && !is_beyond(&walk->range, walk->store_key);
    return err == ERR_NOT_FOUND ? OK : err;
}

/* Looks at the next key in the store and in each of the two write buffers, and makes whichever
 * comes first the walk's current key.  The store is examined first and the newest buffer last, so
 * if several of them have that key, the newest row wins. */
static void choose_current(struct walk *walk)
{
    walk->sources = walk->store_has_row ? IN_STORE : 0;
    walk->key = walk->store_key;
    walk->row = walk->store_row;
    walk->is_tombstone = false;
    for (int i = BUFFERS - 1; i >= 0; i--) {
        const struct buffer_entry *node = walk->nodes[i];
        if (node == NULL)
            continue;
        int order = walk->sources == 0 ? 0 : slice_compare(buffer_key(node), walk->key);
        bool comes_later = walk->range.backward ? order < 0 : order > 0;
        if (comes_later)
            continue;
        if (order != 0)
            walk->sources = 0;
        walk->sources |= 1u << i;
        walk->key = buffer_key(node);
        walk->row = buffer_row(node);
        walk->is_tombstone = node->tombstone;
    }
    walk->ended = walk->sources == 0;
}

enum err walk_next(struct walk *walk)
{
    enum err err = OK;
    for (int i = 0; i < BUFFERS; i++)
        if (walk->sources & 1u << i)
            set_buffer_position(walk, i, buffer_neighbor(walk->nodes[i], walk->range.backward));
    if (walk->sources & IN_STORE)
        err = note_store_position(
            walk, walk->ops->move(walk->cursor, walk->range.backward, &walk->store_key,
                                  walk->range.keys_only ? NULL : &walk->store_row));
    choose_current(walk);
    return err;
}

enum err walk_skip_tombstones(struct walk *walk)
{
    enum err err = OK;
    while (err == OK && !walk->ended && walk->is_tombstone)
        err = walk_next(walk);
    return err;
}

enum err walk_skip_keys(struct walk *walk, uint64_t *n)
{
    struct slice bound = walk->range.upper;
    ASSERT(walk->range.keys_only);
    if (walk->sources != IN_STORE || walk->range.backward || walk->ops->skip == NULL) {
        *n = 0;
        return OK;
    }
    for (int i = 0; i < BUFFERS; i++)
        if (walk->nodes[i] != NULL && kv_range_contains(NO_ROW, bound, buffer_key(walk->nodes[i])))
            bound = buffer_key(walk->nodes[i]);
    enum err err = walk->ops->skip(walk->cursor, bound, n, &walk->store_key);
    walk->key = walk->store_key;
    return err;
}

/* Sets *start to the key at which an iteration over `range` begins.  An empty *start means the
 * first row of the table, or the last row when iterating backward.  Returns true if the key *start
 * itself must be skipped. */
static bool find_start(const struct walk_range *range, struct slice *start)
{
    struct slice after = range->after;
    if (!range->backward) {
        bool resumes = after.size > 0 && slice_compare(after, range->lower) >= 0;
        *start = resumes ? after : range->lower;
        return resumes;
    }
    bool resumes = after.size > 0 && kv_range_contains(NO_ROW, range->upper, after);
    *start = resumes ? after : range->upper;
    return true;
}

enum err walk_jump(struct walk *walk, struct slice key)
{
    const struct walk_range *range = &walk->range;
    set_buffer_position(walk, 0,
                        buffer_seek(&walk->tables->open, walk->table, key, range->backward));
    set_buffer_position(walk, 1,
                        buffer_seek(&walk->tables->sealed, walk->table, key, range->backward));
    enum err err = walk->ops->seek(walk->cursor, key, range->backward, &walk->store_key,
                                   range->keys_only ? NULL : &walk->store_row);
    err = note_store_position(walk, err);
    choose_current(walk);
    return err;
}

enum err walk_open(struct walk *walk, struct tables *tables, enum state_table table,
                   const struct walk_range *range)
{
    struct slice start;
    bool excluded = find_start(range, &start);
    *walk = (struct walk){
        .ended = true, .tables = tables, .table = table, .range = *range, .ops = tables->store->ops
    };
    enum err err = begin_read(tables);
    if (err != OK)
        return err;
    walk->cursor = walk->ops->cursor_open(tables->store, table);
    err = walk_jump(walk, start);
    if (err == OK && excluded && !walk->ended && slice_equal(walk->key, start))
        err = walk_next(walk);
    return err;
}

void walk_close(struct walk *walk)
{
    if (walk->cursor != NULL)
        walk->ops->cursor_close(walk->cursor);
    walk->cursor = NULL;
}

enum err tables_for_each(struct tables *tables, enum state_table table, row_fn *fn, void *arg)
{
    struct walk walk;
    enum err err = walk_open(&walk, tables, table, &(struct walk_range){ 0 });
    while (err == OK && !walk.ended) {
        size_t n_copies = tables_copy_count(tables);
        if (!walk.is_tombstone)
            err = fn(arg, walk.key, walk.row);
        tables_free_copies_since(tables, n_copies);
        if (err == OK)
            err = walk_next(&walk);
    }
    walk_close(&walk);
    return err;
}
