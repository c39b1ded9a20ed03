/* page.c - what operations return: items of a list, copied one after the other into one piece of
 * memory; and changes that are shared. */
#include <holdfast/node.h>

#include <stdlib.h>

enum { PAGE_ROOM = 4096 };

/* Each item is stored as its struct, whose slices mean nothing there, then its key, then its
 * value. */
void kv_page_add(void *arg, const struct kv_item *item)
{
    struct kv_page *page = arg;
    size_t size = sizeof *item + item->key.size + item->value.size;
    if (page->capacity - page->size < size) {
        while (page->capacity - page->size < size)
            page->capacity = page->capacity == 0 ? PAGE_ROOM : page->capacity * 2;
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

void kv_page_free(struct kv_page *page)
{
    free(page->bytes);
    page->bytes = NULL;
    page->size = page->capacity = 0;
}

/* ---- changes */

bool watch_holds(const struct kv_watch *watch, struct slice key)
{
    return slice_compare(key, watch->lower) >= 0 &&
           (watch->upper.size == 0 || slice_compare(key, watch->upper) < 0);
}

void watch_add(struct kv_watch *watch, struct blob *part)
{
    if ((watch->n & (watch->n - 1)) == 0) /* capacity is the next power of two */
        watch->parts = memory_grow(watch->parts, watch->n > 0 ? 2 * (size_t)watch->n : 1,
                                   sizeof *watch->parts);
    watch->parts[watch->n++] = blob_ref(part);
}

void watch_clear(struct kv_watch *watch)
{
    while (watch->n > 0)
        blob_unref(watch->parts[--watch->n]);
    free(watch->parts);
    watch->parts = NULL;
}
