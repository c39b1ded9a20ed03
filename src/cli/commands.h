/* commands.h - the table of the commands that talk to a cluster, and the functions that run
 * them. */
#ifndef CLI_COMMANDS_H
#define CLI_COMMANDS_H

#include <cli/session/session.h>

extern const struct client_command client_commands[]; /* An entry without a name ends this table. */

client_command_fn client_get, client_put, client_touch, client_delete, client_list, client_usage;
client_command_fn client_history, client_compact, client_revert;
client_command_fn client_batch, client_txn, client_watch, client_exec, client_lease, client_lock;
client_command_fn client_announce;
client_command_fn client_status, client_info, client_stats, client_health, client_top;
client_command_fn client_member, client_upgrade, client_leader, client_reload, client_defrag;
client_command_fn client_quota, client_role, client_token, client_whoami;
client_command_fn client_backup, client_export, client_import, client_push, client_pull;
client_command_fn client_bench, client_shell;

#endif
