/* cluster_log.c - reports the cluster's condition to the operator.
 *
 * A timer polls the node's status five times a second, and logs what has changed: a new leader, a
 * lost majority, the progress of a learner.  If the node seems stuck, the log line includes a
 * command that helps.  The timer also reports to systemd whether the node can serve.
 *
 * To notice when a peer refuses this node, this file also intercepts the transport's events, and
 * passes them on to the node.  Nothing here changes what the node does. */
#include <server/cluster_log.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <node/node.h>
#include <node/obstacle.h>
#include <node/situation.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <server/bootstrap/rejoin_advice.h>
#include <server/loop.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/supervisor.h>
#include <wire/frame/envelope.h>

#include <event2/event.h>
#include <inttypes.h>
#include <stdio.h>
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

struct cluster_log {
    struct process *process;
    /* The node's own callbacks for the transport, to which this file forwards each event. */
    struct network_events node_events;
    struct event *timer;
    uint64_t logged_leader_changes; /* The node's `leader_changes` when a leader was logged. */

    /* True while this node is a learner and has already logged its progress in catching up. */
    bool learner_is_logged;
    unsigned logged_percent;
    /* The learner's progress is not logged again before this time. */
    uint64_t learner_next_log_ms;

    /* The last time at which the node had a leader.  If it has had none, the time of its start. */
    uint64_t waiting_since_ms;
    /* When the present wait for a leader was last logged, or 0 if it has not been logged yet. */
    uint64_t waiting_logged_ms;
    /* True if we have warned that the majority is lost, and no leader has appeared since. */
    bool quorum_lost;
    /* When we last logged that a witness prevents an election, or 0. */
    uint64_t witness_logged_ms;
    /* When we last logged that other nodes have formed the cluster without this node, or 0. */
    uint64_t late_logged_ms;
    /* The address of the node that should restart as a cluster of one, according to the latest
     * advice from log_first_start, or "".  It is kept to avoid repeated or conflicting advice. */
    char advised_addr[ADDRESS_MAX + 1];
};

/* Returns true if the node still exists, which is so until loop_stop is called.  During a shutdown,
 * the node is freed while the transport can still deliver events.  So each of the transport's
 * callbacks checks this first. */
static bool node_exists(const struct cluster_log *log)
{
    return log->process->loop.node != NULL;
}

static enum verdict on_body(void *arg, const struct envelope *envelope, struct blob *body,
                            struct slice frames, struct refusal *refusal)
{
    struct cluster_log *log = arg;
    if (!node_exists(log))
        return VERDICT_RETRY_LATER;
    return log->node_events.on_body(log->node_events.arg, envelope, body, frames, refusal);
}

static void on_unreachable(void *arg, raft_id peer, enum lane lane)
{
    struct cluster_log *log = arg;
    if (node_exists(log))
        log->node_events.on_unreachable(log->node_events.arg, peer, lane);
}

static void on_unsent(void *arg, raft_id peer, struct slice frame)
{
    struct cluster_log *log = arg;
    if (node_exists(log))
        log->node_events.on_unsent(log->node_events.arg, peer, frame);
}

/* Logs advice on how to join this node to a cluster that was formed without it.  Does nothing
 * unless this node is still bootstrapping, and `peer` already has a cluster. */
static void advise_on_late_start(struct cluster_log *log, raft_id peer,
                                 const struct refusal *refusal)
{
    struct node_status status;
    const char *raft_addr = node_address(log->process->node, peer);
    uint64_t now = clock_monotonic_ms();
    node_status(log->process->node, &status);
    bool peer_has_cluster = refusal->kind == REFUSED_MAY_JOIN;
    bool logged_recently = log->late_logged_ms != 0 && now - log->late_logged_ms < ADVICE_AGAIN_MS;
    if (!status.bootstrapping || raft_addr == NULL || !peer_has_cluster || logged_recently)
        return;
    server_advise(log->process, SITUATION_STARTED_LATE, raft_addr);
    log->late_logged_ms = now;
}

static void on_refused(void *arg, raft_id peer, const struct refusal *refusal)
{
    struct cluster_log *log = arg;
    log->process->refused_by = peer;
    if (!node_exists(log))
        return;
    advise_on_late_start(log, peer, refusal);
    log->node_events.on_refused(log->node_events.arg, peer, refusal);
}

static void on_turned_away(void *arg, const char *from)
{
    struct cluster_log *log = arg;
    if (node_exists(log))
        log->node_events.on_turned_away(log->node_events.arg, from);
}

struct network_events cluster_log_events(struct cluster_log *log)
{
    return (struct network_events){ .on_body = on_body,
                                    .on_unreachable = on_unreachable,
                                    .on_unsent = on_unsent,
                                    .on_refused = on_refused,
                                    .on_turned_away = on_turned_away,
                                    .arg = log };
}

/* Logs which member leads.  Returns false without logging if the leader's name is not known yet, so
 * that the caller tries again later. */
static bool log_leader(const struct cluster_log *log, const struct node_status *status)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(log->process->node, members);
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

/* Returns how long to wait before logging that a voter is silent, or that this node has no leader.
 * Without a leader, a live voter may send messages only during elections.  So wait for three
 * election timeouts, to avoid reporting a live voter as silent. */
static uint64_t silence_limit_ms(const struct cluster_log *log)
{
    return max_u64(3 * log->process->options.election.max_ms, WAITING_FIRST_MS);
}

struct voter_count {
    uint32_t voters, seen, needed, witnesses;
    /* The running voter that should found the cluster if others are missing, or "". */
    char lowest_addr[ADDRESS_MAX + 1];
    /* The raft addresses of the voters that this node has not heard from recently, separated by
     * commas. */
    char silent[600];
};

static void count_voters(const struct cluster_log *log, const struct node_status *status,
                         struct voter_count *out)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(log->process->node, members);
    const char *founder = NULL;
    *out = (struct voter_count){ 0 };
    for (uint32_t i = 0; i < n; i++) {
        if (!members[i].voter)
            continue;
        out->voters++;
        if (members[i].witness)
            out->witnesses++;
        if (members[i].silence_ms >= silence_limit_ms(log)) {
            text_append(out->silent, sizeof out->silent, ",", members[i].raft_addr);
            continue;
        }
        out->seen++;
        founder = situation_choose_founder(founder, members[i].raft_addr, members[i].witness);
    }
    snprintf(out->lowest_addr, sizeof out->lowest_addr, "%s", founder != NULL ? founder : "");
    /* A new cluster needs all of its initial members to start.  Later a majority is enough. */
    out->needed = status->bootstrapping ? out->voters : out->voters / 2 + 1;
}

static const char *waiting_sentence(const struct voter_count *count, bool bootstrapping)
{
    if (count->seen >= count->needed)
        return "waiting for a leader";
    if (bootstrapping)
        return "a new cluster starts once all of its initial members are running";
    return "waiting for a majority";
}

/* Logs why the node has no leader.  If the node has not had a leader yet, waiting is part of a
 * normal start, and is logged at level info every ten seconds.  If the node has lost its leader, a
 * single warning is logged. */
static void log_waiting(struct cluster_log *log, const struct node_status *status, uint64_t now)
{
    struct voter_count count;
    bool had_leader = status->leader_changes > 0;
    bool logged_recently = !had_leader && log->waiting_logged_ms != 0 &&
                           now - log->waiting_logged_ms < WAITING_AGAIN_MS;
    if (now - log->waiting_since_ms < silence_limit_ms(log) || log->quorum_lost || logged_recently)
        return;
    count_voters(log, status, &count);
    /* A stateless node is not waiting for a majority.  It needs just one member from which it can
     * copy the state. */
    log->quorum_lost = had_leader && !status->stateless && count.seen < count.needed;
    if (status->stateless && (!had_leader || log->waiting_logged_ms == 0))
        log_warn("waiting for another member to repair the state from",
                 "advice=\"start the other members; one is enough; if all are lost or damaged, "
                 "stop this node and run holdfast recover with its flags\"");
    else if (log->quorum_lost)
        log_warn("the majority is lost: no writes are possible until it is back",
                 "seen=%u of=%u needed=%u silent=%s", count.seen, count.voters, count.needed,
                 count.silent);
    else if (!had_leader || log->waiting_logged_ms == 0)
        log_write(had_leader ? LOG_LEVEL_WARN : LOG_LEVEL_INFO,
                  waiting_sentence(&count, status->bootstrapping),
                  "seen=%u of=%u needed=%u silent=%s", count.seen, count.voters, count.needed,
                  count.silent);
    log->waiting_logged_ms = now;
}

/* Logs advice for a new cluster that cannot start because some initial members are missing.  The
 * advice is to restart one running node as a single-node cluster, and to let the others join it.
 * The node with the lowest address is chosen. */
static void log_first_start(struct cluster_log *log, const struct node_status *status, uint64_t now)
{
    struct voter_count count;
    /* If a peer has refused this node's connection, on_refused is responsible for advising the
     * operator.  Give no second piece of advice. */
    bool was_refused = log->process->refused_by != 0;
    if (now - log->waiting_since_ms < silence_limit_ms(log) || was_refused ||
        log->process->options.storage != STORAGE_LMDB)
        return;
    count_voters(log, status, &count);
    if (count.seen == count.needed || count.lowest_addr[0] == '\0')
        return;
    /* The advice names one node that should start the cluster alone, without the missing members.
     * Suppose that we named A, which has the lowest address, and the operator stops A to restart
     * it.  Now B has the lowest address, but naming B too would create two clusters.
     *
     * So change the advice only for an address lower than A's.  All nodes thus end up naming the
     * same node, and the message advises the operator to use the most recently logged command. */
    bool has_advised = log->advised_addr[0] != '\0';
    if (has_advised && strcmp(count.lowest_addr, log->advised_addr) >= 0)
        return;
    memcpy(log->advised_addr, count.lowest_addr, sizeof count.lowest_addr);
    server_advise(log->process,
                  status->applied > 0 ? SITUATION_RESTORED_FOUNDERS_MISSING
                                      : SITUATION_FOUNDERS_MISSING,
                  count.lowest_addr);
}

/* Logs an error if a witness prevents an election although enough voters are running.  There are
 * two cases.  Either the witness refuses to vote for this node, because this node lacks writes that
 * another node has.  Or a new cluster has more than one witness, which is not allowed. */
static void log_witness(struct cluster_log *log, const struct node_status *status, uint64_t now)
{
    struct voter_count count;
    if (now - log->waiting_since_ms < silence_limit_ms(log) ||
        (log->witness_logged_ms != 0 && now - log->witness_logged_ms < ADVICE_AGAIN_MS))
        return;
    count_voters(log, status, &count);
    if (status->refused_by_mark != 0)
        log_error("the witness refuses this node, which lacks writes that another node has",
                  "waits_for=%s last_index=%" PRIu64 " mark=%" PRIu64
                  " advice=\"start or reconnect that node; if it is lost or damaged, see holdfast "
                  "doctor\"",
                  status->waits_for, status->last, status->refused_by_mark);
    else if (status->bootstrapping && count.witnesses > 1)
        log_error(SITUATIONS[SITUATION_MANY_WITNESSES].sentence, "witnesses=%u advice=\"%s\"",
                  count.witnesses, SITUATIONS[SITUATION_MANY_WITNESSES].advice);
    else
        return;
    log->witness_logged_ms = now;
}

static void note_leader_is_known(struct cluster_log *log, uint64_t now)
{
    if (log->quorum_lost)
        log_info("the majority is back", "after_ms=%" PRIu64, now - log->waiting_since_ms);
    log->quorum_lost = false;
    log->waiting_since_ms = now;
    log->waiting_logged_ms = 0;
    log->witness_logged_ms = 0;
}

static void log_learner(struct cluster_log *log, const struct node_status *status, uint64_t now)
{
    if (status->voter) {
        if (log->learner_is_logged)
            log_info("now a voter", "index=%" PRIu64, status->applied);
        log->learner_is_logged = false;
        return;
    }
    if (status->leader_commit == 0 || (log->learner_is_logged && now < log->learner_next_log_ms))
        return;
    uint64_t part = 100 * status->applied / status->leader_commit;
    unsigned percent = part > 100 ? 100 : (unsigned)part;
    if (log->learner_is_logged && log->logged_percent == percent)
        return;
    log->learner_is_logged = true;
    log->logged_percent = percent;
    log->learner_next_log_ms = now + LEARNER_AGAIN_MS;
    log_info("learner: catching up", "done=%u%% applied=%" PRIu64 " of=%" PRIu64, percent,
             status->applied, status->leader_commit);
}

/* Returns true if this node's cluster is new, and cannot elect a leader because too few of its
 * initial members are running.  A member counts as missing only after this node has waited for
 * silence_limit_ms.
 *
 * Returns false if a peer has refused this node.  Waiting does not help then: the node's flags are
 * wrong, or the cluster has already formed without it. */
static bool awaits_first_members(const struct cluster_log *log, const struct node_status *status,
                                 uint64_t now)
{
    struct voter_count count;
    if (!status->bootstrapping || log->process->refused_by != 0 ||
        now - log->waiting_since_ms < silence_limit_ms(log))
        return false;
    count_voters(log, status, &count);
    return count.seen < count.needed;
}

/* Reports to systemd what the node is doing, and whether it is ready.  A rolling restart moves on
 * to the next member as soon as we send READY=1.  So we send it only when this node can serve
 * clients or, if it is a witness, can vote.
 *
 * A node that waits for the other initial members of a new cluster also counts as ready.  Otherwise
 * a script that starts the members one after the other would wait forever for the first one. */
static void report_to_systemd(const struct cluster_log *log, const struct node_status *status,
                              uint64_t now)
{
    const struct obstacle *fault = obstacles_first_fault(&status->obstacles);
    bool is_new = awaits_first_members(log, status, now);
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
    struct cluster_log *log = arg;
    loop_event_add_ms(log->timer, CHECK_MS);
    uint64_t now = clock_monotonic_ms();
    systemd_watchdog(now);
    log_ended_recurrences(now);
    if (!node_exists(log) || log->process->shutdown != NULL)
        return;
    struct node_status status;
    node_status(log->process->node, &status);
    report_to_systemd(log, &status, now);
    log_learner(log, &status, now);
    if (status.leader != 0)
        note_leader_is_known(log, now);
    else
        log_waiting(log, &status, now);
    log_witness(log, &status, now);
    if (status.bootstrapping)
        log_first_start(log, &status, now);
    bool is_new = status.leader != 0 && status.leader_changes != log->logged_leader_changes;
    if (is_new && log_leader(log, &status))
        log->logged_leader_changes = status.leader_changes;
}

struct cluster_log *cluster_log_start(struct process *process)
{
    struct cluster_log *log = memory_new(sizeof *log);
    log->process = process;
    log->node_events = node_network_events(process->node);
    log->waiting_since_ms = clock_monotonic_ms();
    log->timer = loop_event_new(&process->loop, -1, 0, LOOP_PRIORITY_PEERS, on_timer, log);
    loop_event_add_ms(log->timer, CHECK_MS);
    return log;
}

void cluster_log_free(struct cluster_log *log)
{
    if (log == NULL)
        return;
    event_free(log->timer);
    free(log);
}
