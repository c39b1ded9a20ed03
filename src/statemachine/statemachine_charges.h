/* statemachine_charges.h - keeps count of the disk space that writes may take in the state
 * machine's LMDB file (src/statemachine/charges.c).
 *
 * The leader sets a limit on the total of all charges, so that no committed write can overfill a
 * disk.
 *
 * A delete grows the file too, because the key's history records the delete.  But a full cluster
 * must still accept deletes.  So the charge of a put that creates a key includes the bytes of the
 * key's future delete. */
#ifndef STATEMACHINE_STATEMACHINE_CHARGES_H
#define STATEMACHINE_STATEMACHINE_CHARGES_H

#include <wire/command/command.h>

#include <stdint.h>

struct statemachine;

/* The charge limit has this value until the first COMMAND_LIMITS sets it. */
#define CHARGE_LIMIT_UNSET UINT64_MAX

/* Totals of charges, in bytes. */
struct charges {
    /* An upper bound on the bytes that all changes so far have added to the state's file. */
    uint64_t charged;
    /* `prepaid` is the part of `charged` that covers the future deletes of all existing keys. */
    uint64_t prepaid;
    /* Disk space that every node keeps free for the responses to deletes.  It is not part of
     * `charged`.  The response to a delete with an idempotency key is stored for retries, and such
     * a delete must work even when the cluster is full. */
    uint64_t result_reserve;
};
/* How much space the writes have used, and the limits at which further writes are refused. */
struct state_account {
    /* An upper bound on the bytes that all writes so far have added to the state's file. */
    uint64_t charged;
    /* A write is refused if it would raise `charged` above this limit. */
    uint64_t charge_limit;
    /* A write is refused if it would raise `data_bytes`, the size of the current keys and values,
     * above `quota`.  A quota of 0 means no limit. */
    uint64_t data_bytes, quota;
    /* `charged` and the related totals, as they were at the last completed flush to disk. */
    struct charges durable;
};
struct state_account statemachine_account(const struct statemachine *sm);
/* Estimates how many bytes `command` will add to the state's file.  The real growth may be lower.
 * It may also be higher: for example, a revert writes old values that are not in the command.
 *
 * When the cluster is full, the leader refuses every command whose estimate is above 0.  Two kinds
 * of command must still get through, so their estimate is 0: a transaction with a branch that only
 * deletes keys, and a retry whose result is already stored. */
uint64_t statemachine_expected_charge(const struct statemachine *sm, const struct command *command);

#endif
