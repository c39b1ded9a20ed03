/* listing.c - a sorted array of names and values, and the rules for the names. */
#include <cli/folder/listing.h>

#include <base/encoding/text.h>
#include <base/panic.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void listing_init(struct listing *listing, struct slice root)
{
    bool has_slash = listing_is_folder(root);
    *listing = (struct listing){ .root = blob_new(root.size + (has_slash ? 0 : 1)) };
    slice_copy(listing->root->data, root);
    listing->root->data[listing->root->size - 1] = '/';
}

void listing_fini(struct listing *listing)
{
    for (size_t i = 0; i < listing->n; i++) {
        free((void *)listing->items[i].name.data);
        blob_unref(listing->items[i].value);
    }
    free(listing->items);
    blob_unref(listing->root);
}

struct listed *listing_add(struct listing *listing, enum listed_kind kind, struct slice name)
{
    if (listing->n == listing->capacity) {
        listing->capacity = 2 * listing->capacity + 64;
        listing->items = memory_grow(listing->items, listing->capacity, sizeof *listing->items);
    }
    char *copy = memory_new(name.size + 1);
    slice_copy(copy, name);
    listing->items[listing->n] = (struct listed){ .kind = kind, .name = slice_of(copy, name.size) };
    return &listing->items[listing->n++];
}

static int compare_names(const void *one, const void *other)
{
    const struct listed *a = one, *b = other;
    return slice_compare(a->name, b->name);
}

void listing_sort(struct listing *listing)
{
    if (listing->n > 0)
        qsort(listing->items, listing->n, sizeof *listing->items, compare_names);
}

size_t listing_seek(const struct listing *listing, struct slice name)
{
    size_t low = 0, high = listing->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(listing->items[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct listed *listing_find(const struct listing *listing, struct slice name)
{
    size_t i = listing_seek(listing, name);
    return i < listing->n && slice_equal(listing->items[i].name, name) ? &listing->items[i] : NULL;
}

bool listing_has_prefix_at(const struct listing *listing, size_t index, struct slice prefix)
{
    return index < listing->n && slice_has_prefix(listing->items[index].name, prefix);
}

uint64_t listing_stamp(const struct stat *status)
{
    uint64_t ns = (uint64_t)status->st_mtim.tv_sec * 1000000000 + (uint64_t)status->st_mtim.tv_nsec;
    return (ns + ((uint64_t)status->st_size << 40)) | UINT64_C(1) << 63;
}

bool listing_has_stamp(const struct listing *listing, struct slice name, uint64_t stamp)
{
    const struct listed *item = listing_find(listing, name);
    return item != NULL && (item->stamp == stamp || item->former_stamp == stamp);
}

struct blob *listing_path(const struct listing *listing, struct slice name)
{
    struct blob *path = blob_new(listing->root->size + name.size);
    slice_copy(slice_copy(path->data, blob_slice(listing->root)), name);
    return path;
}

const char *listing_quote(const struct listing *listing, struct slice name,
                          char out[LISTING_QUOTED_MAX])
{
    struct blob *path = listing_path(listing, name);
    FILE *stream = fmemopen(out, LISTING_QUOTED_MAX, "w");
    require_memory(stream != NULL);
    /* A byte takes up to four characters. */
    text_quote(stream, blob_slice(path), (LISTING_QUOTED_MAX - sizeof "\"\"...") / 4);
    fclose(stream);
    blob_unref(path);
    return out;
}

/* ---- names */

/* Returns the part of `name` from *at to the next slash, and moves *at past that slash. */
static struct slice next_part(struct slice name, size_t *at)
{
    const char *start = (const char *)name.data + *at;
    const char *slash = memchr(start, '/', name.size - *at);
    size_t size = slash != NULL ? (size_t)(slash - start) : name.size - *at;
    *at += size + 1;
    return slice_of(start, size);
}

static bool is_dots(struct slice part)
{
    return slice_equal(part, slice_text(".")) || slice_equal(part, slice_text(".."));
}

struct slice listing_folder_of(struct slice name)
{
    const char *slash = memrchr(name.data, '/', name.size - 1);
    return slice_of(name.data, slash == NULL ? 0 : (size_t)(slash + 1 - (const char *)name.data));
}

bool listing_is_folder(struct slice name)
{
    return name.size > 0 && ((const char *)name.data)[name.size - 1] == '/';
}

bool listing_is_hidden(struct slice name)
{
    for (size_t at = 0; at < name.size;) {
        struct slice part = next_part(name, &at);
        if (is_dots(part))
            return false;
        if (slice_has_prefix(part, slice_text(".")))
            return true;
    }
    return false;
}

const char *listing_name_problem(struct slice name)
{
    static_assert(LISTING_NAME_MAX == 4095 && LISTING_PART_MAX == 255, "the messages name these");
    if (name.size > LISTING_NAME_MAX)
        return "its name is longer than 4095 bytes";
    if (memchr(name.data, '\0', name.size) != NULL)
        return "it contains a NUL";
    for (size_t at = 0; at <= name.size;) {
        struct slice part = next_part(name, &at);
        if (part.size == 0)
            return at > name.size ? "it ends with a slash" : "it has two slashes in a row";
        if (is_dots(part))
            return "a part of it is \".\" or \"..\"";
        if (part.size > LISTING_PART_MAX)
            return "a part of it is longer than 255 bytes";
    }
    return NULL;
}
