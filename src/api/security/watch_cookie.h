/* watch_cookie.h - how a browser's EventSource signs in; it cannot send an Authorization header. */
#ifndef API_SECURITY_WATCH_COOKIE_H
#define API_SECURITY_WATCH_COOKIE_H

#include "../call.h"

enum { WATCH_COOKIE_CREDENTIAL_MAX = 768 }; /* enough for every valid Authorization header */

/* POST and DELETE /watch/cookie */
void watch_cookie_post(struct call *call);
void watch_cookie_delete(struct call *call);

/* The Authorization header that the request's cookie stands for; false: it has no such cookie. */
bool watch_cookie_read(const struct http_request *request,
                       char out[WATCH_COOKIE_CREDENTIAL_MAX + 1]);

#endif
