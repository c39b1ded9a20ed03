/* routes.h - the table of REST routes, and the dispatch of each request to its handler. */
#ifndef API_ROUTES_H
#define API_ROUTES_H

#include <stddef.h>

struct call;
struct route;

/* Returns the table of all REST routes, and sets *n to its length. */
const struct route *routes_all(size_t *n);
/* Finds the request's route, checks the client and the query parameters, and runs the route's
 * handler.  Answers with an error if there is no such route or a check fails. */
void route_request(struct call *call);

#endif
