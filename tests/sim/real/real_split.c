/* real_split.c - tier 2: at the end of a run, a second cluster is recovered or restored from one
 * member's disk, and answers in that member's place (I28).
 *
 * The second cluster is one real node, outside the world's oracle, which knows only one history. */
#include "tests/sim/real/real.h"
#include "tests/storage/memory_faults.h"

#include <base/arithmetic.h>
#include <base/error_text.h>
#include <node/log/log_writer.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <storage/memory_stores.h>
#include <storage/value_checksum.h>
#include <wire/cluster_version.h>

#include <inttypes.h>

enum scene {
    SCENE_LOST,
    SCENE_SUDDEN,
    SCENE_PARTITION,
    SCENE_IN_PLACE,
    SCENE_ELSEWHERE,
    SCENE_RELAYED,
    SCENE_OLDER,
    SCENE_UNRELATED,
    SCENES,
    SCENE_LIE
};

#define FOUNDED_MS UINT64_C(1800000000000)

static struct second {
    struct network network;
    enum scene scene;
    uint32_t slot;
    uint32_t deceived; /* SCENE_LIE: the member that is cut off from all but the second cluster */
    uint64_t now_ms;
    struct memory_disk *disk;
    struct node *node; /* NULL: down */
    struct member_view {
        bool abstains; /* it has met the second cluster, and had no leader since its start */
        raft_term term;
        raft_id vote;
    } old[SIM_NODES_MAX];
} second;

/* ---- the second cluster's node */

static uint64_t now_ms(void *arg)
{
    (void)arg;
    return second.now_ms;
}

static uint64_t now_us(void *arg)
{
    return 1000 * now_ms(arg);
}

static uint64_t wall_ms(void *arg)
{
    return FOUNDED_MS + now_ms(arg);
}

static void wake(void *arg)
{
    (void)arg;
}

static void drop(struct network *network, raft_id to, enum lane lane, struct blob *frame)
{
    (void)network, (void)to, (void)lane;
    blob_unref(frame);
}

static void copy_state(struct memory_disk *from, bool with_members)
{
    static const char *const membership[] = { "configuration", "initial_configuration", "removed" };
    struct slice content;
    for (enum state_table table = 0; table < STATE_TABLES; table++)
        for (struct memory_row *row = memory_table_first(&from->tables[table]); row != NULL;
             row = memory_table_next(row))
            if (value_load(table, row->key, slice_of(row->stored, row->stored_size), &content) ==
                OK)
                memory_table_set(second.disk, table, row->key, content);
    for (size_t i = 0; !with_members && i < sizeof membership / sizeof membership[0]; i++)
        memory_table_delete(second.disk, TABLE_META, slice_text(membership[i]));
    memory_adopt_state(second.disk);
}

static void append(enum raft_kind kind, struct blob *payload)
{
    struct memory_disk *disk = second.disk;
    const struct record record = { .index = disk->log.last + 1,
                                   .term = disk->term,
                                   .kind = kind,
                                   .time_ms = FOUNDED_MS,
                                   .payload = blob_slice(payload) };
    struct blob *bytes = record_encode(&record);
    memory_log_append(&disk->log, record.index, blob_slice(bytes));
    blob_unref(bytes);
    blob_unref(payload);
}

/* As data_directory_recover: the state, the log, and a configuration of only this node. */
static void recover(struct memory_disk *from)
{
    struct memory_disk *disk = second.disk;
    struct configuration alone = { .members = { .n = 1, .version = cluster_version_supported() } };
    copy_state(from, true);
    memory_log_move_base(&disk->log, from->log.base, from->log.base_term);
    for (raft_index i = from->log.first; i <= from->log.last; i++)
        memory_log_append(&disk->log, i, blob_slice(memory_log_at(&from->log, i)));
    disk->term = from->term + 1;
    alone.members.at[0] =
        (struct raft_member){ .id = disk->identity.id,
                              .incarnation = raft_incarnation_of(disk->identity.incarnation),
                              .voter = true };
    memcpy(alone.raft_addr[0], disk->identity.raft_addr, sizeof alone.raft_addr[0]);
    append(RAFT_MEMBERS, configuration_encode(&alone));
    disk->identity.recovered_at = disk->log.last;
}

/* As data_directory_restore: the state without its members, and an empty log. */
static void restore(struct memory_disk *from, struct raft_position flushed)
{
    copy_state(from, false);
    memory_log_move_base(&second.disk->log, flushed.index, flushed.term);
    second.disk->term = flushed.term;
}

static void start_second(struct real_world *w)
{
    static const struct storage_options storage = { .wake = wake };
    static struct node_config config;
    static struct network_ops ops;
    const struct node_host host = {
        .now_ms = now_ms, .now_us = now_us, .wall_ms = wall_ms, .wake = wake
    };
    struct error_text message;
    ops = *w->node[0].network.ops;
    ops.send = drop;
    second.network.ops = &ops;
    config = (struct node_config){ .identity = second.disk->identity,
                                   .n_members = 1,
                                   .bootstraps = true,
                                   .election_min_ms = 100,
                                   .election_max_ms = 200,
                                   .heartbeat_ms = 20,
                                   .batch_entries = 64,
                                   .flush_ms = 1000,
                                   .write_buffer_bytes = 1 << 20,
                                   .log_keep = UINT64_MAX,
                                   .history_bytes = UINT64_MAX,
                                   .seed = w->seed };
    strcpy(config.http_addr, "second.sim:8000");
    config.members[0].id = config.identity.id;
    memcpy(config.members[0].raft_addr, config.identity.raft_addr,
           sizeof config.members[0].raft_addr);
    MUST(node_new(&config, &host, log_memory_open(second.disk, &storage),
                  state_memory_open(second.disk, &storage), NULL, &second.network, &second.node,
                  &message) == OK,
         "I28: the second cluster does not start: %s", message.text);
    for (int i = 0; second.node->role != RAFT_LEADER || node_is_catching_up(second.node); i++) {
        MUST(i < 10000, "I28: the second cluster does not serve");
        second.now_ms += 5;
        node_on_storage(second.node);
        node_run(second.node);
    }
}

/* Takes the member in `second.slot` down, and runs a new cluster with its data in its place. */
static void found_second(struct real_world *w, struct lineage lineage)
{
    struct real_node *m = &w->node[second.slot];
    struct identity identity = m->identity;
    struct raft_position flushed = { statemachine_durable_index(m->node->sm), 0 };
    flushed.term = raft_term_at(m->node->raft, flushed.index);
    bool has_backup = flushed.term != 0 && !statemachine_is_flushing(m->node->sm) &&
                      !real_has_unfinished_entry(m->disk);
    bool restores = has_backup && sim_below(&w->random, 2) == 0;
    real_crash(w, second.slot, 0, 0);
    TRACE("%10" PRIu64 "  scene %d: n%u is %s", w->now_us, (int)second.scene, second.slot + 1,
          restores ? "restored" : "recovered");
    identity.cluster = sim_draw(&w->random) | 1;
    identity.id = restores ? identity.id : sim_draw(&w->random) | 1;
    identity.lineage = lineage;
    if (second.scene == SCENE_ELSEWHERE || second.scene == SCENE_RELAYED)
        strcpy(identity.raft_addr, "drill.sim:9100");
    second.disk = memory_disk_new(&identity);
    if (restores)
        restore(m->disk, flushed);
    else
        recover(m->disk);
    w->coverage[restores ? REAL_RESTORES : REAL_RECOVERIES]++;
    start_second(w);
}

static void stop_second(void)
{
    if (second.disk != NULL)
        memory_disk_crash(second.disk, 0, 0);
    node_free(second.node);
    memory_disk_free(second.disk);
    second.disk = NULL;
    second.node = NULL;
}

/* ---- what the old members see and do */

void real_split_begin(void)
{
    second = (struct second){ .scene = SCENES };
}

bool real_split_answers(struct real_world *w, const struct real_packet *packet)
{
    struct envelope envelope;
    const char *error;
    struct refusal refusal;
    if (second.node == NULL || packet->to != second.slot || w->cut[packet->from][packet->to])
        return false;
    const struct node *sender = w->node[packet->from].node;
    struct network_events events = node_network_events(second.node);
    MUST(envelope_decode(blob_slice(packet->body), &envelope, &error) == OK, "a bad envelope: %s",
         error);
    envelope.raft_addr = w->peers[packet->from].raft_addr;
    MUST(events.on_body(events.arg, &envelope, packet->body, slice_of("", 0), &refusal) ==
             VERDICT_REFUSED,
         "I28: the second cluster accepts n%u", packet->from + 1);
    if (sender == NULL)
        return true;
    struct member_view *view = &second.old[packet->from];
    if (second.scene == SCENE_LOST && !view->abstains)
        *view = (struct member_view){ true, sender->term, sender->vote };
    real_refusal(w, packet->from, w->peers[second.slot].id, &refusal);
    return true;
}

void real_split_fenced(struct real_node *m, const char *raft_addr)
{
    MUST(second.scene <= SCENE_PARTITION ||
             (second.scene == SCENE_LIE && m->self == second.deceived),
         "I28: n%u is fenced for a cluster at %s that has not replaced its own", m->self + 1,
         raft_addr);
}

static bool is_old_member(uint32_t members, uint32_t i)
{
    return (members >> i & 1) && i != second.slot;
}

/* A lost cluster elects no leader, and a member that has met the second cluster casts no vote. */
static void pass_lost(struct real_world *w, uint64_t us)
{
    raft_term led = w->led;
    sim_heap_add(&w->heap, w->now_us + us, REAL_FAULT, 0, 0, 0); /* all nodes may be down */
    for (uint64_t end = w->now_us + us; w->now_us < end;) {
        real_run_event(w);
        MUST(w->led == led, "I28: the old cluster elects a leader after it has met the second one");
        for (uint32_t i = 0; i < w->options.n; i++) {
            const struct node *node = w->node[i].node;
            struct member_view *view = &second.old[i];
            view->abstains &= node != NULL;
            MUST(!view->abstains || node->vote == 0 ||
                     (node->term == view->term && node->vote == view->vote),
                 "I28: n%u votes after it has met the second cluster", i + 1);
        }
    }
}

static void pass(struct real_world *w, uint64_t us)
{
    sim_heap_add(&w->heap, w->now_us + us, REAL_FAULT, 0, 0, 0);
    for (uint64_t end = w->now_us + us; w->now_us < end;)
        real_run_event(w);
}

/* ---- the scenes */

static void crash_all(struct real_world *w)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        real_crash(w, i, 0, 0);
    pass(w, 2000000); /* their last messages arrive nowhere */
}

static void restart_all(struct real_world *w, uint32_t members)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if (members >> i & 1)
            real_restart(w, i);
}

/* The old members return in any order. */
static void play_lost(struct real_world *w, uint32_t members, uint64_t stop_us)
{
    crash_all(w);
    for (uint32_t round = 0; round < 2 * w->options.n; round++) {
        uint32_t i = sim_below(&w->random, w->options.n);
        if (is_old_member(members, i) && real_is_up(w, i))
            real_crash(w, i, 0, 0);
        else if (is_old_member(members, i))
            real_restart(w, i);
        pass_lost(w, sim_swarm(&w->random, 1000000));
    }
    restart_all(w, members & ~(1u << second.slot));
    pass_lost(w, stop_us);
}

/* All links are cut, and the one to the second cluster heals last. */
static void play_partition(struct real_world *w, uint64_t stop_us)
{
    memset(w->cut, true, sizeof w->cut);
    pass(w, stop_us);
    for (uint32_t i = 0; i < w->options.n; i++)
        for (uint32_t k = 0; k < w->options.n; k++)
            w->cut[i][k] = k == second.slot;
    pass(w, sim_below(&w->random, 500000));
    memset(w->cut, 0, sizeof w->cut);
    pass(w, 2 * stop_us);
}

/* The second cluster answers while the members still believe in the leader that they have lost. */
static void play_sudden(struct real_world *w, uint64_t stop_us)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        for (uint32_t k = 0; k < w->options.n; k++)
            w->cut[i][k] = k != second.slot;
    pass(w, 2 * stop_us);
    memset(w->cut, 0, sizeof w->cut);
}

static bool is_fenced(const struct real_world *w, uint32_t i)
{
    return real_is_up(w, i) && w->node[i].node->modes.fenced;
}

/* The second cluster is down.  The fences must outlast that, and a restart.  Then either the
 * operator ends them, or the member that the second cluster had replaced returns. */
static void end_fences(struct real_world *w, uint32_t members, uint64_t stop_us)
{
    pass(w, stop_us);
    for (uint32_t i = 0; i < w->options.n; i++) {
        if (!is_old_member(members, i))
            continue;
        MUST(is_fenced(w, i), "I28: n%u is not fenced for the second cluster", i + 1);
        real_crash(w, i, 0, 0);
        real_restart(w, i);
        MUST(is_fenced(w, i), "I28: n%u forgets that it is fenced", i + 1);
    }
    if (sim_below(&w->random, 2) == 0) {
        real_restart(w, second.slot);
        pass(w, stop_us);
        for (uint32_t i = 0; i < w->options.n; i++)
            MUST(!is_fenced(w, i), "I28: n%u stays fenced although the replaced member is back",
                 i + 1);
        return;
    }
    crash_all(w);
    for (uint32_t i = 0; i < w->options.n; i++)
        if (is_old_member(members, i))
            memory_meta_put(w->node[i].disk, &(struct meta_put){ .key = SUPERSEDED_ROW });
}

/* One voter hears only the second cluster for a while, and is fenced.  The others are a majority
 * without it, so it must return by itself when it hears them again. */
static void play_lie(struct real_world *w, uint32_t members, uint64_t stop_us)
{
    uint32_t deceived;
    do
        deceived = sim_below(&w->random, w->options.n);
    while (!is_old_member(members, deceived) || (int)deceived == real_leader(w) ||
           !configs_is_voter(w->node[deceived].node, w->peers[deceived].id));
    second.deceived = deceived;
    for (uint32_t i = 0; i < w->options.n; i++) {
        w->cut[i][second.slot] = i != deceived;
        w->cut[i][deceived] = w->cut[deceived][i] = i != second.slot && i != deceived;
    }
    pass(w, 2 * stop_us);
    MUST(is_fenced(w, deceived), "I28: n%u is not fenced for the second cluster", deceived + 1);
    for (uint32_t i = 0; i < w->options.n; i++)
        w->cut[i][deceived] = w->cut[deceived][i] = false;
    pass(w, 2 * stop_us);
    MUST(!is_fenced(w, deceived), "I28: n%u stays fenced although a majority serves", deceived + 1);
    memset(w->cut, 0, sizeof w->cut);
}

/* A follower is recovered by mistake.  The others serve through an election and a restart. */
static void play_in_place(struct real_world *w, uint32_t members, uint64_t stop_us,
                          void (*must_write)(struct real_world *))
{
    struct node_status status;
    pass(w, stop_us);
    must_write(w);
    int leader = real_leader(w);
    node_status(w->node[leader].node, &status);
    MUST(status.split, "I28: the leader raises no alarm for the second cluster");
    for (uint32_t i = 0; i < w->options.n; i++)
        w->cut[leader][i] = i != second.slot;
    while (w->node[leader].node->role == RAFT_LEADER)
        real_run_event(w);
    memset(w->cut, 0, sizeof w->cut);
    must_write(w);
    uint32_t follower = sim_below(&w->random, w->options.n);
    /* A restarted member abstains for a while, so it could spoil the return of a preferred leader.
     */
    if (is_old_member(members, follower) && (int)follower != real_leader(w) &&
        !real_has_preference(w)) {
        real_crash(w, follower, 0, 0);
        real_restart(w, follower);
    }
    pass(w, stop_us);
}

/* Even a member that is alone for a long time ignores the second cluster. */
static void play_ignored(struct real_world *w, uint32_t members, uint64_t stop_us)
{
    uint32_t alone = 0;
    while (!is_old_member(members, alone))
        alone = sim_below(&w->random, w->options.n);
    crash_all(w);
    real_restart(w, alone);
    if (second.scene == SCENE_ELSEWHERE) /* as after a copy of its directory has run there */
        node_member_moved(w->node[alone].node, w->peers[second.slot].id, "drill.sim:9100");
    pass(w, stop_us);
}

/* All members, as bits, if there are three or more voters and each member runs; else 0. */
static uint32_t whole_cluster(const struct real_world *w, const struct node *leader)
{
    const struct raft_members *members = &configs_current(leader)->members;
    uint32_t bits = 0;
    for (uint32_t k = 0; k < members->n; k++) {
        uint32_t i = real_exists(w, members->at[k].id) ? real_slot(w, members->at[k].id) : 0;
        const struct real_node *m = &w->node[i];
        if (m->identity.id != members->at[k].id || m->node == NULL || m->corrupted || m->replaced ||
            configs_last_index(m->node) != configs_last_index(leader))
            return 0;
        bits |= 1u << i;
    }
    return configs_voters(configs_current(leader)) >= 3 &&
                   configs_data_voters(configs_current(leader)) >= 2
               ? bits
               : 0;
}

/* An idle disk's last write may have stalled.  Once the majority needs that member, the time for an
 * election grows to eight such writes.  Returns by how much that exceeds its minimum. */
static uint64_t election_growth_us(const struct real_world *w)
{
    uint64_t slowest_ms = 0;
    for (uint32_t i = 0; i < w->options.n; i++) {
        const struct node *node = w->node[i].node;
        if (node != NULL)
            slowest_ms = max_u64(slowest_ms, log_writer_latest_ms(node, node_now(node)));
    }
    return 1000 * saturating_sub(8 * slowest_ms, 2 * (uint64_t)RETRY_MIN_MS);
}

void real_split_play(struct real_world *w, void (*must_write)(struct real_world *))
{
    const struct real_options *o = &w->options;
    pass(w, 2500000); /* a witness gets the roster, and the leader has lasted */
    uint64_t growth_us = election_growth_us(w);
    if (growth_us > 0)
        pass(w, growth_us);
    int leader = real_leader(w);
    uint32_t members =
        leader >= 0 && real_members_settled(w) ? whole_cluster(w, w->node[leader].node) : 0;
    /* On the other machines an election may legitimately be overdue. */
    if (members == 0 || !o->pre_vote || !o->check_quorum || o->small_disks || o->timeouts > 1 ||
        machine_slowness(&w->machine) > 1 || w->machine.hiccups > 0)
        return;
    do
        second.slot = sim_below(&w->random, o->n);
    while ((int)second.slot == leader || real_is_witness(w, second.slot) ||
           !configs_is_voter(w->node[leader].node, w->peers[second.slot].id));
    second.scene =
        (enum scene)sim_below(&w->random, sim_below(&w->random, 2) == 0 ? SCENE_ELSEWHERE : SCENES);
    if (configs_voters(configs_current(w->node[leader].node)) >= 5 && sim_below(&w->random, 2) == 0)
        second.scene = SCENE_LIE;
    bool has_right_clock = sim_below(&w->random, 2) == 0;
    struct lineage old = identity_lineage(&w->node[leader].identity);
    bool is_ignored = second.scene > SCENE_IN_PLACE && second.scene != SCENE_LIE;
    bool restarts = second.scene == SCENE_LOST || is_ignored;
    if (second.scene == SCENE_OLDER || (restarts && sim_below(&w->random, 2) == 0))
        old = (struct lineage){ .origin = 4711,
                                .founded_ms = 1000 }; /* recovered, from its next start */
    for (uint32_t i = 0; i < o->n; i++) {
        w->node[i].disk->identity.lineage = old;
        if (!(members >> i & 1))
            real_crash(w, i, 0, 0);
    }
    struct lineage lineage = lineage_next(old, 0, has_right_clock ? FOUNDED_MS : 0);
    lineage.origin += second.scene == SCENE_UNRELATED;
    if (second.scene == SCENE_OLDER)
        lineage.founded_ms = old.founded_ms - 1;
    found_second(w, lineage);
    uint64_t election_us = max_u64(1000 * node_election_ms(w->node[leader].node),
                                   2000 * (uint64_t)RETRY_MIN_MS + growth_us);
    uint64_t stop_us = election_us + 2500000; /* and two reports */
    if (second.scene == SCENE_LOST)
        play_lost(w, members, stop_us);
    else if (second.scene == SCENE_SUDDEN)
        play_sudden(w, stop_us);
    else if (second.scene == SCENE_PARTITION)
        play_partition(w, stop_us);
    else if (second.scene == SCENE_IN_PLACE)
        play_in_place(w, members, stop_us, must_write);
    else if (second.scene == SCENE_LIE)
        play_lie(w, members, stop_us);
    if (is_ignored)
        play_ignored(w, members, stop_us);
    w->coverage[second.scene <= SCENE_PARTITION ? REAL_SUPERSEDED : REAL_DRILLS]++;
    stop_second();
    if (second.scene <= SCENE_PARTITION)
        end_fences(w, members, stop_us);
    restart_all(w, members);
    must_write(w);
}
