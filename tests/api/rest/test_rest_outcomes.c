/* test_rest_outcomes.c - how the client sees each outcome of an operation; redirects; the probes
 * of an unhealthy node; shutdown.  The node is scripted. */
#include "tests/api/fake_node.h"
#include "tests/api/rest_fixture.h"
#include "tests/support/secure_socket.h"
#include "tests/support/test.h"

#include <base/os/clock.h>
#include <wire/command/command.h>

#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

static struct node *node;
static struct rest rest;
static const char put_body[] = "{\"value\":\"1\"}";

static void start(void (*change)(struct api_config *config))
{
    node = fake_node_new();
    struct rest_backend backend = { node, NULL, NULL };
    rest_init(&rest, &backend, change);
}

static void set_up(void)
{
    start(NULL);
}

static void tear_down(void)
{
    rest_fini(&rest);
    node_free(node);
}

static void network_stats(void *arg, struct network_stats *out)
{
    (void)arg;
    *out = (struct network_stats){ .frames_out = 77 };
}

static void redirecting(struct api_config *config)
{
    config->redirect = true;
    config->network_stats = network_stats;
}

static void set_up_redirecting(void)
{
    start(redirecting);
}

static struct slice nothing(void)
{
    return slice_of(NULL, 0);
}

static bool retryable(const struct rest_response *response)
{
    return cJSON_IsTrue(cJSON_GetObjectItem(rest_member(response, "error"), "retryable"));
}

TEST_SETTINGS(.set_up = set_up, .tear_down = tear_down);

/* ---- outcomes */

TEST(each_outcome_of_a_write_is_reported_correctly)
{
    static const struct {
        enum err err;
        enum outcome outcome;
        int status;
        const char *code, *outcome_name;
        bool retryable, retry_after;
    } rows[] = {
        { ERR_TIMEOUT, OUTCOME_UNKNOWN, 504, "timeout", "unknown", false, false },
        { ERR_TIMEOUT, OUTCOME_NOT_APPLIED, 504, "timeout", "not_applied", true, false },
        { ERR_NO_LEADER, OUTCOME_NOT_APPLIED, 503, "no_leader", "not_applied", true, true },
        { ERR_NO_LEADER, OUTCOME_UNKNOWN, 503, "no_leader", "unknown", false, true },
        { ERR_OVERLOADED, OUTCOME_NOT_APPLIED, 429, "overloaded", "not_applied", true, true },
        { ERR_NO_SPACE, OUTCOME_NOT_APPLIED, 503, "no_space", "not_applied", true, true },
        { ERR_SHUTTING_DOWN, OUTCOME_NOT_APPLIED, 503, "shutting_down", "not_applied", true, true },
        { ERR_SHUTTING_DOWN, OUTCOME_UNKNOWN, 503, "shutting_down", "unknown", false, true },
        { ERR_STATE_DIFFERS, OUTCOME_NOT_APPLIED, 503, "state_differs", "not_applied", true, true },
        { ERR_STATE_DIFFERS, OUTCOME_UNKNOWN, 503, "state_differs", "unknown", false, true },
        { ERR_INTERNAL, OUTCOME_UNKNOWN, 500, "internal", "unknown", false, false },
        { ERR_CORRUPT, OUTCOME_UNKNOWN, 500, "internal", "unknown", false, false },
        { ERR_IO, OUTCOME_NOT_APPLIED, 500, "internal", "not_applied", false, false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        node->err = rows[i].err;
        node->outcome = rows[i].outcome;
        for (unsigned kind = 0; kind < 4; kind++) {
            const struct rest_response *response =
                kind == 0   ? rest_put(&rest, "/kv/a", put_body)
                : kind == 1 ? rest_delete(&rest, "/kv/a")
                : kind == 2 ? rest_delete(&rest, "/kv?prefix=a")
                            : rest_post(&rest, "/batch",
                                        "{\"operations\":[{\"type\":\"delete\",\"key\":\"a\"}]}");
            rest_expect_error(response, rows[i].status, rows[i].code, rows[i].outcome_name, NULL,
                              NULL);
            ck_assert_msg(retryable(response) == rows[i].retryable, "row %zu", i);
            ck_assert_str_eq(rest_header(response, "Retry-After"), rows[i].retry_after ? "1" : "");
        }
    }
}

TEST(a_member_change_with_unknown_outcome_hints_at_the_member_list)
{
    node->err = ERR_TIMEOUT;
    node->outcome = OUTCOME_UNKNOWN;
    rest_expect_error(rest_delete(&rest, "/cluster/members/node3"), 504, "timeout", "unknown", NULL,
                      "GET /cluster/members");
}

TEST(each_error_of_a_read_is_reported)
{
    static const struct {
        enum err err;
        int status;
        const char *code;
        bool retryable;
    } rows[] = {
        { ERR_TIMEOUT, 504, "timeout", true },
        { ERR_NO_LEADER, 503, "no_leader", true },
        { ERR_TOO_STALE, 503, "too_stale", true },
        { ERR_OVERLOADED, 429, "overloaded", true },
        { ERR_SHUTTING_DOWN, 503, "shutting_down", true },
        { ERR_STATE_DIFFERS, 503, "state_differs", true },
        { ERR_CORRUPT, 500, "internal", false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        node->err = rows[i].err;
        node->outcome = OUTCOME_UNKNOWN; /* means nothing for a read */
        for (unsigned kind = 0; kind < 2; kind++) {
            const struct rest_response *response =
                rest_get(&rest, kind == 0 ? "/kv/a" : "/kv?prefix=a");
            rest_expect_error(response, rows[i].status, rows[i].code, "not_applied", NULL, NULL);
            ck_assert(retryable(response) == rows[i].retryable);
            ck_assert_str_eq(rest_header(response, "Holdfast-Consistency"), "");
        }
    }
}

TEST(a_state_machine_error_names_the_operation)
{
    struct command_result result = { .err = ERR_TOO_LARGE, .revision = 58, .failed_op = 1 };
    node->err = ERR_TOO_LARGE;
    node->outcome = OUTCOME_NOT_APPLIED;
    node->result = &result;
    const struct rest_response *response =
        rest_post(&rest, "/batch",
                  "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"},"
                  "{\"type\":\"delete_prefix\",\"prefix_b64\":\"/w==\"}]}");
    rest_expect_error(response, 413, "too_large", "not_applied", "operation 1", NULL);
    ck_assert_str_eq(cJSON_GetObjectItem(rest_member(response, "error"), "key_b64")->valuestring,
                     "/w==");
    result.failed_op = 9; /* out of range: reported without it */
    rest_expect_error(rest_delete(&rest, "/kv?prefix=a"), 413, "too_large", "not_applied", NULL,
                      NULL);
}

static void time_out(void)
{
    ck_assert_uint_eq(node->n_kept, 1);
    node->err = ERR_TIMEOUT;
    fake_node_finish(node);
    rest_end(&rest);
}

static bool submitted(void *arg)
{
    (void)arg;
    return node->n_kept == 1;
}

TEST(every_request_has_a_deadline)
{
    static const struct {
        const char *target;
        uint64_t ms;
    } rows[] = {
        { "/kv/a", 5000 },         { "/kv/a?timeout=200ms", 200 }, { "/kv?timeout=60s", 60000 },
        { "/health", 1000 },       { "/health?timeout=10ms", 10 }, { "/health?timeout=30s", 1000 },
        { "/cluster/info", 1000 }, { "/kv?timeout=61s", 60000 },   { "/kv?timeout=50d", 60000 },
    };
    node->keep = true;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t sent_ms = clock_monotonic_ms();
        rest_begin(&rest, "GET", rows[i].target, NULL, nothing());
        rest_until(&rest, submitted, NULL);
        uint64_t counted_from_ms = node->kept[0]->deadline_ms - rows[i].ms;
        ck_assert_msg(sent_ms <= counted_from_ms && counted_from_ms <= node->now_ms,
                      "%s: the deadline is %lld ms after the request", rows[i].target,
                      (long long)(node->kept[0]->deadline_ms - sent_ms));
        time_out();
    }
}

TEST(request_options_reach_the_node)
{
    node->keep = true;
    rest_begin(&rest, "GET", "/kv/a?consistency=stale&max_stale=250ms&min_revision=12", NULL,
               nothing());
    rest_until(&rest, submitted, NULL);
    const struct op *op = node->kept[0];
    ck_assert_int_eq(op->type, OP_GET);
    ck_assert_int_eq(op->read.consistency, CONSISTENCY_STALE);
    ck_assert_uint_eq(op->read.max_stale_ms, 250);
    ck_assert_uint_eq(op->read.min_revision, 12);
    time_out();
    rest_begin(&rest, "PUT", "/kv/a?if_revision=9", NULL, slice_text(put_body));
    rest_until(&rest, submitted, NULL);
    op = node->kept[0];
    struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    ck_assert_int_eq(op->type, OP_WRITE);
    ck_assert_uint_eq(op->write.only_term, 0);
    ck_assert_int_eq(command_decode(blob_slice(op->write.command), ops, &command), OK);
    ck_assert_uint_eq(command.n, 1);
    ck_assert_int_eq(ops[0].type, KV_SET);
    ck_assert_int_eq(ops[0].condition, CONDITION_REVISION);
    ck_assert_uint_eq(ops[0].revision, 9);
    ck_assert(slice_equal(ops[0].key, slice_text("a")) &&
              slice_equal(ops[0].value, slice_text("1")));
    time_out();
}

TEST(a_bad_request_never_reaches_the_node)
{
    rest_expect(rest_put(&rest, "/kv/a", "nonsense"), 400);
    rest_expect(rest_get(&rest, "/kv/a?consistency=x"), 400);
    rest_expect(rest_get(&rest, "/kv?cursor=x"), 400);
    rest_expect(
        rest_post(&rest, "/batch", "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"},{}]}"), 400);
    ck_assert_uint_eq(node->n_submitted, 0);
}

/* ---- redirects */

static void expect_redirect(const struct rest_response *response, const char *location)
{
    rest_expect(response, 307);
    ck_assert_str_eq(rest_header(response, "Location"), secure_text(location));
}

TEST(a_follower_redirects_if_asked)
{
    expect_redirect(rest_put(&rest, "/kv/a%20b?redirect", put_body),
                    "http://10.0.0.2:8001/kv/a%20b");
    expect_redirect(rest_put(&rest, "/kv?key=a%26b&redirect=1&if_revision=3", put_body),
                    "http://10.0.0.2:8001/kv?key=a%26b&if_revision=3");
    expect_redirect(rest_get(&rest, "/kv?redirect&prefix=x&limit=2"),
                    "http://10.0.0.2:8001/kv?prefix=x&limit=2");
    expect_redirect(rest_get(&rest, "/kv/a?consistency=lease&redirect=true"),
                    "http://10.0.0.2:8001/kv/a?consistency=lease");
    expect_redirect(rest_delete(&rest, "/kv?prefix=a&redirect"),
                    "http://10.0.0.2:8001/kv?prefix=a");
    expect_redirect(
        rest_post(&rest, "/batch?redirect", "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"}]}"),
        "http://10.0.0.2:8001/batch");
    ck_assert_uint_eq(node->n_submitted, 0);
    ck_assert_str_eq(rest_header(rest_get(&rest, "/kv/a?redirect"), "Holdfast-Node"), "node1");
    node->err = ERR_TOO_STALE; /* a stale read is served here: it reaches the node */
    rest_expect(rest_get(&rest, "/kv/a?consistency=stale&redirect"), 503);
    rest_expect(rest_get(&rest, "/kv/a?redirect=0"), 503);
    ck_assert_uint_eq(node->n_submitted, 2);
}

TEST(there_is_no_redirect_on_the_leader_or_without_one)
{
    node->err = ERR_OVERLOADED;
    node->outcome = OUTCOME_NOT_APPLIED;
    node->status.role = RAFT_LEADER;
    node->status.leader = node->status.id;
    rest_expect(rest_put(&rest, "/kv/a?redirect", put_body), 429);
    node->status.role = RAFT_CANDIDATE;
    node->status.leader = 0;
    node->status.leader_http[0] = '\0';
    node->err = ERR_NO_LEADER; /* none came while it waited */
    const struct rest_response *response = rest_put(&rest, "/kv/a?redirect", put_body);
    rest_expect_error(response, 503, "no_leader", "not_applied", "leader", NULL);
    ck_assert_str_eq(rest_header(response, "Holdfast-Leader"), "");
    ck_assert_uint_eq(node->n_submitted, 2);
}

/* ---- the node in trouble */

static void expect_divergence(enum state_divergence divergence, const char *wanted)
{
    node->status.divergence = divergence;
    node->status.situations =
        situations_of(&(struct identity_evidence){ .divergence = divergence });
    node->status.digest = 0xabc;
    const struct rest_response *response = rest_get(&rest, "/status");
    char *alarms = cJSON_PrintUnformatted(rest_member(response, "alarms"));
    ck_assert_str_eq(alarms, wanted);
    free(alarms);
    ck_assert_str_eq(rest_text(response, "digest"), "0000000000000abc");
}

TEST(status_names_state_and_alarms)
{
    static const struct {
        enum raft_role role;
        const char *state;
    } rows[] = { { RAFT_FOLLOWER, "follower" },
                 { RAFT_PRECANDIDATE, "candidate" },
                 { RAFT_CANDIDATE, "candidate" },
                 { RAFT_LEADER, "leader" } };
    for (size_t i = 0; i < 4; i++) {
        node->status.role = rows[i].role;
        ck_assert_str_eq(rest_text(rest_get(&rest, "/status"), "state"), rows[i].state);
    }
    node->status.disk_stalled = node->status.no_space = true;
    node->status.leader = 0;
    node->status.leader_http[0] = '\0';
    const struct rest_response *response = rest_get(&rest, "/status");
    char *alarms = cJSON_PrintUnformatted(rest_member(response, "alarms"));
    ck_assert_str_eq(alarms, "[\"disk_stalled\",\"no_space\"]");
    free(alarms);
    expect_divergence(DIVERGENCE_CONFIRMED, "[\"disk_stalled\",\"no_space\",\"state_differs\"]");
    expect_divergence(DIVERGENCE_UNDECIDED, "[\"disk_stalled\",\"no_space\",\"state_undecided\"]");
    response = rest_get(&rest, "/status");
    ck_assert(cJSON_IsNull(rest_member(response, "leader")));
    ck_assert(cJSON_IsNull(rest_member(response, "leader_name")));
    ck_assert(cJSON_IsNull(rest_member(response, "leader_url")));
    ck_assert(cJSON_IsNull(rest_member(response, "leader_silence_ms")));
}

static const cJSON *member_of(const struct rest_response *response, int i, const char *name)
{
    const cJSON *member = cJSON_GetArrayItem(rest_member(response, "members"), i);
    const cJSON *node_ = cJSON_GetObjectItem(member, name);
    ck_assert_msg(node_ != NULL, "%s in %s", name, response->body);
    return node_;
}

TEST(cluster_info_comes_from_the_leader)
{
    static struct leader_view info;
    info.term = 7;
    info.commit = 44;
    info.last = 50;
    info.n = 3;
    for (uint32_t i = 0; i < 3; i++)
        info.members[i] = (struct info_member){
            .id = 0x1000 + i + 1, .match = 50 - 20 * (i / 2), .silence_ms = i, .voter = i != 2
        };
    node->info = &info;
    const struct rest_response *response = rest_get(&rest, "/cluster/info");
    rest_expect(response, 200);
    ck_assert(cJSON_IsTrue(rest_member(response, "from_leader")));
    ck_assert_double_eq(rest_number(response, "commit_index"), 44);
    ck_assert_str_eq(rest_text(response, "cluster_id"), "0000000000abcdef");
    ck_assert_str_eq(rest_text(response, "leader"), "0000000000001002");
    ck_assert_str_eq(member_of(response, 0, "role")->valuestring, "voter");
    ck_assert_str_eq(member_of(response, 1, "role")->valuestring, "leader");
    ck_assert_str_eq(member_of(response, 2, "role")->valuestring, "learner");
    ck_assert_double_eq(member_of(response, 1, "lag")->valuedouble, 0);
    ck_assert_double_eq(member_of(response, 2, "lag")->valuedouble, 20);
    ck_assert_double_eq(member_of(response, 2, "match_index")->valuedouble, 30);
    ck_assert_double_eq(member_of(response, 2, "last_contact_ms")->valuedouble, 2);
    ck_assert(cJSON_IsTrue(member_of(response, 0, "self")) &&
              cJSON_IsFalse(member_of(response, 1, "self")));
}

TEST(the_lag_of_a_silent_member_is_unknown)
{
    static struct leader_view info = {
        .last = 50,
        .n = 3,
        .members = { { .id = 0x1001, .match = 40, .silence_ms = 900, .health = HEALTH_DOWN },
                     { .id = 0x1002, .silence_ms = UINT64_MAX },
                     { .id = 0x1003, .silence_ms = UINT64_MAX } },
    };
    node->info = &info;
    node->members[1].silence_ms = 700;
    node->members[2].silence_ms = UINT64_MAX;
    const struct rest_response *response = rest_get(&rest, "/cluster/info");
    for (int i = 0; i < 3; i++)
        ck_assert(cJSON_IsNull(member_of(response, i, "lag")));
    ck_assert_double_eq(member_of(response, 0, "match_index")->valuedouble, 40);
    ck_assert(cJSON_IsNull(member_of(response, 1, "match_index")));
    ck_assert_double_eq(member_of(response, 0, "last_contact_ms")->valuedouble, 900);
    ck_assert_double_eq(member_of(response, 1, "last_contact_ms")->valuedouble, 700);
    ck_assert(cJSON_IsNull(member_of(response, 2, "last_contact_ms")));
}

TEST(cluster_info_without_a_leader_reports_the_local_view)
{
    node->err = ERR_NO_LEADER;
    node->status.leader = 0;
    node->members[2].name[0] = node->members[2].http_addr[0] = '\0';
    const struct rest_response *response = rest_get(&rest, "/cluster/info");
    rest_expect(response, 200);
    ck_assert(cJSON_IsFalse(rest_member(response, "from_leader")));
    ck_assert(cJSON_IsNull(rest_member(response, "leader")));
    ck_assert_int_eq(cJSON_GetArraySize(rest_member(response, "members")), 3);
    ck_assert_str_eq(member_of(response, 1, "name")->valuestring, "node2");
    ck_assert(cJSON_IsNull(member_of(response, 1, "match_index")));
    ck_assert(cJSON_IsNull(member_of(response, 1, "lag")));
    ck_assert(cJSON_IsNull(member_of(response, 2, "name")));
    ck_assert(cJSON_IsNull(member_of(response, 2, "http_addr")));
}

/* One obstacle of each kind that the probes tell apart.  The node's own are in serving.c. */
static const struct obstacle stalled = { "disk_stalled", "disk stalled", "the disk has stalled",
                                         PART_DISK, .etcd_check = "serializable_read" },
                             leaderless = { "no_leader",
                                            "leader unknown",
                                            "no leader",
                                            PART_LEADER,
                                            .etcd_check = "linearizable_read",
                                            .is_waiting = true },
                             stopping = { "shutting_down", "node stopping", "it is stopping",
                                          PART_NODE, .refusal = ERR_SHUTTING_DOWN },
                             differs = { "state_differs",
                                         "state differs",
                                         "its data differs",
                                         PART_STATE,
                                         .etcd_check = "data_corruption",
                                         .etcd_alarm = "CORRUPT" },
                             witness = { "witness",
                                         "witness without data",
                                         "a witness",
                                         PART_NODE,
                                         .etcd_check = "serializable_read",
                                         .is_permanent = true };

TEST(health_reports_the_cause_of_failure)
{
    static const struct {
        enum err err;
        const struct obstacle *obstacle;
        bool full;
        int status;
        const char *code, *why;
    } rows[] = {
        { OK, NULL, false, 200, NULL, NULL },
        { ERR_TIMEOUT, NULL, false, 503, "timeout", "did not finish in time" },
        { ERR_NO_LEADER, NULL, false, 503, "no_leader", "no leader" },
        { OK, &stalled, false, 503, "disk_stalled", "disk" },
        { ERR_TIMEOUT, &stalled, false, 503, "disk_stalled", "disk" },
        { OK, NULL, true, 503, "no_space", "full" },
        { OK, &stopping, true, 503, "shutting_down", "stopping" },
        { ERR_STATE_DIFFERS, &differs, false, 503, "state_differs", "differs" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        node->err = rows[i].err;
        node->status.obstacles =
            (struct obstacles){ rows[i].obstacle != NULL, { rows[i].obstacle } };
        node->status.no_space = rows[i].full;
        const struct rest_response *response = rest_get(&rest, "/health");
        rest_expect(response, rows[i].status);
        ck_assert(cJSON_IsTrue(rest_member(response, "healthy")) == (rows[i].status == 200));
        if (rows[i].why != NULL) {
            ck_assert_str_eq(rest_text(response, "code"), rows[i].code);
            ck_assert_ptr_nonnull(strstr(rest_text(response, "why"), rows[i].why));
            ck_assert_str_eq(rest_header(response, "Retry-After"), "1");
        }
    }
}

TEST(all_probes_report_the_same_obstacle)
{
    static const struct {
        const struct obstacle *obstacle;
        const char *fails[5], *passes[4];
    } rows[] = {
        { &stalled,
          { "/readyz", "/health", "/health?serializable", "/readyz/serializable_read" },
          { "/readyz?exclude=serializable_read", "/readyz/data_corruption" } },
        { &leaderless,
          { "/readyz", "/health", "/readyz/linearizable_read" },
          { "/readyz?exclude=linearizable_read", "/health?serializable" } },
        { &differs,
          { "/readyz", "/health?exclude=NOSPACE", "/readyz/data_corruption" },
          { "/readyz?exclude=data_corruption", "/health?exclude=CORRUPT" } },
        { &witness, { "/readyz", "/readyz?exclude=serializable_read" }, { "/health" } },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        node->status.obstacles = (struct obstacles){ 1, { rows[i].obstacle } };
        for (const char *const *path = rows[i].fails; *path != NULL; path++)
            rest_expect(rest_get(&rest, *path), 503);
        for (const char *const *path = rows[i].passes; *path != NULL; path++)
            rest_expect(rest_get(&rest, *path), 200);
        rest_expect(rest_get(&rest, "/livez/serializable_read"), 200);
        const cJSON *codes = rest_member(rest_get(&rest, "/status"), "not_ready");
        ck_assert_str_eq(cJSON_GetArrayItem(codes, 0)->valuestring, rows[i].obstacle->code);
        ck_assert_ptr_nonnull(strstr(rest_get(&rest, "/metrics")->body, "\nholdfast_ready 0\n"));
    }
}

TEST(health_probes_detect_a_node_that_cannot_serve)
{
    node->status.obstacles = (struct obstacles){ 1, { &stalled } };
    rest_expect_body(rest_get(&rest, "/readyz"), 503,
                     "[+]leader ok\n[-]disk stalled\n[+]node ok\n[+]state ok\n");
    node->status.leader = 0;
    node->status.obstacles = (struct obstacles){ 3, { &stopping, &leaderless, &stalled } };
    rest_expect_body(rest_get(&rest, "/readyz?verbose"), 503,
                     "[-]leader unknown\n[-]disk stalled\n[-]node stopping\n[+]state ok\n");
    rest_expect_body(rest_get(&rest, "/livez?verbose"), 200, "[+]loop ok\n");
    rest_expect(rest_get(&rest, "/leader"), 503);
    ck_assert(cJSON_IsFalse(rest_member(rest_get(&rest, "/leader"), "is_leader")));
}

/* ---- shutdown */

static bool got_100_continue(void *arg)
{
    char line[64] = "";
    return secure_recv(*(int *)arg, line, sizeof line - 1) > 0 && strstr(line, " 100 ") != NULL;
}

TEST(shutdown_completes_pending_requests_and_refuses_new_ones)
{
    node->keep = true;
    rest_begin(&rest, "PUT", "/kv/a", NULL, slice_text(put_body)); /* waits in the node */
    rest_until(&rest, submitted, NULL);
    int waiting = rest.fd;
    rest.fd = -1;
    rest_begin(&rest, "PUT", "/kv/b", "Content-Length: 13\r\nExpect: 100-continue\r\n",
               nothing()); /* its body is on its way */
    rest_until(&rest, got_100_continue, &rest.fd);
    rest_stop(&rest);
    ck_assert(!api_idle(rest.server));
    ck_assert_int_eq(secure_send(rest.fd, put_body, 13), 13);
    const struct rest_response *response = rest_end(&rest);
    rest_expect_error(response, 503, "shutting_down", "not_applied", NULL, NULL);
    ck_assert_str_eq(rest_header(response, "Connection"), "close");
    ck_assert_str_eq(rest_header(response, "Retry-After"), "1");
    rest.fd = waiting;
    node->err = ERR_SHUTTING_DOWN;
    node->outcome = OUTCOME_UNKNOWN;
    fake_node_finish(node);
    response = rest_end(&rest);
    rest_expect_error(response, 503, "shutting_down", "unknown", NULL, NULL);
    ck_assert_str_eq(rest_header(response, "Connection"), "close");
    rest_until_idle(&rest);
}

TEST(the_server_can_be_freed_with_requests_pending)
{
    node->keep = true;
    rest_begin(&rest, "PUT", "/kv/a", NULL, slice_text(put_body));
    rest_until(&rest, submitted, NULL);
    api_free(rest.server);
    rest.server = NULL; /* which rest_fini takes */
    node->err = ERR_SHUTTING_DOWN;
    fake_node_finish(node);
}

TEST(a_client_may_disconnect_while_its_request_is_pending)
{
    node->keep = true;
    static const char *const targets[] = { "/kv/a", "/kv?prefix=a", "/health", "/cluster/info" };
    for (size_t i = 0; i < 4; i++) {
        rest_begin(&rest, "GET", targets[i], NULL, nothing());
        rest_until(&rest, submitted, NULL);
        close(rest.fd);
        rest.fd = -1;
        for (unsigned turn = 0; turn < 20; turn++)
            rest_turn(&rest);
        node->err = ERR_TIMEOUT;
        fake_node_finish(node);
        rest_until_idle(&rest);
    }
    node->keep = false;
    rest_expect(rest_get(&rest, "/livez"), 200);
}

TEST_SETTINGS(.set_up = set_up_redirecting, .tear_down = tear_down);

TEST(redirect_mode_redirects_by_default)
{
    expect_redirect(rest_put(&rest, "/kv/a", put_body), "http://10.0.0.2:8001/kv/a");
    expect_redirect(rest_get(&rest, "/kv/a"), "http://10.0.0.2:8001/kv/a");
    node->err = ERR_NO_LEADER;
    node->outcome = OUTCOME_NOT_APPLIED;
    rest_expect(rest_put(&rest, "/kv/a?redirect=0", put_body), 503);
    ck_assert_uint_eq(node->n_submitted, 1);
    node->err = OK; /* what asks about this node is answered by this node */
    rest_expect(rest_get(&rest, "/health"), 200);
    rest_expect(rest_get(&rest, "/status"), 200);
    rest_expect(rest_get(&rest, "/cluster/info"), 200);
}

TEST(stats_include_network_counters)
{
    const struct rest_response *response = rest_get(&rest, "/stats");
    rest_expect(response, 200);
    const cJSON *out = cJSON_GetObjectItem(rest_member(response, "raft"), "messages_out");
    ck_assert_double_eq(cJSON_GetObjectItemCaseSensitive(out, "append_reply")->valuedouble, 0);
    const cJSON *network = rest_member(response, "network");
    ck_assert_double_eq(cJSON_GetObjectItem(network, "frames_out")->valuedouble, 77);
}
