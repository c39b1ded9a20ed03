/* directory_handover.c - pauses a running node while a tool works on its data directory. */
#include <server/directory/directory_handover.h>

#include <base/error_text.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <node/node.h>
#include <server/directory/damage.h>
#include <server/directory/protections.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/stand_in.h>
#include <server/supervisor.h>
#include <storage/datadir/handover_request.h>

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

enum {
    /* A node counts as leaderless after this many election timeouts without a leader, but not
     * before LEADERLESS_MIN_MS.  The minimum gives a node that has just started time to connect. */
    LEADERLESS_ELECTIONS = 3,
    LEADERLESS_MIN_MS = 3000,
};

bool directory_handover_is_due(struct process *process, const struct node_status *status)
{
    uint64_t now_ms = clock_monotonic_ms();
    uint64_t needed_ms =
        MAX(LEADERLESS_MIN_MS, LEADERLESS_ELECTIONS * process->options.election.max_ms);
    if (status->leader != 0 || process->leaderless_since_ms == 0)
        process->leaderless_since_ms = now_ms;
    return now_ms - process->leaderless_since_ms >= needed_ms && process->directory != NULL &&
           handover_is_requested(process->directory);
}

bool directory_handover_answer_restore(const struct process *process, const char *refusal)
{
    const struct options *options = &process->options;
    struct restore_answer answer;
    memset(&answer, 0, sizeof answer); /* The padding is written to the file too. */
    snprintf(answer.raft_addr, sizeof answer.raft_addr, "%s", options->raft_addr);
    answer.state_map_bytes = options->state_map_bytes;
    answer.protections = options->insecure ? UINT64_MAX : server_protections(options);
    if (refusal != NULL) {
        error_text_set(&answer.refusal, "%s", refusal);
        log_info("refused a restore", "why=\"%s\"", refusal);
    }
    if (directory_answer_restore(process->directory, &answer))
        return refusal == NULL;
    log_error("cannot write the answer to holdfast restore", "path=%s/LOCK", process->path);
    return false;
}

int directory_handover_and_restart(const struct process *process)
{
    bool is_stopped = false;
    waiting_begin();
    struct stand_in *stand_in =
        stand_in_start(&process->options, process->client_tls, PHASE_HANDED_OVER);
    log_info("pausing, because holdfast recover or restore has asked for the data directory", "");
    while (!is_stopped && handover_is_pending(process->path))
        is_stopped = waiting_sleep_or_stop();
    stand_in_stop(stand_in);
    if (is_stopped)
        return EXIT_STATUS_OK;
    log_info("holdfast recover or restore has ended; starting again", "");
    server_restart();
    return EXIT_STATUS_IO;
}
