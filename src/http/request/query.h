/* query.h - the parameters of a URL's query. */
#ifndef HTTP_REQUEST_QUERY_H
#define HTTP_REQUEST_QUERY_H

#include <holdfast/blob.h>

enum { QUERY_PARAMETERS_MAX = 32 };
#define QUERY_LIST "exclude" /* the only one that may be repeated; etcd's probes do that */

struct query_parameter {
    const char *name; /* decoded, NUL-terminated; holds no NUL itself */
    struct slice value;
};

struct query {
    unsigned n;
    struct query_parameter parameters[QUERY_PARAMETERS_MAX];
};

/* Decodes "a=1&flag&b=%00" into `query`; the bytes go to `space`, which must hold
 * text.size + 1.  Returns NULL, or a message that says what is wrong. */
const char *query_parse(struct slice text, struct query *query, unsigned char *space);
const struct query_parameter *query_find(const struct query *query, const char *name);

#endif
