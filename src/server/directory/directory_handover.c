/* directory_handover.c - pauses a running node while a tool works on its data directory. */
#include <server/directory/directory_handover.h>

#include <base/blob.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/panic.h>
#include <node/node.h>
#include <server/directory/damage.h>
#include <server/directory/protections.h>
#include <server/discovery/discover_dns.h>
#include <server/discovery/discover_rules.h>
#include <server/discovery/whois_round.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/stand_in.h>
#include <server/supervisor.h>
#include <storage/datadir/handover_request.h>

#include <stdio.h>
#include <string.h>

bool directory_handover_answer(const struct process *process, const char *refusal)
{
    const struct options *options = &process->options;
    struct handover_answer answer;
    memset(&answer, 0, sizeof answer); /* The padding is written to the file too. */
    snprintf(answer.raft_addr, sizeof answer.raft_addr, "%s", options->raft_addr);
    answer.state_map_bytes = options->state_map_bytes;
    answer.protections = protections_covered(options);
    answer.has_asked_members = process->recovery_round != NULL;
    if (refusal != NULL) {
        error_text_set(&answer.refusal, "%s", refusal);
        log_info("refused to release the data directory", "why=\"%s\"", refusal);
    }
    if (handover_reply(process->directory, &answer))
        return refusal == NULL;
    log_error("cannot write the answer to holdfast recover or restore", "path=%s/LOCK",
              process->path);
    return false;
}

static void ask_members(struct process *process, const struct node_member *members, uint32_t n)
{
    struct contacts others = { .n = 0 };
    for (uint32_t i = 0; i < n; i++)
        if (members[i].id != node_identity(process->node)->id)
            memcpy(others.at[others.n++], members[i].raft_addr, sizeof others.at[0]);
    process->recovery_round = memory_new(sizeof *process->recovery_round);
    whois_round_start(process->recovery_round, process->loop.base, process, &others);
}

static bool answer_after_round(const struct process *process, const struct node_member *members,
                               uint32_t n)
{
    struct error_text why;
    const struct round *round = whois_round_result(process->recovery_round, &why);
    bool agrees = round != NULL &&
                  discovery_allows_recovery(node_identity(process->node), members, n, round, &why);
    return directory_handover_answer(process, agrees ? NULL : why.text);
}

bool directory_handover_run(struct process *process, const struct node_status *status)
{
    struct node_member members[MEMBERS_MAX];
    bool is_requested = process->directory != NULL && handover_is_requested(process->directory);
    uint32_t n = is_requested ? node_members(process->node, members) : 0;
    bool agrees = false;
    if (is_requested && status->leader != 0) {
        directory_handover_answer(process, "it has a leader, so no recovery is needed");
    } else if (is_requested && process->options.witness) {
        directory_handover_answer(process, "a witness stores no data; recover another member");
    } else if (is_requested && n == 0) { /* The members were only in a state that it has lost. */
        directory_handover_answer(
            process, "it does not know the members; recover another member, or restore a backup");
    } else if (is_requested) {
        if (process->recovery_round == NULL)
            ask_members(process, members, n);
        if (!whois_round_is_done(process->recovery_round))
            return false;
        agrees = answer_after_round(process, members, n);
    }
    whois_round_free(process->recovery_round);
    process->recovery_round = NULL;
    return agrees;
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
