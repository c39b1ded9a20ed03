/* release.c - shuts a running node down so that `holdfast recover --running` can open its data
 * directory, and restarts the node afterwards. */
#include "release.h"

#include "damage.h"
#include "process.h"
#include "stand_in.h"
#include "supervisor.h"

#include <holdfast/clock.h>
#include <holdfast/directory_release.h>
#include <holdfast/log.h>
#include <holdfast/node.h>
#include <holdfast/panic.h>

#include <sys/param.h>

enum {
    /* A node counts as leaderless after this many election timeouts without a leader, but not
     * before LEADERLESS_MIN_MS.  The minimum gives a node that has just started time to connect. */
    LEADERLESS_ELECTIONS = 3,
    LEADERLESS_MIN_MS = 3000,
};

bool release_is_due(struct process *process, const struct node_status *status)
{
    uint64_t now_ms = clock_monotonic_ms();
    uint64_t needed_ms =
        MAX(LEADERLESS_MIN_MS, LEADERLESS_ELECTIONS * process->options.election.max_ms);
    if (status->leader != 0 || process->leaderless_since_ms == 0)
        process->leaderless_since_ms = now_ms;
    return now_ms - process->leaderless_since_ms >= needed_ms && process->directory != NULL &&
           directory_release_is_requested(process->directory);
}

int release_wait_and_restart(const struct process *process)
{
    bool is_stopped = false;
    waiting_begin();
    struct stand_in *stand_in =
        stand_in_start(&process->options, process->client_tls, "this node is being recovered");
    while (!is_stopped && directory_release_is_pending(process->path))
        is_stopped = waiting_sleep_or_stop();
    stand_in_stop(stand_in);
    if (is_stopped)
        return EXIT_STATUS_OK;
    log_info("holdfast recover has ended; starting again", "");
    server_restart();
    return EXIT_STATUS_IO;
}
