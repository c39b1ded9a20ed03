/* rejoin.c - what a node with --rejoin does once it is removed from its cluster.
 *
 * --rejoin is for nodes that are always restarted with the same flags and the same disk, as in a
 * Kubernetes StatefulSet.  There are two cases:
 *
 *   - The node was removed while it was down.  Someone has started it again, so it is wanted
 *     back.  It moves its data directory aside, restarts, and joins as a new member.
 *   - The node was removed while it ran.  If it exited, it would be restarted and join again,
 *     which would undo the removal.  So it stays up without serving, until it is stopped. */
#include "rejoin.h"

#include "damage.h"
#include "process.h"
#include "stand_in.h"
#include "supervisor.h"

#include <holdfast/command_line.h>
#include <holdfast/directory_advice.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static int start_anew(const struct process *process)
{
    const char *path = process->path;
    char aside[ASIDE_PATH_MAX];
    server_aside_path(path, aside);
    if (rename(path, aside) != 0) {
        const char *why = strerror(errno);
        char *command = server_aside_command(path);
        usage_error("this node was removed from its cluster, and cannot move %s aside to join "
                    "again: %s; run: %s",
                    path, why, command);
        free(command);
        return EXIT_STATUS_USAGE;
    }
    log_warn("this node was removed from the cluster and joins as a new member; keep its old data "
             "until it has caught up",
             "old_data=%s", aside);
    server_restart();
    return EXIT_STATUS_IO;
}

int server_after_removal(const struct process *process)
{
    if (process->after_removal == REMOVAL_REJOIN)
        return start_anew(process);
    waiting_begin();
    struct stand_in *stand_in = stand_in_start(&process->options, process->client_tls,
                                               "this node was removed from the cluster");
    log_info("waiting to be stopped; at its next start this node joins as a new member", "");
    while (!waiting_sleep_or_stop())
        continue;
    stand_in_stop(stand_in);
    return EXIT_STATUS_OK;
}
