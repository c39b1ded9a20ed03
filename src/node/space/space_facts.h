/* space_facts.h - the measurements that a node takes of its disk space.  space_measure.c fills in
 * these structs, and space_budget.h computes the space budget from them alone.
 *
 * The state machine keeps a running total of the charges of all writes that it has ever applied. */
#ifndef NODE_SPACE_SPACE_FACTS_H
#define NODE_SPACE_SPACE_FACTS_H

#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>
#include <storage/storage.h>

#include <stdint.h>

/* How much a store is expected to write soon.  The node allocates disk blocks ahead for that. */
struct store_demand {
    /* The bytes written recently.  Each write adds to this number, and it is halved once a
     * second. */
    uint64_t recent_bytes;
    uint64_t wanted_bytes; /* Bytes needed by the largest write that waits for space, or 0. */
};

struct log_facts {
    struct store_space file;
    uint64_t used_bytes;      /* The size of the pages in use in the log's file. */
    uint64_t unwritten_bytes; /* The size of the entries that are queued for the log's writer. */
    uint64_t batch_bytes;     /* The space to preallocate for the next batch of entries. */
    struct store_demand demand;
};

struct state_facts {
    struct store_space file;
    uint64_t used_bytes; /* The size of the pages in use after the last finished flush. */
    /* The state machine's counters of used and reserved disk space, as of the last finished
     * flush. */
    struct charges flushed;
    /* An upper bound on how much the file will grow for the writes applied since the last flush. */
    uint64_t unflushed_charge;
    /* LMDB copies each page that it changes.  This is the estimated size of the existing pages that
     * the next flush will copy. */
    uint64_t rewritten_bytes;
    struct store_demand demand;
};

/* The write buffer. */
struct buffer_facts {
    struct buffer_usage open;   /* The part to which new changes are added. */
    struct buffer_usage sealed; /* The part that is being flushed right now. */
    /* How many more bytes writes may add to the state, before the state machine refuses them. */
    uint64_t chargeable_bytes;
};

#endif
