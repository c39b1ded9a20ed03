/* lock_token.c - finds a lock's key among the keys of its lease. */
#include <node/requests/leases/lock_token.h>

#include <base/blob.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/slice.h>
#include <node/requests/leases/slow_entry.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

/* Bounds the cost of a keepalive.  A lock's lease usually has no other key. */
constexpr uint64_t SEARCHED_KEYS_MAX = 256;

static uint64_t token_of(struct node *node, struct slice key, uint64_t lease)
{
    struct kv_item item;
    struct blob *value = nullptr;
    if (lock_key_lease(key) != lease || !lock_key_has_record(key) ||
        slow_entry_may_change_lock(node, key))
        return 0;
    const struct kv_position view = kv_view_at(statemachine_revision(node->sm));
    enum err err = statemachine_get(node->sm, view, key, 0, &item, &value);
    blob_unref(value);
    return err == OK && item.lease == lease ? item.create_revision : 0;
}

uint64_t lock_token_of_lease(struct node *node, uint64_t lease)
{
    const struct lease *granted = statemachine_lease(node->sm, lease);
    if (!lock_lease_may_have_limit(lease) || granted == nullptr ||
        granted->n_keys > SEARCHED_KEYS_MAX)
        return 0;
    struct list_result page = {};
    struct kv_item item;
    uint64_t token = 0;
    uint64_t work = WORK_SLICE;
    /* After an error of the store, the client's own read reports it. */
    if (statemachine_lease_keys(node->sm, lease, slice_of(nullptr, 0), &page, &work) == OK)
        for (size_t at = 0; token == 0 && encoded_items_next(&page.items, &at, &item);)
            token = token_of(node, item.key, lease);
    list_result_clear(&page);
    return token;
}
