/* charges.h - refuses writes that would exceed the charge limit or the quota.
 *
 * The *charge* of a change is the most bytes that it can add to the state's file.  The *charge
 * limit*, which the leader sets, caps the total of all charges.  The quota caps the size of the
 * current keys and values.
 *
 * Each check returns OK or ERR_NO_SPACE.  It returns ERR_IDEMPOTENCY_FULL instead if the write
 * itself fits, but there is no space to store its result under its idempotency key. */
#ifndef STATEMACHINE_CHARGES_H
#define STATEMACHINE_CHARGES_H

#include "mvcc/rows.h"

#include <holdfast/command.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/statemachine_charges.h>

struct statemachine;

/* Checks that there is space for a command before it is applied.  For a transaction, this checks
 * only the space for the result that is stored under an idempotency key.  The transaction's puts
 * are checked one by one later, with charges_check. */
enum err charges_begin(struct statemachine *sm, const struct command *command);
/* Checks that planned puts stay within the quota and the limit on disk space.  `growth` is the
 * space that the puts need. */
enum err charges_check(struct statemachine *sm, struct growth growth);
/* Like charges_check, for the key with which a worker claims a job in a queue (KV_POP).  A claim
 * may exceed the limits a little, so that a queue in a full store can still be emptied. */
enum err charges_check_claim(struct statemachine *sm, struct growth growth);
/* If the current entry has an idempotency key, checks that there is space to store a result with
 * `ops` operations and `value_bytes` of returned data. */
enum err charges_check_result(struct statemachine *sm, uint32_t ops, size_t value_bytes);
/* Must be called after each command.  Accounts for the disk space of the rows other than keys that
 * the command has written, such as leases and roles.  If the command has changed nothing, and there
 * is no space to store its result under its idempotency key, replaces the result by
 * ERR_IDEMPOTENCY_FULL. */
void charges_end(struct statemachine *sm, const struct command *command, bool changed_keys,
                 struct command_result *result);
struct charges charges_now(const struct statemachine *sm);

#endif
