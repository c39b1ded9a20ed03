/* auth_store.h - applies commands about roles and tokens, and checks the permissions of other
 * commands.  The files of this folder implement this interface together. */
#ifndef STATEMACHINE_AUTH_AUTH_STORE_H
#define STATEMACHINE_AUTH_AUTH_STORE_H

#include <base/err.h>
#include <wire/command/command.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

#include <stdint.h>

struct auth_rights;
struct budget;
struct statemachine;

MUST_CHECK enum err auth_store_load(struct statemachine *sm);
void auth_store_fini(struct statemachine *sm);
/* Applies a command that changes roles or tokens.  Also accepts COMMAND_TIME, which does nothing
 * here. */
void auth_store_apply(struct statemachine *sm, const struct record *entry,
                      const struct command *command, uint64_t *work, struct command_result *result);
/* Checks that the client's token (`command->as`) may run the command.  Returns ERR_UNAUTHENTICATED
 * if the token does not exist or has expired.  Returns ERR_FORBIDDEN if a permission is missing.
 * For a transaction, *failed_op is then the index of the forbidden operation.
 *
 * `time_ms` is the time stamp of the command's log entry, or 0 if it has none.  Expiry is judged at
 * that time or at the newest time stamp applied so far, whichever is later.
 *
 * Ending a lease also needs write access to the lease's keys.  That is not checked here, but by
 * leases_authorize while the command runs. */
enum err auth_store_authorize(const struct statemachine *sm, uint64_t time_ms,
                              const struct command *command, uint32_t *failed_op);
/* Sets *out to the permissions of `token`.  An unknown token has none.  *out stays valid only until
 * the next entry is applied. */
void auth_store_rights(const struct statemachine *sm, uint64_t token, struct auth_rights *out);
/* Initializes a budget on which the results of log entries depend.  Its clients are tokens, which
 * form teams (statemachine_team) from cluster version 3 on. */
void auth_store_init_budget(struct statemachine *sm, struct budget *budget, uint64_t limit);
/* Must be called after each applied entry.  Advances the replicated clock to the entry's time
 * stamp.  That clock determines when tokens expire. */
void auth_store_applied(struct statemachine *sm, const struct record *entry);
/* Writes the replicated clock to the write buffer.  Must be called before each flush. */
void auth_store_save_clock(struct statemachine *sm);

#endif
