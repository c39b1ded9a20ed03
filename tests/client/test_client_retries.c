/* test_client_retries.c - libholdfast against misbehaving servers: what it retries, which node
 * it picks, and which outcome it reports. */
#include "tests/client/client_fixture.h"
#include "tests/support/test.h"

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

#define NO_LEADER                                                                                  \
    "{\"error\":{\"code\":\"no_leader\",\"message\":\"no leader is known\",\"hint\":\"try "        \
    "again\",\"retryable\":true,\"outcome\":\"not_applied\"}}"
#define TIMEOUT_UNKNOWN                                                                            \
    "{\"error\":{\"code\":\"timeout\",\"message\":\"no majority answered\",\"hint\":\"\","         \
    "\"retryable\":true,\"outcome\":\"unknown\"}}"
static uint64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

/* ---- what is repeated */

TEST(a_write_is_retried_when_it_was_not_applied)
{
    fake_respond(a, 503, "Retry-After: 1\r\n", NO_LEADER);
    fake_respond(a, 503, NULL, NO_LEADER);
    fake_respond(a, 200, NULL, PUT_DONE);
    open_a(PATIENT_MS);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_uint_eq(r->attempts, 3);
    ck_assert_str_eq(r->code, "");
    holdfast_result_free(r);
}

TEST(a_refused_connection_leads_to_the_next_endpoint)
{
    char dead[64], both[256];
    int fd = refusing_port(dead);
    snprintf(both, sizeof(both), "%s,%s", dead, fake_url(a));
    fake_respond(a, 200, NULL, PUT_DONE);
    fake_respond(a, 200, NULL, PUT_DONE);
    open_db(both, PATIENT_MS);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_uint_eq(r->attempts, 2);
    holdfast_result_free(r);
    r = put("k", "v"); /* and is remembered */
    ck_assert_uint_eq(r->attempts, 1);
    holdfast_result_free(r);
    close(fd);
}

TEST(a_nodes_error_is_preferred_to_a_connection_error)
{
    char dead[64], both[256];
    int fd = refusing_port(dead);
    snprintf(both, sizeof(both), "%s,%s", fake_url(a), dead);
    fake_add(a, (struct fake_step){ .status = 503, .body = NO_LEADER, .forever = true });
    open_db(both, 300);
    for (int i = 0; i < 2; i++) {
        struct holdfast_result *r = i == 0 ? get("k") : put("k", "v");
        expect_end(r, HOLDFAST_NO_LEADER, HOLDFAST_NOT_APPLIED);
        ck_assert_str_eq(r->message, "no leader is known");
        ck_assert_str_eq(r->node, fake_url(a));
        ck_assert_uint_ge(r->attempts, 2);
        holdfast_result_free(r);
    }
    close(fd);
}

/* The last attempt may begin so close to the deadline that it times out at any server. */
TEST(a_foreign_response_is_preferred_to_a_timeout)
{
    fake_respond(a, 404, NULL, "404 page not found");
    fake_add(a, (struct fake_step){ .kind = FAKE_SILENT, .forever = true });
    open_a(2000);
    struct holdfast_result *r = get("k");
    expect_end(r, HOLDFAST_BROKEN_ANSWER, HOLDFAST_NOT_APPLIED);
    ck_assert_int_eq(r->http_status, 404);
    ck_assert_uint_ge(r->attempts, 2);
    holdfast_result_free(r);
}

TEST(an_error_that_ends_the_call_is_preferred_to_earlier_ones)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    options.answer_max = 100 * 1000;
    options.timeout_ms = PATIENT_MS;
    fake_respond(a, 503, NULL, NO_LEADER);
    fake_add(a, (struct fake_step){ .status = 200, .filler = 2 * options.answer_max });
    ck_assert(holdfast_open(fake_url(a), &options, &db, NULL) == HOLDFAST_OK);
    struct holdfast_result *r = get("k");
    expect_end(r, HOLDFAST_TOO_LARGE, HOLDFAST_NOT_APPLIED);
    holdfast_result_free(r);
}

TEST(a_read_is_retried_when_the_connection_breaks)
{
    fake_add(a, (struct fake_step){ .kind = FAKE_CLOSE });
    fake_add(a, (struct fake_step){ .kind = FAKE_CUT, .status = 200, .body = GET_DONE });
    fake_respond(a, 200, NULL, "garbage {");
    fake_respond(a, 200, NULL, GET_DONE);
    open_a(PATIENT_MS);
    struct holdfast_result *r = get("k");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_uint_eq(fake_count(a), 4);
    holdfast_result_free(r);
}

TEST(an_unresponsive_node_does_not_use_up_a_reads_timeout)
{
    fake_add(a, (struct fake_step){ .kind = FAKE_SILENT });
    fake_respond(b, 200, NULL, GET_DONE);
    open_a_b(1600);
    struct holdfast_result *r = get("k");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_str_eq(r->node, fake_url(b));
    holdfast_result_free(r);
}

TEST(a_response_that_keeps_arriving_may_use_a_reads_whole_timeout)
{
    const struct fake_step slow = { .status = 200,
                                    .body = GET_DONE,
                                    .byte_pause_us = 1000 * 1000 / sizeof(GET_DONE),
                                    .forever = true };
    fake_add(a, slow);
    fake_add(b, slow);
    open_a_b(1600);
    struct holdfast_result *r = get("k");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    holdfast_result_free(r);
}

/* ---- idempotency keys */

#define REFUSAL(code, message)                                                                     \
    "{\"error\":{\"code\":\"" code "\",\"message\":\"" message "\",\"outcome\":\"not_applied\"}}"

static const struct fake_step key_refusal = { .status = 429,
                                              .body = REFUSAL("too_many_idempotency_keys", "") };

/* Of the ith request; "" if it has none.  Valid until the next call for that request. */
static const char *sent(unsigned i, const char *header)
{
    static char values[8][128];
    struct fake_request request = fake_request(a, i);
    const char *line = strstr(request.headers, header);
    return line != NULL && sscanf(line, "%*s %127[^\r]", values[i]) == 1 ? values[i] : "";
}

static void expect_put(const char *key, enum holdfast_outcome outcome)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.idempotency_key = key;
    struct holdfast_result *r = holdfast_put(db, holdfast_text("k"), holdfast_text("v"), &call);
    ck_assert_int_eq(r->outcome, outcome);
    holdfast_result_free(r);
}

TEST(an_idempotency_key_is_acknowledged_only_with_no_attempt_in_flight)
{
    fake_add(a, (struct fake_step){ .kind = FAKE_CLOSE });
    fake_respond(a, 504, NULL, TIMEOUT_UNKNOWN);
    fake_add(a, (struct fake_step){ .status = 200, .body = PUT_DONE, .forever = true });
    open_a(PATIENT_MS);
    for (int i = 0; i < 4; i++)
        expect_put(i == 2 ? "mine" : NULL, HOLDFAST_APPLIED);
    ck_assert_str_eq(sent(0, "Idempotency-Key"), sent(2, "Idempotency-Key"));
    ck_assert_str_ne(sent(0, "Idempotency-Key"), sent(3, "Idempotency-Key"));
    ck_assert_str_eq(sent(3, "Idempotency-Done"), "");
    ck_assert_str_eq(sent(4, "Idempotency-Done"), sent(3, "Idempotency-Key"));
    ck_assert_str_eq(sent(5, "Idempotency-Done"), "");
    expect_put("a\r\nb", HOLDFAST_NOT_APPLIED);
}

TEST(json_that_only_reads_is_sent_without_an_idempotency_key)
{
    static const char *const bodies[] = {
        "{\"if\":[{\"key\":\"a\",\"exists\":true}],\"then\":[{\"type\":\"get\",\"key\":\"a\"}]}",
        ("{\"then\":[{\"type\":\"list\",\"prefix\":\"\"}],"
         "\"else\":[{\"type\":\"add\",\"key\":\"a\"}]}"),
        "no JSON",
    };
    open_a(PATIENT_MS);
    for (unsigned i = 0; i < 3; i++) {
        fake_respond(a, 200, NULL, "{\"succeeded\":true,\"revision\":1,\"results\":[]}");
        holdfast_result_free(holdfast_txn_json(db, holdfast_text(bodies[i]), NULL));
        ck_assert_int_eq(sent(i, "Idempotency-Key")[0] != '\0', i > 0);
    }
}

TEST(a_refused_idempotency_key_is_dropped_only_if_that_is_safe)
{
    open_a(PATIENT_MS);
    fake_add(a, key_refusal);
    expect_put("mine", HOLDFAST_NOT_APPLIED);
    fake_add(a, (struct fake_step){ .kind = FAKE_CLOSE });
    fake_add(a, key_refusal);
    expect_put(NULL, HOLDFAST_UNKNOWN);
    ck_assert_uint_eq(fake_count(a), 3);
    fake_add(a, key_refusal);
    fake_add(a, (struct fake_step){ .kind = FAKE_CLOSE });
    expect_put(NULL, HOLDFAST_UNKNOWN);
    ck_assert_uint_eq(fake_count(a), 5);
    ck_assert_str_eq(sent(4, "Idempotency-Key"), "");
}

/* ---- pops that were given up */

#define CLAIM "{\"operations\":[{\"type\":\"pop\",\"prefix\":\"j/\",\"to\":\"c/\",\"ttl\":\"1h\"}]}"
#define TXN_DONE "{\"succeeded\":true,\"revision\":1,\"results\":[]}"

/* Only `b` gets the pop, and hangs up. */
static void abandon_claim(void)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.node = fake_url(b);
    if (fake_count(b) == 0)
        fake_add(b, (struct fake_step){ .kind = FAKE_CLOSE, .forever = true });
    struct holdfast_result *r = holdfast_batch_json(db, holdfast_text(CLAIM), &call);
    expect_end(r, HOLDFAST_BROKEN_ANSWER, HOLDFAST_UNKNOWN);
    holdfast_result_free(r);
}

static bool was_settled(void)
{
    for (unsigned i = 0; i < fake_count(a); i++)
        if (strncmp(fake_request(a, i).target, "/txn", strlen("/txn")) == 0)
            return true;
    return false;
}

TEST(the_renewal_of_a_lease_settles_an_abandoned_claim)
{
    const struct holdfast_lease_options options = { .size = sizeof options, .ttl_ms = 4000 };
    struct holdfast_lease *lease;
    fake_add(a, (struct fake_step){
                    .status = 200, .body = "{\"lease\":\"0000000000000001\"}", .forever = true });
    open_a(PATIENT_MS);
    holdfast_result_free(holdfast_lease_open(db, &options, &lease));
    ck_assert_ptr_nonnull(lease);
    abandon_claim();
    for (uint64_t deadline_ms = now_ms() + PATIENT_MS; !was_settled(); usleep(10000))
        ck_assert_uint_lt(now_ms(), deadline_ms);
    holdfast_result_free(holdfast_lease_close(lease));
}

static void await_request(const char *method, const char *part, unsigned from)
{
    for (uint64_t deadline_ms = now_ms() + PATIENT_MS;; usleep(10000)) {
        for (unsigned i = from; i < fake_count(a); i++) {
            struct fake_request request = fake_request(a, i);
            if (strcmp(request.method, method) == 0 && strstr(request.target, part) != NULL)
                return;
        }
        ck_assert_uint_lt(now_ms(), deadline_ms);
    }
}

static const struct fake_step outage = { .kind = FAKE_CLOSE, .forever = true };

TEST(a_release_that_meets_an_outage_is_repeated_in_the_background)
{
    const struct holdfast_lease_options options = { .size = sizeof options, .ttl_ms = 3600000 };
    struct holdfast_lease *lease;
    fake_respond(a, 200, NULL, "{\"lease\":\"0000000000000001\"}");
    fake_add(a, outage);
    open_a(1000);
    holdfast_result_free(holdfast_lease_open(db, &options, &lease));
    struct holdfast_result *r = holdfast_lease_close(lease);
    expect_end(r, HOLDFAST_BROKEN_ANSWER, HOLDFAST_UNKNOWN);
    holdfast_result_free(r);
    ck_assert(!holdfast_clean_up(db, 100));
    await_request("DELETE", "/leases/0000000000000001", fake_count(a) + 1);
}

TEST(a_wait_for_a_lock_that_ends_in_an_outage_leaves_the_queue_in_the_background)
{
    const struct holdfast_lease_options options = { .size = sizeof options, .wait_ms = 100 };
    struct holdfast_lease *lease;
    fake_respond(a, 202, NULL, "{\"resume\":\"0000000000000001\"}");
    fake_add(a, outage);
    open_a(1000);
    holdfast_result_free(holdfast_lock(db, holdfast_text("jobs"), &options, &lease));
    ck_assert_ptr_null(lease);
    await_request("POST", "resume=0000000000000001", fake_count(a) + 1);
    ck_assert_ptr_null(strstr(fake_request(a, fake_count(a) - 1).target, "wait="));
}

TEST(an_abandoned_claim_is_remembered_until_a_node_answers)
{
    open_a(PATIENT_MS);
    abandon_claim();
    fake_add(a, (struct fake_step){ .kind = FAKE_SILENT });
    ck_assert(!holdfast_clean_up(db, 500));
    fake_add(a, (struct fake_step){ .status = 200, .body = TXN_DONE, .forever = true });
    ck_assert(holdfast_clean_up(db, 0));
    unsigned count = fake_count(a);
    const char *key = sent(count - 1, "Idempotency-Key");
    ck_assert(key[0] != '\0' && strstr(fake_request(b, 0).headers, key) != NULL);
    ck_assert(holdfast_clean_up(db, 0));
    ck_assert_uint_eq(fake_count(a), count);
}

LOOP_TEST(at_most_256_abandoned_claims_are_remembered, 256, 258)
{
    fake_add(a, (struct fake_step){ .status = 200, .body = TXN_DONE, .forever = true });
    open_a(PATIENT_MS);
    for (int i = 0; i < _i; i++)
        abandon_claim();
    ck_assert(holdfast_clean_up(db, 0));
    ck_assert_uint_eq(fake_count(a), 256);
}

/* ---- what is not (the outcome must be reported truthfully) */

TEST(a_write_whose_connection_broke_has_an_unknown_outcome_and_no_retry)
{
    db_flags = HOLDFAST_NO_IDEMPOTENCY_KEYS;
    fake_add(a, (struct fake_step){ .kind = FAKE_CLOSE });
    fake_respond(b, 200, NULL, PUT_DONE);
    open_a_b(PATIENT_MS);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_BROKEN_ANSWER, HOLDFAST_UNKNOWN);
    holdfast_result_free(r);
    ck_assert_uint_eq(fake_count(a), 1);
    ck_assert_uint_eq(fake_count(b), 0);
}

/* libcurl alone would send it a second time: the kept connection closed before a response. */
TEST(a_write_on_a_reused_connection_that_breaks_is_sent_once)
{
    db_flags = HOLDFAST_NO_IDEMPOTENCY_KEYS;
    fake_respond(a, 200, NULL, PUT_DONE);
    fake_add(a, (struct fake_step){ .kind = FAKE_CLOSE });
    fake_respond(a, 200, NULL, PUT_DONE);
    fake_respond(b, 200, NULL, PUT_DONE);
    open_a(PATIENT_MS);
    struct holdfast_result *r = put("k", "1");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    holdfast_result_free(r);
    r = put("k", "2");
    expect_end(r, HOLDFAST_BROKEN_ANSWER, HOLDFAST_UNKNOWN);
    holdfast_result_free(r);
    ck_assert_uint_eq(fake_count(a), 2);
}

TEST(a_write_that_times_out_has_an_unknown_outcome)
{
    db_flags = HOLDFAST_NO_IDEMPOTENCY_KEYS;
    fake_add(a, (struct fake_step){ .kind = FAKE_SILENT });
    open_a_b(400);
    uint64_t before = now_ms();
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_TIMEOUT, HOLDFAST_UNKNOWN);
    holdfast_result_free(r);
    ck_assert_uint_ge(now_ms() - before, 390);
    ck_assert_uint_lt(now_ms() - before, 4000);
    ck_assert_uint_eq(fake_count(b), 0);
}

TEST(a_write_with_unknown_outcome_is_not_retried)
{
    db_flags = HOLDFAST_NO_IDEMPOTENCY_KEYS;
    fake_respond(a, 504, NULL, TIMEOUT_UNKNOWN);
    open_a_b(PATIENT_MS);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_TIMEOUT, HOLDFAST_UNKNOWN);
    ck_assert_uint_eq(r->attempts, 1);
    holdfast_result_free(r);
}

static const char *const garbage[] = {
    "",
    "{",
    "[]",
    "{}",
    "null",
    "{\"revision\":\"x\"}",
    "{\"revision\":-1,\"key\":\"k\"}",
    "{\"revision\":58} trailing",
    "{\"error\":{\"code\":1}}",
};

LOOP_TEST(a_write_answered_with_garbage_has_an_unknown_outcome, 0, 2 * COUNT(garbage))
{
    db_flags = HOLDFAST_NO_IDEMPOTENCY_KEYS;
    fake_respond(a, _i % 2 == 0 ? 200 : 502, NULL, garbage[_i / 2]);
    open_a_b(PATIENT_MS);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_BROKEN_ANSWER, HOLDFAST_UNKNOWN);
    ck_assert_uint_eq(r->attempts, 1);
    holdfast_result_free(r);
}

TEST(a_response_over_the_size_limit_is_aborted)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    options.answer_max = 100 * 1000;
    fake_add(a, (struct fake_step){ .kind = FAKE_RESPOND, .status = 200, .filler = 64 << 20 });
    ck_assert(holdfast_open(fake_url(a), &options, &db, NULL) == HOLDFAST_OK);
    struct holdfast_result *r = get("k");
    expect_end(r, HOLDFAST_TOO_LARGE, HOLDFAST_NOT_APPLIED);
    ck_assert_ptr_nonnull(strstr(r->message, "100000"));
    holdfast_result_free(r);
}

TEST(retries_stop_at_the_deadline)
{
    char dead[64];
    int fd = refusing_port(dead);
    open_db(dead, 300);
    uint64_t before = now_ms();
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_UNREACHABLE, HOLDFAST_NOT_APPLIED);
    ck_assert_uint_ge(r->attempts, 3);
    ck_assert_uint_lt(r->attempts, 40);
    ck_assert_uint_lt(now_ms() - before, 3000);
    holdfast_result_free(r);
    close(fd);
}

TEST(retry_after_is_honoured)
{
    fake_respond(a, 429, "Retry-After: 1\r\n",
                 "{\"error\":{\"code\":\"overloaded\",\"message\":\"too many writes wait\","
                 "\"retryable\":true,\"outcome\":\"not_applied\"}}");
    fake_respond(a, 200, NULL, PUT_DONE);
    open_a(PATIENT_MS);
    uint64_t before = now_ms();
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_uint_ge(now_ms() - before, 1000);
    holdfast_result_free(r);
}

TEST(a_document_and_a_call_for_one_node_wait_after_a_429)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    open_a(PATIENT_MS);
    for (int is_named = 0; is_named <= 1; is_named++) {
        fake_respond(a, 429, "Retry-After: 1\r\n",
                     "{\"error\":{\"code\":\"overloaded\",\"message\":\"rate limit exceeded\","
                     "\"retryable\":true,\"outcome\":\"not_applied\"}}");
        fake_respond(a, 200, NULL, "{}");
        call.node = is_named ? fake_url(a) : NULL;
        uint64_t before = now_ms();
        struct holdfast_result *r = holdfast_document(db, "/stats", &call);
        expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
        ck_assert_uint_ge(now_ms() - before, 1000);
        holdfast_result_free(r);
    }
}

/* ---- nodes that cannot serve (a write that waits at one of them cannot be taken back) */

TEST(a_node_without_a_leader_does_not_delay_a_request)
{
    fake_set_ready(a, 503);
    fake_add(a, (struct fake_step){ .kind = FAKE_SILENT, .forever = true });
    fake_add(b, (struct fake_step){ .status = 200, .body = PUT_DONE, .forever = true });
    open_a_b(PATIENT_MS);
    for (int i = 0; i < 3; i++) {
        struct holdfast_result *r = put("k", "v");
        expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
        ck_assert_str_eq(r->node, fake_url(b));
        holdfast_result_free(r);
    }
    ck_assert_uint_eq(fake_count(a), 0);
    ck_assert_uint_eq(fake_ready_count(a), 1); /* and is remembered */
}

TEST(a_suspended_node_uses_only_a_fraction_of_a_writes_timeout)
{
    fake_set_ready(a, 0);
    fake_add(a, (struct fake_step){ .kind = FAKE_SILENT, .forever = true });
    fake_add(b, (struct fake_step){ .status = 200, .body = PUT_DONE, .forever = true });
    open_a_b(10000);
    uint64_t before = now_ms();
    for (int i = 0; i < 3; i++) {
        struct holdfast_result *r = put("k", "v");
        expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
        holdfast_result_free(r);
    }
    ck_assert_uint_lt(now_ms() - before, 5000);
    ck_assert_uint_eq(fake_count(a), 0);
    ck_assert_uint_eq(fake_ready_count(a), 1);
}

TEST(a_write_that_no_node_accepted_is_not_applied)
{
    fake_set_ready(a, 0);
    fake_set_ready(b, 0);
    open_a_b(600);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_TIMEOUT, HOLDFAST_NOT_APPLIED);
    holdfast_result_free(r);
    ck_assert_uint_eq(fake_count(a) + fake_count(b), 0);
}

TEST(a_lock_without_a_limit_on_its_wait_fails_if_no_node_is_available)
{
    struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
    struct holdfast_lease *lease;
    options.wait_ms = HOLDFAST_WAIT_FOREVER;
    fake_set_ready(a, 0);
    fake_set_ready(b, 0);
    open_a_b(600);
    struct holdfast_result *r = holdfast_lock(db, holdfast_text("jobs"), &options, &lease);
    ck_assert_int_eq(r->error, HOLDFAST_TIMEOUT);
    ck_assert_ptr_null(lease);
    holdfast_result_free(r);
}

static void note_loss(void *is_lost, bool)
{
    *(atomic_bool *)is_lost = true;
}

TEST(a_lock_does_not_outlast_an_outage_whatever_its_flags)
{
    struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
    struct holdfast_lease *lease;
    atomic_bool is_lost = false;
    options.ttl_ms = 2000;
    options.flags = HOLDFAST_OUTLAST_OUTAGES;
    options.lost = note_loss;
    options.arg = &is_lost;
    const char *grant = "{\"lease\":\"0123456789abcdef\",\"token\":7,\"key\":\"jobs/1\"}";
    fake_add(a, (struct fake_step){ .status = 200, .body = grant });
    fake_add(a, (struct fake_step){ .status = 503, .body = NO_LEADER, .forever = true });
    fake_add(b, (struct fake_step){ .status = 503, .body = NO_LEADER, .forever = true });
    open_a_b(2000);
    struct holdfast_result *r = holdfast_lock(db, holdfast_text("jobs"), &options, &lease);
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    holdfast_result_free(r);
    for (uint64_t end_ms = now_ms() + HANG_MS; !atomic_load(&is_lost); usleep(10 * 1000))
        ck_assert_msg(now_ms() < end_ms, "the loss of the lock was not reported");
    holdfast_result_free(holdfast_lease_close(lease));
}

TEST(without_a_leader_the_caller_gets_a_nodes_error_message)
{
    fake_set_ready(a, 503);
    fake_set_ready(b, 503);
    fake_add(a, (struct fake_step){ .status = 503, .body = NO_LEADER, .forever = true });
    fake_add(b, (struct fake_step){ .status = 503, .body = NO_LEADER, .forever = true });
    /* The client asks an unready node only in the last quarter of this time.  That quarter must be
     * longer than the pauses of a busy machine. */
    open_a_b(4000);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_NO_LEADER, HOLDFAST_NOT_APPLIED);
    ck_assert_str_eq(r->code, "no_leader");
    holdfast_result_free(r);
}

TEST(the_member_list_comes_from_a_node_that_has_a_leader)
{
    fake_set_ready(a, 503);
    fake_add(b, (struct fake_step){ .status = 200, .body = "{\"members\":[]}", .forever = true });
    open_a_b(2000);
    struct holdfast_result *r = holdfast_document(db, "/cluster/members", NULL);
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_str_eq(r->node, fake_url(b));
    holdfast_result_free(r);
    fake_set_ready(b, 503); /* none has one: what a node knows by itself, and soon */
    uint64_t before = now_ms();
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.timeout_ms = 20000;
    r = holdfast_document(db, "/cluster/members", &call);
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_uint_lt(now_ms() - before, 10000);
    holdfast_result_free(r);
}

/* ---- leaders, members, redirects */

TEST(the_leader_named_in_a_response_gets_the_next_request)
{
    char leader[128];
    snprintf(leader, sizeof(leader), "Holdfast-Leader: %s\r\n", fake_url(b));
    fake_respond(a, 200, leader, PUT_DONE);
    fake_respond(b, 200, leader, PUT_DONE);
    open_a_b(PATIENT_MS);
    struct holdfast_result *r = put("k", "1");
    ck_assert_str_eq(r->leader, fake_url(b));
    holdfast_result_free(r);
    r = put("k", "2");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_str_eq(r->node, fake_url(b));
    holdfast_result_free(r);
}

TEST(a_leader_that_is_gone_is_forgotten)
{
    char leader[128], dead[64], both[256];
    int fd = refusing_port(dead);
    snprintf(leader, sizeof(leader), "Holdfast-Leader: %s\r\n", dead);
    fake_respond(a, 200, leader, PUT_DONE);
    fake_respond(a, 200, NULL, PUT_DONE);
    snprintf(both, sizeof(both), "%s,%s", fake_url(a), dead);
    open_db(both, PATIENT_MS);
    holdfast_result_free(put("k", "1"));
    struct holdfast_result *r = put("k", "2");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_uint_eq(r->attempts, 2);
    holdfast_result_free(r);
    close(fd);
}

TEST(a_redirect_is_followed_with_method_body_and_our_own_path)
{
    char location[128];
    snprintf(location, sizeof(location), "Location: %s/kv/other?raw\r\n", fake_url(b));
    fake_respond(a, 307, location, "");
    fake_respond(b, 200, NULL, PUT_DONE);
    open_a_b(PATIENT_MS);
    struct holdfast_result *r = put("mine", "v");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    holdfast_result_free(r);
    struct fake_request q = fake_request(b, 0);
    ck_assert_str_eq(q.method, "PUT");
    ck_assert_msg(strncmp(q.target, "/kv/mine?raw", 12) == 0, "%s", q.target);
    ck_assert_str_eq(q.body, "v");
}

static const char *const bad_locations[] = {
    "Location: ftp://127.0.0.1:1/\r\n",
    "Location: http://user@127.0.0.1:1/\r\n",
    "Location: /kv/k\r\n",
    "Location: http://127.0.0.1:0/\r\n",
    "Location: \r\n",
    "",
};

LOOP_TEST(unusable_redirects_end_the_call, 0, COUNT(bad_locations))
{
    fake_add(a, (struct fake_step){
                    .status = 307, .headers = bad_locations[_i], .body = "", .forever = true });
    open_a(200);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_NO_LEADER, HOLDFAST_NOT_APPLIED);
    ck_assert_uint_lt(r->attempts, 20);
    holdfast_result_free(r);
}

TEST(a_redirect_loop_ends)
{
    char to_a[128], to_b[128];
    snprintf(to_a, sizeof(to_a), "Location: %s/\r\n", fake_url(a));
    snprintf(to_b, sizeof(to_b), "Location: %s/\r\n", fake_url(b));
    fake_add(a, (struct fake_step){ .status = 307, .headers = to_b, .body = "", .forever = true });
    fake_add(b, (struct fake_step){ .status = 307, .headers = to_a, .body = "", .forever = true });
    open_a_b(300);
    struct holdfast_result *r = put("k", "v");
    expect_end(r, HOLDFAST_NO_LEADER, HOLDFAST_NOT_APPLIED);
    ck_assert_uint_lt(r->attempts, 60);
    holdfast_result_free(r);
}

TEST(an_address_that_is_no_endpoint_gets_no_request)
{
    char headers[256], info[256];
    snprintf(headers, sizeof(headers), "Holdfast-Leader: %s\r\nLocation: %s/\r\n", fake_url(b),
             fake_url(b));
    snprintf(info, sizeof(info), "{\"members\":[{\"role\":\"leader\",\"http_addr\":\"%s\"}]}",
             fake_url(b) + strlen("http://"));
    fake_set_info(a, info);
    fake_respond(a, 200, headers, PUT_DONE);
    fake_respond(a, 307, headers, "");
    fake_respond(a, 200, headers, PUT_DONE);
    open_a(PATIENT_MS);
    holdfast_result_free(holdfast_info(db, NULL));
    holdfast_result_free(put("k", "1"));
    struct holdfast_result *r = put("k", "2");
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    holdfast_result_free(r);
    ck_assert_uint_eq(fake_connections(b), 0);
    ck_assert_uint_eq(fake_info_count(a), 1);
    ck_assert_ptr_null(strstr(fake_request(a, 1).target, "redirect"));
    ck_assert_ptr_nonnull(strstr(fake_request(a, 2).target, "&redirect=0"));
}

TEST(a_call_for_one_node_asks_it_again_after_a_redirect)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    char location[128];
    snprintf(location, sizeof(location), "Location: %s/\r\n", fake_url(b));
    fake_respond(a, 307, location, "");
    fake_respond(a, 200, NULL, "{}");
    open_a_b(PATIENT_MS);
    call.node = fake_url(a);
    struct holdfast_result *r = holdfast_document(db, "/usage", &call);
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    holdfast_result_free(r);
    ck_assert_str_eq(fake_request(a, 1).target, "/usage?redirect=0");
    ck_assert_uint_eq(fake_connections(b), 0);
}

TEST(a_call_for_one_node_goes_to_no_other)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    fake_respond(b, 200, NULL, "{\"state\":\"follower\"}");
    open_a(PATIENT_MS);
    call.node = fake_url(b);
    struct holdfast_result *r = holdfast_status(db, &call);
    expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
    ck_assert_str_eq(r->status->state, "follower");
    ck_assert_uint_eq(fake_count(a), 0);
    holdfast_result_free(r);
}

TEST(connections_are_reused)
{
    fake_add(a, (struct fake_step){ .status = 200, .body = PUT_DONE, .forever = true });
    open_a(PATIENT_MS);
    for (int i = 0; i < 50; i++) {
        struct holdfast_result *r = put("k", "v");
        expect_end(r, HOLDFAST_OK, HOLDFAST_APPLIED);
        holdfast_result_free(r);
    }
    ck_assert_uint_eq(fake_connections(a), 1);
}

static void *run_requests(void *arg)
{
    unsigned *good = arg;
    for (int i = 0; i < 40; i++) {
        struct holdfast_result *r = i % 2 == 0 ? put("k", "v") : get("k");
        *good += r->error == HOLDFAST_OK;
        holdfast_result_free(r);
    }
    return NULL;
}

/* For the build with -fsanitize=thread above all. */
TEST(many_threads_share_a_client)
{
    enum { THREADS = 6 };
    pthread_t threads[THREADS];
    unsigned good[THREADS] = { 0 };
    char leader[128];
    snprintf(leader, sizeof(leader), "Holdfast-Leader: %s\r\n", fake_url(b));
    fake_add(a, (struct fake_step){
                    .status = 200, .headers = leader, .forever = true, .body = GET_DONE });
    fake_add(b, (struct fake_step){ .status = 200, .body = GET_DONE, .forever = true });
    open_a_b(PATIENT_MS);
    for (int i = 0; i < THREADS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, run_requests, &good[i]), 0);
    for (int i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
        ck_assert_uint_eq(good[i], 40);
    }
    ck_assert_uint_le(fake_connections(a) + fake_connections(b), 2 * THREADS);
}
