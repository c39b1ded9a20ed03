/* watch.h - the handler of GET /watch, which sends the changes of a range of keys as they
 * happen. */
#ifndef API_REST_WATCH_H
#define API_REST_WATCH_H

struct call;

void watch_get(struct call *call);

#endif
