/* counting_store.h - a read-only view of a state store that counts reads, and can fail one. */
#ifndef HOLDFAST_TESTS_COUNTING_STORE_H
#define HOLDFAST_TESTS_COUNTING_STORE_H

#include <storage/state_store.h>
#include <storage/storage.h>

struct counting_store {
    struct state_store base;
    struct state_store *inner;
    uint64_t calls;              /* of read_begin, get, seek and step */
    uint64_t rows[STATE_TABLES]; /* of get, seek and step, by table */
    uint64_t wait_us;            /* that each of them reports */
    uint64_t failing_call;       /* this one returns ERR_IO; from 1 */
};

struct counting_store counting_store_of(struct state_store *inner);

#endif
