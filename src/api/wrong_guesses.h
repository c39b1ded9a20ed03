/* wrong_guesses.h - hints for the paths and query parameters that users of other stores try first:
 * those of etcd v2, Consul, Redis and rqlite. */
#ifndef API_WRONG_GUESSES_H
#define API_WRONG_GUESSES_H

#include <base/slice.h>

/* Each returns a hint that shows Holdfast's form of the request, or NULL if it knows none.  They
 * are meant for a path without a route, and for a parameter that the route does not accept. */
const char *wrong_guesses_path_hint(struct slice path);
const char *wrong_guesses_parameter_hint(const char *name);

#endif
