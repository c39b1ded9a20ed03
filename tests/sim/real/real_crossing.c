/* real_crossing.c - tier 3: every change of the members and every reason to yield, crossed with
 * every fault of a member and every shape of cluster (I26).
 *
 * It uses the nodes and the invariants of tier 2, without random faults.  The seed selects one row
 * of each table; further seeds repeat the cases with other timing.  What must happen is computed
 * from the rows, so a new row needs no list of expected results. */
#include "tests/sim/real/real.h"
#include "tests/storage/memory_faults.h"

#include <node/health/member_health.h>
#include <node/shared/peers.h>
#include <node/space/space.h>

#include <inttypes.h>

#define COUNT(array) (sizeof(array) / sizeof(array)[0])
#define BIT(i) (1u << (i))

enum {
    PROMPT_MS = 4000,    /* for all that does not wait for a disk to count as stalled */
    STALL_MS = 12000,    /* by then it does */
    LARGE_BYTES = 40000, /* more than the small pages that may be in flight */
    RARE_MS = 30000,     /* between the writes of a quiet cluster */
    DEGRADED_MS = 200,   /* such a write is a symptom, but no stall */
    LEASE = 1,
    ALL_QUEUES = 7,
    SNAPSHOT_QUEUE = 4,
};

/* The voters come first, and node 0 leads.  A learner and a node that is no member follow. */
enum part { NOBODY, LEADER, VOTER, VICTIM, LEARNER, JOINER, PARTS };

struct shape {
    const char *name;
    uint32_t voters, victim;
    uint32_t witnesses; /* a set of nodes */
};

struct fault {
    const char *name;
    void (*inject)(uint32_t i);
    enum health verdict; /* that the leader must reach before the action */
};

struct action {
    const char *name;
    void (*run)(void);
    /* a request */
    enum member_change_type type;
    enum part removes, adds;
    bool force;
    /* a reason to yield */
    void (*inject)(uint32_t i);
    uint32_t write_bytes;
    bool needs_others; /* a majority without the leader */
    /* a fault that the action gives a healthy voter, the victim */
    bool harms_victim;
    uint32_t slow_ms; /* of each write */
};

static struct real_world *w;
static struct crossing {
    const struct shape *shape;
    const struct fault *fault;
    const struct action *action;
    uint32_t node[PARTS];
    uint32_t faulty, targets; /* sets of nodes; targets: of node 0's transfers */
    uint64_t free_bytes;      /* of a disk at the start */
    char name[160];
} the;

#define EXPECT(condition, what) MUST(condition, "I26: %s: expected that %s", the.name, what)

#define AWAIT(condition, ms, meanwhile, what)                                                      \
    for (uint64_t end_us = w->now_us + 1000 * (uint64_t)(ms); !(condition); meanwhile)             \
    EXPECT(w->now_us < end_us, what)

/* ---- time and requests */

static void step(void)
{
    real_run_event(w);
    const struct node *first = w->node[0].node;
    if (first != NULL && raft_transfer_target(first->raft) != 0)
        the.targets |= BIT(real_slot(w, raft_transfer_target(first->raft)));
    if (first != NULL && first->modes.stopping && node_stopped(first))
        real_crash(w, 0, 0, 0);
}

static void pass(uint32_t ms)
{
    for (uint64_t end_us = w->now_us + 1000 * ms; w->now_us < end_us;)
        step();
}

static void on_done(struct op *op)
{
    op->user = op;
}

/* Asks a node (-1: there is no leader), and waits for the result. */
static enum err call_at(int i, struct op op, uint32_t timeout_ms)
{
    enum err err = ERR_NO_LEADER;
    if (i >= 0) {
        op.done = on_done;
        op.deadline_ms = real_local_ms(&w->node[i]) + timeout_ms;
        real_submit_op(w, (uint32_t)i, &op);
        AWAIT(op.user != NULL, timeout_ms + PROMPT_MS, step(), "a request is answered");
        err = op.err;
    }
    TRACE("%10" PRIu64 "  op of type %d: %s %s", w->now_us, (int)op.type, err_name(err),
          op.why != NULL ? op.why : "");
    op_clear(&op);
    pass(100);
    return err;
}

static enum err call(struct op op, uint32_t timeout_ms)
{
    return call_at(real_leader(w), op, timeout_ms);
}

static bool commits(int i, struct blob *command)
{
    return call_at(i, (struct op){ .type = OP_WRITE, .write.command = command }, 1000) == OK;
}

static bool put_at(int i, const char *key, uint32_t bytes)
{
    static const char value[LARGE_BYTES];
    struct kv_op kv = { .type = KV_SET, .key = slice_text(key), .value = { value, bytes } };
    return commits(i, command_encode_program(&kv, 1));
}

static bool put(const char *key, uint32_t bytes)
{
    return put_at(real_leader(w), key, bytes);
}

static enum err change(struct member_change request, uint32_t newcomer)
{
    memcpy(request.raft_addr, w->peers[newcomer].raft_addr, sizeof request.raft_addr);
    return call((struct op){ .type = OP_CHANGE, .change.request = &request }, PROMPT_MS);
}

static enum err transfer(raft_id to)
{
    return change((struct member_change){ .type = MEMBER_TRANSFER_LEADER, .id = to }, 0);
}

/* ---- sets of nodes */

static uint32_t set_of(enum part part)
{
    return part != NOBODY ? BIT(the.node[part]) : 0;
}

static raft_id id_of(enum part part)
{
    return part != NOBODY ? w->peers[the.node[part]].id : 0;
}

static uint32_t first_voters(void)
{
    return BIT(the.shape->voters) - 1;
}

/* 0 during an election or a change. */
static uint32_t voters(void)
{
    int leader = real_leader(w);
    uint32_t set = 0;
    for (uint32_t i = 0; i < w->options.n && real_members_settled(w); i++)
        set |= configs_is_voter(w->node[leader].node, w->peers[i].id) ? BIT(i) : 0;
    return set;
}

static bool has_majority_without(uint32_t set, uint32_t lost)
{
    return 2 * __builtin_popcount(set & ~lost) > __builtin_popcount(set);
}

/* The healthy nodes that could take over. */
static uint32_t successors(void)
{
    return first_voters() & ~the.faulty & ~set_of(LEADER) & ~the.shape->witnesses;
}

/* The victim can still lead, and no other voter can. */
static bool is_last_resort(void)
{
    return the.shape->witnesses != 0 && successors() == 0 && the.fault->verdict <= HEALTH_BEHIND;
}

static bool successor_leads(void)
{
    return real_leader(w) >= 0 && (successors() & BIT(real_leader(w)));
}

static enum health verdict_on(uint32_t i)
{
    int leader = real_leader(w);
    return leader >= 0 ? health_of(w->node[leader].node, w->peers[i].id) : HEALTH_COUNT;
}

static bool all_are_healthy(void)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if (real_is_member(w, i) && verdict_on(i) != HEALTH_OK)
            return false;
    return real_members_settled(w);
}

/* ---- faults, of the victim or the leader.  They last until recover(). */

static void hang(uint32_t i)
{
    w->node[i].held_queues = ALL_QUEUES;
}

static void crash(uint32_t i)
{
    real_crash(w, i, 0, 0);
}

static void exhaust(uint32_t i)
{
    struct memory_disk *disk = w->node[i].disk;
    disk->free_bytes = 0;
    disk->state_file.allocated_bytes = disk->state_bytes;
    space_sample_now(w->node[i].node);
}

/* Committed entries still fit into the disk's reserve. */
static void fill(uint32_t i)
{
    exhaust(i);
    w->node[i].disk->free_bytes = DISK_RESERVE_BYTES;
    space_sample_now(w->node[i].node);
}

static void damage(uint32_t i)
{
    struct real_node *m = &w->node[i];
    crash(i);
    EXPECT(memory_disk_corrupt_state(m->disk, TABLE_KEYS, slice_text("first"), 0), "a bit flips");
    m->corrupted = m->repairable = m->must_check = true;
    m->held_queues = SNAPSHOT_QUEUE;
    real_restart(w, i);
}

/* It answers heartbeats again, but its snapshot does not arrive. */
static void leave_behind(uint32_t i)
{
    w->node[i].held_queues = SNAPSHOT_QUEUE;
    w->cut[0][i] = true;
    AWAIT(w->node[0].disk->log.base > w->node[i].disk->log.last, STALL_MS, put("k", 1),
          "the leader drops entries");
    w->cut[0][i] = false;
}

static void stop(uint32_t i)
{
    node_stop(w->node[i].node, PROMPT_MS);
}

/* A memory disk has no file to rewrite, so this only suspends the flushes. */
static void defragment(uint32_t i)
{
    w->node[i].node->modes.rewriting = true;
    w->node[i].node->config.write_buffer_bytes = 2000;
}

static void skew_clock(uint32_t i)
{
    w->node[i].wall_skew_ms = 5000;
}

/* The victim has the highest priority, and this node the lowest. */
static void prefer_others(uint32_t i)
{
    for (uint32_t k = 0; k < w->options.n; k++) {
        w->node[k].priority = k == i ? 0 : k == the.node[VICTIM] ? 2 : 1;
        struct node *node = w->node[k].node;
        if (node == NULL)
            continue;
        node->config.leader_priority = w->node[k].priority;
        node->chosen_leader_term = 0; /* by the transfer in form_cluster() */
        for (uint32_t p = 0; p < node->n_peers; p++)
            node->peers[p].chosen_leader_term = 0;
    }
}

static void recover(uint32_t i)
{
    struct real_node *m = &w->node[i];
    w->cut[0][i] = w->cut[i][0] = false;
    m->held_queues = 0;
    m->slow_us = 0;
    m->paused = false;
    m->wall_skew_ms = 0;
    m->disk->free_bytes = the.free_bytes;
    if (m->node != NULL) {
        m->node->modes.rewriting = false;
        m->node->config.write_buffer_bytes = w->options.write_buffer_bytes;
    }
    real_restart(w, i);
    real_turn(w, i);
}

/* ---- actions, and what must follow */

static void must_write(void)
{
    AWAIT(put("k", 1), PROMPT_MS, step(), "writes continue");
    EXPECT(put("k", 1), "the next write succeeds at once");
}

static void must_stay_and_serve(void)
{
    for (uint64_t end_us = w->now_us + 1000 * STALL_MS; w->now_us < end_us; pass(500)) {
        EXPECT(call((struct op){ .type = OP_BARRIER }, 200) == OK, "reads continue");
        EXPECT(call((struct op){ .type = OP_KEEPALIVE, .keepalive.lease = LEASE }, 200) == OK,
               "keepalives continue");
        EXPECT(real_leader(w) == 0, "the leader stays");
    }
}

static void must_not_yield(void)
{
    put("k", 1);
    must_stay_and_serve();
    EXPECT(the.targets == 0, "no transfer begins");
}

/* A change is made if and only if healthy nodes are a majority afterwards.  Only force is certain
 * to give a faulty learner the vote. */
static void change_members(void)
{
    const struct action *a = the.action;
    uint32_t wanted = (first_voters() & ~set_of(a->removes)) | set_of(a->adds);
    enum err err =
        change((struct member_change){ .type = a->type,
                                       .id = id_of(a->removes != NOBODY ? a->removes : a->adds),
                                       .new_id = a->type == MEMBER_REPLACE ? id_of(a->adds) : 0,
                                       .force = a->force },
               the.node[a->adds]);
    if (a->removes != NOBODY && id_of(a->removes) == id_of(a->adds)) {
        EXPECT(err == ERR_BAD_REQUEST, "a member cannot replace itself");
    } else if (!has_majority_without(wanted, the.faulty)) {
        EXPECT(err == ERR_QUORUM_AT_RISK && voters() == first_voters(), "the change is refused");
    } else if (a->force || !(set_of(a->adds) & the.faulty)) {
        AWAIT(voters() == wanted, PROMPT_MS, step(), "the change is made");
    }
    must_write();
}

static void transfer_to_any(void)
{
    if (transfer(0) == ERR_TIMEOUT) /* no report shows a disk that hangs while it is idle */
        transfer(0);
    EXPECT(successors() == 0 || successor_leads(), "a healthy voter takes over");
    must_write();
}

static void transfer_to_victim(void)
{
    enum err err = transfer(id_of(VICTIM));
    if (the.fault->verdict > HEALTH_FULL)
        EXPECT(err != OK && the.targets == 0, "the transfer is refused");
    the.targets = 0;
    must_write();
}

static void give_reason(void)
{
    const struct action *a = the.action;
    a->inject(0);
    real_turn(w, 0);
    uint32_t lost = the.faulty | (a->needs_others ? set_of(LEADER) : 0);
    if (successors() != 0 && has_majority_without(first_voters(), lost)) {
        AWAIT(successor_leads(), PROMPT_MS, put("k", a->write_bytes), "a healthy voter takes over");
        EXPECT(the.targets != 0, "the leader hands over");
        must_write();
    } else if (a->inject == hang &&
               (the.fault->inject == hang || the.fault->verdict >= HEALTH_HUNG)) {
        must_not_yield();
    } else { /* only recovery is certain */
        put("k", a->write_bytes);
        pass(PROMPT_MS);
    }
}

static void hang_all(void)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        hang(i);
    if (is_last_resort() && the.fault->verdict == HEALTH_BEHIND)
        must_stay_and_serve(); /* it and the witness have no write that could show the hang */
    else
        must_not_yield();
}

/* The others have stored the last entry and look healthy.  Each that is asked to campaign falls
 * silent, because it cannot store its new term. */
static void hang_leader_then_all(void)
{
    hang(0);
    put("k", 1);
    for (uint32_t i = 1; i < w->options.n; i++)
        hang(i);
    must_stay_and_serve();
    the.targets = 0;
}

/* ---- slow disks and preferred leaders */

/* The leader hangs, and so many others are down that the election needs the victim's slow disk. */
static void fail_over(bool is_measured)
{
    uint32_t lost = set_of(LEADER), slow_ms = the.action->slow_ms;
    for (uint32_t i = the.shape->voters - 1; has_majority_without(first_voters(), lost | BIT(i));
         i--) {
        crash(i);
        lost |= BIT(i);
    }
    w->node[the.node[VICTIM]].slow_us = 1000 * slow_ms;
    if (is_measured)
        put("k", 1);
    pass(is_measured && (set_of(VICTIM) & the.shape->witnesses) ? RAFT_MARK_SAVE_MS + PROMPT_MS
                                                                : PROMPT_MS);
    raft_term term = w->node[0].node->term;
    uint64_t since_us = w->now_us;
    w->node[0].paused = true;
    AWAIT(real_leader(w) > 0, STALL_MS, step(), "another voter is elected");
    EXPECT(!is_measured || raft_commit_timeout(w->node[real_leader(w)].node->raft) > 2 * slow_ms,
           "the timeouts cover the slow disk");
    struct kv_op kv = { .type = KV_SET, .key = slice_text("k") };
    EXPECT(call((struct op){ .type = OP_WRITE, .write.command = command_encode_program(&kv, 1) },
                STALL_MS) == OK,
           "writes resume");
    bool has_rivals = __builtin_popcount(first_voters() & ~lost & ~the.shape->witnesses) > 1;
    uint64_t terms = w->node[real_leader(w)].node->term - term;
    EXPECT(terms <= 1u + has_rivals, "only a rival costs a second term");
    EXPECT(w->now_us - since_us < 1000 * terms * (4 * w->options.election_max_ms + 4 * slow_ms),
           "the failover waits for nothing but the slow disk");
}

static void fail_over_measured(void)
{
    fail_over(true);
}

static void fail_over_by_surprise(void)
{
    fail_over(false);
}

static void slow_down(uint32_t i)
{
    w->node[i].slow_us = 1000 * the.action->slow_ms;
}

/* Small writes still fit. */
static void nearly_fill(uint32_t i)
{
    const struct space_sample *sample = space_last_sample(w->node[i].node);
    for (fill(i); sample->report.free_bytes < sample->granule_bytes;
         space_sample_now(w->node[i].node))
        w->node[i].disk->free_bytes += LARGE_BYTES / 10;
    w->node[i].disk->free_bytes += LARGE_BYTES / 4;
}

/* The victim has the highest priority, and a fault that only writes show. */
static void harm_preferred_leader(void)
{
    const struct action *a = the.action;
    int victim = (int)the.node[VICTIM];
    prefer_others(0);
    AWAIT(real_leader(w) == victim, 2 * STALL_MS, pass(100), "the preferred node takes over");
    pass(PROMPT_MS);
    a->inject(the.node[VICTIM]);
    AWAIT(real_leader(w) >= 0 && real_leader(w) != victim, STALL_MS, put("k", a->write_bytes),
          "the preferred node yields");
    pass(PROMPT_MS);             /* priority 0 hands over once more */
    a->inject(the.node[VICTIM]); /* the large write has used up the rest of its space */
    const struct node *successor = w->node[real_leader(w)].node;
    raft_term term = successor->term;
    for (int i = 0; i < 2; i++) {
        pass(RARE_MS);
        EXPECT(successor->term == term, "it does not take over while the fault lasts");
        put("k", 1);
    }
    recover(the.node[VICTIM]);
    AWAIT(real_leader(w) == victim, RARE_MS, pass(100),
          "it takes over again without a client's write");
}

/* ---- the cases */

static const struct shape SHAPES[] = {
    { "one of 3 voters", 3, 1, 0 },
    { "one of 5 voters", 5, 1, 0 },
    { "the learner of 1 voter", 1, 1, 0 },
    { "the learner of 2 voters", 2, 2, 0 },
    { "one of 2 voters with a witness", 3, 1, BIT(2) },
    { "one of 4 voters with a witness", 5, 1, BIT(2) },
    { "the witness of 2 voters", 3, 1, BIT(1) },
};

static const struct fault FAULTS[] = {
    { "healthy", NULL, HEALTH_OK },
    { "hung while idle", hang, HEALTH_OK },
    { "hung", hang, HEALTH_HUNG },
    { "full", fill, HEALTH_FULL },
    { "out of space", exhaust, HEALTH_NO_SPACE },
    { "damaged", damage, HEALTH_DAMAGED },
    { "far behind", leave_behind, HEALTH_BEHIND },
    { "down", crash, HEALTH_DOWN },
};

static const struct action ACTIONS[] = {
    { "remove a voter", change_members, MEMBER_REMOVE, .removes = VOTER },
    { "remove the leader", change_members, MEMBER_REMOVE, .removes = LEADER },
    { "remove it", change_members, MEMBER_REMOVE, .removes = VICTIM },
    { "add a node", change_members, MEMBER_ADD, .adds = JOINER },
    { "promote", change_members, MEMBER_PROMOTE, .adds = LEARNER },
    { "promote by force", change_members, MEMBER_PROMOTE, .adds = LEARNER, .force = true },
    { "a new node replaces a voter", change_members, MEMBER_REPLACE, VOTER, .adds = JOINER },
    { "a new node replaces the leader", change_members, MEMBER_REPLACE, LEADER, .adds = JOINER },
    { "a new node replaces it", change_members, MEMBER_REPLACE, VICTIM, .adds = JOINER },
    { "the learner replaces a voter", change_members, MEMBER_REPLACE, VOTER, .adds = LEARNER },
    { "the learner replaces the leader", change_members, MEMBER_REPLACE, LEADER, .adds = LEARNER },
    { "the learner replaces it", change_members, MEMBER_REPLACE, VICTIM, .adds = LEARNER },
    { "transfer to any", .run = transfer_to_any },
    { "transfer to it", .run = transfer_to_victim },
    { "the leader stops", give_reason, .inject = stop, .needs_others = true },
    { "the leader hangs", give_reason, .inject = hang, .needs_others = true },
    { "the leader is out of space", give_reason, .inject = exhaust, .needs_others = true },
    { "the leader is full", give_reason, .inject = fill, LARGE_BYTES, .needs_others = true },
    { "the leader defragments", give_reason, .inject = defragment, .write_bytes = 1000 },
    { "the leader is degraded", give_reason, .inject = skew_clock, .needs_others = true },
    { "the others have priority", give_reason, .inject = prefer_others },
    { "all disks hang", .run = hang_all },
    { "all disks hang, the leader's first", .run = hang_leader_then_all },
    { "it is slow, and the leader hangs", fail_over_measured, .harms_victim = true,
      .slow_ms = 700 },
    { "it turns slow, and the leader hangs", fail_over_by_surprise, .harms_victim = true,
      .slow_ms = 450 },
    { "it is preferred, and stalls", harm_preferred_leader, .inject = slow_down,
      .harms_victim = true, .slow_ms = 2400 },
    { "it is preferred, and degraded", harm_preferred_leader, .inject = slow_down,
      .harms_victim = true, .slow_ms = DEGRADED_MS },
    { "it is preferred, and nearly full", harm_preferred_leader, .inject = nearly_fill, LARGE_BYTES,
      .harms_victim = true },
};

const uint32_t real_crossing_cases = COUNT(SHAPES) * COUNT(FAULTS) * COUNT(ACTIONS);

static void select_case(uint64_t number)
{
    const struct shape *shape = &SHAPES[number / COUNT(FAULTS) / COUNT(ACTIONS) % COUNT(SHAPES)];
    the = (struct crossing){ .shape = shape,
                             .fault = &FAULTS[number % COUNT(FAULTS)],
                             .action = &ACTIONS[number / COUNT(FAULTS) % COUNT(ACTIONS)],
                             .node = { [VOTER] = shape->voters - 1,
                                       [VICTIM] = shape->victim,
                                       [LEARNER] = shape->voters,
                                       [JOINER] = shape->voters + 1 } };
    snprintf(the.name, sizeof the.name, "%s is %s, %s", shape->name, the.fault->name,
             the.action->name);
    TRACE("%s", the.name);
}

/* A witness has no state, and writes nothing by which a hung disk could show.  Stalls take long, so
 * they are crossed with few faults. */
static bool is_possible(void)
{
    if (the.action->slow_ms == DEGRADED_MS && the.shape->witnesses != 0 && the.shape->voters == 3)
        return false;             /* no majority has faster disks to compare with */
    if (the.action->harms_victim) /* a witness cannot be preferred */
        return the.fault->inject == NULL && (set_of(VICTIM) & first_voters()) &&
               (the.action->inject == NULL || !(set_of(VICTIM) & the.shape->witnesses));
    return !(set_of(VICTIM) & the.shape->witnesses) || the.fault->verdict == HEALTH_OK ||
           the.fault->verdict == HEALTH_DOWN;
}

static void start_nodes(void)
{
    w->options = (struct real_options){
        .n = the.shape->voters + 2,
        .first = the.shape->voters,
        .witnesses = the.shape->witnesses,
        .churn = 1, /* the invariants must expect changes */
        .election_min_ms = 200,
        .election_max_ms = 400,
        .heartbeat_ms = 60,
        .timeouts = 1,
        .pre_vote = true,
        .check_quorum = true,
        .batch_entries = 64,
        .flush_ms = 100,
        .write_buffer_bytes = 1 << 20,
        .history_bytes = 1 << 20,
        .log_keep = 2,
        .snapshot_chunk = 16 * 1024,
        .state_page_bytes = 32,
        .degraded_after_ms =
            the.action->inject == skew_clock || the.action->slow_ms == DEGRADED_MS ? 2000 : 0,
    };
    w->healed = true;
    w->machine = machine_draw(w->seed, true);
    for (uint32_t i = 0; i < w->options.n; i++)
        w->node[i].clock = (struct sim_clock){ w->now_us, 100 * w->now_us, 1000 };
    real_space_begin(w);
    real_store_begin(w);
    real_nodes_start(w);
    the.free_bytes = w->node[0].disk->free_bytes;
}

static void form_cluster(void)
{
    struct member_change add = { .type = MEMBER_ADD, .id = id_of(LEARNER), .stay_learner = true };
    struct lease_info lease = { .id = LEASE, .ttl_ms = 600 * 1000 };
    AWAIT(put("first", 1), PROMPT_MS, step(), "the cluster starts");
    EXPECT(transfer(id_of(LEADER)) == OK, "the first node leads");
    if (the.action->adds == LEARNER || id_of(VICTIM) == id_of(LEARNER))
        EXPECT(change(add, the.node[LEARNER]) == OK, "a learner is added");
    if (!the.action->harms_victim) { /* with a lease, the cluster is never idle for long */
        EXPECT(commits(0, command_encode_lease(&lease)), "a lease is granted");
        EXPECT(call((struct op){ .type = OP_KEEPALIVE, .keepalive.lease = LEASE }, PROMPT_MS) == OK,
               "it is renewed"); /* the first keepalive in a term needs the log */
    }
    pass(1200); /* all have reported and flushed */
    EXPECT(all_are_healthy(), "all members start healthy");
}

void real_crossing_run(uint64_t seed, uint64_t *coverage)
{
    w = real_world();
    select_case(seed - 1);
    if (!is_possible())
        return;
    real_begin(w, seed, coverage);
    start_nodes();
    form_cluster();
    if (the.fault->inject != NULL) {
        the.faulty = set_of(VICTIM);
        the.fault->inject(the.node[VICTIM]);
    }
    AWAIT(verdict_on(the.node[VICTIM]) == the.fault->verdict, STALL_MS, (put("k", 1), pass(400)),
          "the leader sees the fault");
    TRACE("%10" PRIu64 "  %s", w->now_us, the.action->name);
    the.action->run();
    EXPECT(the.fault->verdict == HEALTH_OK || is_last_resort() || !(the.targets & the.faulty),
           "the leader prefers a healthy successor");
    TRACE("%10" PRIu64 "  healed", w->now_us);
    for (uint32_t i = 0; i < w->options.n; i++)
        recover(i);
    AWAIT(all_are_healthy(), 3 * STALL_MS, pass(100), "all members recover");
    AWAIT(put("k", 1), PROMPT_MS, step(), "writes resume");
    real_end(w);
}
