/* query.h - parses the query of a URL into decoded names and values. */
#ifndef HTTP_REQUEST_QUERY_H
#define HTTP_REQUEST_QUERY_H

#include <base/slice.h>

enum { QUERY_PARAMETERS_MAX = 32 };
/* The only parameter that a query may repeat.  Health probes written for etcd send it several
 * times. */
#define QUERY_REPEATABLE "exclude"

struct query_parameter {
    const char *name; /* The decoded name is a C string.  A name that contains %00 is refused. */
    struct slice value;
};

struct query {
    unsigned n;
    struct query_parameter parameters[QUERY_PARAMETERS_MAX];
};

/* Decodes a query such as "a=1&flag&b=%00" into `query`.  The decoded names and values are stored
 * in `space`, which must have text.size + 1 bytes.  Returns NULL on success, or else a message that
 * says what is wrong. */
const char *query_parse(struct slice text, struct query *query, unsigned char *space);
const struct query_parameter *query_find(const struct query *query, const char *name);

#endif
