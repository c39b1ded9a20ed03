/* list.h - the handler of GET /kv, which lists or counts keys, or reads one key if ?key= is
 * given. */
#ifndef API_REST_LIST_H
#define API_REST_LIST_H

struct call;

void list_get(struct call *call);

#endif
