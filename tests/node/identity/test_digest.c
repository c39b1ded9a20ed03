/* test_digest.c - a diverged node is detected, refuses clients, does not lead, and still
 * votes.  Without a majority for any digest, no node serves. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <node/identity/digest_check.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/statemachine.h>
#include <storage/memory/memory_disk.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { FLUSHED_MS = 2000, SOON_MS = 6000 };

static uint32_t witnesses; /* a set of nodes */
static uint64_t log_keep;

static struct cluster *reliable_cluster(uint32_t n, uint64_t seed)
{
    struct cluster_options options = { .n = n,
                                       .seed = seed,
                                       .delay_min_ms = 1,
                                       .delay_max_ms = 2,
                                       .disk_min_ms = 1,
                                       .disk_max_ms = 3,
                                       .log_keep = log_keep,
                                       .witnesses = witnesses };
    return cluster_new(&options);
}

static uint32_t must_lead(struct cluster *cluster)
{
    int leader = cluster_await_leader(cluster);
    ck_assert_msg(leader >= 0, "a leader within ten seconds");
    return (uint32_t)leader;
}

static void put_ends(struct cluster *cluster, uint32_t node, const char *value, enum err wanted)
{
    struct client_op op;
    client_put(cluster, node, &op, "a", value, 5000);
    client_wait(&op);
    ck_assert_msg(op.err == wanted, "put at node %u: %s, not %s", node, err_name(op.err),
                  err_name(wanted));
    if (wanted != OK)
        ck_assert_int_eq(op.outcome, OUTCOME_NOT_APPLIED);
}

static void get_ends(struct cluster *cluster, uint32_t node, enum consistency consistency,
                     enum err wanted)
{
    struct client_op op;
    client_get(cluster, node, &op, "a", consistency, 5000);
    client_wait(&op);
    ck_assert_msg(op.err == wanted, "get (%d) at node %u: %s, not %s", (int)consistency, node,
                  err_name(op.err), err_name(wanted));
}

static void serves(struct cluster *cluster, uint32_t node)
{
    put_ends(cluster, node, "s", OK);
    get_ends(cluster, node, CONSISTENCY_LINEARIZABLE, OK);
    get_ends(cluster, node, CONSISTENCY_STALE, OK);
}

static void refuses_clients(struct cluster *cluster, uint32_t node)
{
    uint64_t before = cluster_now(cluster);
    put_ends(cluster, node, "x", ERR_STATE_DIFFERS);
    get_ends(cluster, node, CONSISTENCY_LINEARIZABLE, ERR_STATE_DIFFERS);
    get_ends(cluster, node, CONSISTENCY_LEASE, ERR_STATE_DIFFERS);
    get_ends(cluster, node, CONSISTENCY_STALE, ERR_STATE_DIFFERS);
    ck_assert_uint_eq(cluster_now(cluster), before); /* at once */
}

static enum state_divergence divergence_of(struct cluster *cluster, uint32_t node)
{
    struct node_status status;
    node_status(cluster_node(cluster, node), &status);
    return status.divergence;
}

struct expected {
    uint32_t node;
    enum state_divergence divergence;
};

static bool has_divergence(struct cluster *cluster, void *arg)
{
    const struct expected *expected = arg;
    return divergence_of(cluster, expected->node) == expected->divergence;
}

static void await_divergence(struct cluster *cluster, uint32_t node,
                             enum state_divergence divergence)
{
    struct expected expected = { node, divergence };
    ck_assert_msg(cluster_run_until(cluster, has_divergence, &expected, SOON_MS),
                  "node %u: divergence %d, not %d", node, (int)divergence_of(cluster, node),
                  (int)divergence);
}

static struct memory_row *stored_row(struct memory_disk *disk, enum state_table table,
                                     const char *key)
{
    struct memory_row *row = memory_table_seek(&disk->tables[table], slice_text(key));
    ck_assert_msg(row != NULL && slice_equal(row->key, slice_text(key)), "the state is flushed");
    return row;
}

/* Changes the index row of "a" in the node's store, as no command did; its checksum is right.
 * Returns the difference that this makes to the sum of the rows. */
static uint64_t alter(struct cluster *cluster, uint32_t node)
{
    struct memory_disk *disk = cluster_disk(cluster, node);
    const struct memory_row *stored = stored_row(disk, TABLE_KEYS, "a");
    struct slice before = slice_of(stored->stored, stored->stored_size - 8);
    unsigned char buf[INDEX_ROW_MAX];
    struct index_row row;
    ck_assert(index_row_decode(before, &row));
    row.value_checksum ^= 1;
    struct slice after = index_row_encode(&row, buf), key = slice_text("a");
    uint64_t difference =
        row_checksum(TABLE_KEYS, key, after) - row_checksum(TABLE_KEYS, key, before);
    memory_table_set(disk, TABLE_KEYS, key, after);
    return difference;
}

/* As if it had been applied so: the stored digest is that of the changed state. */
static void alter_while_down(struct cluster *cluster, uint32_t node)
{
    struct memory_disk *disk = cluster_disk(cluster, node);
    char text[17] = "";
    cluster_crash(cluster, node, 0);
    memcpy(text, stored_row(disk, TABLE_META, "digest")->stored, 16);
    uint64_t digest = strtoull(text, NULL, 16) + alter(cluster, node);
    snprintf(text, sizeof text, "%016" PRIx64, digest);
    memory_table_set(disk, TABLE_META, slice_text("digest"), slice_text(text));
}

static struct cluster *with_data(uint32_t n, uint64_t seed, uint32_t *leader)
{
    struct cluster *cluster = reliable_cluster(n, seed);
    *leader = must_lead(cluster);
    put_ends(cluster, *leader, "1", OK);
    cluster_run(cluster, FLUSHED_MS);
    *leader = must_lead(cluster);
    return cluster;
}

/* ---- tests */

TEST(nodes_that_apply_the_same_entries_have_equal_state_digests)
{
    uint32_t leader;
    struct cluster *cluster = with_data(3, 1, &leader);
    static struct client_op ops[300];
    char key[16];
    for (int i = 0; i < 300; i++) {
        snprintf(key, sizeof key, "k%d", i);
        client_put(cluster, (uint32_t)i % 3, &ops[i], key, "v", 5000);
        cluster_run(cluster, 7); /* never idle, so never at rest at the index that is asked for */
    }
    struct node_status status[3];
    for (uint32_t i = 0; i < 3; i++) {
        struct node_stats stats;
        node_stats(cluster_node(cluster, i), &stats);
        ck_assert_msg(stats.digests_agreed >= 5, "node %u has agreed %d times", i,
                      (int)stats.digests_agreed);
    }
    cluster_run(cluster, 1000);
    for (uint32_t i = 0; i < 3; i++) {
        node_status(cluster_node(cluster, i), &status[i]);
        ck_assert_uint_eq(status[i].applied, status[0].applied);
        ck_assert_uint_eq(status[i].digest, status[0].digest);
        ck_assert_int_eq(status[i].divergence, DIVERGENCE_NONE);
    }
    cluster_free(cluster);
}

TEST(a_diverged_follower_refuses_clients_but_still_votes)
{
    uint32_t leader;
    struct cluster *cluster = with_data(3, 2, &leader);
    uint32_t diverged = (leader + 1) % 3, other = (leader + 2) % 3;
    alter(cluster, diverged);
    put_ends(cluster, leader, "2", OK); /* counts with what was there before */
    await_divergence(cluster, diverged, DIVERGENCE_CONFIRMED);
    refuses_clients(cluster, diverged);
    serves(cluster, leader);
    serves(cluster, other);

    cluster_crash(cluster, leader,
                  0); /* now nothing goes without the diverged node's log and vote */
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(must_lead(cluster), other);
        cluster_run(cluster, 1000);
    }
    serves(cluster, other);
    refuses_clients(cluster, diverged);
    cluster_free(cluster);
}

TEST(divergence_is_remembered_after_a_restart)
{
    uint32_t leader;
    struct cluster *cluster = with_data(3, 3, &leader);
    uint32_t diverged = (leader + 1) % 3;
    alter(cluster, diverged);
    put_ends(cluster, leader, "2", OK);
    await_divergence(cluster, diverged, DIVERGENCE_CONFIRMED);
    cluster_run(cluster, 20); /* a disk write away, not a flush interval */
    cluster_crash(cluster, diverged, 0);
    cluster_isolate(cluster, diverged, true);
    cluster_restart(cluster, diverged);
    refuses_clients(cluster, diverged);
    cluster_isolate(cluster, diverged, false);
    cluster_run(cluster, SOON_MS);
    refuses_clients(cluster, diverged);
    serves(cluster, must_lead(cluster));
    cluster_free(cluster);
}

TEST(a_diverged_leader_steps_down)
{
    uint32_t leader;
    struct cluster *cluster = with_data(3, 4, &leader);
    alter(cluster, leader);
    put_ends(cluster, leader, "2", OK);
    await_divergence(cluster, leader, DIVERGENCE_CONFIRMED);
    refuses_clients(cluster, leader);
    cluster_run(cluster, 2000);
    ck_assert_uint_ne(must_lead(cluster), leader);
    serves(cluster, (leader + 1) % 3);
    serves(cluster, (leader + 2) % 3);
    refuses_clients(cluster, leader);
    cluster_free(cluster);
}

/* Without a single write, since the leader asks again. */
TEST(an_idle_cluster_detects_divergence)
{
    uint32_t leader;
    struct cluster *cluster = with_data(3, 5, &leader);
    uint32_t diverged = (leader + 1) % 3;
    alter_while_down(cluster, diverged);
    cluster_restart(cluster, diverged);
    await_divergence(cluster, diverged, DIVERGENCE_CONFIRMED);
    serves(cluster, leader);
    cluster_free(cluster);
}

TEST(a_lagging_follower_is_checked_once_it_catches_up)
{
    uint32_t leader;
    struct cluster *cluster = with_data(3, 6, &leader);
    uint32_t diverged = (leader + 1) % 3;
    alter_while_down(cluster, diverged);
    for (int i = 0; i < 200; i++) {
        struct client_op op;
        client_put(cluster, leader, &op, "b", "v", 5000);
        client_wait(&op);
        ck_assert_int_eq(op.err, OK);
    }
    cluster_restart(cluster, diverged);
    await_divergence(cluster, diverged, DIVERGENCE_CONFIRMED);
    serves(cluster, leader);
    cluster_free(cluster);
}

static void two_copies_differ(uint32_t n)
{
    uint32_t leader;
    struct cluster *cluster = with_data(n, 7, &leader);
    alter(cluster, 1 - leader);
    put_ends(cluster, leader, "2", OK);
    await_divergence(cluster, leader, DIVERGENCE_UNDECIDED);
    await_divergence(cluster, 1 - leader, DIVERGENCE_UNDECIDED);
    refuses_clients(cluster, 0);
    refuses_clients(cluster, 1);
    cluster_run(cluster, SOON_MS);
    for (uint32_t i = 0; i < 2; i++)
        cluster_crash(cluster, i, 0);
    for (uint32_t i = 0; i < 2; i++)
        cluster_restart(cluster, i);
    refuses_clients(cluster, 0);
    refuses_clients(cluster, 1);
    cluster_run(cluster, SOON_MS);
    refuses_clients(cluster, 0);
    refuses_clients(cluster, 1);
    cluster_free(cluster);
}

TEST(neither_of_two_nodes_serves_if_their_state_digests_differ)
{
    two_copies_differ(2);
    witnesses = 1 << 2; /* it has no digest, and so breaks no tie */
    two_copies_differ(3);
    witnesses = 0;
}

/* A node is in this state if it restarts just after the member that disagreed has been removed. */
TEST(an_undecided_node_without_peers_serves_again)
{
    uint32_t only;
    struct cluster *cluster = with_data(1, 7, &only);
    digest_contradicted(cluster_node(cluster, only), 1);
    refuses_clients(cluster, only);
    await_divergence(cluster, only, DIVERGENCE_NONE);
    serves(cluster, only);
    cluster_free(cluster);
}

/* Returns a cluster whose member `away` is down, and needs a snapshot. */
static struct cluster *with_member_behind_the_log(uint32_t *away)
{
    uint32_t leader;
    log_keep = 2;
    struct cluster *cluster = with_data(3, 7, &leader);
    log_keep = 0;
    *away = (leader + 1) % 3;
    raft_index last = raft_last_index(cluster_node(cluster, leader)->raft);
    cluster_crash(cluster, *away, 0);
    for (int i = 0; i < 10; i++, cluster_run(cluster, 1000))
        put_ends(cluster, leader, "2", OK);
    ck_assert_uint_gt(raft_first_index(cluster_node(cluster, leader)->raft), last + 1);
    return cluster;
}

static void keeps_data_and_alarm(struct cluster *cluster, uint32_t node)
{
    raft_index applied = statemachine_applied(cluster_node(cluster, node)->sm);
    cluster_run(cluster, SOON_MS);
    ck_assert_uint_eq(statemachine_applied(cluster_node(cluster, node)->sm), applied);
    ck_assert_int_eq(divergence_of(cluster, node), DIVERGENCE_UNDECIDED);
    refuses_clients(cluster, node);
    serves(cluster, must_lead(cluster));
}

TEST(a_snapshot_does_not_overwrite_a_node_that_a_leader_has_contradicted)
{
    uint32_t away;
    struct cluster *cluster = with_member_behind_the_log(&away);
    cluster_restart(cluster, away);
    digest_contradicted(cluster_node(cluster, away), 1);
    keeps_data_and_alarm(cluster, away);
    cluster_free(cluster);
}

TEST(a_later_snapshot_with_a_lower_revision_raises_the_alarm)
{
    uint32_t away;
    struct cluster *cluster = with_member_behind_the_log(&away);
    memory_table_set(cluster_disk(cluster, away), TABLE_META, slice_text("revision"),
                     slice_text("1000"));
    cluster_restart(cluster, away);
    keeps_data_and_alarm(cluster, away);
    cluster_free(cluster);
}

/* Two of three differ, the third is down: no node serves until a digest has a majority. */
TEST(a_restarted_member_decides_which_state_digest_has_a_majority)
{
    for (uint32_t variant = 0; variant < 2; variant++) {
        uint32_t leader;
        struct cluster *cluster = with_data(3, 8 + variant, &leader);
        uint32_t follower = (leader + 1) % 3, away = (leader + 2) % 3;
        uint32_t diverged = variant == 0 ? follower : leader,
                 right = variant == 0 ? leader : follower;
        cluster_crash(cluster, away, 0);
        alter(cluster, diverged);
        put_ends(cluster, leader, "2", OK);
        await_divergence(cluster, diverged, DIVERGENCE_UNDECIDED);
        await_divergence(cluster, right, DIVERGENCE_UNDECIDED);
        refuses_clients(cluster, diverged);
        refuses_clients(cluster, right);
        cluster_run(cluster, SOON_MS);
        refuses_clients(cluster, right);

        cluster_restart(cluster, away);
        await_divergence(cluster, diverged, DIVERGENCE_CONFIRMED);
        await_divergence(cluster, right, DIVERGENCE_NONE);
        cluster_run(cluster, SOON_MS);
        ck_assert_uint_ne(must_lead(cluster), diverged);
        serves(cluster, right);
        serves(cluster, away);
        refuses_clients(cluster, diverged);
        cluster_free(cluster);
    }
}

static bool asks_for_the_last(struct cluster *cluster, void *arg)
{
    const struct node *node = cluster_node(cluster, *(uint32_t *)arg);
    return digest_round_index(node) == raft_last_index(node->raft);
}

TEST(a_write_in_flight_on_a_diverged_node_has_an_unknown_outcome)
{
    uint32_t leader;
    struct cluster *cluster = with_data(3, 12, &leader);
    struct client_op write;
    alter(cluster, leader);
    put_ends(cluster, leader, "2", OK);
    ck_assert(cluster_run_until(cluster, asks_for_the_last, &leader, SOON_MS));
    for (uint32_t i = 1; i < 3; i++)
        cluster_hold_disk(cluster, (leader + i) % 3, true); /* nothing more is committed */
    client_put(cluster, leader, &write, "b", "1", 9000);
    await_divergence(cluster, leader, DIVERGENCE_CONFIRMED);
    ck_assert(!write.done);
    for (uint32_t i = 1; i < 3; i++)
        cluster_hold_disk(cluster, (leader + i) % 3, false);
    client_wait(&write);
    ck_assert_int_eq(write.err, ERR_STATE_DIFFERS);
    ck_assert_int_eq(write.outcome, OUTCOME_UNKNOWN);
    cluster_free(cluster);
}
