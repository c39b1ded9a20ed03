/* confirm.h - shows what a destructive command would do, and asks whether to go ahead. */
#ifndef CLI_SESSION_CONFIRM_H
#define CLI_SESSION_CONFIRM_H

#include <cli/session/client_flags.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

/* Returns true if the command will act without asking: --yes was given, and --dry-run was not. */
bool client_is_confirmed(const struct client_flags *flags);
/* Prints `text`, which says what the command would do, and asks for confirmation unless --yes was
 * given.  Returns COMMAND_CONTINUE if the command should go ahead, and otherwise its exit status.
 *
 * With --dry-run the command never goes ahead.  `preview` is the node's response to a dry run of
 * the command.  With both --dry-run and JSON output, `preview` is printed instead of `text`. */
int client_confirm(struct session *session, const struct holdfast_result *preview,
                   const char *text);

#endif
