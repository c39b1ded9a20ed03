/* request_kinds.h - every kind of request whose cost test_work_units.c measures.
 *
 * To add a kind, write a function in request_kinds.c that builds one such request, and add a row to
 * the table at the end of that file:
 *
 *     static void count(struct draw *draw, struct request *request)
 *     {
 *         request->op.type = OP_LIST;
 *         request->op.list.query = (struct list_query){ .prefix = ALL_KEYS, .count_only = true };
 *         request->op.read.revision = draw_revision(draw);
 *     }
 *
 *     { "count", .build = count },
 *
 * The test then runs it on every dataset, with and without an identity.  If no dataset is hostile
 * to the new kind, add one to the table in datasets.c. */
#ifndef TESTS_WORK_REQUEST_KINDS_H
#define TESTS_WORK_REQUEST_KINDS_H

#include "draw.h"

struct request_kind {
    const char *name;
    void (*build)(struct draw *draw, struct request *request);
    /* The rest is optional. */
    void (*prepare)(struct draw *draw); /* runs before the measurement */
    /* For work that continues after the requests are answered: the measurement lasts until true. */
    bool (*is_finished)(const struct draw *draw);
    bool changes_dataset; /* so the dataset is written again afterwards */
    bool needs_admin;     /* so it is not sent with the restricted identity */
    bool ignores_dataset; /* so it is measured with only the first */
    bool misses_keys;     /* next to the dataset, so plain batches there are its yardstick */
    enum err may_fail;    /* with this error; any other means that the request is badly built */
};
extern const struct request_kind REQUEST_KINDS[];
extern const size_t N_REQUEST_KINDS;

#endif
