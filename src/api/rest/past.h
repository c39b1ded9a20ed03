/* past.h - the handlers of GET /history, which lists past changes, and of POST /compact, which
 * drops them. */
#ifndef API_REST_PAST_H
#define API_REST_PAST_H

#include <stdbool.h>

struct call;
struct json_value;
struct problem;
struct when;

void past_history(struct call *call);
void past_compact(struct call *call);

/* Parses the required JSON member `name`, which names a point in the history: a revision, a time,
 * an age such as "15m", or "now".  `value` must have been read as JSON_ANY, because it may be a
 * number or a string. */
bool past_read_when(const struct json_value *value, const char *name, struct when *out,
                    struct problem *problem);

#endif
