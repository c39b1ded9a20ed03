/* readonly_walk.c - scans a log or a state in a series of short read transactions (views).  A view
 * ends after a time limit or 1 MiB, and the next one resumes after the last entry or key. */
#include "readonly_walk.h"

#include <holdfast/clock.h>
#include <holdfast/limits.h>

#include <string.h>

enum { VIEW_US = 50 * 1000 };
enum { VIEW_BYTES = 1024 * 1024 }; /* if they are gathered to be printed */

/* What both walks need within a view. */
struct view {
    struct walk *walk;
    uint64_t began_us;
    size_t bytes;
    bool paused, ended;
};

static enum err begin_view(struct view *view)
{
    view->began_us = clock_monotonic_us();
    view->bytes = 0;
    view->paused = false;
    enum err err = readonly_begin(view->walk->readonly);
    if (err == OK && view->walk->begin != NULL)
        view->walk->begin(view->walk->arg, view->walk->readonly);
    return err;
}

static void end_view(struct view *view)
{
    readonly_end(view->walk->readonly);
    if (view->walk->after_view != NULL)
        view->walk->after_view(view->walk->arg);
}

/* False: the view ends, or the walk. */
static bool view_continues(struct view *view, bool wanted, size_t bytes)
{
    view->ended = !wanted;
    view->bytes += bytes;
    view->paused = (view->walk->after_view != NULL && view->bytes > VIEW_BYTES) ||
                   clock_monotonic_us() - view->began_us > VIEW_US;
    return !view->ended && !view->paused;
}

/* ---- the log */

struct log_walk {
    struct view view;
    walk_entry_fn *fn;
    raft_index next;
    raft_term term; /* of the entry before, in this view */
};

static bool on_entry(void *arg, const struct readonly_entry *entry)
{
    struct log_walk *log = arg;
    bool more = true;
    if (entry->index >= log->next) { /* the previous entry is read only for its term */
        more = view_continues(&log->view, log->fn(log->view.walk->arg, entry, log->next, log->term),
                              entry->bytes.size);
        log->next = entry->index + 1;
    }
    log->term = entry->err == OK ? entry->record.term : log->term;
    return more;
}

enum err walk_log(struct walk *walk, raft_index first, walk_entry_fn *fn)
{
    struct log_walk log = { .view = { .walk = walk, .paused = true }, .fn = fn, .next = first };
    enum err err = OK;
    while (err == OK && log.view.paused && !log.view.ended && (err = begin_view(&log.view)) == OK) {
        uint64_t base = 0;
        /* Between two views the node may have trimmed the head, or replaced the tail. */
        log.term = 0;
        readonly_number(walk->readonly, "base_index", &base);
        if (log.next <= base + 1) {
            log.next = base + 1;
            readonly_number(walk->readonly, "base_term", &log.term);
        }
        err = readonly_entries(walk->readonly, log.next > base + 1 ? log.next - 1 : log.next,
                               on_entry, &log);
        end_view(&log.view);
    }
    return err;
}

/* ---- the state */

struct state_walk {
    struct view view;
    readonly_item_fn *fn;
    struct slice prefix;
    unsigned char key[KEY_SIZE_MAX]; /* the last one */
    size_t key_size;
};

static bool on_item(void *arg, const struct readonly_item *item)
{
    struct state_walk *state = arg;
    if (!slice_has_prefix(item->key, state->prefix) || item->key.size > sizeof state->key)
        return false;
    memcpy(state->key, item->key.data, item->key.size);
    state->key_size = item->key.size;
    return view_continues(&state->view, state->fn(state->view.walk->arg, item), item->content.size);
}

enum err walk_state(struct walk *walk, enum state_table table, struct slice prefix,
                    readonly_item_fn *fn)
{
    struct state_walk state = { .view = { .walk = walk, .paused = true },
                                .fn = fn,
                                .prefix = prefix };
    enum err err = OK;
    if (prefix.size > KEY_SIZE_MAX)
        return OK; /* no key is this long */
    while (err == OK && state.view.paused && !state.view.ended &&
           (err = begin_view(&state.view)) == OK) {
        unsigned char from[KEY_SIZE_MAX]; /* state.key changes during the walk */
        bool exclusive = state.key_size > 0;
        size_t size = exclusive ? state.key_size : prefix.size;
        slice_copy(from, slice_of(exclusive ? state.key : prefix.data, size));
        err =
            readonly_items(walk->readonly, table, slice_of(from, size), exclusive, on_item, &state);
        end_view(&state.view);
    }
    return err;
}

enum err walk_statemachine(struct walk *walk, walk_page_fn *fn, void *arg)
{
    struct view view = { .walk = walk };
    struct statemachine *sm = NULL;
    uint64_t loaded = 0, transaction;
    enum err err = OK;
    while (err == OK && !view.ended && (err = begin_view(&view)) == OK) {
        struct state_store *store = readonly_store(walk->readonly, &transaction);
        if (sm == NULL || transaction != loaded) { /* a running node has flushed */
            statemachine_free(sm);
            sm = NULL;
            err = statemachine_new(store, &sm);
            loaded = transaction;
        }
        if (err == OK)
            err = fn(arg, sm, &view.ended);
        end_view(&view);
    }
    statemachine_free(sm);
    return err;
}

struct keys_walk {
    struct walk *walk;
    walk_key_fn *fn;
    struct list_query query;
    struct blob *after; /* holds query.after */
};

/* Reads each value separately, so that a damaged value does not hide the others. */
static enum err read_keys(void *arg, struct statemachine *sm, bool *done)
{
    struct keys_walk *keys = arg;
    const struct kv_position view = kv_view_at(statemachine_revision(sm));
    struct list_result page = { 0 };
    struct kv_item listed = { 0 }, item;
    uint64_t work = UINT64_MAX;
    size_t at = 0, bytes = 0;
    enum err err = statemachine_list(sm, view, &keys->query, &page, &work);
    while (!*done && bytes < VIEW_BYTES && kv_page_next(&page.items, &at, &listed)) {
        struct blob *buffer = NULL;
        bool is_damaged = statemachine_get(sm, view, listed.key, SIZE_MAX, &item, &buffer) != OK;
        struct key_lease lease = statemachine_key_lease(sm, is_damaged ? 0 : item.lease);
        *done = !keys->fn(keys->walk->arg, is_damaged ? &listed : &item, lease, is_damaged);
        blob_unref(buffer);
        bytes += listed.value_size;
    }
    *done = *done || (at == page.items.size && !page.more);
    blob_unref(keys->after);
    keys->after = blob_copy(listed.key);
    keys->query.after = blob_slice(keys->after);
    list_result_clear(&page);
    return err;
}

enum err walk_keys(struct walk *walk, struct slice prefix, walk_key_fn *fn)
{
    struct keys_walk keys = {
        .walk = walk,
        .fn = fn,
        .query = { .prefix = prefix, .keys_only = true, .limit = PAGE_KEYS_MAX },
    };
    enum err err = walk_statemachine(walk, read_keys, &keys);
    blob_unref(keys.after);
    return err;
}
