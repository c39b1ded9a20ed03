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

struct response_writer {
    char date[40]; /* the Date header's value */
    char *head;    /* grows to the longest; its owner frees it */
    size_t capacity;
};

/* Whether a response with this status may have a body. */
bool response_has_body(int status);
/* Formats the status line and the headers.  They are valid until the next use of `writer`. */
struct slice response_head(struct response_writer *writer, const struct response *response);
/* Appends that and `body`, which may be empty though body_size is not 0. */
void response_write(struct evbuffer *out, struct response_writer *writer,
                    const struct response *response, struct slice body);
/* Sends both to a socket without TLS.  Only what it does not take is copied to the output. */
void response_send_plain(struct bufferevent *bev, struct slice head, struct slice body);

#endif
