/* statemachine_charges.h - reports how much disk space the writes have used
 * (src/statemachine/charges.c).
 *
 * The *charge* of a change is the most that it can add to the state's file, in bytes.  The
 * leader sets a limit on the total of all charges, so that no committed write can overfill a
 * disk.  A put that creates a key is also charged for the key's later delete. */
#ifndef HOLDFAST_STATEMACHINE_CHARGES_H
#define HOLDFAST_STATEMACHINE_CHARGES_H

#include <holdfast/command.h>

#include <stdint.h>

struct statemachine;

/* The charge limit caps how many bytes writes may add to the state's file.  It has this value until
 * the first COMMAND_LIMITS sets it. */
#define CHARGE_LIMIT_UNSET UINT64_MAX

/* Totals of charges, in bytes.  A charge is the most that a change can add to the state's file. */
struct charges {
    /* An upper bound on the bytes that all changes so far have added to the state's file. */
    uint64_t charged;
    /* The part of `charged` that is reserved in advance, so that all existing keys can be
     * deleted. */
    uint64_t prepaid;
    /* The bytes to keep free so that a delete with an idempotency key can store its result even
     * when the store is full.  These bytes are not part of `charged`.  Instead, each member leaves
     * them out of the space that it offers to the leader for new writes. */
    uint64_t result_reserve;
};
/* How much space the writes have used, and the limits at which further writes are refused. */
struct state_account {
    uint64_t charged;
    /* A write is refused if it would raise `charged` above this limit.  `charged` is the running
     * total of the disk space that all writes so far may have used, in bytes. */
    uint64_t charge_limit;
    /* A write is refused if it would raise `data_bytes`, the size of the current keys and values,
     * above `quota`.  A quota of 0 means no limit. */
    uint64_t data_bytes, quota;
    /* Running totals of the most disk space that writes can have used, as of the last completed
     * flush. */
    struct charges durable;
};
struct state_account statemachine_account(const struct statemachine *sm);
/* Estimates how many bytes `command` will add to the state's file.  The real growth may be lower.
 * It may also be higher: for example, a revert writes old values that are not in the command.
 *
 * Returns 0 for a transaction in which one branch only deletes keys, and for a retry whose result
 * is already stored. */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command);

#endif
