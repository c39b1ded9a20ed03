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

/* The state machine limits how many bytes writes may add to the state's file.  The limit has this
 * value until the cluster applies its first COMMAND_LIMITS. */
#define CHARGE_LIMIT_UNSET UINT64_MAX

/* Totals of charges, in bytes.  A charge is the most that a change can add to the state's file. */
struct charges {
    uint64_t charged; /* The sum of the charges of all changes that were ever made. */
    /* The part of `charged` that is reserved in advance, so that all existing keys can be
     * deleted. */
    uint64_t prepaid;
    /* The bytes to keep free so that a delete with an idempotency key can store its result even
     * when the store is full.  These bytes are not part of `charged`.  Instead, each member
     * subtracts them when it tells the leader how high `charged` may go. */
    uint64_t result_reserve;
};
/* How much space the writes have used, and the limits at which further writes are refused. */
struct state_account {
    uint64_t charged;
    /* A write is refused if it would raise `charged`, the bytes accounted to all writes so far,
     * above this limit. */
    uint64_t charge_limit;
    /* A write is refused if it would raise `data_bytes`, the size of the current keys and values,
     * above `quota`.  A quota of 0 means no limit. */
    uint64_t data_bytes, quota;
    /* The totals of the space that writes have used, as of the last completed flush. */
    struct charges durable;
};
struct state_account statemachine_account(const struct statemachine *sm);
/* Estimates how many bytes `command` will add to the state's file.  The real growth may be lower.
 * It may also be higher, for example for a revert, whose data is not in the command.
 *
 * Returns 0 if one of the command's branches only deletes, or if the command is a retry whose
 * result is already stored. */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command);

#endif
