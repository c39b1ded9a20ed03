/* space_facts.h - what a node measures about its disk space.  These structs are the whole input of
 * the budget (space_budget.h); space_measure.c fills them in.
 *
 * A *charge* is the most that a write can add to the state's file, in bytes.  The state machine
 * keeps a running total of the charges of all writes that it has ever applied. */
#ifndef NODE_SPACE_SPACE_FACTS_H
#define NODE_SPACE_SPACE_FACTS_H

#include <holdfast/statemachine.h>
#include <holdfast/statemachine_charges.h>
#include <holdfast/storage.h>

#include <stdint.h>

/* How much a store is expected to write soon.  The node allocates disk blocks ahead for that. */
struct store_demand {
    uint64_t recent_bytes; /* Bytes written lately: a sum that is halved once a second. */
    uint64_t wanted_bytes; /* Bytes needed by the largest write that waits for space, or 0. */
};

struct log_facts {
    struct store_space file;
    uint64_t used_bytes;      /* The size of the pages that hold entries, old and new. */
    uint64_t unwritten_bytes; /* The size of the entries that are queued for the log's writer. */
    uint64_t batch_bytes;     /* The size of the largest ordinary batch of entries. */
    struct store_demand demand;
};

struct state_facts {
    struct store_space file;
    uint64_t used_bytes; /* The size of the pages in use after the last finished flush. */
    /* The state machine's account of space as of the last finished flush. */
    struct charges flushed;
    /* The most that the writes which were applied since that flush can add to the file. */
    uint64_t unflushed_charge;
    /* The estimated size of the existing pages that the next flush will copy to change them. */
    uint64_t rewritten_bytes;
    struct store_demand demand;
};

/* The write buffer, which holds the changes that are applied but not yet in the state's file. */
struct buffer_facts {
    struct buffer_usage open;   /* The part that still takes changes. */
    struct buffer_usage sealed; /* The part that is being flushed right now. */
    /* How many more bytes writes may add to the state, before the state machine refuses them. */
    uint64_t chargeable_bytes;
};

#endif
