/* watch_cookie.h - the handlers of /watch/cookie.  A browser's EventSource cannot send an
 * Authorization header, so a web page stores its token in a cookie before it watches. */
#ifndef API_SECURITY_WATCH_COOKIE_H
#define API_SECURITY_WATCH_COOKIE_H

struct call;
struct blob;
struct http_request;

void watch_cookie_post(struct call *call);
void watch_cookie_delete(struct call *call);

/* Returns a new blob with the client's encrypted authentication token, taken from the cookie that
 * POST /watch/cookie has set.  Returns NULL if the request has no such cookie. */
struct blob *watch_cookie_read(const struct http_request *request);

#endif
