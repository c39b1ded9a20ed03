/* charges.h - refuses writes that would exceed the charge limit or the quota.
 *
 * The *charge* of a change is an upper bound on the bytes that the change adds to the state
 * machine's LMDB file.  The *charge limit*, which the leader sets, caps the total of all charges
 * ever made.  Freeing space raises the limit, and does not lower the total.  The *quota* caps the
 * total size of the current keys and values.  It is checked here only in cluster version 2, and
 * afterwards by quotas.h.
 *
 * Each check returns OK if the write fits, and otherwise ERR_NO_SPACE or ERR_CLUSTER_QUOTA.  A
 * write with an idempotency key also needs space to store its result.  If only that space is
 * lacking, the check returns ERR_IDEMPOTENCY_FULL.  The client libraries then resend the write
 * without its idempotency key. */
#ifndef STATEMACHINE_CHARGES_H
#define STATEMACHINE_CHARGES_H

#include <base/err.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/statemachine_charges.h>
#include <wire/command/command.h>
#include <wire/command/command_result.h>

struct statemachine;

/* Checks, before a command is applied, that the command and its stored result fit within the quota
 * and the charge limit.
 *
 * For a transaction, checks only the result.  charges_check checks each of its puts later. */
enum err charges_begin(struct statemachine *sm, const struct command *command);
/* Checks that planned puts stay within the quota and the charge limit.  `growth` is the
 * space that the puts need. */
enum err charges_check(struct statemachine *sm, struct growth growth);
/* Like charges_check, but for the claim that KV_POP writes.  This write may take the store over the
 * quota and the charge limit by a margin (see CLAIM_OVERDRAFT_BYTES), so that workers can still
 * empty a queue when the store is full. */
enum err charges_check_claim(struct statemachine *sm, struct growth growth);
/* If the current entry has an idempotency key, checks that there is space to store a result with
 * `ops` operations and `value_bytes` of returned data. */
enum err charges_check_result(struct statemachine *sm, uint32_t ops, size_t value_bytes);
/* Returns true if there is space to store the author of a revision.  A delete never fails for lack
 * of space, and its author is not charged in advance.  So in a full store authors share the
 * smallest overdraft, and are left out beyond it.  The rest is kept for the results of deletes. */
bool charges_allow_author(const struct statemachine *sm);
/* Must be called after each command.  If the command has written leases, roles or tokens, adds
 * their disk space to `sm->mvcc.charged`.  `changed_keys` says whether the command has put or
 * deleted a key.
 *
 * Some space is reserved for stored results, so that deletes work even in a full store.  A failed
 * command, or a transaction that changed no key, must not use that reserve.  If its result does not
 * fit without the reserve, this function overwrites result->err with ERR_IDEMPOTENCY_FULL. */
void charges_end(struct statemachine *sm, const struct command *command, bool changed_keys,
                 struct command_result *result);
struct charges charges_now(const struct statemachine *sm);

#endif
