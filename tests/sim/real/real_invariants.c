/* real_invariants.c - the invariants of tier 2, after every turn of a node, on every frame that
 * leaves, and on every write that reaches a disk.  Only what can have changed is checked. */
#include "tests/sim/mutants.h"
#include "tests/sim/real/real.h"
#include "tests/storage/memory_faults.h"

#include <raft/raft_state.h>
#include <statemachine/statemachine_members.h>

#include <inttypes.h>

enum { VERIFY_ENTRIES = 32 }; /* between two verifications, which read the whole history */

/* ---- entries */

struct query {
    uint64_t hash;
    raft_index wanted;
    raft_term term;
    bool found;
    bool first; /* no node has committed it before */
};

static bool on_entry(void *arg, raft_index index, struct slice bytes)
{
    struct query *query = arg;
    struct record record;
    MUST(index == query->wanted, "the log delivers another entry");
    MUST(record_decode(index, bytes, &record) == OK, "I15: a damaged entry %" PRIu64 " is used",
         index);
    query->hash = checksum(1, bytes);
    query->term = record.term;
    query->found = true;
    if (query->first) {
        if (record.kind == RAFT_MEMBERS)
            real_world()->configured = record.index;
        real_auth_committed(real_world(), &record);
        real_clocks_committed(real_world(), &record);
        real_clock_steps_committed(&record);
        real_leases_committed(real_world(), &record);
        real_retries_committed(real_world(), &record);
        real_space_committed(real_world(), &record);
        real_store_committed(real_world(), &record);
        real_versions_committed(real_world(), &record);
        real_waiters_committed(real_world(), &record);
    }
    return false;
}

/* A leader can commit an entry without reading its own copy, which may be damaged. */
static void read_undamaged(struct real_node *m, struct query *query)
{
    raft_index index = query->wanted;
    const struct blob *stored =
        index == m->flipped_entry ? memory_log_at(&m->disk->log, index) : NULL;
    bool is_flipped =
        stored != NULL && record_decode(index, blob_slice(stored), &(struct record){ 0 }) != OK;
    MUST(!is_flipped || memory_disk_corrupt_log(m->disk, index, m->flipped_bit),
         "the bit does not flip back");
    log_writer_read(m->node, index, on_entry, query);
    MUST(!is_flipped || memory_disk_corrupt_log(m->disk, index, m->flipped_bit),
         "the bit does not flip again");
}

static bool is_safe(struct real_world *w, const struct node *node, raft_index index)
{
    uint32_t copies = 0;
    bool has[SIM_NODES_MAX];
    for (uint32_t i = 0; i < w->options.n; i++) {
        const struct blob *bytes = memory_log_at(&w->node[i].disk->log, index);
        has[i] = index <= w->node[i].disk->log.base ||
                 real_has_mark(&w->node[i], index, node->term) ||
                 (bytes != NULL && checksum(1, blob_slice(bytes)) == w->entry[index].hash);
        copies += has[i];
    }
    return w->options.churn > 0 ? real_has_majority(w, node, has) : copies > w->options.n / 2;
}

static bool log_may_be_damaged(const struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if (w->node[i].corrupted)
            return true;
    return false;
}

/* I5, I6: what is committed is the same everywhere, and on the disks of a majority. */
void real_check_commit(struct real_world *w, struct real_node *m)
{
    real_clocks_turn(m);
    real_clock_steps_turn(m);
    struct node *node = m->node;
    MUST(node->commit >= m->commit, "I6: the commit index of n%u went back", m->self + 1);
    for (raft_index i = m->commit + 1; i <= node->commit; i++) {
        MUST(i < REAL_LOG_MAX, "the simulator's log is full");
        if (i < raft_first_index(node->raft)) {
            MUST(i <= w->committed, "n%u has dropped entry %" PRIu64 ", which nobody committed",
                 m->self + 1, i);
            continue;
        }
        bool in_memory = i >= log_writer_memory_first(node);
        if (!in_memory && m->corrupted && i <= w->committed)
            continue; /* reading it could meet the damage */
        struct query query = { .wanted = i, .first = i > w->committed };
        read_undamaged(m, &query);
        MUST(query.found, "n%u has committed entry %" PRIu64 " and does not have it", m->self + 1,
             i);
        if (i <= w->committed) {
            MUST(query.hash == w->entry[i].hash, "I5: n%u commits another entry %" PRIu64,
                 m->self + 1, i);
            continue;
        }
        w->entry[i].hash = query.hash;
        w->entry[i].term = query.term;
        w->entry[i].committed_in = node->term;
        w->committed = i;
        w->coverage[REAL_COMMITS]++;
        MUST(is_safe(w, node, i) || log_may_be_damaged(w),
             "I6: n%u commits entry %" PRIu64 ", which no majority has on disk", m->self + 1, i);
    }
    m->commit = node->commit;
}

/* Of the revision at the applied index. */
uint64_t real_digest(struct statemachine *sm)
{
    struct list_result result = { 0 };
    struct member_info members[MEMBERS_MAX];
    uint64_t sum = statemachine_applied_revision(sm), work = UINT64_MAX;
    enum err err =
        statemachine_list(sm, kv_view_at(sum), &(struct list_query){ 0 }, &result, &work);
    sum = checksum(sum, encoded_items_slice(&result.items));
    list_result_clear(&result);
    uint32_t n = statemachine_members(sm, members);
    for (uint32_t i = 0; i < n; i++)
        sum = checksum(sum ^ members[i].id, members[i].http_addr);
    return err != OK ? 0 : sum != 0 ? sum : 1;
}

/* The digest that the nodes compare: it is that of the items that are there, and the same on all.
 */
static void check_digest(struct real_world *w, struct real_node *m)
{
    struct statemachine *sm = m->node->sm;
    raft_index applied = statemachine_applied(sm);
    uint64_t digest = statemachine_digest(sm);
    MUST(w->reported[applied] == 0 || w->reported[applied] == digest,
         "I5: n%u reports another digest than others after entry %" PRIu64, m->self + 1, applied);
    w->reported[applied] = digest;
    if (m->applied == 0 || m->applied / VERIFY_ENTRIES != applied / VERIFY_ENTRIES)
        MUST(statemachine_verify(sm) == OK || m->corrupted,
             "I5: the state of n%u does not agree with itself or its digest", m->self + 1);
}

/* I5: the same entries make the same state. */
static void check_state(struct real_world *w, struct real_node *m)
{
    struct statemachine *sm = m->node->sm;
    raft_index applied = statemachine_applied(sm);
    MUST(applied >= m->applied, "I6: the applied index of n%u went back", m->self + 1);
    MUST(applied <= m->node->commit, "I6: n%u applies what is not committed", m->self + 1);
    MUST(statemachine_durable_index(sm) <= m->disk->log.last,
         "n%u has a state on disk that is newer than its log", m->self + 1);
    MUST(statemachine_divergence(sm) == DIVERGENCE_NONE, "I5: n%u finds that its state differs",
         m->self + 1);
    if (!node_is_catching_up(m->node)) {
        MUST(statemachine_readable_index(sm) >= m->shown,
             "I23: n%u shows entry %" PRIu64 " after entry %" PRIu64, m->self + 1,
             statemachine_readable_index(sm), m->shown);
        m->shown = statemachine_readable_index(sm);
    }
    if (applied == m->applied)
        return;
    if (!mutant("applied-differently"))
        check_digest(w, m);
    m->applied = applied;
    if (mutant("applied-differently"))
        return; /* what the nodes find for themselves */
    uint64_t digest = real_digest(sm);
    MUST(digest != 0 || m->corrupted, "the state of n%u cannot be read", m->self + 1);
    if (digest == 0)
        return;
    MUST(w->digest[applied] == 0 || w->digest[applied] == digest,
         "I5: n%u has another state than others after entry %" PRIu64, m->self + 1, applied);
    w->digest[applied] = digest;
}

/* Thesis 6.4.1: a leader with a lease serves reads locally, so no other may have been elected.
 * Checked when one is elected, for all others, and whenever a leader may have got a lease. */
static void check_lease(const struct real_world *w, const struct real_node *m)
{
    if (m->node == NULL || m->node->role != RAFT_LEADER || m->node->term >= w->led ||
        w->options.skewed_clocks)
        return;
    MUST(raft_lease(m->node->raft) <= real_local_ms(m),
         "I8: n%u has a lease in term %" PRIu64 " though another leads term %" PRIu64, m->self + 1,
         m->node->term, w->led);
}

/* I1, I4. */
static void check_role(struct real_world *w, struct real_node *m)
{
    struct node *node = m->node;
    if (node->role == m->role && node->term == m->role_term)
        return;
    m->role = node->role;
    m->role_term = node->term;
    MUST(node->term < REAL_TERMS_MAX, "the simulator has too few terms");
    if (node->role != RAFT_LEADER)
        return;
    raft_id *leader = &w->leader_of[node->term];
    MUST(*leader == 0 || *leader == m->identity.id,
         "I1: term %" PRIu64 " has two leaders, n%u the second", node->term, m->self + 1);
    w->coverage[REAL_LEADERS] += *leader == 0;
    *leader = m->identity.id;
    w->led = node->term > w->led ? node->term : w->led;
    for (uint32_t i = 0; i < w->options.n; i++)
        check_lease(w, &w->node[i]);
    raft_index must = w->committed;
    while (must > 0 && w->entry[must].committed_in >= node->term)
        must--;
    MUST(must == 0 || raft_term_at(node->raft, must) == w->entry[must].term,
         "I4: leader n%u of term %" PRIu64 " lacks the committed entry %" PRIu64, m->self + 1,
         node->term, must);
}

/* A broken promise seldom meets a lease read, so the promise itself is checked. */
static void check_promise(const struct real_node *m)
{
    MUST(m->node->raft->promised_until >= m->promised_until_ms ||
             real_local_ms(m) >= m->promised_until_ms,
         "I8: n%u shortens its promise to a leader", m->self + 1);
}

static void note_promise(struct real_node *m, uint32_t promise_ms)
{
    uint64_t until_ms = min_u64(m->node->raft->promised_until, real_local_ms(m) + promise_ms);
    if (until_ms > m->promised_until_ms)
        m->promised_until_ms = until_ms;
}

void real_check_turn(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    check_role(w, m);
    check_lease(w, m);
    check_promise(m);
    real_leases_turn(w, m);
    real_check_commit(w, m);
    check_state(w, m);
    real_store_turn(w, i);
    real_space_turn(w, i);
    real_versions_turn(w, i);
    real_waiters_turn(w, m);
    real_check_repair(w, m);
}

/* I16: what a node begins with is no less than what it had durably. */
void real_check_start(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    m->commit = m->applied = 0;
    m->role = RAFT_FOLLOWER;
    m->role_term = 0;
    MUST(m->node->term == m->disk_term, "I16: n%u starts in term %" PRIu64 ", not %" PRIu64, i + 1,
         m->node->term, m->disk_term);
    raft_index applied = statemachine_applied(m->node->sm);
    real_store_started(w, i);
    real_space_started(i);
    w->coverage[REAL_REPLAYS] += applied > 0 && applied < m->disk->log.last;
    MUST(applied <= w->committed, "n%u starts with a state that nobody committed", i + 1);
}

/* I2, I16 for what is on disk, across restarts. */
void real_check_stored(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    (void)w;
    MUST(m->disk->term >= m->disk_term, "I16: n%u stores a lower term", i + 1);
    MUST(m->disk->term > m->disk_term || m->disk_vote == 0 || m->disk->vote == m->disk_vote,
         "I2: n%u stores another vote in term %" PRIu64, i + 1, m->disk_term);
    m->disk_term = m->disk->term;
    m->disk_vote = m->disk->vote;
    real_check_base(w, i);
}

/* ---- I17: nothing leaves that promises what the disk does not hold */

static void check_vote(struct real_world *w, struct real_node *m, const struct raft_msg *msg)
{
    MUST(msg->term < REAL_TERMS_MAX, "the simulator has too few terms");
    raft_id *vote = &w->vote_of[msg->term][m->self];
    /* A replaced disk may answer an old request; nodes that knew the first disk refuse it (B37), or
     * I1 and I4 break. */
    MUST(*vote == 0 || *vote == msg->to || m->replaced, "I2: n%u votes for two in term %" PRIu64,
         m->self + 1, msg->term);
    *vote = msg->to;
    MUST(m->disk->term > msg->term || (m->disk->term == msg->term && m->disk->vote == msg->to),
         "I17: the vote of n%u in term %" PRIu64 " leaves before it is on disk", m->self + 1,
         msg->term);
}

struct stored {
    const struct real_node *m;
    const struct blob *record;
};

static bool is_stored(void *arg, raft_index index, struct slice record)
{
    const struct stored *stored = arg;
    MUST(slice_equal(record, blob_slice(stored->record)),
         "I17: n%u acknowledges entry %" PRIu64 ", another one is on disk", stored->m->self + 1,
         index);
    return false;
}

static void check_acknowledgement(struct real_node *m, const struct raft_msg *msg)
{
    raft_index match = msg->append_reply.match;
    MUST(!m->identity.witness || real_has_mark(m, match, msg->term),
         "I27, rule 2: n%u acknowledges a mark before it is on disk", m->self + 1);
    if (!msg->append_reply.ok || match == 0 || m->identity.witness || m->disk->term != msg->term)
        return;
    const struct blob *stored = memory_log_at(&m->disk->log, match);
    if (match <= m->disk->log.base)
        return;
    MUST(stored != NULL, "I17: n%u acknowledges entry %" PRIu64 " before it is on disk",
         m->self + 1, match);
    if (match >= log_writer_memory_first(m->node) && !m->corrupted)
        log_writer_read(m->node, match, is_stored, &(struct stored){ m, stored });
}

static void check_message(struct real_world *w, struct real_node *m, const struct raft_msg *msg)
{
    bool pre = (msg->type == RAFT_VOTE && msg->vote.pre) ||
               (msg->type == RAFT_VOTE_REPLY && msg->vote_reply.pre);
    if (pre)
        return;
    MUST(msg->term <= m->disk->term, "I17: a %s of n%u leaves before its term is on disk",
         raft_msg_type_name(msg->type), m->self + 1);
    if (msg->type == RAFT_VOTE_REPLY && msg->vote_reply.granted)
        check_vote(w, m, msg);
    if (msg->type == RAFT_VOTE) /* it votes for itself */
        MUST(m->disk->term > msg->term || m->disk->vote == msg->from,
             "I17: n%u campaigns before its vote is on disk", m->self + 1);
    if (msg->type == RAFT_APPEND_REPLY)
        check_acknowledgement(m, msg);
    if (msg->type == RAFT_HEARTBEAT_REPLY)
        note_promise(m, msg->heartbeat_reply.promise_ms);
}

static void trace_frame(const struct real_world *w, uint32_t from, uint32_t to,
                        const struct frame *frame)
{
    static const char *const names[] = { [FRAME_FORWARD] = "forward",
                                         [FRAME_FORWARD_REPLY] = "forward-reply",
                                         [FRAME_READ_INDEX] = "read-index",
                                         [FRAME_READ_INDEX_REPLY] = "read-index-reply",
                                         [FRAME_INFO] = "info",
                                         [FRAME_INFO_REPLY] = "info-reply",
                                         [FRAME_DIGEST] = "digest",
                                         [FRAME_DIGEST_REPLY] = "digest-reply",
                                         [FRAME_REPORT] = "report",
                                         [FRAME_REPORT_REPLY] = "report-reply",
                                         [FRAME_SNAPSHOT_OPEN] = "snapshot-open",
                                         [FRAME_SNAPSHOT_OPEN_REPLY] = "snapshot-open-reply",
                                         [FRAME_SNAPSHOT_READ] = "snapshot-read",
                                         [FRAME_SNAPSHOT_CHUNK] = "snapshot-part",
                                         [FRAME_CHANGE] = "change",
                                         [FRAME_CHANGE_REPLY] = "change-reply",
                                         [FRAME_TURN] = "turn" };
    const struct raft_msg *msg = &frame->raft.msg;
    (void)w;
    if (frame->type != FRAME_RAFT)
        TRACE("            n%u -> n%u %s request=%" PRIu64, from + 1, to + 1, names[frame->type],
              frame->request);
    else if (msg->type == RAFT_APPEND)
        TRACE("            n%u -> n%u append term=%" PRIu64 " prev=%" PRIu64
              " n=%u commit=%" PRIu64,
              from + 1, to + 1, msg->term, msg->append.prev, msg->append.n, msg->append.commit);
    else if (msg->type == RAFT_MARK)
        TRACE("            n%u -> n%u mark term=%" PRIu64 " index=%" PRIu64, from + 1, to + 1,
              msg->term, msg->mark.index);
    else if (msg->type == RAFT_APPEND_REPLY)
        TRACE("            n%u -> n%u append-reply term=%" PRIu64 " ok=%d match=%" PRIu64, from + 1,
              to + 1, msg->term, msg->append_reply.ok, msg->append_reply.match);
    else
        TRACE("            n%u -> n%u %s term=%" PRIu64, from + 1, to + 1,
              raft_msg_type_name(msg->type), msg->term);
}

void real_check_frame(struct real_world *w, uint32_t from, uint32_t to, const struct blob *frame)
{
    static struct frame_scratch scratch;
    struct frame decoded;
    struct slice rest = blob_slice(frame);
    MUST(frame_decode(&rest, &scratch, &decoded) == OK && rest.size == 0,
         "I15: n%u sends a damaged frame", from + 1);
    if (sim_trace_file != NULL)
        trace_frame(w, from, to, &decoded);
    bool is_fenced = w->node[from].node != NULL && w->node[from].node->modes.fenced;
    MUST(!is_fenced || decoded.type == FRAME_REPORT || decoded.type == FRAME_REPORT_REPLY,
         "I28: n%u is fenced, and sends more than reports", from + 1);
    MUST(decoded.type != FRAME_CHANGE || w->node[from].n_open_changes > 0,
         "I35: n%u asks for a change that no client of it is waiting for", from + 1);
    if (real_is_witness(w, to))
        real_witness_check_frame(w, w->node[from].node, &decoded);
    if (decoded.type == FRAME_REPORT)
        real_space_promised(from, decoded.report.space.charge_limit);
    if (decoded.type == FRAME_RAFT && w->node[from].node != NULL)
        check_message(w, &w->node[from], &decoded.raft.msg);
}

/* ---- clients */

void real_acked(struct real_world *w, raft_index index, uint64_t revision)
{
    if (revision > w->acked_revision)
        w->acked_revision = revision;
    MUST(index <= w->committed, "I7: entry %" PRIu64 " is acknowledged before it is committed",
         index);
    if (index <= w->acked_index)
        return;
    w->acked_index = index;
    w->acked[w->n_acked].at_us = w->now_us;
    w->acked[w->n_acked++].index = index;
}

/* A stale read holds all that was acknowledged before its staleness bound.  The clocks of the node
 * and of the leader count that time, in whole milliseconds. */
static void check_staleness(struct real_world *w, const struct real_op *op, raft_index applied)
{
    uint64_t bound_us = op->op.read.staleness_ms * 1050 + 3000;
    if (op->op.read.staleness_ms > w->now_us / 1050 || bound_us > w->now_us ||
        w->options.skewed_clocks)
        return;
    uint32_t i = w->n_acked;
    while (i > 0 && w->acked[i - 1].at_us >= w->now_us - bound_us)
        i--;
    MUST(i == 0 || applied >= w->acked[i - 1].index,
         "I8: n%u serves entry %" PRIu64 " as %" PRIu64 " ms old; entry %" PRIu64
         " was acknowledged %" PRIu64 " ms ago",
         op->node + 1, applied, op->op.read.staleness_ms, w->acked[i - 1].index,
         (w->now_us - w->acked[i - 1].at_us) / 1000);
}

/* I8, I11, directly: a read that starts after a write was acknowledged sees it. */
void real_check_read(struct real_world *w, const struct real_op *op)
{
    struct statemachine *sm = w->node[op->node].node->sm;
    raft_index applied = statemachine_readable_index(sm); /* a delete may be shown early */
    if (op->kind == REAL_GET_STALE) {
        w->coverage[REAL_READS_STALE]++;
        MUST(op->op.read.staleness_ms <= op->op.read.max_stale_ms,
             "a read is staler than it may be");
        check_staleness(w, op, applied);
        return;
    }
    w->coverage[op->kind == REAL_GET_LEASE ? REAL_READS_LEASE : REAL_READS_LINEARIZABLE]++;
    MUST(applied >= op->floor_index,
         "I8: n%u serves a %s read at entry %" PRIu64 " though %" PRIu64 " was acknowledged before",
         op->node + 1, op->kind == REAL_GET_LEASE ? "lease" : "linearizable", applied,
         op->floor_index);
    MUST(statemachine_revision(sm) >= op->floor_revision,
         "I11: n%u serves revision %" PRIu64 " after %" PRIu64, op->node + 1,
         statemachine_revision(sm), op->floor_revision);
}

/* I13: in the end all healthy nodes have the same state. */
void real_check_converged(struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n; i++) {
        struct real_node *m = &w->node[i];
        if (m->node == NULL || m->corrupted || !real_is_member(w, i) || real_is_witness(w, i))
            continue;
        MUST(m->applied == w->committed, "I13: n%u has applied %" PRIu64 " of %" PRIu64, i + 1,
             m->applied, w->committed);
    }
}
