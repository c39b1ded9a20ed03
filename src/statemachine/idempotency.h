/* idempotency.h - stores the result of each write that has an idempotency key, so that a retry
 * gets the same result and is not applied twice. */
#ifndef STATEMACHINE_IDEMPOTENCY_H
#define STATEMACHINE_IDEMPOTENCY_H

#include <base/err.h>
#include <wire/command/command.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

#include <stdint.h>

struct statemachine;

MUST_CHECK enum err idempotency_load(struct statemachine *sm);
void idempotency_fini(struct statemachine *sm);
/* Call before applying a command for which idempotency_is_given is true.  Returns true if the
 * command must not run.  That happens if the command is a retry, and `result` then holds the stored
 * result of the first attempt.  It also happens after an error, which `result` then reports. */
bool idempotency_find(struct statemachine *sm, const struct record *entry,
                      const struct command *command, struct command_result *result);
/* Returns true if there is space to store the current command's result for retries.  The result has
 * `data_bytes` bytes of keys and values.
 *
 * Only a result above IDEMPOTENCY_SMALL_DATA_MAX bytes can be refused, when the memory budget for
 * large results is used up.  A command without an idempotency key is never refused. */
bool idempotency_can_store(struct statemachine *sm, size_t data_bytes);
/* Returns the total size of the rows, with their keys, that hold the results stored for retries. */
uint64_t idempotency_stored_bytes(const struct statemachine *sm);
/* Returns true if a command that ends with `err` has its result stored for retries.  Returns false
 * for refusals such as ERR_NO_SPACE, after which a retry must be able to run the command. */
bool idempotency_stores(enum err err);
/* Must be called after each applied entry.  If the entry's command has an idempotency key, stores
 * the command's result for retries.
 *
 * A command can also confirm that the client has received earlier results.  This function drops
 * those stored results, and also some results that have expired. */
void idempotency_applied(struct statemachine *sm, const struct record *entry,
                         const struct command_result *result, uint64_t *work);

#endif
