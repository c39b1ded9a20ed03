/* usage.h - the handler of GET /usage, which reports the prefixes with the most bytes and keys. */
#ifndef API_REST_USAGE_H
#define API_REST_USAGE_H

struct call;

void usage_get(struct call *call);

#endif
