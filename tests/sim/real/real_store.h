/* real_store.h - the model that real_store.c keeps, for the clients of real_programs.c. */
#ifndef SIM_REAL_REAL_STORE_H
#define SIM_REAL_REAL_STORE_H

#include "tests/sim/real/real.h"
#include "tests/statemachine/model/kv_check.h"

/* Keys and values are short, so that snapshots stay small.  The model test has the long ones. */
enum { REAL_KEY_BYTES = 4, REAL_VALUE_BYTES = 40 };

struct real_entry {
    struct blob *result; /* encoded; NULL: the entry is not for the model */
    uint64_t revision, compacted, data_bytes, charged;
};

extern struct real_store {
    struct model model;
    struct kv_random random;
    raft_index last;
    struct real_entry after[REAL_LOG_MAX]; /* by index */
} real_store;

void real_store_force_sweep(struct real_world *w, uint32_t i); /* the node must be running */
void real_programs_begin(struct real_world *w);

#endif
