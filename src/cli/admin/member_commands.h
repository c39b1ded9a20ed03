/* member_commands.h - prints responses that list the cluster's members. */
#ifndef CLI_ADMIN_MEMBER_COMMANDS_H
#define CLI_ADMIN_MEMBER_COMMANDS_H

#include <cli/session/session.h>
#include <holdfast/client.h>

#include <cjson/cJSON.h>

/* Prints a response that has a "members" array, as client_show_parsed does.  Only the leader
 * reports each member's "health".  If a non-leader has answered, this function prints a warning and
 * fills in the health itself: "down" for the members that the answering node cannot reach, and
 * "unknown" for the rest. */
int client_show_members(struct session *session, struct holdfast_result *result,
                        void (*print)(cJSON *json));

#endif
