/* header_list.h - the headers of an HTTP/2 request in one allocation. */
#ifndef HTTP_REQUEST_HEADER_LIST_H
#define HTTP_REQUEST_HEADER_LIST_H

#include <holdfast/blob.h>
#include <holdfast/http.h>

/* Empty when zeroed.  Adding a header may move the others. */
struct header_list {
    char *data;
    size_t size;
    uint64_t name_sizes; /* a bit for each that occurs, modulo 64 */
};

void header_list_add(struct header_list *list, struct slice name, struct slice value);
/* False: it has no header whose name has this size. */
static inline bool header_list_may_have(const struct header_list *list, size_t name_size)
{
    return (list->name_sizes >> name_size % 64 & 1) != 0;
}
/* The value of the first header with this name, in any case; or NULL. */
const char *header_list_find(const struct header_list *list, const char *name);
/* Iterates; *at begins at 0. */
bool header_list_next(const struct header_list *list, size_t *at, struct http_header *out);
void header_list_clear(struct header_list *list);

#endif
