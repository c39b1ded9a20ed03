/* test_linear.c - histories written by hand, good and bad: the checker accepts exactly the good
 * ones, and what it says about a bad one is short. */
#include "tests/linear/linear.h"
#include "tests/support/test.h"

#include <stdlib.h>
#include <string.h>

static enum linear_verdict verdict_of(const char *lines, char *report, size_t size)
{
    struct linear_history *history = linear_new();
    FILE *in = fmemopen((void *)(uintptr_t)lines, strlen(lines), "r");
    char message[256] = "";
    bool read = linear_read(history, in, message);
    ck_assert_msg(read, "%s", message);
    fclose(in);
    FILE *out = report != NULL ? fmemopen(report, size, "w") : NULL;
    enum linear_verdict verdict = linear_check(history, out);
    if (out != NULL)
        fclose(out);
    linear_free(history);
    return verdict;
}

static void good(const char *lines)
{
    char report[4096] = "";
    enum linear_verdict verdict = verdict_of(lines, report, sizeof report);
    ck_assert_msg(verdict == LINEAR_GOOD, "should be linearizable:\n%s\n%s", lines, report);
}

static void bad(const char *lines)
{
    ck_assert_msg(verdict_of(lines, NULL, 0) == LINEAR_BAD, "should not be linearizable:\n%s",
                  lines);
}

#define OP(process, text, call, end, outcome)                                                      \
    "{\"process\":" #process "," text ",\"call\":" #call ",\"return\":" #end                       \
    ",\"outcome\":\"" #outcome "\"}\n"
#define OPEN(process, text, call)                                                                  \
    "{\"process\":" #process "," text ",\"call\":" #call ",\"outcome\":\"unknown\"}\n"
#define SET(key, value) "\"op\":\"set\",\"key\":\"" #key "\",\"value\":\"" #value "\""
#define GET(key, value) "\"op\":\"get\",\"key\":\"" #key "\",\"value\":\"" #value "\""
#define NONE(key) "\"op\":\"get\",\"key\":\"" #key "\""
#define DELETE(key, found) "\"op\":\"delete\",\"key\":\"" #key "\",\"found\":" #found
#define CAS(key, value, expected)                                                                  \
    "\"op\":\"cas\",\"key\":\"" #key "\",\"value\":\"" #value "\",\"expected\":" #expected
#define AT(revision, version) ",\"revision\":" #revision ",\"version\":" #version

TEST(empty_and_sequential_histories_are_linearizable)
{
    good("");
    good(OP(1, NONE(a), 1, 2, ok));
    good(OP(1, SET(a, x), 1, 2, ok) OP(1, GET(a, x), 3, 4, ok) OP(1, DELETE(a, true), 5, 6, ok)
             OP(1, NONE(a), 7, 8, ok) OP(1, DELETE(a, false), 9, 10, ok));
}

TEST(concurrent_operations_may_come_in_either_order)
{
    good(OP(1, SET(a, x), 1, 10, ok) OP(2, SET(a, y), 1, 10, ok) OP(3, GET(a, x), 11, 12, ok));
    good(OP(1, SET(a, x), 1, 10, ok) OP(2, SET(a, y), 1, 10, ok) OP(3, GET(a, y), 11, 12, ok));
    good(OP(1, SET(a, x), 1, 10, ok) OP(2, NONE(a), 2, 9, ok) OP(3, GET(a, x), 2, 9, ok));
    good(OP(1, "\"op\":\"delete\",\"key\":\"a\"", 0, 10, ok) OP(2, SET(a, x), 1, 10, ok)
             OP(3, NONE(a), 11, 12, ok));
    /* what only touches overlaps */
    good(OP(1, SET(a, x), 1, 5, ok) OP(2, NONE(a), 5, 9, ok));
}

TEST(the_checker_detects_a_stale_read)
{
    bad(OP(1, SET(a, x), 1, 2, ok) OP(1, SET(a, y), 3, 4, ok) OP(2, GET(a, x), 5, 6, ok));
    bad(OP(1, SET(a, x), 1, 2, ok) OP(2, NONE(a), 3, 4, ok));
}

TEST(the_checker_detects_non_monotonic_reads)
{
    bad(OP(1, SET(a, x), 1, 100, ok) OP(2, GET(a, x), 10, 20, ok) OP(3, NONE(a), 30, 40, ok));
    bad(OPEN(1, SET(a, x), 1) OP(2, GET(a, x), 10, 20, ok) OP(3, NONE(a), 30, 40, ok));
}

TEST(the_checker_detects_a_lost_update)
{
    bad(OP(1, SET(a, x), 1, 2, ok) OP(2, NONE(a), 5, 6, ok) OP(2, NONE(a), 7, 8, ok));
    /* both saw revision 5 and both won */
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OP(2, CAS(a, y, 5) AT(6, 2), 3, 10, ok)
            OP(3, CAS(a, z, 5) AT(7, 3), 3, 10, ok));
    bad(OP(1, CAS(a, x, 0), 1, 10, ok) OP(2, CAS(a, y, 0), 1, 10, ok));
}

TEST(a_failed_compare_and_set_is_linearizable)
{
    good(OP(1, CAS(a, x, 0), 1, 10, ok) OP(2, CAS(a, y, 0), 1, 10, condition));
    good(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OP(2, CAS(a, y, 5) AT(6, 2), 3, 10, ok)
             OP(3, CAS(a, z, 5) ",\"failed_revision\":6", 3, 10, condition));
    bad(OP(1, CAS(a, y, 0), 1, 10, condition)); /* never written */
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OP(3, CAS(a, z, 5), 3, 10, condition));
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok)
            OP(3, CAS(a, z, 4) ",\"failed_revision\":0", 3, 10, condition));
}

TEST(the_checker_detects_a_read_of_a_failed_write)
{
    /* B48: answered "failed", and applied all the same */
    bad(OP(1, SET(a, x), 1, 2, failed) OP(2, GET(a, x), 3, 4, ok));
    bad(OP(2, GET(a, x), 3, 4, ok)); /* from nowhere */
    good(OP(1, SET(a, x), 1, 2, failed) OP(2, NONE(a), 3, 4, ok));
}

TEST(a_write_with_unknown_outcome_may_be_applied_late_or_never)
{
    good(OPEN(1, SET(a, x), 1) OP(2, NONE(a), 10, 20, ok));
    good(OPEN(1, SET(a, x), 1) OP(2, GET(a, x), 10, 20, ok));
    good(OPEN(1, SET(a, x), 1) OP(2, SET(a, y), 10, 20, ok) OP(2, GET(a, y), 30, 40, ok)
             OP(2, GET(a, x), 50, 60, ok));
    bad(OPEN(1, SET(a, x), 15) OP(2, GET(a, x), 10, 12, ok)); /* before it was asked for */
    /* once, not twice */
    bad(OPEN(1, SET(a, x), 1) OP(2, SET(a, y), 10, 20, ok) OP(2, GET(a, x), 30, 40, ok)
            OP(2, SET(a, z), 50, 60, ok) OP(2, GET(a, x), 70, 80, ok));
}

TEST(the_checker_detects_a_write_applied_twice_by_its_version)
{
    /* B47: the same value, written twice */
    good(OP(1, SET(a, x), 1, 2, ok) OP(2, GET(a, x) AT(2, 1), 3, 4, ok));
    bad(OP(1, SET(a, x), 1, 2, ok) OP(2, GET(a, x) AT(3, 2), 3, 4, ok));
    bad(OPEN(1, SET(a, x), 1) OP(2, GET(a, x) AT(3, 2), 3, 4, ok));
    good(OPEN(1, SET(a, x), 1) OPEN(2, SET(a, x), 1) OP(2, GET(a, x) AT(3, 2), 3, 4, ok));
}

TEST(the_checker_detects_inconsistent_revisions)
{
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OP(2, GET(a, x) AT(6, 1), 3, 4, ok));
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OP(2, SET(a, y) AT(4, 2), 3, 4, ok));
    /* of an unknown write the first read reports the revision */
    good(OPEN(1, SET(a, x), 1) OP(2, GET(a, x) AT(6, 1), 3, 4, ok)
             OP(2, GET(a, x) AT(6, 1), 5, 6, ok));
    bad(OPEN(1, SET(a, x), 1) OP(2, GET(a, x) AT(6, 1), 3, 4, ok)
            OP(2, GET(a, x) AT(7, 1), 5, 6, ok));
}

#define BATCH(ops) "\"op\":\"batch\",\"ops\":[" ops "]"

TEST(batches_are_all_or_nothing_over_their_keys)
{
    const char *batch = OP(1, BATCH("{" SET(a, x) "},{" SET(b, y) "}"), 1, 10, ok);
    char lines[2048];
    snprintf(lines, sizeof lines, "%s%s", batch,
             OP(2, GET(a, x), 2, 3, ok) OP(2, GET(b, y), 4, 5, ok));
    good(lines);
    snprintf(lines, sizeof lines, "%s%s", batch,
             OP(2, GET(a, x), 2, 3, ok) OP(2, NONE(b), 4, 5, ok));
    bad(lines);
    /* the failed condition of the second undoes the first */
    bad(OP(1, BATCH("{" SET(a, x) "},{" CAS(b, y, 7) "}") ",\"failed_op\":1", 1, 2, condition)
            OP(2, GET(a, x), 3, 4, ok));
    good(OP(1, BATCH("{" SET(a, x) "},{" CAS(b, y, 7) "}") ",\"failed_op\":1", 1, 2, condition)
             OP(2, NONE(a), 3, 4, ok));
    /* one batch reports an old revision and a new one of a key */
    good(OP(1, SET(a, x) AT(5, 1), 1, 2, ok)
             OP(1, BATCH("{" GET(a, x) AT(5, 1) "},{" SET(a, y) AT(6, 2) "}"), 3, 4, ok)
                 OP(1, GET(a, y) AT(6, 2), 5, 6, ok));
    /* later operations see what earlier ones left */
    good(OP(1, BATCH("{" SET(a, x) "},{" GET(a, x) "},{" DELETE(a, true) "}"), 1, 2, ok)
             OP(2, NONE(a), 3, 4, ok));
}

#define ADD(key, by, value)                                                                        \
    "\"op\":\"add\",\"key\":\"" #key "\",\"by\":\"" #by "\",\"value\":\"" #value "\""
#define TXN(succeeded, comparisons, then, otherwise)                                               \
    "\"op\":\"txn\",\"succeeded\":" succeeded ",\"if\":[" comparisons "],"                         \
    "\"then\":[" then "],\"else\":[" otherwise "]"
#define IF(key, what) "{\"op\":\"compare\",\"key\":\"" #key "\"," what "}"
#define VALUE(value) "\"value\":\"" #value "\""

TEST(the_checker_verifies_the_results_of_increments)
{
    good(OP(1, ADD(n, 5, 5), 1, 2, ok) OP(1, ADD(n, -7, -2), 3, 4, ok) OP(2, GET(n, -2), 5, 6, ok));
    good(OP(1, ADD(n, 1, 2), 1, 9, ok) OP(2, ADD(n, 1, 1), 1, 9, ok));
    bad(OP(1, ADD(n, 1, 1), 1, 9, ok) OP(2, ADD(n, 1, 1), 1, 9, ok)); /* one is lost */
    bad(OP(1, ADD(n, 1, 1), 1, 2, ok) OP(2, GET(n, 2), 3, 4, ok));    /* counted twice */
    good(OPEN(1, ADD(n, 1, 1), 1) OP(2, ADD(n, 1, 1), 2, 4, ok) OP(2, GET(n, 2), 5, 6, ok));
    bad(OPEN(1, ADD(n, 1, 1), 1) OP(2, ADD(n, 1, 1), 2, 4, ok) OP(2, GET(n, 3), 5, 6, ok));
    bad(OP(1, SET(n, x), 1, 2, ok) OP(1, ADD(n, 1, 1), 3, 4, ok));
    /* It must not wrap, and the one that would, fails. */
    bad(OP(1, SET(n, 9223372036854775807), 1, 2, ok)
            OP(1, ADD(n, 1, -9223372036854775808), 3, 4, ok));
    bad(OP(1, SET(n, 9223372036854775807), 1, 2, ok) OPEN(1, ADD(n, 1, 0), 3)
            OP(1, GET(n, -9223372036854775808), 4, 5, ok));
}

TEST(transactions_apply_exactly_one_branch)
{
#define TAKE(succeeded)                                                                            \
    TXN(succeeded, IF(lock, "\"found\":false"), "{" SET(lock, you) "}",                            \
        "{" GET(lock, me) "},{" ADD(tries, 1, 1) "}")
    good(OP(1, SET(lock, me), 1, 2, ok) OP(2, TAKE("false"), 3, 4, ok)
             OP(3, GET(lock, me), 5, 6, ok) OP(3, GET(tries, 1), 7, 8, ok));
    good(OP(2, TAKE("true"), 3, 4, ok) OP(3, GET(lock, you), 5, 6, ok)
             OP(3, NONE(tries), 7, 8, ok));
    bad(OP(1, SET(lock, me), 1, 2, ok) OP(2, TAKE("true"), 3, 4, ok)); /* compared too early */
    bad(OP(2, TAKE("false"), 3, 4, ok));
    bad(OP(2, TAKE("true"), 3, 4, ok) OP(3, GET(tries, 1), 5, 6, ok)); /* `else` was applied, too */
    good(OPEN(2, TAKE("true"), 3) OP(3, GET(lock, you), 5, 6, ok));
    good(OP(1, SET(lock, me), 1, 2, ok) OPEN(2, TAKE("true"), 3) OP(3, GET(tries, 1), 5, 6, ok));
    bad(OP(1, SET(lock, me), 1, 2, ok) OPEN(2, TAKE("true"), 3) OP(3, GET(lock, you), 5, 6, ok));
    good(OP(1, SET(a, x) AT(5, 1), 1, 2, ok)
             OP(1, TXN("true", IF(a, VALUE(x)) "," IF(a, "\"version\":1"), "", ""), 3, 4, ok));
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok)
            OP(1, TXN("true", IF(a, VALUE(x)) "," IF(a, "\"version\":2"), "", ""), 3, 4, ok));
}

TEST(many_concurrent_writes_are_checked_quickly)
{
    char lines[64 * 1024];
    size_t n = 0;
    for (int i = 0; i < 60; i++)
        n += (size_t)snprintf(lines + n, sizeof lines - n,
                              "{\"process\":%d,\"op\":\"set\",\"key\":\"a\",\"value\":\"%d\","
                              "\"call\":%d,\"return\":%d,\"outcome\":\"%s\"}\n",
                              i, i, 10 * i, 10 * i + 45, i % 7 == 0 ? "unknown" : "ok");
    for (int i = 0; i < 50; i++)
        n += (size_t)snprintf(lines + n, sizeof lines - n,
                              "{\"process\":%d,\"op\":\"get\",\"key\":\"a\",\"value\":\"%d\","
                              "\"call\":%d,\"return\":%d,\"outcome\":\"ok\"}\n",
                              100, i, 10 * i + 45, 10 * i + 49);
    ck_assert_int_ne(verdict_of(lines, NULL, 0), LINEAR_UNDECIDED);
}

TEST(each_change_takes_a_revision_of_its_own)
{
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OP(1, SET(a, y) AT(5, 2), 3, 4, ok));
    bad(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OPEN(2, SET(a, y), 3)
            OP(1, SET(a, z) AT(6, 3), 4, 5, ok));
    good(OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OPEN(2, SET(a, y), 3)
             OP(1, SET(a, z) AT(7, 3), 4, 5, ok));
    /* the only gap is long before the read */
    good(OP(1, BATCH("{" SET(a, x) AT(5, 1) "},{" SET(b, x) AT(5, 1) "}"), 1, 2, ok)
             OPEN(2, SET(a, y), 3) OP(1, SET(b, z) AT(7, 2), 4, 5, ok)
                 OP(1, SET(b, w) AT(8, 3), 6, 7, ok) OP(1, GET(a, y), 8, 9, ok)
                     OP(1, SET(b, v) AT(9, 4), 10, 11, ok));
}

/* Any 15 of 30 open writes explain the version, but the first 15 are read later. */
TEST(open_writes_that_are_read_late_are_checked_quickly)
{
    char lines[8 * 1024];
    size_t n = 0;
    for (int i = 0; i < 30; i++)
        n += (size_t)snprintf(lines + n, sizeof lines - n, OPEN(1, SET(a, v % d), % d), i, i);
    n += (size_t)snprintf(lines + n, sizeof lines - n, OP(2, SET(a, x) AT(100, 16), 50, 51, ok));
    for (int i = 0; i < 15; i++)
        n += (size_t)snprintf(lines + n, sizeof lines - n, OP(2, GET(a, v % d), % d, % d, ok), i,
                              60 + 2 * i, 61 + 2 * i);
    good(lines);
}

TEST(the_report_omits_irrelevant_operations)
{
    char report[4096] = "";
    enum linear_verdict verdict = verdict_of(
        OP(1, SET(b, other), 1, 2, ok) OP(1, SET(a, x), 1, 2, ok) OP(3, GET(a, x), 3, 4, ok)
            OP(1, SET(a, y), 5, 6, ok) OP(2, GET(a, x), 7, 8, ok) OP(2, SET(a, later), 9, 10, ok),
        report, sizeof report);
    ck_assert_int_eq(verdict, LINEAR_BAD);
    ck_assert_ptr_nonnull(strstr(report, "not linearizable: a\n"));
    ck_assert_ptr_null(strstr(report, "later"));
    ck_assert_ptr_null(strstr(report, "other"));
    ck_assert_ptr_null(strstr(report, "process 3"));
    ck_assert_ptr_nonnull(strstr(report, "and this, which returned next, fits nowhere:\n"
                                         "         7 ..        8  process 2: get a -> x\n"));
}

TEST(the_report_blames_a_stale_read_of_an_open_write)
{
    char report[4096] = "";
    ck_assert_int_eq(verdict_of(OPEN(1, SET(a, x), 1) OP(2, GET(a, x), 3, 4, ok)
                                    OP(2, SET(a, y), 5, 6, ok) OP(3, GET(a, x), 7, 8, ok),
                                report, sizeof report),
                     LINEAR_BAD);
    ck_assert_ptr_nonnull(
        strstr(report, "fits nowhere:\n         7 ..        8  process 3: get a -> x\n"));
}

TEST(bad_input_is_reported_with_its_line_number)
{
    static const char *const lines[] = {
        "no json",
        "{}",
        "{\"op\":\"get\"}",
        "{\"op\":\"jump\",\"key\":\"a\"}",
        "{\"op\":\"set\",\"key\":\"a\",\"call\":1,\"return\":2,\"outcome\":\"ok\"}",
        "{\"op\":\"cas\",\"key\":\"a\",\"value\":\"x\",\"call\":1,\"return\":2,\"outcome\":\"ok\"}",
        "{\"op\":\"get\",\"key\":\"a\",\"call\":3,\"return\":2,\"outcome\":\"ok\"}",
        "{\"op\":\"get\",\"key\":\"a\",\"call\":3,\"return\":4,\"outcome\":\"perhaps\"}",
        "{\"op\":\"batch\",\"ops\":[],\"call\":3,\"return\":4,\"outcome\":\"ok\"}",
    };
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct linear_history *history = linear_new();
        char text[512], message[256] = "";
        snprintf(text, sizeof text, "\n%s\n", lines[i]);
        FILE *in = fmemopen(text, strlen(text), "r");
        ck_assert_msg(!linear_read(history, in, message), "%s", lines[i]);
        ck_assert_msg(strncmp(message, "line 2: ", 8) == 0, "%s", message);
        fclose(in);
        linear_free(history);
    }
}

TEST(a_history_round_trips_through_json)
{
    const char *lines = OP(1, SET(a, x) AT(5, 1), 1, 2, ok) OPEN(2, CAS(a, y, 5), 3)
        OP(3, BATCH("{" SET(a, z) "},{" DELETE(b, true) "}"), 3, 9, ok) OP(
            3, TXN("false", IF(a, VALUE(x)), "{" SET(a, z) "}", "{" ADD(b, -5, 6) "}"), 3, 9, ok);
    struct linear_history *history = linear_new();
    FILE *in = fmemopen((void *)(uintptr_t)lines, strlen(lines), "r");
    char message[256], once[2048] = "", twice[2048] = "";
    ck_assert(linear_read(history, in, message));
    fclose(in);
    FILE *out = fmemopen(once, sizeof once, "w");
    linear_write(history, out);
    fclose(out);
    linear_free(history);
    history = linear_new();
    in = fmemopen(once, strlen(once), "r");
    ck_assert_msg(linear_read(history, in, message), "%s", message);
    fclose(in);
    out = fmemopen(twice, sizeof twice, "w");
    linear_write(history, out);
    fclose(out);
    linear_free(history);
    ck_assert_str_eq(once, twice);
}

#define APPEND(value) "\"op\":\"append\",\"prefix\":\"q\",\"value\":\"" #value "\""
#define POP(value) "\"op\":\"pop\",\"prefix\":\"q\",\"value\":" #value
#define CLAIM(value) "\"op\":\"claim\",\"prefix\":\"q\",\"value\":" #value
#define BELOW(what, name, bound, holds)                                                            \
    "\"op\":\"txn\",\"if\":[{\"op\":\"compare\",\"key\":\"" #name "\",\"" #what "_below\":"        \
    "\"" #bound "\"}],\"succeeded\":" #holds
#define ADD_BELOW(bound) "\"op\":\"add\",\"key\":\"n\",\"by\":\"2\",\"number_below\":\"" #bound "\""

TEST(a_queue_returns_each_item_once_and_in_order)
{
#define TWO OP(1, APPEND(7), 1, 2, ok) OP(1, APPEND(8), 3, 4, ok)
    good(TWO OP(2, POP("7"), 5, 6, ok) OP(2, POP("8"), 7, 8, ok) OP(2, POP(null), 9, 10, ok));
    good(TWO OPEN(3, POP(null), 5) OP(2, POP("8"), 7, 8, ok));
    bad(TWO OP(2, POP("8"), 5, 6, ok));
    bad(TWO OP(2, POP("7"), 5, 8, ok) OP(3, POP("7"), 5, 8, ok));
    bad(TWO OP(2, POP(null), 5, 6, ok));
    good(TWO OP(2, BELOW(count, q, 3, true), 5, 6, ok) OP(2, BELOW(count, q, 2, false), 5, 6, ok));
    bad(TWO OP(2, BELOW(count, q, 2, true), 5, 6, ok));
}

TEST(an_item_is_claimed_once_and_stays_in_its_queue)
{
    good(TWO OP(2, CLAIM("7"), 5, 6, ok) OP(2, CLAIM("8"), 7, 8, ok) OP(2, CLAIM(null), 9, 10, ok)
             OP(2, POP("7"), 11, 12, ok));
    good(TWO OPEN(3, CLAIM(null), 5) OP(2, CLAIM("8"), 7, 8, ok)
             OP(2, BELOW(count, q, 2, false), 9, 10, ok));
    bad(TWO OP(2, CLAIM("8"), 5, 6, ok));
    bad(TWO OP(2, CLAIM("7"), 5, 8, ok) OP(3, CLAIM("7"), 5, 8, ok));
    bad(TWO OP(2, CLAIM("7"), 5, 6, ok) OP(2, CLAIM(null), 7, 8, ok));
    bad(TWO OP(2, CLAIM("7"), 5, 6, ok) OP(2, POP("8"), 7, 8, ok));
}

TEST(a_counter_is_refused_exactly_at_its_bound)
{
    good(OP(1, ADD_BELOW(4), 1, 2, ok) OP(1, ADD_BELOW(4), 3, 4, condition)
             OP(1, BELOW(number, n, 3, true), 5, 6, ok));
    bad(OP(1, ADD_BELOW(4), 1, 2, ok) OP(1, ADD_BELOW(4), 3, 4, ok));
    bad(OP(1, ADD_BELOW(4), 1, 2, condition));
    bad(OP(1, ADD_BELOW(4), 1, 2, ok) OP(1, BELOW(number, n, 2, true), 3, 4, ok));
}
