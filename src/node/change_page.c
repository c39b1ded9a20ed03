/* change_page.c - a reference-counted page of key changes that many watches share.
 *
 * The HTTP threads share a page without a lock.  That is safe because the list of changes is
 * read-only, and each slot of the cache is written only once, atomically. */
#include <node/change_page.h>

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct encoding {
    struct change_format format;
    struct blob *bytes;
};

struct change_page {
    atomic_uint references;
    struct encoded_items changes;
    /* A cache of `changes` in serialized form, with one slot per output format.  The slots are
     * filled from the front, and unused ones are NULL. */
    _Atomic(struct encoding *) encodings[CHANGE_PAGE_ENCODINGS_MAX];
};

struct change_page *change_page_new(struct encoded_items changes)
{
    struct change_page *page = memory_new(sizeof *page);
    atomic_init(&page->references, 1);
    page->changes = changes;
    return page;
}

struct change_page *change_page_ref(struct change_page *page)
{
    atomic_fetch_add_explicit(&page->references, 1, memory_order_relaxed);
    return page;
}

static void free_encoding(struct encoding *encoding)
{
    if (encoding != NULL)
        blob_unref(encoding->bytes);
    free(encoding);
}

void change_page_unref(struct change_page *page)
{
    if (page == NULL || atomic_fetch_sub_explicit(&page->references, 1, memory_order_acq_rel) > 1)
        return;
    for (int i = 0; i < CHANGE_PAGE_ENCODINGS_MAX; i++)
        free_encoding(atomic_load(&page->encodings[i]));
    encoded_items_clear(&page->changes);
    free(page);
}

const struct encoded_items *change_page_changes(const struct change_page *page)
{
    static const struct encoded_items no_changes;
    return page != NULL ? &page->changes : &no_changes;
}

static bool is_same_format(const struct change_format *a, const struct change_format *b)
{
    return a->encode == b->encode && memcmp(a->settings, b->settings, sizeof a->settings) == 0;
}

struct blob *change_page_encode(struct change_page *page, const struct change_format *format,
                                void *arg)
{
    size_t free_bytes = CHANGE_PAGE_GROWTH_MAX * page->changes.size + CHANGE_PAGE_EXTRA_BYTES;
    int slot = 0;
    for (; slot < CHANGE_PAGE_ENCODINGS_MAX; slot++) {
        struct encoding *stored = atomic_load(&page->encodings[slot]);
        if (stored == NULL)
            break;
        if (is_same_format(&stored->format, format))
            return blob_ref(stored->bytes);
        free_bytes -= stored->bytes->size;
    }
    struct blob *bytes = format->encode(arg);
    if (slot == CHANGE_PAGE_ENCODINGS_MAX || bytes->size > free_bytes)
        return bytes;
    struct encoding *encoding = memory_new(sizeof *encoding), *empty = NULL;
    *encoding = (struct encoding){ *format, blob_ref(bytes) };
    /* Another thread may have filled the slot meanwhile.  In that case, return `bytes` without
     * caching them.  A later call can cache this format in another slot. */
    if (!atomic_compare_exchange_strong(&page->encodings[slot], &empty, encoding))
        free_encoding(encoding);
    return bytes;
}
