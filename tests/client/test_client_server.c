/* test_client_server.c - libholdfast against a real server on a real node: what went in comes out,
 * byte for byte, and both sides mean the same by every response. */
#include "tests/node/one_node.h"
#include "tests/support/test.h"

#include <holdfast/client.h>

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static struct holdfast *db;
static pid_t serving;
static int to_server;
static char url[64];

/* Sends its port to the test, and serves until the test closes that socket. */
static void serve(int to_test)
{
    struct rest rest;
    struct cluster *cluster = one_node_new(NULL);
    struct rest_backend backend = one_node_backend(cluster);
    rest_init(&rest, &backend, NULL);
    uint16_t port = rest_port(&rest);
    if (write(to_test, &port, sizeof port) != sizeof port)
        _exit(1);
    while (poll(&(struct pollfd){ .fd = to_test, .events = POLLIN }, 1, 1) == 0)
        rest_turn(&rest);
    api_detach(rest.server);
    cluster_free(cluster);
    rest_fini(&rest);
    exit(EXIT_SUCCESS); /* _exit would skip the check for leaks */
}

static void setup(void)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    char why[HOLDFAST_MESSAGE_MAX];
    uint16_t port;
    int ends[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    serving = fork();
    if (serving == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        close(ends[0]);
        serve(ends[1]);
    }
    close(ends[1]);
    to_server = ends[0];
    ck_assert_int_eq(read(to_server, &port, sizeof port), sizeof port);
    snprintf(url, sizeof url, "http://127.0.0.1:%u", port);
    options.timeout_ms = HANG_MS;
    ck_assert_msg(holdfast_open(url, &options, &db, why) == HOLDFAST_OK, "%s", why);
}

static void teardown(void)
{
    int status;
    holdfast_close(db);
    close(to_server);
    ck_assert_int_eq(waitpid(serving, &status, 0), serving);
    ck_assert_int_eq(status, 0);
}

static void expect(struct holdfast_result *r, enum holdfast_error error)
{
    ck_assert_msg(r->error == error, "expected %s, got %s: %s", holdfast_error_name(error),
                  holdfast_error_name(r->error), r->message);
}

static uint64_t put(const char *key, const char *value)
{
    struct holdfast_result *r = holdfast_put(db, holdfast_text(key), holdfast_text(value), NULL);
    expect(r, HOLDFAST_OK);
    uint64_t revision = r->revision;
    holdfast_result_free(r);
    return revision;
}

static void expect_value(struct holdfast_bytes key, struct holdfast_bytes value)
{
    struct holdfast_result *r = holdfast_get(db, key, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert_uint_eq(r->kvs[0].key.size, key.size);
    ck_assert_mem_eq(r->kvs[0].key.data, key.data, key.size);
    ck_assert_uint_eq(r->kvs[0].value.size, value.size);
    ck_assert(value.size == 0 || memcmp(r->kvs[0].value.data, value.data, value.size) == 0);
    holdfast_result_free(r);
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(values_round_trip_byte_for_byte)
{
    enum { LARGE = 1024 * 1024 }; /* within the default --max-request-size */
    unsigned char all[256];
    char *large = malloc(LARGE);
    for (int i = 0; i < 256; i++)
        all[i] = (unsigned char)i;
    for (size_t i = 0; i < LARGE; i++)
        large[i] = (char)(i * 7 + i / 256);
    const struct holdfast_bytes values[] = {
        holdfast_bytes(NULL, 0),
        holdfast_text("world"),
        holdfast_text("{"),
        holdfast_text("{\"value\":\"not this\"}"),
        holdfast_text("gr\xc3\xbc\xc3\x9f dich \xf0\x9f\x98\x80"),
        holdfast_bytes(all, 256),
        holdfast_bytes("\0", 1),
        holdfast_text("\x01\x02\n\"\\"),
        holdfast_bytes(large, LARGE),
    };
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        struct holdfast_result *r = holdfast_put(db, holdfast_text("key"), values[i], NULL);
        expect(r, HOLDFAST_OK);
        holdfast_result_free(r);
        expect_value(holdfast_text("key"), values[i]);
    }
    free(large);
}

TEST(binary_keys_stay_distinct)
{
    char longest[HOLDFAST_KEY_MAX], all[255];
    memset(longest, '%', sizeof longest);
    for (int i = 0; i < 255; i++)
        all[i] = (char)(i + 1);
    const struct holdfast_bytes keys[] = {
        holdfast_text("a"),
        holdfast_text("/"),
        holdfast_text("a/"),
        holdfast_text("/a"),
        holdfast_text("a//b"),
        holdfast_text("."),
        holdfast_text(".."),
        holdfast_text("a/../b"),
        holdfast_text("b"),
        holdfast_text("a b"),
        holdfast_text("a+b"),
        holdfast_text("100%"),
        holdfast_text("%00"),
        holdfast_bytes("\0", 1),
        holdfast_bytes("a\0b", 3),
        holdfast_text("?x=1"),
        holdfast_text("#"),
        holdfast_text("\xff\xfe"),
        holdfast_bytes(longest, sizeof longest),
        holdfast_bytes(all, sizeof all),
    };
    enum { KEYS = sizeof keys / sizeof keys[0] };
    for (size_t i = 0; i < KEYS; i++) {
        struct holdfast_result *r = holdfast_put(db, keys[i], holdfast_bytes(&i, sizeof i), NULL);
        expect(r, HOLDFAST_OK);
        ck_assert(r->created);
        holdfast_result_free(r);
    }
    for (size_t i = 0; i < KEYS; i++)
        expect_value(keys[i], holdfast_bytes(&i, sizeof i));
    struct holdfast_result *r = holdfast_list(db, NULL, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert_uint_eq(r->n_kvs, KEYS);
    holdfast_result_free(r);
    for (size_t i = 0; i < KEYS; i++) {
        r = holdfast_delete(db, keys[i], NULL);
        expect(r, HOLDFAST_OK);
        ck_assert_uint_eq(r->deleted, 1);
        holdfast_result_free(r);
    }
    r = holdfast_delete(db, keys[0], NULL);
    expect(r, HOLDFAST_NOT_FOUND);
    holdfast_result_free(r);
}

TEST(a_failed_condition_reports_the_revision)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    uint64_t revision = put("k", "1");
    call.conditional = true;
    call.if_revision = 0;
    struct holdfast_result *r = holdfast_put(db, holdfast_text("k"), holdfast_text("2"), &call);
    expect(r, HOLDFAST_CONDITION_FAILED);
    ck_assert_int_eq(r->outcome, HOLDFAST_NOT_APPLIED);
    ck_assert_uint_eq(r->revision, revision);
    holdfast_result_free(r);
    call.if_revision = revision;
    r = holdfast_put(db, holdfast_text("k"), holdfast_text("2"), &call);
    expect(r, HOLDFAST_OK);
    holdfast_result_free(r);
    r = holdfast_delete(db, holdfast_text("k"), &call);
    expect(r, HOLDFAST_CONDITION_FAILED);
    ck_assert_uint_eq(r->revision, revision + 1);
    holdfast_result_free(r);
}

TEST(reads_show_whether_a_key_expires)
{
    const struct holdfast_op ops[] = {
        { .type = HOLDFAST_OP_SET, .key = holdfast_text("a"), .ttl_ms = 3600000 },
        { .type = HOLDFAST_OP_SET, .key = holdfast_text("b") },
        { .type = HOLDFAST_OP_GET, .key = holdfast_text("a") },
        { .type = HOLDFAST_OP_GET, .key = holdfast_text("b") },
    };
    struct holdfast_result *r = holdfast_batch(db, ops, 4, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert(r->ops[2].kv.expires && !r->ops[3].kv.expires);
    holdfast_result_free(r);
    r = holdfast_get(db, holdfast_text("a"), NULL);
    expect(r, HOLDFAST_OK);
    ck_assert(r->kvs->expires && r->kvs->left_ms > 0 && r->kvs->left_ms <= 3600000);
    ck_assert_uint_eq(r->kvs->lease_ttl_ms, 3600000);
    holdfast_result_free(r);
}

TEST(batches_are_all_or_nothing)
{
    put("b", "old");
    struct holdfast_op ops[] = {
        { .type = HOLDFAST_OP_SET,
          .key = holdfast_bytes("\0a", 2),
          .value = holdfast_bytes("\xff", 1) },
        { .type = HOLDFAST_OP_GET, .key = holdfast_bytes("\0a", 2) },
        { .type = HOLDFAST_OP_GET, .key = holdfast_text("none") },
        { .type = HOLDFAST_OP_DELETE, .key = holdfast_text("b") },
        { .type = HOLDFAST_OP_DELETE, .key = holdfast_text("none") },
        { .type = HOLDFAST_OP_DELETE_PREFIX, .key = holdfast_text("x/") },
    };
    put("x/1", "");
    put("x/2", "");
    struct holdfast_result *r = holdfast_batch(db, ops, 6, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert(r->ops[0].ok && r->ops[0].created && r->ops[1].ok && !r->ops[2].ok);
    ck_assert_uint_eq(r->ops[1].kv.value.size, 1);
    ck_assert_mem_eq(r->ops[1].kv.value.data, "\xff", 1);
    ck_assert(r->ops[3].ok && !r->ops[4].ok);
    ck_assert_uint_eq(r->ops[5].deleted, 2);
    holdfast_result_free(r);
    ops[3].conditional = true;
    ops[3].if_revision = 12345;
    r = holdfast_batch(db, ops, 6, NULL);
    expect(r, HOLDFAST_CONDITION_FAILED);
    ck_assert_uint_eq(r->failed_op, 3);
    ck_assert_uint_eq(r->revision, 0);
    holdfast_result_free(r);
}

TEST(transactions_compare_and_increment)
{
    put("app/a", "1");
    const struct holdfast_comparison comparisons[] = {
        { .key = holdfast_text("lock"), .aspect = HOLDFAST_IS_ABSENT },
        { .key = holdfast_text("app/a"),
          .aspect = HOLDFAST_HAS_VALUE,
          .relation = HOLDFAST_LESS,
          .value = holdfast_bytes("\xff", 1) },
        { .key = holdfast_text("app/"),
          .is_prefix = true,
          .aspect = HOLDFAST_HAS_VERSION,
          .relation = HOLDFAST_EQUAL,
          .number = 1 },
    };
    const struct holdfast_op ops[] = {
        { .type = HOLDFAST_OP_SET, .key = holdfast_text("lock"), .value = holdfast_text("me") },
        { .type = HOLDFAST_OP_ADD,
          .key = holdfast_text("app/n"),
          .value = holdfast_text("-9223372036854775808") },
        { .type = HOLDFAST_OP_LIST, .key = holdfast_text("app/"), .value = holdfast_text("1") },
        { .type = HOLDFAST_OP_LIST },
        { .type = HOLDFAST_OP_GET, .key = holdfast_text("lock") },
    };
    struct holdfast_txn txn = HOLDFAST_TXN_INIT;
    txn.comparisons = comparisons;
    txn.n_comparisons = 3;
    txn.then_ops = ops;
    txn.n_then = 4;
    txn.else_ops = &ops[4];
    txn.n_else = 1;
    struct holdfast_result *r = holdfast_txn(db, &txn, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert(r->succeeded && r->n_ops == 4);
    ck_assert_str_eq(r->ops[1].kv.value.data, "-9223372036854775808");
    ck_assert(r->ops[2].n_kvs == 1 && r->ops[2].more && r->ops[3].n_kvs == 3 && !r->ops[3].more);
    ck_assert_uint_eq(r->n_kvs, 4);
    ck_assert_str_eq(r->kvs[0].key.data, "app/a");
    ck_assert_str_eq(r->kvs[3].key.data, "lock");
    holdfast_result_free(r);

    r = holdfast_txn(db, &txn, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert(!r->succeeded && r->n_ops == 1 && r->outcome == HOLDFAST_APPLIED);
    ck_assert_str_eq(r->ops[0].kv.value.data, "me");
    holdfast_result_free(r);

    txn.n_comparisons = 0;
    txn.then_ops = &ops[1];
    txn.n_then = 1;
    r = holdfast_txn(db, &txn, NULL);
    expect(r, HOLDFAST_CONFLICT);
    ck_assert_str_eq(r->code, "out_of_range");
    ck_assert_str_eq(r->branch, "then");
    ck_assert_uint_eq(r->failed_op, 0);
    holdfast_result_free(r);
    r = holdfast_txn_json(db, holdfast_text("{\"then\":[]}"), NULL);
    expect(r, HOLDFAST_OK);
    holdfast_result_free(r);

    struct holdfast_op wrong = ops[0];
    wrong.conditional = true;
    txn.then_ops = &wrong;
    r = holdfast_txn(db, &txn, NULL);
    expect(r, HOLDFAST_BAD_ARGUMENT);
    holdfast_result_free(r);
}

TEST(lists_page_in_both_directions)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    char key[16];
    for (int i = 0; i < 25; i++) {
        snprintf(key, sizeof key, "app/%02d", i);
        put(key, key);
    }
    put("apq", "not this");
    for (int descending = 0; descending < 2; descending++) {
        struct holdfast_result *page = NULL;
        int n = 0;
        range.prefix = holdfast_text("app/");
        range.limit = 10;
        range.descending = descending == 1;
        range.cursor = NULL;
        do {
            struct holdfast_result *next = holdfast_list(db, &range, NULL);
            holdfast_result_free(page);
            page = next;
            expect(page, HOLDFAST_OK);
            for (size_t i = 0; i < page->n_kvs; i++, n++) {
                snprintf(key, sizeof key, "app/%02d", descending ? 24 - n : n);
                ck_assert_str_eq(page->kvs[i].key.data, key);
                ck_assert_str_eq(page->kvs[i].value.data, key);
            }
            range.cursor = page->cursor;
        } while (page->more);
        holdfast_result_free(page);
        ck_assert_int_eq(n, 25);
    }
    struct holdfast_range all = HOLDFAST_RANGE_INIT;
    all.count_only = true;
    struct holdfast_result *r = holdfast_list(db, &all, NULL);
    ck_assert_uint_eq(r->count, 26);
    holdfast_result_free(r);
    r = holdfast_delete_prefix(db, holdfast_text("app/"), NULL);
    expect(r, HOLDFAST_OK);
    ck_assert_uint_eq(r->deleted, 25);
    holdfast_result_free(r);
}

TEST(reads_work_at_every_consistency_level)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.min_revision = put("k", "v");
    for (int kind = HOLDFAST_LINEARIZABLE; kind <= HOLDFAST_STALE; kind++) {
        call.consistency = (enum holdfast_consistency)kind;
        call.max_stale_ms = kind == HOLDFAST_STALE ? 60000 : 0;
        struct holdfast_result *r = holdfast_get(db, holdfast_text("k"), &call);
        expect(r, HOLDFAST_OK);
        holdfast_result_free(r);
    }
}

TEST(status_responses_of_a_real_server_are_parsed)
{
    struct holdfast_result *r = holdfast_status(db, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert_str_eq(r->status->state, "leader");
    ck_assert_str_eq(r->status->id, r->status->leader);
    ck_assert_uint_gt(r->status->term, 0);
    ck_assert_uint_gt(r->status->commit_index, 0);
    ck_assert_str_eq(r->status->version, holdfast_library_version());
    holdfast_result_free(r);
    r = holdfast_info(db, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert_uint_eq(r->n_members, 1);
    ck_assert(r->members[0].leader);
    ck_assert_str_ne(r->members[0].raft_addr, "");
    holdfast_result_free(r);
    static const char *const paths[] = { "/stats", "/health", "/version", "/livez",
                                         "/readyz?verbose" };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        r = holdfast_document(db, paths[i], NULL);
        expect(r, HOLDFAST_OK);
        ck_assert_uint_gt(r->json.size, 0);
        holdfast_result_free(r);
    }
    r = holdfast_document(db, "/nowhere", NULL);
    expect(r, HOLDFAST_BAD_REQUEST);
    ck_assert_str_eq(r->code, "no_route");
    holdfast_result_free(r);
}

TEST(limit_errors_name_the_limit)
{
    struct holdfast_op *ops = calloc(10241, sizeof *ops);
    for (int i = 0; i < 10241; i++)
        ops[i] = (struct holdfast_op){ .type = HOLDFAST_OP_GET, .key = holdfast_text("k") };
    struct holdfast_result *r = holdfast_batch(db, ops, 10241, NULL);
    expect(r, HOLDFAST_TOO_LARGE);
    ck_assert_ptr_nonnull(strstr(r->message, "10240"));
    holdfast_result_free(r);
    r = holdfast_batch(db, ops, 0, NULL);
    expect(r, HOLDFAST_BAD_REQUEST);
    holdfast_result_free(r);
    free(ops);
    r = holdfast_batch_json(db, holdfast_text("{\"operations\":[{\"type\":\"move\"}]}"), NULL);
    expect(r, HOLDFAST_BAD_REQUEST);
    ck_assert_int_eq(r->outcome, HOLDFAST_NOT_APPLIED);
    holdfast_result_free(r);
}

TEST(a_lock_is_released_if_no_thread_can_start)
{
    struct holdfast_lease *lock;
    pthread_attr_t usual, too_large;
    pthread_getattr_default_np(&usual);
    pthread_attr_init(&too_large);
    pthread_attr_setstacksize(&too_large, SIZE_MAX / 4);
    ck_assert_int_eq(pthread_setattr_default_np(&too_large), 0);
    struct holdfast_result *r = holdfast_lock(db, holdfast_text("job"), NULL, &lock);
    pthread_setattr_default_np(&usual);
    pthread_attr_destroy(&too_large);
    pthread_attr_destroy(&usual);
    expect(r, HOLDFAST_NO_MEMORY);
    holdfast_result_free(r);
    r = holdfast_lock_state(db, holdfast_text("job"), 0, NULL);
    expect(r, HOLDFAST_OK);
    ck_assert_uint_eq(r->n_holders, 0);
    holdfast_result_free(r);
}

TEST(the_example_runs)
{
    char command[1024], text[1024] = "";
    const char *top = getenv("top_builddir");
    snprintf(command, sizeof command, "'%s/examples/holdfast-example' %s", top == NULL ? "." : top,
             url);
    FILE *output = popen(command, "re");
    ck_assert_ptr_nonnull(output);
    ck_assert_uint_gt(fread(text, 1, sizeof text - 1, output), 0);
    ck_assert_int_eq(pclose(output), 0);
    ck_assert_str_eq(text, "counter is 1 at revision 3\ncounter is 2 at revision 4\n"
                           "counter is 3 at revision 5\nexample/b is \"moved\"\n"
                           "example/b = moved\nexample/counter = 3\ndeleted 2 keys\n");
}
