/* donor.c - the phases of a node with --donor: standing by, restoring, and leaving.  donor.h
 * describes the steps. */
#include "donor.h"

#include "../damage.h"
#include "../process.h"
#include "../supervisor.h"
#include "../tls_files.h"
#include "discover.h"
#include "discover_rules.h"
#include "first_start.h"
#include "question.h"

#include <holdfast/arithmetic.h>
#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/clock.h>
#include <holdfast/command_line.h>
#include <holdfast/directory_advice.h>
#include <holdfast/directory_identity.h>
#include <holdfast/directory_remove.h>
#include <holdfast/err.h>
#include <holdfast/http.h>
#include <holdfast/limits.h>
#include <holdfast/log.h>
#include <holdfast/member_change.h>
#include <holdfast/node.h>
#include <holdfast/op.h>
#include <holdfast/options.h>
#include <holdfast/panic.h>
#include <holdfast/slice.h>
#include <holdfast/storage.h>
#include <holdfast/unused_restore.h>
#include <holdfast/values.h>

#include <cjson/cJSON.h>
#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    /* A backup is used only after this many polls in a row have found all nodes without data.  One
     * poll is not enough, because DNS may be slow to list a node that still has data. */
    LOST_ROUNDS_MIN = 2,
    /* The pause between two polls of the other nodes. */
    PAUSE_MS = 500,
    /* The pause if a node with data has answered.  No restore is needed then, so poll less
     * often. */
    PAUSE_WITH_MEMBER_MS = 2000,
    RESTORE_POLL_MS = 100,
    LEAVE_TIMEOUT_MS = 10 * 1000,
};

/* ---- the decision */

void donor_note_round(struct donor_facts *facts, const struct round *round, uint32_t expect)
{
    facts->loss_id = discovery_loss_id(round, expect);
    facts->has_member = discovery_found_member(round);
    facts->lost_rounds = facts->loss_id != 0 ? facts->lost_rounds + 1 : 0;
}

enum donor_action donor_decide(const struct donor_facts *facts)
{
    if (facts->has_member && facts->has_copy && facts->copy_age_ms >= DONOR_COPY_LIFETIME_MS)
        return DONOR_DISCARD;
    bool is_other_loss = facts->loss_id != 0 && facts->loss_id != facts->copy_loss_id;
    if (facts->has_copy && facts->copy_loss_id != 0 && (facts->has_member || is_other_loss))
        return DONOR_DISCARD;
    if (facts->lost_rounds < LOST_ROUNDS_MIN)
        return DONOR_WAIT;
    if (facts->has_copy)
        return DONOR_START;
    bool has_just_failed = facts->has_failed && facts->failure_age_ms < DONOR_RESTORE_AGAIN_MS;
    return facts->may_restore && !has_just_failed ? DONOR_RESTORE : DONOR_WAIT;
}

static bool is_for_other_loss(const struct donor_offer *offer)
{
    return offer->joiner_loss_id != 0 && offer->joiner_loss_id != offer->loss_id;
}

/* Returns the reason why this node must stop serving its restored backup, or NULL to continue. */
const char *donor_judge_offer(const struct donor_offer *offer)
{
    /* Once a second node is a voter, the restored backup has become the cluster's live data, so
     * keep serving it.  Even if the other nodes lose their disks again, this node cannot rebuild
     * the cluster from outdated data: adding a member needs a majority, and this node alone is no
     * longer one. */
    if (offer->other_voters > 0)
        return NULL;
    bool has_just_admitted =
        offer->may_have_admitted && offer->admission_age_ms < DONOR_LOSS_AGE_MAX_MS;
    if (is_for_other_loss(offer) && !has_just_admitted)
        return "the donor or a node has restarted since the copy was chosen";
    /* A learner may still be receiving the copy. */
    if (offer->other_members > 0)
        return NULL;
    if (offer->loss_id == 0)
        return "the donor has restarted before any node joined it";
    return offer->age_ms >= DONOR_COPY_LIFETIME_MS ? "no node has joined within an hour" : NULL;
}

bool donor_must_refuse(const struct donor_offer *offer)
{
    return donor_judge_offer(offer) != NULL ||
           (is_for_other_loss(offer) && offer->other_voters == 0);
}

/* ---- the copy */

bool donor_discard_unused_copy(const struct process *process, char *why)
{
    char message[STORAGE_MESSAGE_MAX];
    struct identity identity;
    if (!directory_is_unused_restore(process->path, &identity))
        return true;
    if (data_directory_remove(process->path, message) != OK)
        return reject(why, "%s", message);
    log_info("deleted a restored copy that was not used", "path=%s", process->path);
    return true;
}

/* Starts `holdfast restore` as a child process, to restore the latest state in the backup.  Returns
 * the child's pid, or 0 with errno set. */
static pid_t spawn_restore(const struct options *options)
{
    /* --insecure waives the need for a cluster key or a TLS certificate.  That is safe, because the
     * child only writes files.  This process, which serves the data, checks its own TLS settings at
     * startup. */
    const char *const words[] = {
        program_invocation_name,
        "restore",
        "--insecure",
        "--id",
        options->id,
        "--data-dir",
        options->data_dir,
        "--raft-addr",
        options->raft_addr,
        "--http-addr",
        options->http_addr,
        "--",
        options->restore_from,
        NULL,
    };
    /* posix_spawn never changes the strings, but its parameter lacks the `const`. */
    char *argv[sizeof words / sizeof words[0]];
    memcpy(argv, words, sizeof argv);
    /* Hide the HOLDFAST_ variables from the child.  They act as flags, and `holdfast restore`
     * rejects some of this node's flags, such as --discover. */
    size_t n_variables = 0, n_kept = 0;
    while (environ[n_variables] != NULL)
        n_variables++;
    char **variables = memory_new_array(n_variables + 1, sizeof *variables);
    for (size_t i = 0; i < n_variables; i++)
        if (!slice_has_prefix(slice_text(environ[i]), slice_text("HOLDFAST_")))
            variables[n_kept++] = environ[i];
    pid_t pid;
    log_flush();
    int code = posix_spawn(&pid, "/proc/self/exe", NULL, NULL, argv, variables);
    free(variables);
    errno = code;
    return code == 0 ? pid : 0;
}

/* Restores the backup in --restore-from into this node's data directory, and returns true on
 * success.  SIGTERM or SIGINT cancels the restore. */
static bool restore(const struct options *options, struct discoverer *discoverer)
{
    int status = -1;
    log_info("restoring the newest moment of the backup", "from=%s", options->restore_from);
    pid_t pid = spawn_restore(options);
    if (pid == 0)
        log_error("cannot start holdfast restore", "why=\"%s\"", strerror(errno));
    while (pid != 0 && waitpid(pid, &status, WNOHANG) == 0) {
        if (discoverer_pause(discoverer, RESTORE_POLL_MS))
            continue;
        kill(pid, SIGKILL);
        waitpid(pid, NULL, 0);
        return false;
    }
    if (status != 0)
        log_error("the restore has failed, and is tried again in a minute",
                  "advice=\"holdfast doctor --backup=%s shows which moments can be restored\"",
                  options->restore_from);
    return status == 0;
}

/* ---- standing by */

static void log_changes(const struct donor_facts *before, const struct donor_facts *now)
{
    bool was_lost = before->lost_rounds >= LOST_ROUNDS_MIN;
    bool is_lost = now->lost_rounds >= LOST_ROUNDS_MIN;
    if (now->has_copy && !before->has_copy && !is_lost)
        log_info("found a restored copy; it is used if all nodes lose their data within an hour",
                 "");
    if (is_lost && !was_lost)
        log_warn("all nodes have lost their data", "advice=\"%s\"",
                 now->has_copy || now->may_restore
                     ? "wait until this node has given them the data of the backup"
                     : "run holdfast restore with this node's --id, --data-dir and --raft-addr");
    if (was_lost && !is_lost)
        log_info("the nodes no longer all wait for data", "");
}

/* Stands by for a disaster, polling the other nodes.  Returns true once both conditions hold:
 *   - All other nodes have lost their data.
 *   - This node's data directory contains a restored backup.  With --restore-from, this function
 *     restores the backup itself.  Otherwise the operator does.
 *
 * Returns false after SIGTERM or SIGINT. */
static bool await_loss(struct process *process, struct discoverer *discoverer)
{
    static const struct round no_answers;
    const struct options *options = &process->options;
    struct donor_facts facts = { .may_restore = options->restore_from[0] != '\0' };
    uint64_t last_restore_ms = 0;
    do {
        const struct donor_facts before = facts;
        struct identity copy = { .cluster = 0 };
        char why[WHY_MAX];
        /* This loop can run for months, during which the TLS keys and certificates may change. */
        server_reload_tls(process, false, NULL);
        const struct round *round = discoverer_ask(discoverer, why);
        donor_note_round(&facts, round != NULL ? round : &no_answers, (uint32_t)options->expect);
        facts.has_copy = directory_is_unused_restore(process->path, &copy);
        if (!facts.has_copy)
            facts.copy_loss_id = 0;
        facts.copy_age_ms = saturating_sub(clock_wall_ms(), copy.lineage.founded_ms);
        facts.failure_age_ms = clock_monotonic_ms() - last_restore_ms;
        log_changes(&before, &facts);
        enum donor_action action = donor_decide(&facts);
        if (action == DONOR_START) {
            process->loss_id = facts.loss_id;
            process->donor_started_ms = clock_monotonic_ms();
            process->donor_admitted_ms = 0;
            return true;
        }
        if (action == DONOR_RESTORE) {
            facts.copy_loss_id = facts.loss_id;
            facts.has_failed = !restore(options, discoverer);
            last_restore_ms = clock_monotonic_ms();
        }
        if (action == DONOR_DISCARD && !donor_discard_unused_copy(process, why))
            log_error("cannot delete a restored copy that was not used", "why=\"%s\"", why);
    } while (discoverer_pause(discoverer, facts.has_member ? PAUSE_WITH_MEMBER_MS : PAUSE_MS));
    return false;
}

bool donor_stand_by(struct process *process, char *why)
{
    struct discoverer *discoverer = discoverer_open(process, why);
    if (discoverer == NULL)
        return false;
    log_info("standing by as a donor", "nodes=%u automatic=%s", (unsigned)process->options.expect,
             process->options.restore_from[0] != '\0' ? "yes" : "no");
    systemd_ready();
    process->stopped_early = !await_loss(process, discoverer);
    discoverer_close(discoverer);
    if (process->stopped_early)
        return true;
    log_info("starting on the restored copy, so that the nodes can join", "path=%s", process->path);
    process->must_discover = false;
    if (server_find_identity(process, why) != OK)
        return false;
    return !process->must_discover ||
           reject(why, "the restored copy in %.300s has disappeared", process->path);
}

/* ---- giving up an outdated copy */

static void count_others(const struct process *process, struct donor_offer *out)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(process->node, members);
    for (uint32_t i = 0; i < n; i++) {
        if (members[i].id == process->config.identity.id)
            continue;
        out->other_members++;
        if (members[i].voter)
            out->other_voters++;
    }
}

/* After `holdfast recover`, the directory is no longer a copy of the backup, and may hold newer
 * writes. */
static bool serves_copy(const struct process *process)
{
    return process->options.donor && process->config.identity.recovered_at == 0;
}

static struct donor_offer read_offer(const struct process *process)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct donor_offer offer = {
        .loss_id = process->loss_id,
        .age_ms = now_ms - process->donor_started_ms,
        .may_have_admitted = process->donor_admitted_ms != 0,
        .admission_age_ms = now_ms - process->donor_admitted_ms,
    };
    count_others(process, &offer);
    return offer;
}

const char *donor_find_outdated(const struct process *process)
{
    if (!serves_copy(process))
        return NULL;
    const struct donor_offer offer = read_offer(process);
    return donor_judge_offer(&offer);
}

/* Returns the "loss_id" in the body of a join request, or 0 if there is none.  A joining node sends
 * this id if it has found that all nodes have lost their data.  The id distinguishes one such loss
 * from another (discovery_loss_id). */
static uint64_t read_loss_id(struct http_request *request)
{
    uint64_t id;
    const char *type = http_request_header(request, "Content-Type");
    /* Ignore a request with another content type: a web page may have forged it (CSRF).  The API
     * will refuse that request. */
    if (type == NULL || strcmp(type, "application/json") != 0)
        return 0;
    struct slice body = http_request_body(request);
    cJSON *json = cJSON_ParseWithLength(body.data, body.size);
    bool has_id = answer_id(json, "loss_id", &id);
    cJSON_Delete(json);
    return has_id ? id : 0;
}

bool donor_refuse_request(struct process *process, struct http_request *request,
                          const char **outdated)
{
    static const char refusal[] =
        "{\"error\":{\"code\":\"no_leader\",\"message\":\"the donor's copy may be outdated, "
        "because the donor or a node has restarted\",\"outcome\":\"not_applied\"}}";
    *outdated = NULL;
    if (!serves_copy(process))
        return false;
    bool is_join = http_request_method(request) == HTTP_POST &&
                   slice_equal(http_request_path(request), slice_text("/cluster/members"));
    struct donor_offer offer = read_offer(process);
    offer.joiner_loss_id = is_join ? read_loss_id(request) : 0;
    *outdated = donor_judge_offer(&offer);
    if (donor_must_refuse(&offer) || process->after_stop == AFTER_STOP_WITHDRAW) {
        http_reply(request, 503, "application/json", NULL, 0, slice_text(refusal));
        return true;
    }
    if (is_join)
        process->donor_admitted_ms = clock_monotonic_ms();
    return false;
}

/* Renames the data directory, and restarts the process.  The directory is kept for the operator,
 * because this node may have acknowledged writes while it served the restored backup.
 *
 * A directory that an earlier call has renamed is deleted first, so that the disk does not fill
 * up. */
int donor_retire_and_restart(const struct process *process)
{
    char retired[ASIDE_PATH_MAX], message[STORAGE_MESSAGE_MAX];
    snprintf(retired, sizeof retired, "%s.outdated" RETIRED_SUFFIX, process->path);
    log_flush();
    if (data_directory_remove(retired, message) != OK)
        return command_fail(EXIT_STATUS_IO, "%s", message);
    if (rename(process->path, retired) != 0)
        return command_fail(EXIT_STATUS_IO, "cannot rename %s to %s: %s", process->path, retired,
                            strerror(errno));
    log_info("the donor has moved its copy aside", "old_data=%s", retired);
    server_restart();
    return EXIT_STATUS_IO;
}

/* ---- leaving */

static void on_left(struct op *op)
{
    op_clear(op);
    op->done = NULL;
}

void donor_leave_if_done(struct process *process)
{
    static struct member_change removal = { .type = MEMBER_REMOVE };
    static struct op request;
    struct donor_offer offer = { .other_voters = 0 };
    count_others(process, &offer);
    removal.id = process->config.identity.id;
    /* This node is a voter too.  If it waited for VOTERS_MAX other voters, it would never leave. */
    uint64_t other_voters_max = VOTERS_MAX - 1;
    uint64_t needed = min_u64(process->options.expect, other_voters_max);
    bool is_in_progress = request.done != NULL; /* on_left clears this callback. */
    if (offer.other_voters < needed || is_in_progress)
        return;
    request = (struct op){ .type = OP_CHANGE,
                           .deadline_ms = clock_monotonic_ms() + LEAVE_TIMEOUT_MS,
                           .credential.kind = CREDENTIAL_NODE,
                           .change.request = &removal,
                           .done = on_left };
    node_submit(process->node, &request);
}

/* Deletes the data directory and restarts, after this node has given the restored backup to the
 * other nodes and has left the cluster.  No data is lost: this node's removal is committed, so a
 * majority of the remaining voters has the whole log up to that removal. */
int donor_delete_and_restart(const struct process *process)
{
    char message[STORAGE_MESSAGE_MAX];
    if (data_directory_remove(process->path, message) != OK) {
        log_flush();
        return command_fail(EXIT_STATUS_IO, "%s", message);
    }
    log_info("the nodes have the data; the donor has left the cluster and deleted its copy", "");
    server_restart();
    return EXIT_STATUS_IO;
}
