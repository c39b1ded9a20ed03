/* status_commands.h - formats parts of a node's status that other commands print too. */
#ifndef CLI_ADMIN_STATUS_COMMANDS_H
#define CLI_ADMIN_STATUS_COMMANDS_H

#include <base/progress_report.h>

#include <cjson/cJSON.h>

/* Describes a long-running task of a node as "NODE: TEXT".  `status` is the node's response to GET
 * /status, and `task` is one item of its "progress" array. */
void client_progress_text(const cJSON *status, const cJSON *task, char out[PROGRESS_TEXT_MAX]);

#endif
