/* header_list.h - stores the headers of an HTTP/2 request in one allocation. */
#ifndef HTTP_REQUEST_HEADER_LIST_H
#define HTTP_REQUEST_HEADER_LIST_H

#include <base/slice.h>
#include <http/http.h>

/* A zeroed struct is an empty list.  Adding a header may reallocate `data`, which invalidates the
 * names and values returned earlier. */
struct header_list {
    char *data;
    size_t size;
    uint64_t name_sizes; /* Bit n % 64 is set if the name of some header has n bytes. */
};

void header_list_add(struct header_list *list, struct slice name, struct slice value);
/* Returns false if the list certainly has no header whose name has `name_size` bytes. */
static inline bool header_list_may_have(const struct header_list *list, size_t name_size)
{
    return (list->name_sizes & (UINT64_C(1) << (name_size % 64))) != 0;
}
/* Returns the value of the first header with this name, ignoring case, or NULL if there is none. */
const char *header_list_find(const struct header_list *list, const char *name);
/* Sets `out` to the next header, or returns false at the end of the list.  Set *at to 0 before the
 * first call. */
bool header_list_next(const struct header_list *list, size_t *at, struct http_header *out);
void header_list_clear(struct header_list *list);

#endif
