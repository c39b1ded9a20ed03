/* test_queue_operations.c - the names of appended jobs and of claims, and what a pop costs. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <statemachine/statemachine_private.h>
#include <statemachine/txn/program.h>
#include <wire/command/command_lease.h>

enum { LEASE = 7 };

static struct kv_op op_append(const char *prefix)
{
    return (struct kv_op){ KV_APPEND, SCOPE_PREFIX, .key = slice_text(prefix) };
}

static struct kv_op op_claim(const char *prefix, const char *to)
{
    return (struct kv_op){ KV_POP, SCOPE_PREFIX, slice_text(prefix), .to = slice_text(to),
                           .lease = LEASE };
}

static void start(struct machine *m)
{
    machine_init(m);
    machine_apply(m, command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = 60000 }));
}

/* The key that an append or a claiming pop creates, or "" if it creates none. */
static const char *created_by(struct machine *m, struct kv_op op)
{
    static char key[KEY_SIZE_MAX + 1];
    ck_assert_int_eq(apply_one(m, op)->err, OK);
    *(char *)slice_copy(key, item_in(&m->result.results[0]).key) = '\0';
    return key;
}

TEST(an_appended_key_sorts_after_keys_of_any_origin)
{
    static const struct {
        const char *last, *padding;
    } cases[] = {
        { "q/", "" },
        { "q/00000000000000000001-00000", "" },
        { "q/00000000000000000003-00000", "~" }, /* the name that the append would choose */
        { "q/00000000000000099999-00000", "~" },
        { "q/~00000000000000099999-00000", "~~" },
        { "q/urgent/00000000000000000001-00000", "~" },
        /* A client that may only write must not learn the names of other keys from the padding. */
        { "q/\xc3\xbc\xc3\xa4", "\xf4\x8f\xbf\xbf" },
        { "q/~\x7f", "~\xf4\x8f\xbf\xbf" },
        { "q/\xf4\x8f\xbf", "\xf4\x8f\xbf\xbf" },
        { "q/\xf4\x8f\xbf\xbfz", "\xf4\x8f\xbf\xbf~" },
        { "q/\xfe\xfe", "\xff" },
        { "q/\xff\xff", "\xff\xff" },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct machine m;
        char expected[64];
        machine_init(&m);
        set(&m, cases[i].last, "");
        for (int revision = 3; revision < 6; revision++) {
            snprintf(expected, sizeof expected, "q/%s%020d-00000", cases[i].padding, revision);
            ck_assert_str_eq(created_by(&m, op_append("q/")), expected);
        }
        machine_fini(&m);
    }
}

TEST(an_append_fails_if_its_padding_makes_the_key_too_long)
{
    static char key[KEY_SIZE_MAX + 1];
    struct machine m;
    machine_init(&m);
    set(&m, memset(key, '~', KEY_SIZE_MAX - APPEND_SUFFIX_SIZE), "");
    ck_assert_uint_eq(strlen(created_by(&m, op_append(""))), KEY_SIZE_MAX);
    set(&m, memset(key, '~', KEY_SIZE_MAX - APPEND_SUFFIX_SIZE + 1), "");
    ck_assert_int_eq(apply_one(&m, op_append(""))->err, ERR_TOO_LARGE);
    set(&m, memset(key, '~', KEY_SIZE_MAX), "");
    ck_assert_int_eq(apply_one(&m, op_append(""))->err, ERR_TOO_LARGE);
    machine_fini(&m);
}

TEST(a_job_has_one_claim_whichever_prefix_a_pop_names)
{
    struct machine m;
    start(&m);
    set(&m, "jobs/a/1", "");
    set(&m, "jobs/b/1", "");
    ck_assert_str_eq(created_by(&m, op_claim("jobs/a/", "run/")), "run/jobs/a/1");
    ck_assert_str_eq(created_by(&m, op_claim("jobs/b/", "run/")), "run/jobs/b/1");
    ck_assert_str_eq(created_by(&m, op_claim("jobs/", "run/")), "");
    ck_assert_str_eq(created_by(&m, op_claim("jobs", "run/")), "");
    machine_fini(&m);
}

/* Applies `op` in an entry of the class `cost`, and returns the units of work that it has taken. */
static uint64_t work_of(struct machine *m, struct kv_op op, enum write_cost cost)
{
    struct blob *command = program_of(op);
    struct record entry = { statemachine_applied(m->sm) + 1, 1000,        RAFT_DATA, 0,
                            .payload = blob_slice(command),  .cost = cost };
    uint64_t work = UINT64_MAX;
    bool done;
    ck_assert_int_eq(statemachine_apply_part(m->sm, &entry, &work, &m->result, &done), OK);
    blob_unref(command);
    return UINT64_MAX - work;
}

TEST(only_the_first_append_walks_over_unflushed_deletes)
{
    enum { JOBS = 5000 };
    struct machine m;
    machine_init(&m);
    set_many(&m, "q/~", JOBS);
    machine_flush(&m);
    uint64_t usual = work_of(&m, op_append("other/"), NOT_EXPENSIVE);
    work_of(&m, op_delete_prefix("q/"), EXPENSIVE_READS);
    ck_assert_uint_ge(work_of(&m, op_append("q/"), NOT_EXPENSIVE), JOBS);
    ck_assert_uint_le(work_of(&m, op_append("q/"), NOT_EXPENSIVE), 2 * usual);
    machine_fini(&m);
}

/* The mean work of a pop, while each pop is followed by the end of a random claimed job. */
static uint64_t work_per_pop(uint32_t claims)
{
    enum { POPS = 500 };
    struct machine m;
    uint32_t *claimed = calloc(claims, sizeof *claimed);
    uint64_t seed = 1, work = 0;
    char claim[32];
    start(&m);
    set_many(&m, "q/", claims + POPS);
    set_many(&m, "c/q/", claims);
    for (uint32_t i = 0; i < claims; i++)
        claimed[i] = i;
    for (uint32_t i = 0; i < POPS; i++) {
        uint64_t taken = work_of(&m, op_claim("q/", "c/"), MODERATELY_EXPENSIVE);
        work += i > 0 ? taken : 0;
        ck_assert_int_eq(m.result.err, OK);
        snprintf(claim, sizeof claim, "c/q/%07u", claims + i);
        ck_assert(slice_equal(item_in(&m.result.results[0]).key, slice_text(claim)));
        uint32_t *finished = &claimed[next_random(&seed) % claims];
        snprintf(claim, sizeof claim, "c/q/%07u", *finished);
        *finished = claims + i;
        work_of(&m, op_delete(claim), NOT_EXPENSIVE);
        work_of(&m, op_delete(claim + strlen("c/")), NOT_EXPENSIVE);
    }
    free(claimed);
    machine_fini(&m);
    return work / POPS;
}

TEST(a_pop_costs_little_more_with_5000_claims_than_with_10)
{
    uint64_t few = work_per_pop(10), many = work_per_pop(5000);
    printf("a pop takes %llu units with 10 claims, and %llu with 5,000\n", (unsigned long long)few,
           (unsigned long long)many);
    ck_assert_uint_le(many, 3 * few);
}

/* holdfast-api(7) gives this number. */
TEST(the_read_limit_lets_a_pop_skip_almost_500000_claimed_jobs)
{
    struct machine m;
    int64_t read_left[2];
    start(&m);
    set_many(&m, "q/", 2);
    for (int n_claimed = 0; n_claimed < 2; n_claimed++) {
        work_of(&m, op_claim("q/", "c/"), EXPENSIVE_READS);
        read_left[n_claimed] = m.sm->program->read_left;
    }
    ck_assert_int_eq(PROGRAM_READ_MAX / (read_left[0] - read_left[1]), 500000);
    machine_fini(&m);
}

TEST(a_write_that_exceeds_its_class_names_the_next_one)
{
    static char value[PAGE_BYTES_MAX + 1];
    const struct kv_op count = { KV_GUARD,
                                 SCOPE_PREFIX,
                                 slice_text("q/"),
                                 .number = INT32_MAX,
                                 .aspect = ASPECT_COUNT,
                                 .relation = RELATION_LT };
    const struct {
        struct kv_op op;
        enum write_cost last;
    } cases[] = {
        { op_get("small"), NOT_EXPENSIVE },
        { op_get("medium"), MODERATELY_EXPENSIVE },
        { op_get("large"), EXPENSIVE_RESULTS },
        { count, MODERATELY_EXPENSIVE },
        { op_claim("q/0000", "c/"), MODERATELY_EXPENSIVE },
        { op_claim("q/", "c/"), EXPENSIVE_READS },
        { op_delete_prefix("r/"), MODERATELY_EXPENSIVE },
        { op_delete_prefix("s/"), EXPENSIVE_READS },
    };
    struct machine m;
    start(&m);
    set(&m, "small", memset(value, 'v', INLINE_BYTES_MAX - strlen("small")));
    set(&m, "medium", memset(value, 'v', PAGE_BYTES_MAX - strlen("medium")));
    set(&m, "large", memset(value, 'v', PAGE_BYTES_MAX - strlen("large") + 1));
    set_many(&m, "q/", 16000);
    set_many(&m, "c/q/", 16000);
    set_many(&m, "r/", 4600);
    set_many(&m, "s/", 4700);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum write_cost cost = NOT_EXPENSIVE;
        for (int attempt = 0; attempt < 3; attempt++) {
            work_of(&m, cases[i].op, cost);
            if (m.result.err != ERR_OVERLOADED)
                break;
            cost = m.result.cost;
        }
        ck_assert_msg(m.result.err == OK && cost == cases[i].last,
                      "case %zu ends with error %d in class %d", i, m.result.err, cost);
    }
    machine_fini(&m);
}

/* Returns a random command on a queue of a few hundred jobs.  Pops are frequent enough that most
 * jobs are claimed. */
static struct blob *random_queue_command(uint64_t *seed)
{
    static const char *const prefixes[] = { "q/", "q/", "q/00001" };
    char claim[32], range[32];
    snprintf(claim, sizeof claim, "c/q/%07u", (unsigned)(next_random(seed) % 400));
    snprintf(range, sizeof range, "%.10s", claim);
    const char *job = claim + strlen("c/");
    const struct kv_op pop = op_claim(prefixes[next_random(seed) % 3], "c/");
    const struct kv_op fail = if_exists(op_get("absent"));
    switch (next_random(seed) % 24) {
    case 0:
    case 1:
        return batch_of((struct kv_op[]){ op_delete(job), op_delete(claim) }, 2);
    case 2:
        return program_of(op_delete(claim));
    case 3:
        return program_of(op_delete(job));
    case 4:
    case 5:
    case 6:
    case 7:
        return program_of(op_set(job, ""));
    case 8:
        return program_of(op_set(claim, ""));
    case 9:
        return batch_of((struct kv_op[]){ pop, op_delete(job), pop, pop, fail }, 5);
    case 10:
        return batch_of((struct kv_op[]){ op_delete_prefix(range), pop, pop }, 3);
    case 11: /* more queues than the cache holds, each with enough claims to enter the cache */
        snprintf(range, sizeof range, "d%u/", (unsigned)(next_random(seed) % 50));
        return program_of(op_claim("q/", range));
    default:
        return program_of(pop);
    }
}

/* Continues the test of whether the queue q/ has `jobs` free jobs, as for a batch that waits.
 * Returns true when the test has ended. */
static bool test_for_jobs(struct machine *m, struct program_state *program, uint64_t jobs,
                          uint64_t work, enum err *verdict)
{
    const struct kv_op pop = { KV_POP,           SCOPE_PREFIX,
                               slice_text("q/"), .to = slice_text("c/"),
                               .number = jobs,   .dry_run = true };
    struct blob *plain = program_of(pop);
    struct blob *command = command_encode_must_be_ready(blob_slice(plain), true);
    struct command_result result;
    bool done;
    ck_assert_int_eq(statemachine_query(m->sm, program, blob_slice(command), &work, &result, &done),
                     OK);
    *verdict = result.err;
    blob_unref(command);
    blob_unref(plain);
    return done;
}

TEST(the_test_of_a_waiting_pop_jumps_over_claimed_jobs)
{
    enum { CLAIMS = 5000, LITTLE_WORK = CLAIMS / 4 };
    struct program_state *program = program_state_new();
    struct machine m;
    enum err verdict;
    start(&m);
    set_many(&m, "q/", CLAIMS);
    set_many(&m, "c/q/", CLAIMS);
    ck_assert(test_for_jobs(&m, program, 1, UINT32_MAX, &verdict) && verdict == ERR_NOT_READY);
    ck_assert(test_for_jobs(&m, program, 1, LITTLE_WORK, &verdict) && verdict == ERR_NOT_READY);
    created_by(&m, op_append("q/"));
    ck_assert(test_for_jobs(&m, program, 1, LITTLE_WORK, &verdict) && verdict == OK);
    ck_assert(test_for_jobs(&m, program, 2, LITTLE_WORK, &verdict) && verdict == ERR_NOT_READY);
    program_state_free(program);
    machine_fini(&m);
}

TEST(the_claim_cache_changes_neither_results_nor_the_counted_reads)
{
    struct machine cached, plain;
    struct program_state *waiting = program_state_new();
    uint64_t awaited_jobs = 1;
    enum err verdict;
    uint64_t seed = 1;
    char claims[16];
    start(&cached);
    start(&plain);
    cached.part = 100;
    for (struct machine *m = &cached; m != NULL; m = m == &cached ? &plain : NULL) {
        set_many(m, "q/", 400);
        set_many(m, "c/q/", 350);
        for (int i = 0; i < 50; i++) {
            snprintf(claims, sizeof claims, "d%d/q/", i);
            set_many(m, claims, 40);
        }
    }
    for (int i = 0; i < 4000; i++) {
        struct blob *command = random_queue_command(&seed);
        claim_cache_clear(&plain.sm->mvcc.claims);
        /* The tests of waiting pops use the cache too, and often pause while entries are applied.
         */
        if (test_for_jobs(&cached, waiting, awaited_jobs, 1 + (uint64_t)i * 37 % 3000, &verdict))
            awaited_jobs = 1 + (uint64_t)i % 5;
        machine_apply(&cached, blob_ref(command));
        machine_apply(&plain, command);
        ck_assert_int_eq(cached.sm->program->read_left, plain.sm->program->read_left);
        ck_assert_uint_eq(statemachine_digest(cached.sm), statemachine_digest(plain.sm));
        if (i % 500 == 0)
            machine_flush(&cached);
    }
    ck_assert_uint_eq(cached.sm->mvcc.claims.n, CLAIM_CACHE_QUEUES_MAX);
    program_state_free(waiting);
    machine_fini(&cached);
    machine_fini(&plain);
}

TEST(pops_work_on_a_queue_that_is_too_large_for_the_claim_cache)
{
    enum { JOBS = 1200, KEY_SIZE = 8000 }; /* 75 cached ranges, of which 65 fit */
    static char claim[KEY_SIZE + 1];
    struct machine m;
    start(&m);
    memset(claim, 'q', KEY_SIZE);
    claim[0] = 'c';
    for (int i = 0; i < JOBS; i++) {
        sprintf(claim + KEY_SIZE - 4, "%04d", i);
        set(&m, claim + 1, "");
        if (i < JOBS - 2)
            set(&m, claim, "");
    }
    for (int i = JOBS - 2; i < JOBS; i++) {
        sprintf(claim + KEY_SIZE - 4, "%04d", i);
        ck_assert(strcmp(created_by(&m, op_claim("q", "c")), claim) == 0);
    }
    machine_fini(&m);
}
