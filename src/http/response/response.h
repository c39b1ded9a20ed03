/* response.h - the heads of responses, and the errors that do not come from the handler. */
#ifndef HTTP_RESPONSE_RESPONSE_H
#define HTTP_RESPONSE_RESPONSE_H

#include "../request/guard.h"
#include "../server_state.h"

#include <holdfast/blob.h>
#include <holdfast/http.h>
#include <holdfast/text.h>

/* For both versions of HTTP; without Date and Connection.  It points into itself. */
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

static inline bool response_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

/* Borrows the strings.  `content_type` may be NULL, and `size` UINT64_MAX: unknown. */
void response_init(struct response *response, int status, const char *content_type, uint64_t size,
                   const struct http_header *headers, size_t n_headers);
/* The reason phrase of a refusal, and where evhttp has none or an old one; else NULL. */
const char *response_reason(int status);

/* Sets 429 for the limit on buffered bytes; returns false. */
bool refusal_overloaded(struct refusal *refusal, const struct http_server *server);
/* Counts the refusal and lets the server's owner format it. */
void refuse_describe(const struct connection *connection, const struct refusal *refusal,
                     struct error_response *out);
/* Whether to close the connection or stream without a response.  A browser's EventSource retries
 * after that, but gives up on any status other than 200.  Only the handler can send the error as an
 * event, because that needs the CORS headers.  `headers` must include Accept, if there is one. */
bool refuse_wants_silence(const struct refusal *refusal, struct slice headers);
/* Answers the current request, which evhttp has not completed, and closes the connection. */
void refuse(struct connection *connection, const struct refusal *refusal);

#endif
