/* layered_get.c - looks up one key in the stage, the open table, the sealed table and the store, in
 * that order. */
#include "../statemachine_private.h"

enum err view_open_store(struct statemachine *sm)
{
    if (sm->store_reading)
        return OK;
    enum err err = sm->store->ops->read_begin(sm->store);
    sm->store_reading = err == OK;
    return err;
}

void view_close_store(struct statemachine *sm)
{
    if (!sm->store_reading || sm->reading)
        return;
    sm->store->ops->read_end(sm->store);
    sm->store_reading = false;
}

enum err view_lookup(struct statemachine *sm, const struct pending_node *probe,
                     const struct pending *target, struct pending_node **here, struct row *out)
{
    *here = NULL;
    for (int i = first_layer(sm); i < LAYERS; i++) {
        struct pending_node *node = pending_find(layer(sm, i), probe);
        if (layer(sm, i) == target)
            *here = node;
        if (node != NULL && node->tombstone)
            return ERR_KEY_NOT_FOUND;
        if (node != NULL)
            return row_decode(pending_row(node), out);
    }

    struct slice bytes;
    enum err err = view_open_store(sm);
    if (err == OK)
        err = sm->store->ops->get(sm->store, TABLE_KV, pending_key(probe), &bytes);
    if (err == ERR_NOT_FOUND)
        return ERR_KEY_NOT_FOUND;
    return err == OK ? row_decode(bytes, out) : err;
}

enum err view_get(struct statemachine *sm, struct slice key, struct row *out)
{
    struct pending_node probe = pending_probe(TABLE_KV, key), *here;
    return view_lookup(sm, &probe, NULL, &here, out);
}
