/* test_commands.c - the client's subcommands: their output and their exit status. */
#include "tests/client/fake_http.h"
#include "tests/support/test.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define PUT_DONE "{\"key\":\"k\",\"revision\":58,\"version\":1,\"created\":true}"
#define ERROR(code, retryable, outcome)                                                            \
    "{\"error\":{\"code\":\"" code "\",\"message\":\"said so\",\"hint\":\"do that\","              \
    "\"retryable\":" retryable ",\"outcome\":\"" outcome "\"}}"

/* The program itself, so that nothing of this process with its threads runs on after a fork. */
static const char *program(void)
{
    static char path[4096];
    const char *given = getenv("HOLDFAST"), *top = getenv("top_builddir");
    if (given == NULL)
        snprintf(path, sizeof path, "%s/tests/cli/holdfast", top == NULL ? "." : top);
    return given == NULL ? path : given;
}

static struct fake *fake;
static char out[1 << 17], err[1 << 14]; /* of the last command */
static size_t out_size;

static void setup(void)
{
    fake = fake_start();
    unsetenv("HOLDFAST_ENDPOINTS");
    setenv("HOLDFAST_ENDPOINTS", fake_url(fake), 1);
}

static void teardown(void)
{
    fake_free(fake);
}

static size_t read_file(FILE *file, char *text, size_t size)
{
    rewind(file);
    size_t n = fread(text, 1, size - 1, file);
    text[n] = '\0';
    fclose(file);
    return n;
}

/* Runs a command in a process of its own with `input` on standard input; the arguments end with
 * NULL.  Returns its exit status. */
static int run_with(const char *input, size_t input_size, const char *name, ...)
{
    char *argv[32] = { "holdfast", (char *)name };
    int argc = 2, status = -1;
    FILE *in = tmpfile(), *to = tmpfile(), *errors = tmpfile();
    va_list args;
    va_start(args, name);
    while ((argv[argc] = va_arg(args, char *)) != NULL)
        argc++;
    va_end(args);
    fwrite(input, 1, input_size, in);
    rewind(in);
    const char *path = program();
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        dup2(fileno(in), STDIN_FILENO);
        dup2(fileno(to), STDOUT_FILENO);
        dup2(fileno(errors), STDERR_FILENO);
        execv(path, argv);
        _exit(127);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    fclose(in);
    out_size = read_file(to, out, sizeof out);
    read_file(errors, err, sizeof err);
    ck_assert_msg(WIFEXITED(status), "%s ended by signal %d: %s", name, WTERMSIG(status), err);
    return WEXITSTATUS(status);
}
#define run(...) run_with("", 0, __VA_ARGS__, NULL)
#define run_text(input, ...) run_with(input, strlen(input), __VA_ARGS__, NULL)

static void expect_target(unsigned i, const char *start)
{
    struct fake_request request = fake_request(fake, i);
    ck_assert_msg(strncmp(request.target, start, strlen(start)) == 0, "expected %s..., got %s",
                  start, request.target);
}

/* One sentence, one line. */
static void expect_sentence(void)
{
    ck_assert_msg(strncmp(err, "holdfast: ", 10) == 0, "%s", err);
    ck_assert_ptr_eq(strchr(err, '\n'), err + strlen(err) - 1);
}

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(get_prints_the_value_and_a_newline)
{
    fake_respond(fake, 200, NULL, "{\"key\":\"k\",\"value\":\"world\",\"revision\":58}");
    ck_assert_int_eq(run("get", "k"), 0);
    ck_assert_str_eq(out, "world\n");
    ck_assert_str_eq(err, "");
}

TEST(get_raw_prints_the_bytes_alone)
{
    fake_respond(fake, 200, NULL, "{\"key\":\"k\",\"value_b64\":\"/wAKDQ==\",\"revision\":58}");
    ck_assert_int_eq(run("get", "-raw", "k"), 0); /* one dash does as well */
    ck_assert_uint_eq(out_size, 4);
    ck_assert_mem_eq(out, "\xff\0\n\r", 4);
}

TEST(get_takes_percent_encoded_keys)
{
    fake_respond(fake, 200, NULL, "{\"key_b64\":\"AA==\",\"value\":\"x\",\"revision\":58}");
    ck_assert_int_eq(run("get", "--percent", "%00a%20%25"), 0);
    expect_target(0, "/kv?key=%00a%20%25&");
    ck_assert_int_eq(run("get", "--percent", "100%"), 2);
    expect_sentence();
    ck_assert_uint_eq(fake_count(fake), 1);
}

TEST(get_json_prints_the_response_unchanged)
{
    static const char response[] =
        "{\"key\":\"k\",\"value\":\"world\",\"revision\":58,\"more\":[1]}";
    fake_respond(fake, 200, NULL, response);
    ck_assert_int_eq(run("get", "k", "--output=json"), 0);
    ck_assert_mem_eq(out, response, strlen(response));
    ck_assert_str_eq(out + strlen(response), "\n");
}

TEST(put_takes_its_value_from_standard_input)
{
    fake_respond(fake, 200, NULL, PUT_DONE);
    ck_assert_int_eq(run_with("a\0b\n", 4, "put", "k", "-", "--if-revision=0", NULL), 0);
    ck_assert_str_eq(out, "created, revision 58\n");
    struct fake_request request = fake_request(fake, 0);
    ck_assert_uint_eq(request.body_size, 4);
    ck_assert_mem_eq(request.body, "a\0b\n", 4);
    expect_target(0, "/kv/k?raw&if_revision=0&");
}

TEST(put_takes_arguments_after_two_dashes_literally)
{
    fake_respond(fake, 200, NULL, PUT_DONE);
    ck_assert_int_eq(run("put", "--", "-k", "--v"), 0);
    ck_assert_str_eq(fake_request(fake, 0).body, "--v");
    expect_target(0, "/kv/-k?raw&");
}

TEST(put_refuses_a_value_that_is_too_large)
{
    char *large = calloc(1, 10 * 1024 * 1024 + 1);
    ck_assert_int_eq(run_with(large, 10 * 1024 * 1024 + 1, "put", "k", "-", NULL), 2);
    expect_sentence();
    ck_assert_ptr_nonnull(strstr(err, "10485760"));
    free(large);
}

TEST(list_follows_the_cursor_and_escapes_what_is_not_text)
{
    fake_respond(fake, 200, NULL,
                 "{\"kvs\":[{\"key\":\"a\",\"value\":\"1\\n2\",\"revision\":4}],\"count\":1,"
                 "\"more\":true,\"cursor\":\"c1\",\"revision\":61}");
    fake_respond(
        fake, 200, NULL,
        "{\"kvs\":[{\"key_b64\":\"G/8=\",\"value\":\"\xc3\xa4\",\"revision\":4}],\"count\":1,"
        "\"more\":false,\"revision\":61}");
    ck_assert_int_eq(run("list", "app/"), 0);
    ck_assert_str_eq(out, "a\t\"1\\n2\"\n\"\\x1b\\xff\"\t\xc3\xa4\n");
    expect_target(0, "/kv?prefix=app/&");
    expect_target(1, "/kv?prefix=app/&cursor=c1&");
}

TEST(list_stops_at_its_limit)
{
    fake_respond(fake, 200, NULL,
                 "{\"kvs\":[{\"key\":\"a b\"},{\"key\":\"b\"}],\"count\":2,\"more\":true,"
                 "\"cursor\":\"c1\",\"revision\":61}");
    ck_assert_int_eq(run("list", "--limit=2", "--keys-only", "--percent", "--reverse"), 0);
    ck_assert_str_eq(out, "a%20b\nb\n");
    expect_target(0, "/kv?limit=2&keys_only=1&order=desc&");
    ck_assert_uint_eq(fake_count(fake), 1);
}

TEST(list_prints_one_document_for_all_pages)
{
    fake_respond(fake, 200, NULL,
                 "{\"kvs\":[{\"key\":\"a\",\"value\":\"\\\"]\\\\\"}],\"count\":1,\"more\":true,"
                 "\"cursor\":\"c1\",\"revision\":61}");
    fake_respond(
        fake, 200, NULL,
        "{\"kvs\":[{\"key\":\"b\",\"value\":\"2\"}],\"count\":1,\"more\":false,\"revision\":62}");
    ck_assert_int_eq(run("list", "--output=json"), 0);
    ck_assert_str_eq(out, "{\"kvs\":[{\"key\":\"a\",\"value\":\"\\\"]\\\\\"},{\"key\":\"b\","
                          "\"value\":\"2\"}],\"count\":2,\"more\":false,\"revision\":61}\n");
}

TEST(an_interrupted_list_is_marked_in_its_json)
{
    fake_respond(
        fake, 200, NULL,
        "{\"kvs\":[{\"key\":\"a\"}],\"count\":1,\"more\":true,\"cursor\":\"c1\",\"revision\":61}");
    fake_respond(fake, 400, NULL, ERROR("bad_request", "false", "not_applied"));
    ck_assert_int_eq(run("list", "--output=json", "--keys-only"), 2);
    ck_assert_str_eq(out, "{\"kvs\":[{\"key\":\"a\"}],\"count\":1,\"more\":true,\"cursor\":\"c1\","
                          "\"revision\":61}\n");
    expect_sentence();
}

TEST(list_can_count_keys)
{
    fake_respond(fake, 200, NULL, "{\"kvs\":[],\"count\":12345,\"more\":false,\"revision\":61}");
    ck_assert_int_eq(run("list", "--count", "--prefix=a"), 0);
    ck_assert_str_eq(out, "12345\n");
}

TEST(delete_by_prefix_must_be_explicit)
{
    fake_respond(fake, 200, NULL, "{\"deleted\":12,\"revision\":62}");
    ck_assert_int_eq(run("delete", "--prefix=app/"), 0);
    ck_assert_str_eq(out, "deleted 12, revision 62\n");
    ck_assert_int_eq(run("delete", "--prefix="), 2);
    ck_assert_int_eq(run("delete", "--prefix=a", "k"), 2);
    ck_assert_int_eq(run("delete"), 2);
    ck_assert_uint_eq(fake_count(fake), 1);
    expect_target(0, "/kv?prefix=app/&");
}

#define BATCH_DONE                                                                                 \
    "{\"revision\":63,\"results\":[{\"type\":\"set\",\"key\":\"a b\",\"ok\":true,\"revision\":63," \
    "\"created\":true},{\"type\":\"get\",\"key\":\"a "                                             \
    "b\",\"ok\":true,\"found\":true,\"value\":\"1\"},"                                             \
    "{\"type\":\"delete\",\"key\":\"c\",\"ok\":true,\"deleted\":0}]}"
#define BATCH_ASKED                                                                                \
    "{\"operations\":[{\"type\":\"set\",\"key\":\"a b\",\"value\":\"1\"},"                         \
    "{\"type\":\"get\",\"key\":\"a b\"},{\"type\":\"delete\",\"key\":\"c\"}]}"

TEST(batch_is_read_from_arguments_lines_or_json)
{
    for (int i = 0; i < 3; i++)
        fake_respond(fake, 200, NULL, BATCH_DONE);
    ck_assert_int_eq(run("batch", "set", "a b", "1", "get", "a b", "delete", "c"), 0);
    ck_assert_str_eq(out, "set a b: created\nget a b: 1\ndelete c: not found\nrevision 63\n");
    ck_assert_int_eq(run_text("# first\nset \"a b\" 1\n\n get 'a b'  # here\ndelete c", "batch"),
                     0);
    ck_assert_int_eq(run_text(BATCH_ASKED, "batch", "-"), 0);
    for (unsigned i = 0; i < 3; i++)
        ck_assert_str_eq(fake_request(fake, i).body, BATCH_ASKED);
}

TEST(batch_deletes_by_prefix_in_either_syntax)
{
    static const char asked[] =
        "{\"operations\":[{\"type\":\"delete_prefix\",\"prefix\":\"app/\"}]}";
    for (int i = 0; i < 2; i++)
        fake_respond(fake, 200, NULL,
                     "{\"revision\":63,\"results\":[{\"type\":\"delete_prefix\","
                     "\"prefix\":\"app/\",\"deleted\":3}]}");
    ck_assert_int_eq(run_text("delete-prefix app/", "batch"), 0);
    ck_assert_int_eq(run_text("delete --prefix=app/", "batch"), 0);
    ck_assert_str_eq(out, "delete-prefix app/: deleted 3\nrevision 63\n");
    for (unsigned i = 0; i < 2; i++)
        ck_assert_str_eq(fake_request(fake, i).body, asked);
}

TEST(batch_refuses_invalid_input)
{
    ck_assert_int_eq(run("batch", "set", "a"), 2);
    ck_assert_int_eq(run("batch", "move", "a", "b"), 2);
    ck_assert_int_eq(run_text("set a 1 2\n", "batch"), 2);
    ck_assert_int_eq(run_text("set a \"1\n", "batch"), 2);
    ck_assert_int_eq(run_text("", "batch"), 2);
    ck_assert_int_eq(run("batch", "--file=/nonexistent/x"), 2);
    expect_sentence();
    ck_assert_uint_eq(fake_count(fake), 0);
}

TEST(batch_supports_increments_and_lists)
{
    fake_respond(fake, 200, NULL,
                 "{\"revision\":9,\"results\":[{\"type\":\"add\",\"key\":\"n\",\"ok\":true,"
                 "\"value\":\"-4\",\"revision\":9},"
                 "{\"type\":\"list\",\"prefix\":\"a\",\"ok\":true,\"kvs\":[{\"key\":\"a1\","
                 "\"value\":\"x\"},{\"key\":\"a2\","
                 "\"value\":\"y\"}],\"count\":2,\"more\":true},{\"type\":\"list\",\"prefix\":\"\","
                 "\"ok\":true,\"kvs\":[{\"key\":\"z\","
                 "\"value\":\"\"}],\"count\":1,\"more\":false}]}");
    ck_assert_int_eq(run("batch", "add", "n", "-5", "list", "a", "list", ""), 0);
    ck_assert_str_eq(
        out,
        "add n: -4\nlist a: 2 and more\n  a1\tx\n  a2\ty\nlist \"\": 1\n  z\t\"\"\nrevision 9\n");
    ck_assert_str_eq(fake_request(fake, 0).body,
                     "{\"operations\":[{\"type\":\"add\",\"key\":\"n\",\"by\":\"-5\"},{\"type\":"
                     "\"list\",\"prefix\":\"a\"},"
                     "{\"type\":\"list\",\"prefix\":\"\"}]}");
}

#define TXN_ASKED                                                                                  \
    "{\"if\":[{\"exists\":false,\"key\":\"lock\"},"                                                \
    "{\"revision\":{\"lte\":60},\"prefix\":\"app/\"},"                                             \
    "{\"value_b64\":{\"ne\":\"eA==\"},\"key\":\"b\"}],"                                            \
    "\"then\":[{\"type\":\"set\",\"key\":\"lock\",\"value\":\"me\"}],"                             \
    "\"else\":[{\"type\":\"get\",\"key\":\"lock\"},{\"type\":\"get\",\"key\":\"b\"}]}"

TEST(txn_is_read_from_arguments_lines_or_json)
{
    for (int i = 0; i < 3; i++)
        fake_respond(
            fake, 200, NULL,
            "{\"succeeded\":true,\"revision\":64,\"results\":[{\"type\":\"set\",\"key\":\"lock\","
            "\"ok\":true,\"revision\":64,\"created\":true}]}");
    ck_assert_int_eq(run("txn", "if", "lock", "absent", "each", "app/", "revision", "<=", "60", "b",
                         "value", "ne", "x", "then", "set", "lock", "me", "else", "get", "lock",
                         "get", "b"),
                     0);
    ck_assert_str_eq(out, "all comparisons hold\nset lock: created\nrevision 64\n");
    ck_assert_int_eq(run_text("if lock absent\n  each app/ revision lte 60\n  b value != x\nthen\n "
                              " set lock me  # mine\n"
                              "else get lock\nget b\n",
                              "txn"),
                     0);
    ck_assert_int_eq(run_text(TXN_ASKED, "txn"), 0);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_str_eq(fake_request(fake, i).body, TXN_ASKED);
        expect_target(i, "/txn?");
    }
    /* The exit status shows which branch ran. */
    fake_respond(fake, 200, NULL, "{\"succeeded\":false,\"revision\":64,\"results\":[]}");
    ck_assert_int_eq(run("txn", "if", "lock", "absent"), 1);
    ck_assert_str_eq(out, "a comparison does not hold\nrevision 64\n");
}

TEST(txn_refuses_invalid_input)
{
    ck_assert_int_eq(run("txn", "set", "a", "1"), 2);
    ck_assert_int_eq(run("txn", "if", "a"), 2);
    ck_assert_int_eq(run("txn", "if", "a", "is", "there"), 2);
    ck_assert_int_eq(run("txn", "if", "a", "revision", "5"), 2);
    ck_assert_int_eq(run("txn", "if", "a", "revision", "=", "x"), 2);
    ck_assert_int_eq(run("txn", "then", "set", "a"), 2);
    ck_assert_int_eq(run("txn", "else", "get", "a", "then", "get", "a"), 2);
    ck_assert_int_eq(run_text("", "txn"), 2);
    expect_sentence();
    ck_assert_uint_eq(fake_count(fake), 0);
}

TEST(status_is_a_table_of_all_nodes)
{
    char list[256], dead[64];
    int fd = refusing_port(dead);
    fake_set_info(fake, "{\"members\":[]}");
    fake_respond(
        fake, 200, NULL,
        "{\"id\":\"a1\",\"name\":\"node1\",\"state\":\"leader\",\"term\":7,\"leader\":\"a1\","
        "\"leader_name\":\"node1\",\"commit_index\":42,\"applied_index\":41,\"revision\":9,"
        "\"keys\":3,\"uptime_ms\":1500,\"version\":\"0.1.0\"}");
    snprintf(list, sizeof list, "%s,%s", fake_url(fake), dead);
    ck_assert_int_eq(run("status", "--endpoints", list), 0);
    ck_assert_msg(strncmp(out, "NODE ", 5) == 0, "%s", out);
    ck_assert_ptr_nonnull(strstr(out, "leader       node1   7"));
    ck_assert_ptr_nonnull(strstr(out, "unreachable"));
    ck_assert_ptr_nonnull(strstr(out, "  VERSION  ALARMS\n"));
    ck_assert_ptr_nonnull(strstr(out, "  0.1.0    -\n"));
    ck_assert_int_eq(run("status", "--endpoints", dead, "--timeout=300ms"), 3);
    close(fd);
}

TEST(status_lists_the_members_and_no_former_ones)
{
    char endpoints[256], former[64];
    int fd = refusing_port(former);
    fake_set_info(
        fake,
        "{\"members\":["
        "{\"id\":\"a1\",\"name\":\"node1\",\"role\":\"leader\",\"http_addr\":\"127.0.0.1:1\"},"
        "{\"id\":\"a2\",\"name\":null,\"role\":\"voter\",\"raft_addr\":\"db2:9\",\"http_addr\":"
        "null}]}");
    for (int i = 0; i < 2; i++)
        fake_respond(fake, 200, NULL,
                     "{\"id\":\"a1\",\"name\":\"node1\",\"state\":\"leader\",\"leader\":\"a1\"}\n");
    snprintf(endpoints, sizeof endpoints, "%s,%s", fake_url(fake), former);
    ck_assert_int_eq(run("status", "--endpoints", endpoints), 0);
    ck_assert_ptr_nonnull(strstr(strstr(out, "\ndb2:9  -  "), "  unreachable"));
    ck_assert_ptr_null(strstr(out, strstr(former, "://") + 3));
    ck_assert_int_eq(run("status", "--output=json", "--endpoints", endpoints), 0);
    ck_assert_str_eq(
        out,
        "{\"nodes\":[{\"id\":\"a1\",\"name\":\"node1\",\"state\":\"leader\",\"leader\":\"a1\"},"
        "{\"id\":\"a2\",\"name\":\"\",\"raft_addr\":\"db2:9\",\"http_addr\":\"\","
        "\"state\":\"unreachable\"}]}\n");
    close(fd);
}

/* ---- what answers at a member's advertised address */

#define NODE(id, cluster, timeline, version)                                                       \
    "{\"id\":\"" id "\",\"cluster_id\":\"" cluster "\",\"timeline\":" timeline                     \
    ",\"leader\":\"a9\",\"state\":\"follower\",\"revision\":1,\"count\":0,\"name\":\"n-" version   \
    "\",\"version\":\"" version "\"}"

static const struct {
    const char *status;
    bool is_member;
} advertised[] = {
    { NODE("a2", "c1", "\"71\"", "far"), true },  { NODE("a2", "c1", "null", "far"), true },
    { NODE("a3", "c1", "\"71\"", "far"), false }, { NODE("a2", "c2", "\"71\"", "far"), false },
    { NODE("a2", "c1", "\"73\"", "far"), false },
};

/* The endpoint answers with `own`.  Returns the node at the address that the member a2 advertises,
 * which answers with `other`. */
static struct fake *advertise(const char *own, const char *other)
{
    char info[256];
    struct fake *far = fake_start();
    snprintf(info, sizeof info,
             "{\"cluster_id\":\"c1\",\"timeline\":\"71\",\"from_leader\":true,"
             "\"members\":[{\"id\":\"a2\",\"health\":\"ok\","
             "\"name\":\"node2\",\"role\":\"voter\",\"http_addr\":\"%s\"}]}",
             fake_url(far) + strlen("http://"));
    fake_set_info(fake, info);
    fake_set_info(far, info);
    fake_add(fake, (struct fake_step){ .status = 200, .body = own, .forever = true });
    fake_add(far, (struct fake_step){ .status = 200, .body = other, .forever = true });
    return far;
}

static unsigned count_requests(struct fake *node, const char *start)
{
    unsigned n = 0;
    for (unsigned i = 0; i < fake_count(node); i++)
        n += strncmp(fake_request(node, i).target, start, strlen(start)) == 0;
    return n;
}

LOOP_TEST(commands_trust_only_a_member_at_an_advertised_address, 0, COUNT(advertised))
{
    bool is_member = advertised[_i].is_member;
    struct fake *far = advertise(NODE("a1", "c1", "\"71\"", "near"), advertised[_i].status);
    ck_assert_int_eq(run("status"), 0);
    ck_assert_msg((strstr(out, "n-far") != NULL) == is_member, "%s", out);
    ck_assert_int_eq(run("upgrade", "status"), 0);
    ck_assert_msg((strstr(out, "far") != NULL) == is_member, "%s", out);
    ck_assert_int_eq(run("reload"), is_member ? 0 : 3);
    ck_assert_uint_eq(count_requests(far, "/admin/reload"), is_member);
    ck_assert_int_eq(run("defrag"), is_member ? 0 : 3);
    ck_assert_uint_eq(count_requests(far, "/defrag"), is_member);
    run("bench", "--clients=2", "--requests=2", "--keys=2");
    ck_assert_int_eq(count_requests(far, "/kv") > 0, is_member);
    fake_free(far);
}

LOOP_TEST(the_doctor_does_not_take_another_node_for_a_member_that_is_alive, 2, 5)
{
    struct fake *far = advertise(NODE("a1", "c1", "\"71\"", "near"), advertised[_i].status);
    run("doctor");
    ck_assert_msg(strstr(out, "does not answer at") != NULL, "%s", out);
    ck_assert_msg(strstr(out, "n-far") == NULL, "%s", out);
    fake_free(far);
}

TEST(a_member_behind_a_forwarded_port_is_visited_there)
{
    struct fake *far =
        advertise(NODE("a2", "c1", "\"71\"", "near"), NODE("a2", "c1", "\"73\"", "far"));
    ck_assert_int_eq(run("defrag"), 0);
    ck_assert_int_eq(run("reload"), 0);
    ck_assert_uint_eq(count_requests(fake, "/defrag"), 1);
    ck_assert_uint_eq(count_requests(fake, "/admin/reload"), 1);
    ck_assert_uint_eq(count_requests(far, "/status"), fake_count(far));
    fake_free(far);
}

TEST(info_is_a_table_of_members)
{
    fake_set_info(fake,
                  "{\"cluster_id\":\"c1\",\"leader_name\":\"node1\",\"term\":7,\"members\":["
                  "{\"id\":\"a1\",\"name\":\"node1\",\"role\":\"leader\",\"raft_addr\":\"h:1\","
                  "\"http_addr\":\"h:2\",\"match_index\":42,\"lag\":0,\"last_contact_ms\":null}]}");
    ck_assert_int_eq(run("info"), 0);
    ck_assert_ptr_nonnull(strstr(out, "cluster    c1\n"));
    ck_assert_ptr_nonnull(strstr(out, "node1  a1  leader  h:2   h:1   42     0    -       -\n"));
}

/* ---- exit statuses */

static const struct {
    int http;
    const char *body;
    int status;
} ends[] = {
    { 404, ERROR("key_not_found", "false", "not_applied"), 1 },
    { 404, ERROR("no_such_member", "false", "not_applied"), 1 },
    { 412, ERROR("condition_failed", "false", "not_applied"), 1 },
    { 400, ERROR("bad_request", "false", "not_applied"), 2 },
    { 413, ERROR("too_large", "false", "not_applied"), 2 },
    { 503, ERROR("no_leader", "true", "not_applied"), 3 },
    { 503, ERROR("no_space", "false", "not_applied"), 3 },
    { 504, ERROR("timeout", "false", "unknown"), 4 },
    { 200, "garbage", 4 },
};

LOOP_TEST(exit_statuses_reflect_the_outcome, 0, COUNT(ends))
{
    fake_add(fake,
             (struct fake_step){ .status = ends[_i].http, .body = ends[_i].body, .forever = true });
    ck_assert_int_eq(run("put", "k", "v", "--timeout=200ms", "--output=json"), ends[_i].status);
    expect_sentence();
    ck_assert_ptr_nonnull(strstr(out, "{\"error\":{\"code\":"));
}

TEST(a_member_change_with_unknown_outcome_suggests_listing_members)
{
    fake_respond(fake, 504, NULL, ERROR("timeout", "false", "unknown"));
    ck_assert_int_eq(run("member", "remove", "node3"), 4);
    expect_sentence();
    ck_assert_ptr_nonnull(strstr(err, "holdfast member list"));
    ck_assert_ptr_null(strstr(err, "key"));
}

TEST(a_write_to_an_unresponsive_node_suggests_other_nodes)
{
    fake_add(fake, (struct fake_step){ .kind = FAKE_SILENT });
    ck_assert_int_eq(run("put", "k", "v", "--timeout=200ms"), 4);
    expect_sentence();
    ck_assert_ptr_nonnull(strstr(err, "--endpoints"));
}

TEST(a_nodes_timeout_suggests_the_flag_whatever_its_hint_says)
{
    fake_add(fake, (struct fake_step){ .status = 504,
                                       .body = ERROR("timeout", "true", "not_applied"),
                                       .forever = true });
    ck_assert_int_eq(run("get", "k", "--timeout=1s"), 3);
    ck_assert_msg(strstr(err, "--max-timeout") != NULL, "%s", err);
}

TEST(an_unreachable_cluster_exits_with_status_3)
{
    char dead[64];
    int fd = refusing_port(dead);
    ck_assert_int_eq(run("get", "k", "-endpoints", dead, "-timeout", "200ms"), 3);
    expect_sentence();
    ck_assert_ptr_nonnull(strstr(err, "HOLDFAST_ENDPOINTS"));
    close(fd);
}

static const char *const wrong[][6] = {
    { "get", NULL },
    { "get", "a", "b", NULL },
    { "get", "", NULL },
    { "get", "k", "--tiemout=5s", NULL },
    { "get", "k", "--timeout=5", NULL },
    { "get", "k", "--timeout", NULL },
    { "get", "k", "--output=xml", NULL },
    { "get", "k", "--if-revision=1", NULL },
    { "get", "k", "--consistency=strong", NULL },
    { "get", "k", "--endpoints=ftp://x", NULL },
    { "put", "k", NULL },
    { "put", "k", "v", "--if-revision=-1", NULL },
    { "list", "a", "--prefix=a", NULL },
    { "list", "--limit=0", NULL },
    { "status", "x", NULL },
    { "nonsense", NULL },
    { "bench", "x", NULL },
    { "bench", "--clients=0", NULL },
    { "bench", "--clients=1025", NULL },
    { "bench", "--seconds=0", NULL },
    { "bench", "--load=delete", NULL },
    { "bench", "--load=mixed", "--reads=101", NULL },
    { "bench", "--load=batch", "--value-size=64KiB", NULL },
    { "bench", "--value-size=11MiB", NULL },
    { "bench", "--prefix=", NULL },
};

LOOP_TEST(a_usage_error_exits_with_status_2_and_one_line, 0, COUNT(wrong))
{
    const char *const *w = wrong[_i];
    ck_assert_int_eq(
        run_with("", 0, w[0], w[1], w[1] ? w[2] : NULL, w[1] && w[2] ? w[3] : NULL, NULL), 2);
    expect_sentence();
    ck_assert_str_eq(out, "");
    ck_assert_uint_eq(fake_count(fake), 0);
}

TEST(a_misspelled_flag_is_named)
{
    run("get", "k", "--tiemout=5s");
    ck_assert_ptr_nonnull(strstr(err, "did you mean --timeout?"));
    run("get", "k", "--timeout");
    ck_assert_ptr_nonnull(strstr(err, "--timeout needs a value"));
}

TEST(a_habit_from_another_store_gets_our_equivalent)
{
    run("list", "-recurse");
    ck_assert_ptr_nonnull(strstr(err, "leave it out"));
    run("get", "k", "-recurse");
    ck_assert_ptr_nonnull(strstr(err, "use: holdfast list PREFIX"));
    run("get", "k", "-o", "json");
    ck_assert_ptr_nonnull(strstr(err, "did you mean --output?"));
    run("kv", "get", "k");
    ck_assert_ptr_nonnull(strstr(err, "get KEY"));
}

TEST(every_command_has_help)
{
    static const char *const names[] = { "get", "put",    "delete", "list",  "batch",
                                         "txn", "status", "info",   "bench", "shell" };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        ck_assert_int_eq(run(names[i], "--help"), 0);
        ck_assert_ptr_nonnull(strstr(out, "usage: holdfast "));
        ck_assert_ptr_nonnull(strstr(out, "--endpoints=LIST"));
        ck_assert_str_eq(err, "");
    }
}

/* ---- the shell as a script */

TEST(a_script_runs_line_by_line)
{
    fake_respond(fake, 200, NULL, PUT_DONE);
    fake_respond(fake, 404, NULL, ERROR("key_not_found", "false", "not_applied"));
    fake_respond(fake, 200, NULL, BATCH_DONE);
    fake_respond(fake, 200, NULL, "{\"requests\":{\"x\":1}}");
    ck_assert_int_eq(
        run_text("# a comment\n\nput \"a b\" 'c \"d\"'\nget none\n"
                 "batch\nset \"a b\" 1\nget \"a b\"\ndelete c\nend\nstats\nquit\nget never\n",
                 "shell"),
        1);
    ck_assert_str_eq(out, "created, revision 58\n"
                          "set a b: created\nget a b: 1\ndelete c: not found\nrevision 63\n"
                          "{\n\t\"requests\":\t{\n\t\t\"x\":\t1\n\t}\n}\n");
    ck_assert_ptr_nonnull(strstr(err, "line 4 of the script has failed"));
    expect_target(0, "/kv/a%20b?raw&");
    ck_assert_str_eq(fake_request(fake, 0).body, "c \"d\"");
    ck_assert_str_eq(fake_request(fake, 2).body, BATCH_ASKED);
    ck_assert_uint_eq(fake_count(fake), 4);
}

TEST(a_script_stops_at_a_bad_line_and_fails)
{
    static const char *const scripts[] = { "frobnicate\nput k v\n", "put 'k\nput k v\n",
                                           "put k v --endpoints=x\nput k v\n", "put k -\nput k v\n",
                                           "shell\nput k v\n" };
    for (int i = 0; i < COUNT(scripts); i++) {
        ck_assert_int_eq(run_text(scripts[i], "shell"), 2);
        ck_assert_ptr_nonnull(strstr(err, "the script stops at line 1"));
    }
    ck_assert_uint_eq(fake_count(fake), 0);
}

TEST(the_shell_has_a_help_command)
{
    ck_assert_int_eq(run_text("help\nhelp put\n", "shell"), 0);
    ck_assert_ptr_nonnull(strstr(out, "  health "));
    ck_assert_ptr_nonnull(strstr(out, "put [FLAGS] KEY VALUE|-"));
    ck_assert_ptr_null(strstr(out, "--endpoints"));
}

/* ---- roles and tokens */

TEST(a_role_is_printed_in_the_syntax_that_sets_it)
{
    static const char role[] = "{\"role\":\"app\",\"permissions\":["
                               "{\"prefix\":\"app/\",\"access\":\"read\"},"
                               "{\"key\":\"a:b=c\",\"access\":\"write\"},"
                               "{\"prefix\":\"\",\"access\":\"read\"},"
                               "{\"admin\":[\"members\",\"backup\"]}]}";
    fake_respond(fake, 200, NULL, role);
    fake_respond(fake, 200, NULL, role);
    ck_assert_int_eq(
        run("role", "set", "a pp", "read:app/", "write=a:b=c", "all:read", "admin:members,backup"),
        0);
    struct fake_request request = fake_request(fake, 1);
    ck_assert_str_eq(request.method, "PUT");
    expect_target(1, "/auth/roles/%61%20%70%70?");
    ck_assert_str_eq(request.body, "{\"permissions\":[{\"prefix\":\"app/\",\"access\":\"read\"},"
                                   "{\"key\":\"a:b=c\",\"access\":\"write\"},"
                                   "{\"all\":true,\"access\":\"read\"},"
                                   "{\"admin\":[\"members\",\"backup\"]}]}");
    ck_assert_ptr_nonnull(strstr(out, "app read:app/ write=a:b=c all:read admin:members,backup\n"));
}

TEST(a_role_is_not_set_if_its_present_limits_cannot_be_read)
{
    fake_respond(fake, 500, NULL, "{\"error\":{\"code\":\"internal\",\"message\":\"failed\"}}");
    fake_respond(fake, 200, NULL, "{\"role\":\"app\",\"permissions\":[]}");
    ck_assert_int_eq(run("role", "set", "app", "read:app/"), 3);
    ck_assert_uint_eq(fake_count(fake), 1);
}

TEST(an_undo_during_an_upgrade_names_the_plain_revert)
{
    fake_respond(fake, 409, NULL, ERROR("not_finalized", "false", "not_applied"));
    ck_assert_int_ne(run("revert", "--undo=8", "--prefix=a b/"), 0);
    ck_assert_msg(strstr(err, " --to=7 --prefix='a b/'\n") != NULL, "%s", err);
}

TEST(token_creation_prints_only_the_secret)
{
    fake_respond(fake, 201, NULL,
                 "{\"id\":\"9f2c000000000000\",\"name\":\"billing\",\"roles\":[\"app\",\"b\"],"
                 "\"expires\":\"2027-01-21T00:00:00Z\",\"token\":\"hf_secret\"}");
    ck_assert_int_eq(run("token", "create", "billing", "--role=app,b", "--ttl=720h"), 0);
    ck_assert_str_eq(fake_request(fake, 0).body,
                     "{\"name\":\"billing\",\"roles\":[\"app\",\"b\"],\"ttl\":\"2592000000ms\"}");
    ck_assert_str_eq(out, "hf_secret\n");
    ck_assert_ptr_nonnull(strstr(err, "2027-01-21"));
}

TEST(auth_errors_suggest_a_command)
{
    fake_respond(fake, 401, NULL, ERROR("unauthenticated", "false", "not_applied"));
    fake_respond(fake, 403, NULL, ERROR("forbidden", "false", "not_applied"));
    ck_assert_int_eq(run("get", "k"), 2);
    ck_assert_ptr_nonnull(strstr(err, "holdfast token create"));
    ck_assert_int_eq(run("put", "k", "v"), 2);
    ck_assert_ptr_nonnull(strstr(err, "holdfast whoami"));
}

TEST(whoami_prints_the_permissions)
{
    fake_respond(fake, 200, NULL,
                 "{\"identity\":\"billing\",\"kind\":\"token\",\"roles\":[\"app\"],"
                 "\"permissions\":[{\"prefix\":\"app/\",\"access\":\"read\"}],\"expires\":null}");
    fake_respond(fake, 200, NULL, "{\"auth\":false,\"kind\":\"anyone\"}");
    ck_assert_int_eq(run("whoami"), 0);
    ck_assert_str_eq(out, "billing (token)\n  roles   app\n  may     read:app/\n");
    ck_assert_int_eq(run("whoami"), 0);
    ck_assert_ptr_nonnull(strstr(out, "without --auth"));
}
