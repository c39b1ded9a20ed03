/* program.h - runs a transaction, pausing whenever its time budget is spent.
 *
 * A transaction is also called a *program*: a list of operations that is applied completely or not
 * at all (command_program.h).  Even a single put, or the end of a lease, runs as a program.
 *
 * Each change goes straight into the tables, under the next revision number, which readers do not
 * see yet.  So a program needs no memory of its own for pending changes.  If an operation fails,
 * the changes are rolled back. */
#ifndef STATEMACHINE_TXN_PROGRAM_H
#define STATEMACHINE_TXN_PROGRAM_H

#include <base/err.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/txn/program_state.h>
#include <wire/command/command.h>
#include <wire/command/command_result.h>

/* Begins or continues executing a transaction (COMMAND_PROGRAM), or the deletion of a lease's keys
 * (COMMAND_END_LEASE).  Returns early if the time budget `*work` is spent.  The caller must have
 * checked the command's permissions.
 *
 * `program->revision` doubles as an "in progress" flag, even for a read-only command: call again
 * until it is 0.  Then `result` has the outcome and points into `program`.  The caller must then
 * call mvcc_commit, which creates no revision if the command has failed.
 *
 * A failure of the command is reported in `result->err`.  The function itself returns:
 *   - An error of the store.
 *   - ERR_COMPACTED if, between two calls, a compaction has deleted versions that a read-only
 *     transaction still needs.
 *   - OK otherwise. */
MUST_CHECK enum err program_continue(struct statemachine *sm, struct program_state *program,
                                     const struct command *command, uint64_t *work,
                                     struct command_result *result);

/* Rolls back the changes of the partly applied revision, newest first.  Stops when none is left
 * (sm->mvcc.unfinished_changes is 0), or when the time budget `*work` is spent. */
MUST_CHECK enum err program_roll_back(struct statemachine *sm, uint64_t *work);

#endif
