/* state_keys.c - visits the keys of a backup's state, one page at a time. */
#include <holdfast/state_keys.h>

#include <holdfast/blob.h>
#include <holdfast/statemachine_leases.h>

enum err state_keys_visit(struct statemachine *sm, uint64_t revision, struct list_query query,
                          const struct key_visitor *visitor)
{
    struct blob *after = NULL;
    enum err err = OK;
    for (bool more = true; more;) {
        struct list_result page = { 0 };
        struct kv_item kv;
        err = statemachine_list(sm, kv_view_at(revision), &query, &page, &(uint64_t){ UINT64_MAX });
        for (size_t at = 0; err == OK && kv_page_next(&page.items, &at, &kv);) {
            struct key_lease lease;
            err = statemachine_listed_lease(sm, &kv, &lease);
            if (err == OK)
                visitor->on_key(visitor->arg, &kv, &lease);
        }
        more =
            err == OK && page.more && (visitor->on_page == NULL || visitor->on_page(visitor->arg));
        if (more) {
            blob_unref(after);
            after = blob_ref(page.last);
            query.after = blob_slice(after);
        }
        list_result_clear(&page);
    }
    blob_unref(after);
    return err;
}
