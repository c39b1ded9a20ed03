/* error_response.h - error responses that do not come from the handler. */
#ifndef HTTP_RESPONSE_ERROR_RESPONSE_H
#define HTTP_RESPONSE_ERROR_RESPONSE_H

#include "../server_state.h"
#include "response_writer.h"

enum { ERROR_BODY_MAX = 2048, ERROR_HEADERS_MAX = 8 };

struct error_response {
    char body[ERROR_BODY_MAX];
    struct http_header headers[ERROR_HEADERS_MAX];
    struct response response; /* points to `headers` */
};

/* Counts the refusal and lets the server's owner format it. */
void refuse_describe(const struct connection *connection, const struct refusal *refusal,
                     struct error_response *out);
/* Whether to close the connection or stream without a response.  A browser's EventSource retries
 * after that, but gives up on any status other than 200.  Only the handler can send the error as an
 * event, because that needs the CORS headers.  `headers` must include Accept, if there is one. */
bool refuse_wants_silence(const struct refusal *refusal, struct slice headers);
/* Answers the current request, which evhttp has not seen yet, and closes the connection. */
void refuse(struct connection *connection, const struct refusal *refusal);

#endif
