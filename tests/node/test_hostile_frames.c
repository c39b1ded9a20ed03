/* test_hostile_frames.c - a member runs a broken or hostile build: whatever it sends, no other node
 * crashes, and each can restart.
 *
 * HOLDFAST_HOSTILE_SEEDS: how many floods of each kind (20); HOLDFAST_SEED: the first seed. */
#include "tests/node/cluster.h"
#include "tests/node/hostile_peer.h"
#include "tests/statemachine/unknown_entries.h"
#include "tests/storage/memory_faults.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <node/shared/peers.h>

#include <stdio.h>
#include <stdlib.h>

enum { N = 3, TURNS = 400 };

static struct cluster *cluster;
static uint32_t leader, evil, witnesses;

static void set_up(uint64_t seed)
{
    struct cluster_options options = { .n = N,
                                       .seed = seed,
                                       .delay_min_ms = 1,
                                       .delay_max_ms = 2,
                                       .disk_min_ms = 1,
                                       .disk_max_ms = 3,
                                       .witnesses = witnesses,
                                       .log_keep = seed % 2 == 0 ? 5 : 0 };
    cluster = cluster_new(&options);
    int found = cluster_await_leader(cluster);
    ck_assert_int_ge(found, 0);
    leader = (uint32_t)found;
    evil = (leader + 1) % N;
}

static enum err put(uint32_t node, uint64_t timeout_ms)
{
    static struct client_op op;
    client_put(cluster, node, &op, "key", "value", timeout_ms);
    client_wait(&op);
    return op.err;
}

static struct raft_msg leaders(enum raft_msg_type type, raft_term term, uint32_t to)
{
    return (struct raft_msg){
        .type = type, .from = cluster_id(cluster, evil), .to = cluster_id(cluster, to), .term = term
    };
}

static struct node_status status_of(uint32_t node)
{
    struct node_status status;
    node_status(cluster_node(cluster, node), &status);
    return status;
}

static raft_term term_of(uint32_t node)
{
    return status_of(node).term;
}

static void must_serve(void)
{
    int found = cluster_await_leader(cluster);
    ck_assert_int_ge(found, 0);
    for (uint32_t i = 0; i < N; i++)
        if (i != evil)
            ck_assert_int_eq(put(i, 10000), witnesses >> i & 1 ? ERR_WITNESS : OK);
}

static void set_log_level(void)
{
    log_set_level(getenv("HOLDFAST_HOSTILE_LOG") != NULL ? LOG_LEVEL_INFO : LOG_LEVEL_ERROR);
}

TEST_SETTINGS(.before_all = set_log_level, .length_variable = "HOLDFAST_HOSTILE_SEEDS");

/* A node that has no leader asks all others; it is removed only if more than one says so. */
TEST(one_member_cannot_convince_a_node_that_it_was_removed)
{
    static const struct refusal refusal = { .kind = REFUSED_REMOVED,
                                            .cause = REMOVAL_DEAD,
                                            .voters = 1 };
    set_up(1);
    ck_assert_int_eq(put(leader, 10000), OK);
    uint32_t victim = (leader + 2) % N;
    cluster_isolate(cluster, victim, true);
    cluster_run(cluster, 2000);
    struct network_events events = node_network_events(cluster_node(cluster, victim));
    for (int i = 0; i < 3; i++) {
        events.on_refused(events.arg, cluster_id(cluster, evil), &refusal);
        cluster_run(cluster, 1000);
    }
    ck_assert_ptr_null(cluster_removed(cluster, victim));
    events.on_refused(events.arg, cluster_id(cluster, leader), &refusal);
    cluster_run(cluster, 1000);
    ck_assert_ptr_nonnull(cluster_removed(cluster, victim));
    cluster_free(cluster);
}

/* One leader's claim about the others' data, or its log, stops a node only until another one
 * leads. */
TEST(one_leader_cannot_mark_all_nodes_as_diverged)
{
    set_up(1);
    ck_assert_int_eq(put(leader, 10000), OK);
    cluster_run(cluster, 1000);
    for (uint32_t i = 0; i < N; i++) {
        if (i == evil)
            continue;
        struct frame frame = { .type = FRAME_RAFT,
                               .raft.msg = leaders(RAFT_HEARTBEAT, term_of(i) + 1, i) };
        frame.raft.msg.heartbeat.commit = 1; /* committed in another term */
        frame.raft.msg.heartbeat.commit_term = term_of(i) + 1;
        cluster_inject_frame(cluster, evil, i, frame_encode(&frame));
        frame.raft.msg.heartbeat.commit = frame.raft.msg.heartbeat.commit_term = 0;
        cluster_inject_frame(cluster, evil, i, frame_encode(&frame));
        struct node_status status;
        node_status(cluster_node(cluster, i), &status);
        ck_assert_int_eq(status.divergence, DIVERGENCE_UNDECIDED);
        ck_assert_uint_eq(status.leader, cluster_id(cluster, evil));
        frame = (struct frame){ .type = FRAME_DIGEST, .request = UINT64_MAX };
        frame.digest.term = status.term;
        frame.digest.index = frame.digest.agreed_index = status.applied;
        frame.digest.agreed = 666;
        cluster_inject_frame(cluster, evil, i, frame_encode(&frame));
        node_status(cluster_node(cluster, i), &status);
        ck_assert_int_eq(status.divergence, DIVERGENCE_UNDECIDED);
    }
    cluster_run(cluster, 5000);
    must_serve();
    cluster_free(cluster);
}

static struct blob *configuration_of(uint32_t first_id)
{
    struct configuration c = { .members = { .n = MEMBERS_MAX, .version = CLUSTER_VERSION_FIRST } };
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        c.members.at[i] =
            (struct raft_member){ .id = first_id + i, .voter = i < VOTERS_MAX, .incarnation = 1 };
        snprintf(c.raft_addr[i], sizeof c.raft_addr[i], "nowhere.test:%u", i);
    }
    return configuration_encode(&c);
}

/* An append of configurations without any of the real members. */
static void append_unknown_members(uint32_t to, raft_term term, uint32_t n)
{
    struct blob *records[64];
    struct slice bytes[64];
    struct frame frame = { .type = FRAME_RAFT, .raft.msg = leaders(RAFT_APPEND, term, to) };
    struct node_status status;
    node_status(cluster_node(cluster, to), &status);
    frame.raft.msg.append.prev = status.last;
    frame.raft.msg.append.prev_term = term - 1;
    frame.raft.msg.append.n = n;
    frame.raft.record_bytes = bytes;
    for (uint32_t i = 0; i < n; i++) {
        struct blob *payload = configuration_of(1000 * (i + 1));
        struct record record = { .index = status.last + 1 + i,
                                 .term = term,
                                 .kind = RAFT_MEMBERS,
                                 .payload = blob_slice(payload) };
        records[i] = record_encode(&record);
        bytes[i] = blob_slice(records[i]);
        blob_unref(payload);
    }
    ck_assert_int_eq(cluster_inject_frame(cluster, evil, to, frame_encode(&frame)),
                     VERDICT_ACCEPTED);
    for (uint32_t i = 0; i < n; i++)
        blob_unref(records[i]);
}

/* Two configurations have as many members as the peer table has slots. */
TEST(configurations_of_unknown_nodes_do_not_evict_the_sender)
{
    for (uint32_t n = 2; n <= 64; n += 31) {
        set_up(1);
        ck_assert_int_eq(put(leader, 10000), OK);
        cluster_run(cluster, 500);
        append_unknown_members((leader + 2) % N, term_of(leader) + 1, n);
        cluster_run(cluster, 5000);
        struct client_op transfer; /* The full table has no place for another leader. */
        client_transfer(cluster, evil, &transfer, cluster_id(cluster, evil), 5000);
        client_wait(&transfer);
        must_serve();
        cluster_free(cluster);
    }
}

/* ---- entries that this program does not know */

static void set_up_idle(void)
{
    set_up(1);
    ck_assert_int_eq(put(leader, 10000), OK);
    cluster_run(cluster, 2000);
}

TEST(a_leader_does_not_propose_a_forwarded_command_that_it_does_not_know)
{
    set_up_idle();
    raft_index last = status_of(leader).last;
    for (int i = 0; i <= UNKNOWN_COMMANDS; i++) {
        struct blob *command = i < UNKNOWN_COMMANDS ? unknown_payload(i) : command_encode_time();
        struct frame frame = { .type = FRAME_FORWARD, .request = 1 + (uint64_t)i };
        frame.forward.term = term_of(leader);
        frame.forward.timeout_ms = 1000;
        frame.forward.command = blob_slice(command);
        cluster_inject_frame(cluster, evil, leader, frame_encode(&frame));
        cluster_run(cluster, 50);
        ck_assert_msg(status_of(leader).last == last + (i == UNKNOWN_COMMANDS), "command %d", i);
        blob_unref(command);
    }
    must_serve();
    cluster_free(cluster);
}

/* The entry after a node's last one, in its term. */
static struct blob *next_unknown_record(int i, uint32_t node)
{
    struct blob *payload;
    const struct record record =
        unknown_entry(i, status_of(node).last + 1, term_of(node), &payload);
    struct blob *bytes = record_encode(&record);
    blob_unref(payload);
    return bytes;
}

/* It claims that the entry is committed. */
static void append_unknown_entry(int i, uint32_t from, uint32_t to)
{
    struct blob *record = next_unknown_record(i, to);
    struct slice bytes = blob_slice(record);
    struct frame frame = { .type = FRAME_RAFT, .raft.msg = leaders(RAFT_APPEND, term_of(to), to) };
    frame.raft.msg.from = cluster_id(cluster, from);
    frame.raft.msg.append.prev = status_of(to).last;
    frame.raft.msg.append.prev_term = term_of(to);
    frame.raft.msg.append.commit = status_of(to).last + 1;
    frame.raft.msg.append.n = 1;
    frame.raft.record_bytes = &bytes;
    ck_assert_int_eq(cluster_inject_frame(cluster, from, to, frame_encode(&frame)),
                     VERDICT_ACCEPTED);
    blob_unref(record);
}

static enum err stale_get(uint32_t node)
{
    static struct client_op op;
    client_get(cluster, node, &op, "key", CONSISTENCY_STALE, 1000);
    client_wait(&op);
    return op.err;
}

TEST(a_follower_stops_at_an_unknown_entry_until_it_has_another_leader)
{
    for (int i = 0; i < UNKNOWN_ENTRIES; i++) {
        static struct client_op transfer;
        set_up_idle();
        uint32_t victim = (leader + 2) % N;
        raft_index last = status_of(victim).last;
        append_unknown_entry(i, evil, victim); /* not its leader */
        ck_assert_int_eq(stale_get(victim), OK);
        append_unknown_entry(i, leader, victim);
        ck_assert_int_eq(put(leader, 10000), OK);
        cluster_run(cluster, 2000);
        struct node_status status = status_of(victim);
        ck_assert_msg(status.last == last && status.applied == last, "entry %d was stored", i);
        ck_assert_uint_eq(status.unknown_entry, last + 1);
        ck_assert_int_eq(stale_get(victim), ERR_SHUTTING_DOWN);
        ck_assert_int_eq(put(victim, 1000), ERR_SHUTTING_DOWN);
        client_transfer(cluster, leader, &transfer, cluster_id(cluster, evil), 5000);
        client_wait(&transfer);
        cluster_run(cluster, 1000);
        must_serve();
        cluster_free(cluster);
    }
}

TEST(a_leader_whose_entry_no_follower_knows_is_replaced)
{
    set_up_idle();
    raft_term term = term_of(leader);
    for (uint32_t i = 1; i < N; i++)
        append_unknown_entry(0, leader, (leader + i) % N);
    cluster_run(cluster, 5000);
    ck_assert_uint_gt(term_of(leader), term);
    must_serve();
    cluster_free(cluster);
}

/* As after a newer program has run on its directory. */
TEST(a_node_does_not_start_with_an_unknown_entry_in_its_log)
{
    for (int i = 0; i < UNKNOWN_ENTRIES; i++) {
        char advice[80];
        set_up_idle();
        struct log_job *job = log_job_new(1, 0);
        job->first = status_of(evil).last + 1;
        job->entries[0].owner = next_unknown_record(i, evil);
        job->entries[0].record = blob_slice(job->entries[0].owner);
        snprintf(advice, sizeof advice, "log entry %llu has", (unsigned long long)job->first);
        cluster_log(cluster, evil)->ops->submit(cluster_log(cluster, evil), job);
        cluster_crash(cluster, evil, 1);
        cluster_restart(cluster, evil);
        ck_assert_msg(cluster_node(cluster, evil) == NULL, "it started with entry %d", i);
        ck_assert_ptr_nonnull(strstr(cluster_refused(cluster, evil), advice));
        cluster_free(cluster);
    }
}

/* ---- floods */

static void observe(void *arg, struct slice frames)
{
    hostile_observe(arg, frames);
}

static void restart_all(void)
{
    for (uint32_t i = 0; i < N; i++) {
        if (i == evil)
            continue;
        cluster_crash(cluster, i, 0);
        cluster_restart(cluster, i);
        ck_assert_msg(cluster_refused(cluster, i) == NULL, "%s", cluster_refused(cluster, i));
    }
}

/* This node is reachable only by the hostile one. */
static void isolate_with_hostile(uint32_t victim, bool besieged)
{
    for (uint32_t i = 0; i < N; i++)
        if (i != victim)
            cluster_link(cluster, i, victim, !besieged);
}

static void flood(uint64_t seed, bool lies)
{
    struct hostile h;
    raft_id ids[N];
    witnesses = seed % 5 < 2 ? 1u << seed % N : 0; /* a victim, or the hostile member */
    set_up(seed);
    if (seed % 4 == 0) /* the leader itself */
        evil = leader;
    for (uint32_t i = 0; i < N; i++)
        ids[i] = cluster_id(cluster, (evil + i) % N);
    hostile_init(&h, seed, ids, N);
    h.lies = lies;
    for (uint32_t i = 0; i < N; i++) {
        struct identity identity;
        memory_disk_identity(cluster_disk(cluster, (evil + i) % N), &identity);
        h.incarnations[i] = raft_incarnation_of(identity.incarnation);
    }
    cluster_listen(cluster, evil, observe, &h);
    uint32_t besieged = (evil + 1) % N;
    static struct client_op ops[TURNS];
    for (uint32_t turn = 0; turn < TURNS; turn++) {
        if (lies && hostile_random(&h, 100) == 0)
            isolate_with_hostile(besieged, hostile_random(&h, 3) != 0);
        uint32_t victim = (evil + 1 + (uint32_t)hostile_random(&h, N - 1)) % N;
        for (uint64_t n = hostile_random(&h, 4); n > 0; n--)
            cluster_inject_frame(cluster, evil, victim,
                                 hostile_frame(&h, cluster_id(cluster, victim)));
        client_put(cluster, victim, &ops[turn], "key", "value", 500);
        cluster_run(cluster, hostile_random(&h, 10) == 0 ? 400 : 5);
        if (hostile_random(&h, 50) == 0) {
            cluster_crash(cluster, victim, hostile_random(&h, 3));
            cluster_restart(cluster, victim);
        }
    }
    isolate_with_hostile(besieged, false);
    cluster_run(cluster, 1000);
    restart_all();
    cluster_run(cluster, 5000);
    restart_all();
    if (!lies)
        must_serve();
    cluster_free(cluster);
    hostile_fini(&h);
    witnesses = 0;
}

static void floods(bool lies)
{
    uint64_t first = test_first_seed(), n = test_setting("HOLDFAST_HOSTILE_SEEDS", 20);
    for (uint64_t seed = first; seed < first + n; seed++) {
        fprintf(stderr, "seed %llu%s\n", (unsigned long long)seed, lies ? ", lies" : "");
        flood(seed, lies);
    }
}

TEST(the_cluster_recovers_after_a_flood_of_hostile_frames)
{
    floods(false);
}

TEST(hostile_frames_from_a_false_leader_crash_no_node)
{
    floods(true);
}

TEST(a_late_request_of_a_dead_process_does_not_block_its_successor)
{
    static struct peer peer;
    const uint64_t live = UINT64_C(5) << 32, dead = UINT64_C(9) << 32;
    const uint64_t requests[] = { live + 1, dead + 7, live + 2 };
    for (int i = 0; i < 6; i++)
        ck_assert_int_eq(peers_is_duplicate(&peer, requests[i % 3]), i >= 3);
}
