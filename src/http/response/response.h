/* response.h - builds the status and headers of a response, and the error responses that the HTTP
 * server sends by itself, without calling the request handler. */
#ifndef HTTP_RESPONSE_RESPONSE_H
#define HTTP_RESPONSE_RESPONSE_H

#include <base/encoding/text.h>
#include <base/slice.h>
#include <http/http.h>
#include <http/request/head_check.h>
#include <http/server_state.h>

/* The status and headers of a response, for HTTP/1 and HTTP/2.  The sender adds Date and
 * Connection.  Do not copy the struct: the value of its Content-Length header points to its own
 * field `length`. */
struct response {
    int status;
    size_t n_headers;
    struct http_header headers[HTTP_HEADERS_MAX + 2];
    char length[TEXT_NUMBER_MAX];
};

struct error_response {
    struct response response;
    struct slice body;
    char text[2048];
};

#define CONTENT_LENGTH_UNKNOWN UINT64_MAX

static inline bool response_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

/* Fills `response` with Content-Type, Content-Length and `headers`.  The strings are borrowed, not
 * copied.  Content-Type is omitted if `content_type` is NULL, and Content-Length if `size` is
 * CONTENT_LENGTH_UNKNOWN. */
void response_init(struct response *response, int status, const char *content_type, uint64_t size,
                   const struct http_header *headers, size_t n_headers);
/* Returns the reason phrase for a status, such as "Bad Request", or NULL to let evhttp choose the
 * phrase.  refuse() writes its status line without evhttp, so every status that refuse() can send
 * must have a phrase here. */
const char *response_reason(int status);

/* Sets `rejection` to the status 429, with a message that the memory limit `buffered_max` is
 * reached. Always returns false. */
bool rejection_overloaded(struct rejection *rejection, const struct http_server *server);
/* Builds the error response for `rejection` in `out`, and counts the request as rejected.  Nothing
 * is sent yet. */
void rejection_build_response(const struct connection *connection,
                              const struct rejection *rejection, struct error_response *out);
/* Returns true if the server should refuse the request by closing its connection or stream, without
 * a response.  That is the case for a temporary error (408 or 429) if the client is a browser's
 * EventSource, which reconnects after a close but gives up for good after an error status.  (An
 * error event in a 200 response would need CORS headers, which only the handler can add.)
 *
 * `headers` is only searched for "text/event-stream", so pass either all raw headers or just the
 * value of Accept. */
bool rejection_omits_response(const struct rejection *rejection, struct slice headers);
/* Answers the current HTTP/1 request with an error and closes the connection.  Use it for a request
 * that evhttp has not yet passed to us. */
void refuse(struct connection *connection, const struct rejection *rejection);

#endif
