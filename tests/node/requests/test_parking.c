/* test_parking.c - what ends the wait of each kind of parked request, on a node in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <auth/auth.h>
#include <base/err.h>
#include <node/lock_turn.h>
#include <node/requests/parking.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>

enum kind { WATCH, LOCK, WRITE, PAUSE, KINDS };
enum { WAIT_MS = 5000, SCANS_MS = 500, LONG_MS = 3600 * 1000, TOKEN = 1 };

static struct cluster *cluster;
static struct op waiting;
static bool has_ended, has_written;

static void note_done(struct op *op)
{
    bool *is_done = op == &waiting ? &has_ended : &has_written;
    ck_assert_msg(!*is_done, "a request has ended twice");
    *is_done = true;
}

/* Returns the store's revision after the write. */
static uint64_t write_now(struct blob *command)
{
    struct op op = { .type = OP_WRITE,
                     .deadline_ms = cluster_now(cluster) + WAIT_MS,
                     .credential.kind = CREDENTIAL_ROOT,
                     .done = note_done,
                     .write.command = command };
    has_written = false;
    node_submit(cluster_node(cluster, 0), &op);
    while (!has_written)
        ck_assert(cluster_step(cluster, op.deadline_ms));
    ck_assert_int_eq(op.err, OK);
    uint64_t revision = op.write.result->revision;
    op_clear(&op);
    return revision;
}

static void permit(const char *prefix)
{
    static struct auth_role role = { .n = 1 };
    role.name = slice_text("role");
    role.permissions[0] = (struct auth_permission){ .scope = GRANT_PREFIX,
                                                    .access = ACCESS_WRITE,
                                                    .key = slice_text(prefix) };
    write_now(command_encode_role(&role));
}

static uint64_t enter_queue(const char *key, uint64_t lease)
{
    write_now(command_encode_lease(&(struct lease_info){ .id = lease, .ttl_ms = LONG_MS }));
    const struct kv_op put = { KV_SET, .key = slice_text(key), .lease = lease };
    return write_now(command_encode_program(&put, 1));
}

static struct op request_of(enum kind kind)
{
    static struct watch_cursor cursor;
    static struct lock_turn turn;
    static struct lock_blocker blocker;
    enter_queue("m/1", 1);
    uint64_t position = enter_queue("m/2", 2);
    if (kind == WATCH) {
        cursor = (struct watch_cursor){ .lower = slice_text("m/"),
                                        .upper = slice_text("m0"),
                                        .next = kv_view_at(position) };
        return (struct op){ .type = OP_WATCH, .watch.cursor = &cursor };
    }
    if (kind == LOCK) {
        turn = (struct lock_turn){ .prefix = slice_text("m/"),
                                   .key = slice_text("m/2"),
                                   .position = position,
                                   .lease = 2,
                                   .limit = 1,
                                   .blockers = &blocker };
        return (struct op){ .type = OP_LOCK_TURN, .turn = &turn };
    }
    if (kind == PAUSE)
        return (struct op){ .type = OP_PAUSE };
    const struct kv_op pop = { KV_POP, SCOPE_PREFIX, .key = slice_text("m/jobs/") };
    struct blob *plain = command_encode_program(&pop, 1);
    struct blob *command = command_encode_must_be_ready(blob_slice(plain), true);
    blob_unref(plain);
    return (struct op){ .type = OP_WRITE,
                        .write = { .command = command,
                                   .wait_until_ms = cluster_now(cluster) + WAIT_MS,
                                   .attempt_ms = WAIT_MS } };
}

/* Starts a node, and a request that waits for WAIT_MS with a token for the prefix m/. */
static void begin_wait(enum kind kind)
{
    cluster =
        cluster_new(&(struct cluster_options){ .n = 1, .seed = 1, .has_instant_disks = true });
    ck_assert_int_eq(cluster_await_leader(cluster), 0);
    permit("m/");
    write_now(command_encode_token(&(struct auth_token){ .id = TOKEN,
                                                         .name = slice_text("token"),
                                                         .digest = { 1 },
                                                         .n_roles = 1,
                                                         .roles = { slice_text("role") } }));
    waiting = request_of(kind);
    waiting.credential =
        (struct credential){ .kind = CREDENTIAL_TOKEN, .id = TOKEN, .digest = { 1 } };
    waiting.deadline_ms = cluster_now(cluster) + WAIT_MS;
    waiting.done = note_done;
    has_ended = false;
    node_submit(cluster_node(cluster, 0), &waiting);
    cluster_run(cluster, SCANS_MS);
    ck_assert_msg(!has_ended, "the request has ended at once, with %s", err_text(waiting.err));
}

static void expect_end(enum err err)
{
    cluster_run(cluster, SCANS_MS);
    ck_assert_msg(has_ended, "the request still waits");
    ck_assert_int_eq(waiting.err, err);
    ck_assert_uint_eq(cluster_node(cluster, 0)->n_watches, 0);
    ck_assert_uint_eq(parking_deadline(cluster_node(cluster, 0)), UINT64_MAX);
    op_clear(&waiting);
    cluster_free(cluster);
}

TEST_SETTINGS(.before_all = test_log_errors_only);

LOOP_TEST(a_request_ends_at_its_deadline_and_not_before, 0, KINDS)
{
    begin_wait((enum kind)_i);
    cluster_run(cluster, WAIT_MS - SCANS_MS - 1);
    ck_assert(!has_ended);
    expect_end(OK);
}

LOOP_TEST(a_cancelled_request_ends, 0, KINDS)
{
    begin_wait((enum kind)_i);
    waiting.cancelled = true;
    expect_end(_i == WRITE ? ERR_OVERLOADED : OK);
}

LOOP_TEST(a_request_ends_when_it_loses_its_permission, 0, PAUSE)
{
    begin_wait((enum kind)_i);
    permit("m");
    cluster_run(cluster, SCANS_MS);
    ck_assert_msg(!has_ended, "a wider permission has ended the request");
    permit("other/");
    expect_end(ERR_FORBIDDEN);
}

LOOP_TEST(a_node_that_stops_ends_its_requests, 0, KINDS)
{
    begin_wait((enum kind)_i);
    node_stop(cluster_node(cluster, 0), LONG_MS);
    expect_end(ERR_SHUTTING_DOWN);
}

LOOP_TEST(a_node_that_is_freed_ends_its_requests, 0, KINDS)
{
    begin_wait((enum kind)_i);
    cluster_free(cluster);
    ck_assert(has_ended && waiting.err == ERR_SHUTTING_DOWN);
    op_clear(&waiting);
}

/* The state's own count of changes to roles and tokens may be the same after a snapshot. */
TEST(a_snapshot_has_the_permissions_checked_again)
{
    begin_wait(WATCH);
    struct node *node = cluster_node(cluster, 0);
    ck_assert(!parking_take_auth_change(node, &waiting.watch.parked));
    node->stats.snapshots_installed++;
    ck_assert(parking_take_auth_change(node, &waiting.watch.parked));
    waiting.cancelled = true;
    expect_end(OK);
}
