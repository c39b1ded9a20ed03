/* history.h - a history inside the checker: names are numbers, useless operations are left out. */
#ifndef TESTS_LINEAR_HISTORY_H
#define TESTS_LINEAR_HISTORY_H

#include "tests/linear/linear.h"

#include <stddef.h>

/* The value of a key that is not there; an integer, stored next to it, so that sums need no names;
 * texts are numbered from TEXTS on. */
enum { ABSENT = 0, INTEGER = 1, TEXTS = 2 };

struct value {
    int64_t integer; /* 0 unless `what` is INTEGER */
    uint32_t what;
};

struct step {
    enum linear_kind kind;
    enum linear_condition condition;
    uint32_t key, slot; /* number of the key; its slot in its component */
    struct value value;
    enum linear_bound bounded;
    int64_t by, bound;
    uint64_t expected, revision, version;
    bool found, found_known;
};

struct operation {
    uint64_t process, call, end;
    enum linear_outcome outcome;
    uint32_t failed_step;
    uint64_t failed_revision;
    uint32_t n, n_if, n_else;
    bool otherwise;
    struct step *steps;
};

struct names {
    char **text;
    uint32_t n;
    uint32_t *table; /* open addressing, number + 1 */
    uint32_t table_size;
};

struct linear_history {
    struct operation *ops;
    uint32_t n, capacity;
    struct names keys, values;
};

/* Operations that must be searched together. */
struct component {
    const struct operation **ops; /* by time of call */
    uint32_t n;
    uint32_t n_keys;
    uint32_t n_values;  /* above each `what` */
    uint32_t *keys;     /* slot -> key */
    bool is_for_report; /* the search gets stuck at a stale read, not at the write before it */
};

/* As text; NULL: absent.  Lives until the next call. */
const char *history_value(const struct linear_history *history, struct value value);

/* It cannot change its key. */
static inline bool step_reads(const struct step *step)
{
    return step->kind == LINEAR_GET || step->kind == LINEAR_COMPARE;
}

/* ---- search.c */
struct search_result {
    enum linear_verdict verdict;
    uint32_t *order; /* bad: the longest order found, then what could not follow; owned */
    uint32_t n_order;
};
/* Only operations called before `horizon` take part, and what had not returned by then is open;
 * where `skip` is not NULL, skip[i] leaves operation i out. */
void search(const struct component *component, uint64_t horizon, const bool *skip,
            struct search_result *result);

/* ---- report.c */
void report_bad(const struct linear_history *history, const struct component *component, FILE *out);

/* ---- apply: the model, in search.c, used by the report too */
struct key_state {
    uint64_t revision; /* 0: absent; LINEAR_NOT_KNOWN: not reported */
    uint64_t version;
    int64_t integer; /* of `value` */
    uint32_t value;
    uint32_t unused; /* zero: states are compared bytewise */
};
bool linear_apply(const struct operation *op, bool open, struct key_state *state,
                  struct key_state *undo);

#endif
