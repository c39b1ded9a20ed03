/* header_list.c - stores the headers of a request one after the other in a single allocation.
 *
 * Each entry consists of a `struct sizes`, the name, a NUL, the value and another NUL.
 *
 * Most lookups ask for a header that is absent.  The list records which name lengths occur in it,
 * so a lookup for a name of any other length needs no search. */
#include <http/request/header_list.h>

#include <base/blob.h>

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* The list stores no capacity.  Its allocation always has `size | CAPACITY_MASK` bytes, so it grows
 * in steps of 512. */
enum { CAPACITY_MASK = 511 };

struct sizes {
    uint32_t name, value;
};

static size_t entry_size(struct sizes sizes)
{
    return sizeof sizes + (sizes.name + 1) + (sizes.value + 1);
}

static char *put_text(char *at, struct slice text)
{
    at = slice_copy(at, text);
    *at = '\0';
    return at + 1;
}

void header_list_add(struct header_list *list, struct slice name, struct slice value)
{
    const struct sizes sizes = { (uint32_t)name.size, (uint32_t)value.size };
    size_t size = list->size + entry_size(sizes);
    if (list->data == NULL || size > (list->size | CAPACITY_MASK))
        list->data = memory_grow(list->data, size | CAPACITY_MASK, 1);
    char *at = mempcpy(list->data + list->size, &sizes, sizeof sizes);
    at = put_text(at, name);
    put_text(at, value);
    list->size = size;
    list->name_sizes |= UINT64_C(1) << (name.size % 64);
}

static struct sizes read_entry(const struct header_list *list, size_t *at, struct http_header *out)
{
    struct sizes sizes;
    memcpy(&sizes, list->data + *at, sizeof sizes);
    out->name = list->data + *at + sizeof sizes;
    out->value = out->name + sizes.name + 1;
    *at += entry_size(sizes);
    return sizes;
}

const char *header_list_find(const struct header_list *list, const char *name)
{
    struct http_header header;
    size_t size = strlen(name);
    if (!header_list_may_have(list, size))
        return NULL;
    for (size_t at = 0; at < list->size;)
        if (read_entry(list, &at, &header).name == size && strcasecmp(header.name, name) == 0)
            return header.value;
    return NULL;
}

bool header_list_next(const struct header_list *list, size_t *at, struct http_header *out)
{
    if (*at == list->size)
        return false;
    read_entry(list, at, out);
    return true;
}

void header_list_clear(struct header_list *list)
{
    free(list->data);
    *list = (struct header_list){ 0 };
}
