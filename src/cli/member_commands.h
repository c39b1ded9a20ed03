/* member_commands.h - prints responses that list the cluster's members. */
#ifndef CLI_MEMBER_COMMANDS_H
#define CLI_MEMBER_COMMANDS_H

#include "session.h"

#include <holdfast/client.h>

#include <cjson/cJSON.h>

/* Prints a response that has a "members" array, as client_show_parsed does.  Normally the leader
 * supplies each member's "health".  If a node other than the leader has answered, this function
 * prints a warning.  It then shows the members that this node cannot reach as "down", and the rest
 * as "unknown". */
int client_show_members(struct session *session, struct holdfast_result *result,
                        void (*print)(cJSON *json));

#endif
