/* rest_fixture.h - one server on a port of its own, and a client in the same thread: each step
 * turns the server's loop a little and moves what the sockets take and give.  Nothing sleeps
 * blindly; all that waits has a deadline and fails the test at it. */
#ifndef TESTS_SUPPORT_REST_H
#define TESTS_SUPPORT_REST_H

#include <api/api.h>

#include <cjson/cJSON.h>

struct event_base;

/* What is served, and what must run besides the loop. */
struct rest_backend {
    struct node *node;
    void (*turn)(void *arg); /* or NULL */
    void *arg;
};

struct rest {
    struct event_base *base;
    struct api *server;
    struct rest_backend backend;
    struct api_config config;
    int fd; /* the kept connection, or -1 */
};

struct rest_response {
    int status;
    char *head; /* status line and headers, NUL-terminated */
    char *body; /* NUL-terminated behind body_size */
    size_t body_size;
    cJSON *json; /* NULL if the body is not JSON */
};

/* `change` may edit the configuration before the server is made; or NULL. */
void rest_init(struct rest *rest, const struct rest_backend *backend,
               void (*change)(struct api_config *config));
void rest_fini(struct rest *rest); /* without the backend */

void rest_turn(struct rest *rest);
/* Turns until `condition` holds; fails the test after ten seconds. */
void rest_until(struct rest *rest, bool (*condition)(void *arg), void *arg);
void rest_until_idle(struct rest *rest);     /* no request is open */
void rest_until_busy(struct rest *rest);     /* one is */
uint16_t rest_port(const struct rest *rest); /* the client port, which the kernel has chosen */
/* Stops the server, and turns until it listens no more. */
void rest_stop(struct rest *rest);

/* One request on the kept connection.  `headers` are whole lines, each ending in \r\n, or NULL.
 * Content-Length is added for a body whose data is not NULL.  The response lives until the next
 * request or rest_fini. */
const struct rest_response *rest_request(struct rest *rest, const char *method, const char *target,
                                         const char *headers, struct slice body);
const struct rest_response *rest_get(struct rest *rest, const char *target);
const struct rest_response *rest_put(struct rest *rest, const char *target, const char *body);
const struct rest_response *rest_delete(struct rest *rest, const char *target);
const struct rest_response *rest_post(struct rest *rest, const char *target, const char *body);
/* Any bytes, on a connection of their own. */
const struct rest_response *rest_raw(struct rest *rest, struct slice bytes);

/* In two steps: the request leaves, the response comes later. */
void rest_begin(struct rest *rest, const char *method, const char *target, const char *headers,
                struct slice body);
const struct rest_response *rest_end(struct rest *rest);

/* A header's value ("" if it is absent), valid until the next call. */
const char *rest_header(const struct rest_response *response, const char *name);

/* Fail with the whole response shown. */
void rest_expect(const struct rest_response *response, int status);
/* The body is exactly this, byte for byte; JSON also ends in a line feed. */
void rest_expect_body(const struct rest_response *response, int status, const char *body);
/* An error object with the five members in order; message and hint contain these words (NULL:
 * anything, but not nothing). */
void rest_expect_error(const struct rest_response *response, int status, const char *code,
                       const char *outcome, const char *message, const char *hint);
const cJSON *rest_member(const struct rest_response *response, const char *name);
double rest_number(const struct rest_response *response, const char *name);
const char *rest_text(const struct rest_response *response, const char *name);

#endif
