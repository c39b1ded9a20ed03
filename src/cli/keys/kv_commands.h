/* kv_commands.h - helpers that turn a CLI command's arguments and flags into the keys that it works
 * on. */
#ifndef CLI_KEYS_KV_COMMANDS_H
#define CLI_KEYS_KV_COMMANDS_H

#include <cli/session/client_flags.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

/* Fills `range` from flags such as --start and --match, and from the optional prefix in argv[0].
 * Prints an error and returns false if they are invalid. */
bool client_range(const struct client_flags *flags, int argc, char **argv,
                  struct holdfast_range *range);
/* Stores in *out the key or the prefix that `delete` or `revert` is to change.  `command` is the
 * command's name, for messages.  The prefix may be empty only with --all, so that an unset shell
 * variable does not select every key.  Prints an error and returns false for invalid arguments. */
bool client_select_keys(const struct client_flags *flags, const char *command, int argc,
                        char **argv, struct holdfast_bytes *out);

/* Reads the first key with this prefix, without its value.  The caller frees the result.  A command
 * calls this before a request with a long timeout, to find out quickly whether the cluster answers
 * at all. */
struct holdfast_result *client_first_key(struct session *session, struct holdfast_bytes prefix);

#endif
