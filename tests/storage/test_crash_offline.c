/* test_crash_offline.c - kills holdfast restore and holdfast recover at each step.  The result must
 * be no node or a complete one, the old cluster or the new one; and repeating the command must
 * finish the job. */
#include "crash.h"
#include "harness.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <storage/datadir/directory_recover.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { LAST = 20, APPLIED = 5 };

static char base[64], file[128], restored[128];
static struct harness node; /* one that is stopped */
static struct error_text message;

static void set_up(void)
{
    struct state_change changes[] = {
        set_text(TABLE_META, "applied_index", "5"), set_text(TABLE_META, "applied_term", "2"),
        set_text(TABLE_META, "configuration", "x"), set_text(TABLE_META, "keys", "2"),
        set_text(TABLE_META, "revision", "4"),      set_text(TABLE_KEYS, "a", "one"),
        set_text(TABLE_KEYS, "b", "two"),
    };
    harness_init(&node, KIND_LMDB);
    submit(&node, job_entries(1, 1, LAST, 2, 100));
    wait_log(&node, 1);
    flush(&node, changes, 7);
    make_temporary(base);
    snprintf(file, sizeof file, "%s/backup", base);
    snprintf(restored, sizeof restored, "%s/restored", base);
    struct snapshot_job copy = { .type = SNAPSHOT_COPY };
    ck_assert_int_eq(snapshot_do(&node, &copy), OK);
    struct snapshot_job read = { .type = SNAPSHOT_READ,
                                 .file = copy.file,
                                 .size = SNAPSHOT_CHUNK_MAX };
    ck_assert_int_eq(snapshot_do(&node, &read), OK);
    FILE *out = fopen(file, "w");
    ck_assert_ptr_nonnull(out);
    ck_assert_uint_eq(fwrite(read.bytes->data, 1, read.bytes->size, out), read.bytes->size);
    fclose(out);
    blob_unref(read.bytes);
    harness_close(&node);
}

static void tear_down(void)
{
    harness_fini(&node);
    remove_tree(base);
}

/* True: it ran to its end. */
static bool crash_once(crash_body_fn *body, unsigned die_at, bool power_loss)
{
    struct crash_shared *shared = crash_shared_new();
    shared->die_at = die_at;
    shared->power_loss = power_loss;
    shared->seed = die_at;
    bool survived = crash_wait(crash_start(shared, body, NULL), shared);
    crash_shared_free(shared);
    return survived;
}

/* ---- restore */

static struct identity new_cluster_identity(void)
{
    struct identity identity = identity_example();
    identity.cluster = 0xcc;
    return identity;
}

static void run_restore(void *arg)
{
    struct identity identity = new_cluster_identity();
    (void)arg;
    crash_require(restore_file(restored, &identity, file, &message) == OK, message.text);
}

/* It has the file's state, a log that starts after it, and the new cluster's id. */
static void verify_restored(void)
{
    struct harness h = { .kind = KIND_LMDB,
                         .identity = identity_example(),
                         .wake_fd = node.wake_fd };
    snprintf(h.dir, sizeof h.dir, "%.63s", restored);
    harness_open(&h);
    ck_assert_uint_eq(h.data_directory->identity.cluster, 0xcc);
    expect_bounds(&h, APPLIED, 2, APPLIED);
    expect_value(&h, TABLE_KEYS, "b", "two");
    struct slice value;
    ck_assert_int_eq(h.state->ops->read_begin(h.state), OK);
    ck_assert_int_eq(h.state->ops->get(h.state, TABLE_META, slice_text("configuration"), &value),
                     ERR_NOT_FOUND);
    h.state->ops->read_end(h.state);
    harness_close(&h);
}

static bool has_restored(const char *name)
{
    char path[256];
    snprintf(path, sizeof path, "%s/%s", restored, name);
    return access(path, F_OK) == 0;
}

TEST_SETTINGS(.before_all = test_keep_files_in_ram);

LOOP_TEST(a_killed_restore_leaves_a_complete_node_or_nothing, 0, 2)
{
    unsigned step = 1, whole = 0;
    set_up();
    for (bool survived = false; !survived; step++) {
        survived = crash_once(run_restore, step, _i > 0);
        ck_assert_msg(has_restored("log") || has_restored(RESTORING_FILE) || !has_restored("LOCK"),
                      "step %u: nothing shows that a restore is unfinished", step);
        struct identity identity = new_cluster_identity();
        enum err err = restore_file(restored, &identity, file, &message);
        ck_assert_msg(err == OK || err == ERR_FOREIGN, "step %u: %s", step, message.text);
        whole += err == ERR_FOREIGN;
        verify_restored();
        ck_assert(!has_restored(RESTORING_FILE));
        remove_tree(restored);
    }
    ck_assert_uint_gt(step, 20);
    ck_assert_uint_gt(whole, 1);
    tear_down();
}

/* ---- recover */

static const struct recovery_request request = { .name = "node1", .raft_addr = "127.0.0.1:1" };

static void run_recover(void *arg)
{
    struct recovery recovery;
    (void)arg;
    crash_require(data_directory_recover(node.dir, &request, &recovery, &message) == OK,
                  message.text);
}

static const struct {
    const char *emptied;      /* a file; NULL: none */
    raft_index applied, last; /* the entries in between are kept */
} damages[] = { { NULL, APPLIED, LAST }, { "log", APPLIED, APPLIED }, { "state", 0, LAST } };

/* As the node would start. */
static void open_node(void)
{
    ck_assert_int_eq(data_directory_identity(node.dir, &node.identity, &message), OK);
    harness_open(&node);
}

LOOP_TEST(a_killed_recovery_leaves_the_old_or_the_new_cluster, 0, 6)
{
    const char *emptied = damages[_i / 2].emptied;
    raft_index applied = damages[_i / 2].applied, last = damages[_i / 2].last;
    unsigned step = 1, done = 0;
    for (bool survived = false; !survived; step++) {
        struct recovery found;
        char damaged[256];
        set_up();
        if (emptied != NULL) {
            snprintf(damaged, sizeof damaged, "%s/%s/data.mdb", node.dir, emptied);
            ck_assert_int_eq(truncate(damaged, 0), 0);
        }
        survived = crash_once(run_recover, step, _i % 2 > 0);
        if (emptied == NULL) {
            open_node();
            harness_close(&node);
        }
        enum err err = data_directory_recover(node.dir, &request, &found, &message);
        ck_assert_msg(err == OK, "step %u: %s", step, message.text);
        ck_assert_uint_eq(found.last, found.identity.recovered_at != 0 ? last + 2 : last);
        done += found.done;
        open_node();
        ck_assert_uint_ne(node.identity.cluster, identity_example().cluster);
        expect_bounds(&node, applied, applied > 0 ? 2 : 0,
                      found.done ? found.last : found.last + 2);
        if (applied > 0)
            expect_value(&node, TABLE_KEYS, "a", "one");
        harness_close(&node);
        tear_down();
    }
    ck_assert_uint_gt(step, 8);
    ck_assert_uint_ge(done, 1);
}
