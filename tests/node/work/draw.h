/* draw.h - what a kind of request uses to draw its parameters and to build its request. */
#ifndef TESTS_WORK_DRAW_H
#define TESTS_WORK_DRAW_H

#include "datasets.h"

/* An op, with the memory that it borrows. */
struct request {
    struct op op;
    struct watch_cursor cursor;
};

/* A burst consists of copies of one request.  Each copy is built from the same random state, so it
 * draws the same parameters. */
struct draw {
    struct dataset *data;
    uint64_t random;
    uint32_t copy;              /* counts the requests; for those that need distinct keys or ids */
    uint64_t prepared_revision; /* the latest revision when the measurement began */
    char choices[256];       /* all that was drawn, for messages: " operations=256 descending=1" */
    struct request *waiting; /* see draw_waiting_request */
    uint32_t n_waiting;
};

/* One of the given numbers, at random: DRAW(draw, "limit", 1, 10, PAGE_KEYS_MAX). */
#define DRAW(draw, name, ...)                                                                      \
    draw_one_of(draw, name, (const uint32_t[]){ __VA_ARGS__ },                                     \
                sizeof((const uint32_t[]){ __VA_ARGS__ }) / sizeof(uint32_t))
uint32_t draw_one_of(struct draw *draw, const char *name, const uint32_t *numbers, size_t n);
bool draw_flag(struct draw *draw, const char *name);

/* No identity, or the one with the most permissions. */
struct credential draw_credential(struct draw *draw);
/* The latest revision (0), or the dataset's `past`. */
uint64_t draw_revision(struct draw *draw);
/* A pattern that is slow on the keys of the datasets.  Some match all keys, and some match none. */
struct slice draw_pattern(struct draw *draw);
/* The same for a delimiter. */
struct slice draw_delimiter(struct draw *draw);

/* Makes the request a program with `n` times this operation. */
void request_repeat(struct request *request, struct kv_op operation, uint32_t n);
/* The same, but each operation gets the next key of the dataset, and a new lease if it has a ttl.
 */
void request_for_each_key(struct draw *draw, struct request *request, struct kv_op operation,
                          uint32_t n);
/* Adds a put to the end of the request's program, so that the program goes through the log. */
void request_add_put(struct request *request);

/* A zeroed request that the test submits before the measurement, and cancels after it. */
enum { WAITING_MAX = 1024 };
struct request *draw_waiting_request(struct draw *draw);

#endif
