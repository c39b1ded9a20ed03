/* rejoin_advice.h - advises the operator when this node cannot enter a cluster by itself.  Each
 * piece of advice is a log message with a shell command to run. */
#ifndef SERVER_BOOTSTRAP_REJOIN_ADVICE_H
#define SERVER_BOOTSTRAP_REJOIN_ADVICE_H

#include <node/situation.h>

struct process;

/* Logs the commands of `situation`.  `join` is the value for --join, or NULL for the other members
 * that this node knows.  With START_AT_FOUNDER, it is the founder's address. */
void server_advise(const struct process *process, enum situation situation, const char *join);
/* Returns one such command, which the caller frees. */
char *server_spell_command(const struct process *process, const struct advised_command *command,
                           const char *join);
/* Call this when the node cannot start because its files are damaged. */
void server_advise_on_damage(const struct process *process);
/* Logs a warning if --peers or --join names other nodes, but this node has already created a
 * cluster of its own and therefore ignores those flags. */
void server_warn_if_alone(const struct process *process);

#endif
