/* cluster_log.c - tells the operator how the cluster is doing.
 *
 * A timer polls the node's status five times a second, and logs what has changed: a new leader, a
 * lost majority, the progress of a learner.  If the node seems stuck, the log line includes a
 * command that helps.  The timer also reports to systemd whether the node can serve.
 *
 * The transport's events pass through this file on their way to the node, so that it sees when a
 * peer refuses this node.  Nothing here changes what the node does. */
#include "loop.h"
#include "process.h"
#include "supervisor.h"

#include <holdfast/blob.h>
#include <holdfast/clock.h>
#include <holdfast/envelope.h>
#include <holdfast/limits.h>
#include <holdfast/log.h>
#include <holdfast/node.h>
#include <holdfast/obstacle.h>
#include <holdfast/options.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    CHECK_MS = 200,
    /* The lack of a leader is logged only after this long, so that ordinary elections cause no
     * noise. */
    WAITING_FIRST_MS = 1000,
    WAITING_AGAIN_MS = 10000,
    LEARNER_AGAIN_MS = 2000,
    ADVICE_AGAIN_MS = 60 * 1000,
};

/* Returns false once loop_stop has been called.  During a shutdown the node is freed before the
 * transport, which may still deliver events, so each callback checks this first. */
static bool node_exists(const struct process *process)
{
    return process->loop.node != NULL;
}

static enum verdict on_body(void *arg, const struct envelope *envelope, struct blob *body,
                            struct slice frames, char *why)
{
    struct process *process = arg;
    if (!node_exists(process))
        return VERDICT_LATER;
    return process->events.on_body(process->events.arg, envelope, body, frames, why);
}

static void on_unreachable(void *arg, raft_id peer, enum lane lane)
{
    struct process *process = arg;
    if (node_exists(process))
        process->events.on_unreachable(process->events.arg, peer, lane);
}

static void on_unsent(void *arg, raft_id peer, struct slice frame)
{
    struct process *process = arg;
    if (node_exists(process))
        process->events.on_unsent(process->events.arg, peer, frame);
}

/* Handles the refusal `why` from `peer`, if this node still waits for the initial members of a new
 * cluster.  If the refusal shows that the peer already runs a cluster without this node, logs the
 * command to join that cluster. */
static void log_late_start(struct process *process, raft_id peer, const char *why)
{
    struct node_status status;
    const char *raft_addr = node_address(process->node, peer);
    uint64_t now = clock_monotonic_ms();
    node_status(process->node, &status);
    bool peer_has_cluster = strstr(why, "--join=") != NULL ||
                            slice_has_prefix(slice_text(why), slice_text("recovered:"));
    bool logged_recently =
        process->late_logged_ms != 0 && now - process->late_logged_ms < ADVICE_AGAIN_MS;
    if (!status.bootstrapping || raft_addr == NULL || !peer_has_cluster || logged_recently)
        return;
    char *command = server_rejoin_command(process, raft_addr, NULL);
    log_error("another member has begun a cluster without this node; to join it, stop this node "
              "and run this",
              "command=\"%s\"", command);
    free(command);
    process->late_logged_ms = now;
}

static void on_refused(void *arg, raft_id peer, const char *why)
{
    struct process *process = arg;
    process->refused_by = peer;
    if (!node_exists(process))
        return;
    log_late_start(process, peer, why);
    process->events.on_refused(process->events.arg, peer, why);
}

static bool get_standing(void *arg, struct standing *out)
{
    struct process *process = arg;
    return node_exists(process) && process->events.get_standing(process->events.arg, out);
}

static void on_outranked(void *arg, raft_id peer)
{
    struct process *process = arg;
    process->refused_by = peer;
    if (node_exists(process))
        process->events.on_outranked(process->events.arg, peer);
}

struct network_events cluster_log_events(struct process *process)
{
    process->events = node_network_events(process->node);
    return (struct network_events){ .on_body = on_body,
                                    .on_unreachable = on_unreachable,
                                    .on_unsent = on_unsent,
                                    .on_refused = on_refused,
                                    .get_standing = get_standing,
                                    .on_outranked = on_outranked,
                                    .arg = process };
}

/* Logs which member leads.  Returns false without logging if the leader's name is not known yet, so
 * that the caller tries again later. */
static bool log_leader(const struct process *process, const struct node_status *status)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(process->node, members);
    for (uint32_t i = 0; i < n; i++) {
        if (members[i].id != status->leader || members[i].name[0] == '\0')
            continue;
        log_info(status->leader == status->id ? "this node is the leader" : "new leader",
                 "leader=%s http=%s raft=%s term=%" PRIu64, members[i].name, status->leader_http,
                 members[i].raft_addr, status->term);
        return true;
    }
    return false;
}

/* Returns how long a voter may be silent, or the node without a leader, before we report it.
 * Without a leader, a live voter sends a message in every election, so three election timeouts are
 * enough to hear from it. */
static uint64_t silence_limit_ms(const struct process *process)
{
    uint64_t elections_ms = 3 * process->options.election.max_ms;
    return elections_ms > WAITING_FIRST_MS ? elections_ms : WAITING_FIRST_MS;
}

struct voter_count {
    uint32_t voters, seen, needed, witnesses;
    /* The lowest raft address among the voters that were heard recently and store data (are no
     * witness), or "" if there is none. */
    char first[ADDRESS_MAX + 1];
    /* The raft addresses of the voters that were not heard recently, separated by commas. */
    char silent[600];
};

static void count_voters(const struct process *process, const struct node_status *status,
                         struct voter_count *out)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(process->node, members);
    *out = (struct voter_count){ 0 };
    for (uint32_t i = 0; i < n; i++) {
        if (!members[i].voter)
            continue;
        out->voters++;
        if (members[i].witness)
            out->witnesses++;
        if (members[i].silence_ms >= silence_limit_ms(process)) {
            text_append(out->silent, sizeof out->silent, ",", members[i].raft_addr);
            continue;
        }
        out->seen++;
        bool is_lowest = out->first[0] == '\0' || strcmp(members[i].raft_addr, out->first) < 0;
        if (is_lowest && !members[i].witness)
            memcpy(out->first, members[i].raft_addr, sizeof out->first);
    }
    /* A new cluster needs all of its initial members to start.  Later a majority is enough. */
    out->needed = status->bootstrapping ? out->voters : out->voters / 2 + 1;
}

/* Returns true if this node has known a leader since the process started.  This uses the node's own
 * counter, because our timer could miss a leader that lasted only briefly. */
static bool had_leader_before(const struct process *process)
{
    struct node_stats stats;
    node_stats(process->node, &stats);
    return stats.leader_changes > 0;
}

static const char *waiting_sentence(const struct voter_count *count, bool bootstrapping)
{
    if (count->seen >= count->needed)
        return "waiting for a leader";
    if (bootstrapping)
        return "a new cluster starts once all of its initial members are running";
    return "waiting for a majority";
}

/* Logs why the node has no leader.  Before the first leader, waiting is part of a normal start, and
 * is logged as info every ten seconds.  The loss of a leader is logged once, as a warning. */
static void log_waiting(struct process *process, const struct node_status *status, uint64_t now)
{
    struct voter_count count;
    bool had_leader = had_leader_before(process);
    bool logged_recently = !had_leader && process->waiting_logged_ms != 0 &&
                           now - process->waiting_logged_ms < WAITING_AGAIN_MS;
    if (now - process->waiting_since_ms < silence_limit_ms(process) || process->quorum_lost ||
        logged_recently)
        return;
    count_voters(process, status, &count);
    /* A node that has discarded a damaged state (`stateless`) waits for any one member to copy the
     * state from, and not for a majority. */
    process->quorum_lost = had_leader && !status->stateless && count.seen < count.needed;
    if (status->stateless && (!had_leader || process->waiting_logged_ms == 0))
        log_warn("waiting for another member to repair the state from",
                 "advice=\"start the other members; one is enough; if all are lost or damaged, "
                 "stop this node and run holdfast recover with its flags\"");
    else if (process->quorum_lost)
        log_warn("the majority is lost: no writes are possible until it is back",
                 "seen=%u of=%u needed=%u silent=%s", count.seen, count.voters, count.needed,
                 count.silent);
    else if (!had_leader || process->waiting_logged_ms == 0)
        log_write(had_leader ? LOG_LEVEL_WARN : LOG_LEVEL_INFO,
                  waiting_sentence(&count, status->bootstrapping),
                  "seen=%u of=%u needed=%u silent=%s", count.seen, count.voters, count.needed,
                  count.silent);
    process->waiting_logged_ms = now;
}

/* If a new cluster cannot start because some initial members are missing, logs how to start it
 * without them.  The running node with the lowest address is to start alone, and the others are to
 * join it.  The advice is logged again if a node with a lower address appears.
 *
 * There is no advice once a peer has refused this node.  That peer belongs to another cluster, and
 * its refusal says what to do. */
static void log_first_start(struct process *process, const struct node_status *status, uint64_t now)
{
    struct voter_count count;
    if (now - process->waiting_since_ms < silence_limit_ms(process) || process->refused_by != 0 ||
        process->options.storage != STORAGE_LMDB)
        return;
    count_voters(process, status, &count);
    /* Never switch the advice to a higher address.  The node with the lower address may be silent
     * only because the operator has stopped it to follow the advice. */
    if (count.seen == count.needed || count.first[0] == '\0' ||
        (process->advised_first[0] != '\0' && strcmp(count.first, process->advised_first) >= 0))
        return;
    memcpy(process->advised_first, count.first, sizeof count.first);
    server_advise_on_first_start(process, count.first, status->applied > 0);
}

/* Logs the two cases in which a witness (a voter without data) prevents the election of a leader,
 * although enough voters are running. */
static void log_witness(struct process *process, const struct node_status *status, uint64_t now)
{
    struct voter_count count;
    if (now - process->waiting_since_ms < silence_limit_ms(process) ||
        (process->witness_logged_ms != 0 && now - process->witness_logged_ms < ADVICE_AGAIN_MS))
        return;
    count_voters(process, status, &count);
    if (status->refused_by_mark != 0)
        log_error("the witness refuses this node, which lacks writes that another node has",
                  "waits_for=%s last_index=%" PRIu64 " mark=%" PRIu64
                  " advice=\"start or reconnect that node; if it is lost or damaged, see holdfast "
                  "doctor\"",
                  status->waits_for, status->last, status->refused_by_mark);
    else if (status->bootstrapping && count.witnesses > 1)
        log_error("a cluster has at most one witness",
                  "witnesses=%u advice=\"on all witnesses but "
                  "one, move the data directory aside and start without --witness\"",
                  count.witnesses);
    else
        return;
    process->witness_logged_ms = now;
}

static void note_leader_is_known(struct process *process, uint64_t now)
{
    if (process->quorum_lost)
        log_info("the majority is back", "after_ms=%" PRIu64, now - process->waiting_since_ms);
    process->quorum_lost = false;
    process->waiting_since_ms = now;
    process->waiting_logged_ms = 0;
    process->witness_logged_ms = 0;
}

static void log_learner(struct process *process, const struct node_status *status, uint64_t now)
{
    if (status->voter) {
        if (process->learner_is_logged)
            log_info("now a voter", "index=%" PRIu64, status->applied);
        process->learner_is_logged = false;
        return;
    }
    if (status->leader_commit == 0 ||
        (process->learner_is_logged && now < process->learner_next_log_ms))
        return;
    uint64_t part = 100 * status->applied / status->leader_commit;
    unsigned percent = part > 100 ? 100 : (unsigned)part;
    if (process->learner_is_logged && process->logged_percent == percent)
        return;
    process->learner_is_logged = true;
    process->logged_percent = percent;
    process->learner_next_log_ms = now + LEARNER_AGAIN_MS;
    log_info("learner: catching up", "done=%u%% applied=%" PRIu64 " of=%" PRIu64, percent,
             status->applied, status->leader_commit);
}

/* Returns true if this node belongs to a new cluster, and only waits for other initial members to
 * start.  That is not the case once a peer has refused the node: then its flags are wrong, or the
 * cluster has already formed without it. */
static bool awaits_first_members(const struct process *process, const struct node_status *status,
                                 uint64_t now)
{
    struct voter_count count;
    if (!status->bootstrapping || process->refused_by != 0 ||
        now - process->waiting_since_ms < silence_limit_ms(process))
        return false;
    count_voters(process, status, &count);
    return count.seen < count.needed;
}

/* Tells systemd what the node is doing, and whether it is ready.  A rolling restart goes on to the
 * next member at READY=1, so we send that only when this node can serve clients, or as a witness
 * can vote.
 *
 * A node that waits for the other initial members of a new cluster also counts as ready.  A script
 * may start those members one after the other, and would otherwise wait forever for the first. */
static void report_to_systemd(const struct process *process, const struct node_status *status,
                              uint64_t now)
{
    const struct obstacle *fault = obstacles_first_fault(&status->obstacles);
    bool is_new = awaits_first_members(process, status, now);
    if (fault == NULL)
        systemd_status(status->witness ? "voting as a witness" : "serving clients");
    else
        systemd_status(is_new ? "this node waits for the other first members" : fault->why);
    if (fault == NULL || is_new)
        systemd_ready();
}

static void on_timer(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct process *process = arg;
    loop_event_add_ms(process->watch_timer, CHECK_MS);
    uint64_t now = clock_monotonic_ms();
    systemd_watchdog(now);
    log_ended_recurrences(now);
    if (!node_exists(process) || process->stop_deadline_ms != 0)
        return;
    struct node_status status;
    node_status(process->node, &status);
    report_to_systemd(process, &status, now);
    log_learner(process, &status, now);
    if (status.leader != 0)
        note_leader_is_known(process, now);
    else
        log_waiting(process, &status, now);
    log_witness(process, &status, now);
    if (status.bootstrapping)
        log_first_start(process, &status, now);
    if (status.leader == process->leader)
        return;
    if (status.leader == 0 || log_leader(process, &status))
        process->leader = status.leader;
}

void cluster_log_start(struct process *process)
{
    process->waiting_since_ms = clock_monotonic_ms();
    process->watch_timer =
        loop_event_new(&process->loop, -1, 0, LOOP_PRIORITY_PEERS, on_timer, process);
    loop_event_add_ms(process->watch_timer, CHECK_MS);
}
