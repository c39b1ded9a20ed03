/* response_writer.h - writes responses to a connection's output. */
#ifndef HTTP_RESPONSE_RESPONSE_WRITER_H
#define HTTP_RESPONSE_RESPONSE_WRITER_H

#include <holdfast/http.h>

#define BODY_CHUNKED SIZE_MAX
#define BODY_TO_CLOSE (SIZE_MAX - 1)

struct response {
    int status;
    const char *content_type; /* NULL: no such header */
    const struct http_header *headers;
    size_t n_headers, body_size; /* body_size BODY_CHUNKED: the body is chunked; BODY_TO_CLOSE: it
                                  * ends with the connection */
    bool close, keep_alive10;
};

/* Whether a response with this status may have a body. */
bool response_has_body(int status);
/* Appends status line, headers and `body`, which may be empty though body_size is not 0. */
void response_write(struct evbuffer *out, const char *date, const struct response *response,
                    struct slice body);

#endif
