/* counting_store.c - passes reads on to another store. */
#include "counting_store.h"

#include <stdlib.h>

struct state_cursor {
    struct counting_store *store;
    struct state_cursor *inner;
    enum state_table table;
};

static struct counting_store *self(struct state_store *store)
{
    return (struct counting_store *)store;
}

static bool fails(struct counting_store *store)
{
    store->base.waited_us += store->wait_us;
    return ++store->calls == store->failing_call;
}

static enum err read_begin(struct state_store *store)
{
    struct state_store *inner = self(store)->inner;
    return fails(self(store)) ? ERR_IO : inner->ops->read_begin(inner);
}

static void read_end(struct state_store *store)
{
    self(store)->inner->ops->read_end(self(store)->inner);
}

static enum err get(struct state_store *store, enum state_table table, struct slice key,
                    struct slice *value)
{
    struct state_store *inner = self(store)->inner;
    self(store)->rows[table]++;
    return fails(self(store)) ? ERR_IO : inner->ops->get(inner, table, key, value);
}

static struct state_cursor *cursor_open(struct state_store *store, enum state_table table)
{
    struct state_store *inner = self(store)->inner;
    struct state_cursor *cursor = memory_new(sizeof *cursor);
    *cursor = (struct state_cursor){ self(store), inner->ops->cursor_open(inner, table), table };
    return cursor;
}

static void cursor_close(struct state_cursor *cursor)
{
    if (cursor != NULL)
        cursor->store->inner->ops->cursor_close(cursor->inner);
    free(cursor);
}

static enum err seek(struct state_cursor *cursor, struct slice key, bool backward,
                     struct slice *found_key, struct slice *value)
{
    cursor->store->rows[cursor->table]++;
    if (fails(cursor->store))
        return ERR_IO;
    return cursor->store->inner->ops->seek(cursor->inner, key, backward, found_key, value);
}

static enum err move(struct state_cursor *cursor, bool backward, struct slice *found_key,
                     struct slice *value)
{
    cursor->store->rows[cursor->table]++;
    if (fails(cursor->store))
        return ERR_IO;
    return cursor->store->inner->ops->move(cursor->inner, backward, found_key, value);
}

struct counting_store counting_store_of(struct state_store *inner)
{
    static const struct state_store_ops ops = {
        .read_begin = read_begin,
        .read_end = read_end,
        .get = get,
        .cursor_open = cursor_open,
        .cursor_close = cursor_close,
        .seek = seek,
        .move = move,
    };
    return (struct counting_store){ .base.ops = &ops, .inner = inner };
}
