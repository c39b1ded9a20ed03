/* test_space_budget.c - the figures of one node's space, and of a majority's, for real numbers.
 *
 * The first test is the worked example under "Space" in docs/internals/STORAGE.md.  The rows of the
 * tables vary that example, and each row says which margin it depends on.  All sizes are in MiB. */
#include "mebibytes.h"
#include "tests/support/test.h"

#include <node/space/space_budget.h>
#include <node/space/space_quorum.h>
#include <node/space_reserves.h>
#include <statemachine/mvcc/rows.h>

enum { KEY_SIZE = 16, LARGE_MAP = 65535 };

static struct store_space file_with(double allocated, double disk)
{
    return (struct store_space){ .allocated_bytes = mib(allocated),
                                 .limit_bytes = mib(LARGE_MAP),
                                 .disk_bytes = mib(disk),
                                 .page_bytes = 4096 };
}

static struct state_facts example_state(void)
{
    struct state_facts facts = {
        .file = file_with(210, 24),
        .used_bytes = mib(190),
        .flushed = { .charged = mib(900), .prepaid = mib(4), .result_reserve = mib(6) },
        .unflushed_charge = mib(2),
    };
    facts.file.pinned_bytes = mib(1);
    return facts;
}

static struct log_facts example_log(void)
{
    return (
        struct log_facts){ .file = file_with(20, 24), .used_bytes = mib(6), .batch_bytes = mib(4) };
}

static uint64_t charge_of_new_key(size_t value_size)
{
    struct growth growth = { 0 };
    growth_add_put(&growth, KEY_SIZE, NULL, value_size, false);
    return growth.charge;
}

TEST(the_worked_example_of_the_documentation)
{
    struct state_facts state = example_state();
    struct state_budget budget = space_budget_state(&state);
    expect_mib("example", budget.reserve_bytes, 14);
    expect_mib("example", budget.occupied_bytes, 205);
    expect_mib("example", budget.capacity_bytes, 218);
    expect_mib("example", budget.charge_limit, 905);
    expect_mib("example", budget.free_bytes, 13);

    struct log_facts log = example_log();
    expect_mib("example", space_budget_log(&log).entry_bytes, 38.75);

    ck_assert_uint_eq(delete_charge(KEY_SIZE), 186);
    ck_assert_uint_eq(charge_of_new_key(100), 692);
    ck_assert_uint_eq(charge_of_new_key(1000), 2614);
    ck_assert_uint_eq(charge_of_new_key(mib(1)), 1072144);
    uint64_t chargeable = budget.free_bytes - state.unflushed_charge;
    expect_mib("example", chargeable, 11);
    ck_assert_uint_eq(chargeable / charge_of_new_key(mib(1)), 10);
    ck_assert_uint_eq(chargeable / charge_of_new_key(100), 16668);

    const struct space_report leader = { mib(905), mib(13), mib(38.75), 0 };
    const struct space_report followers[] = { { mib(960), mib(5000), mib(5000), 0 },
                                              { mib(900), 0, mib(10), 0 } };
    struct space_quorum quorum = space_quorum_of(&leader, followers, 2, 3);
    expect_mib("example", quorum.with_leader.charge_limit, 905);
    expect_mib("example", quorum.with_leader.free_bytes, 13);
    expect_mib("example", quorum.without_leader.free_bytes, 0);
}

/* ---- the state */

enum file_system { IN_PLACE, HAS_REFUSED, COPIES_ON_WRITE };

static const struct {
    const char *why;
    struct {
        double allocated, disk, map, used, pinned;
        enum file_system file_system;
    } given;
    struct {
        double charge_limit, free, flushable;
        bool is_tight;
    } expected;
} STATES[] = {
    { "new data leaves 16 MiB of the disk, and a flush 8",
      { 210, 24, LARGE_MAP, 190, 1, IN_PLACE },
      { 905, 13, 35, true } },
    { "the promise holds when another program fills the disk",
      { 210, 0, LARGE_MAP, 190, 1, IN_PLACE },
      { 905, 5, 19, true } },
    { "after a refusal, the disk's free space does not count",
      { 210, 24, LARGE_MAP, 190, 1, HAS_REFUSED },
      { 905, 5, 19, true } },
    { "the file cannot outgrow its map", { 210, 24, 212, 190, 1, IN_PLACE }, { 905, 7, 21, true } },
    { "pinned pages count as used, and can push the limit below the charges",
      { 210, 24, LARGE_MAP, 190, 12, IN_PLACE },
      { 894, 2, 24, true } },
    { "a full node can still flush its reserve, and half of the disk's",
      { 218, 16, LARGE_MAP, 204, 0, IN_PLACE },
      { 900, 0, 22, true } },
    { "copying on write changes nothing while the disk has space",
      { 210, 24, LARGE_MAP, 190, 1, COPIES_ON_WRITE },
      { 905, 13, 35, true } },
    { "copying on write, a promise must also fit on the disk, less 8 MiB",
      { 210, 10, LARGE_MAP, 190, 1, COPIES_ON_WRITE },
      { 902, 2, 21, true } },
    { "space is tight below 64 MiB",
      { 210, 74, LARGE_MAP, 190, 1, IN_PLACE },
      { 905, 63, 85, true } },
    { "space is not tight at 64 MiB",
      { 210, 75, LARGE_MAP, 190, 1, IN_PLACE },
      { 905, 64, 86, false } },
};

LOOP_TEST(what_the_state_promises, 0, ROWS(STATES))
{
    const char *why = STATES[_i].why;
    struct state_facts facts = example_state();
    facts.file = file_with(STATES[_i].given.allocated, STATES[_i].given.disk);
    facts.file.limit_bytes = mib(STATES[_i].given.map);
    facts.file.pinned_bytes = mib(STATES[_i].given.pinned);
    facts.file.was_refused = STATES[_i].given.file_system == HAS_REFUSED;
    facts.file.copies_on_write = STATES[_i].given.file_system == COPIES_ON_WRITE;
    facts.used_bytes = mib(STATES[_i].given.used);
    struct state_budget budget = space_budget_state(&facts);
    expect_mib(why, budget.charge_limit, STATES[_i].expected.charge_limit);
    expect_mib(why, budget.free_bytes, STATES[_i].expected.free);
    expect_mib(why, budget.flushable_bytes, STATES[_i].expected.flushable);
    expect_equal(why, budget.is_tight, STATES[_i].expected.is_tight);
}

/* The file has 210 MiB, of which 205 are occupied. */
static const struct {
    const char *why;
    struct {
        double disk, unflushed, rewritten, wanted, recent;
    } given;
    double allocate;
} ALLOCATIONS[] = {
    { "half of the lead is still there", { 24, 4, 0, 0, 0 }, 0 },
    { "a quiet file is allocated 2 MiB ahead", { 24, 4.5, 0, 0, 0 }, 211.5 },
    { "the pages that a flush copies need blocks too", { 24, 2, 3, 0, 0 }, 212 },
    { "a waiting write gets twice its charge", { 24, 2, 0, 3, 0 }, 215 },
    { "no write gets the disk's last 16 MiB", { 24, 2, 0, 20, 0 }, 218 },
    { "nothing is requested from a full disk", { 16, 2, 0, 20, 0 }, 0 },
    { "a busy file is allocated ahead by its recent writes", { 1040, 2, 0, 0, 30 }, 239 },
    { "but by at most 64 MiB", { 16400, 2, 0, 0, 500 }, 271 },
    { "and by at most a sixteenth of what the disk has left", { 144, 2, 0, 0, 30 }, 217 },
};

LOOP_TEST(how_far_the_state_is_allocated_ahead, 0, ROWS(ALLOCATIONS))
{
    struct state_facts facts = example_state();
    facts.file.disk_bytes = mib(ALLOCATIONS[_i].given.disk);
    facts.unflushed_charge = mib(ALLOCATIONS[_i].given.unflushed);
    facts.rewritten_bytes = mib(ALLOCATIONS[_i].given.rewritten);
    facts.demand.wanted_bytes = mib(ALLOCATIONS[_i].given.wanted);
    facts.demand.recent_bytes = mib(ALLOCATIONS[_i].given.recent);
    expect_mib(ALLOCATIONS[_i].why, space_budget_state(&facts).allocate_bytes,
               ALLOCATIONS[_i].allocate);
}

TEST(a_restored_state_needs_the_same_reserves)
{
    struct state_stats state = { .space = file_with(190, 30), .used_bytes = mib(190) };
    uint64_t needed;
    ck_assert(space_reserves_fit(&state, example_state().flushed, &needed));
    expect_mib("with 14 MiB of reserves, and 16 for the log", needed, 220);
    state.space.disk_bytes--;
    ck_assert(!space_reserves_fit(&state, example_state().flushed, &needed));
}

TEST(no_write_charges_more_than_16_times_its_command_and_the_state)
{
    expect_mib("a command has up to 11 MiB", space_budget_largest_charge(mib(89)), 1600);
}

/* ---- the write buffer.  A row may make a flush copy 8 pages, so each spare MiB allows 32 rows. */

static const struct {
    const char *why;
    struct {
        double flushable, used, open_charge;
        unsigned open_rows;
        double sealed_charge, entry;
    } given;
    int rows;
} BUFFERS[] = {
    { "an entry leaves 2 MiB", { 35, 190, 0, 0, 0, 1 }, 32 * 32 },
    { "a sweep leaves 1 MiB", { 35, 190, 0, 0, 0, 0 }, 34 * 32 },
    { "no entry is applied into the last 2 MiB", { 3, 190, 0, 0, 0, 1 }, 0 },
    { "buffered rows count with their charge and their pages", { 35, 190, 2, 96, 0, 1 }, 27 * 32 },
    { "so does the flush in flight", { 35, 190, 2, 96, 4, 1 }, 23 * 32 },
    { "a flush copies at most twice the pages in use", { 35, 1, 2, 960, 0, 1 }, 28 * 32 },
    { "an entry stores at most the 3 MiB that may be charged", { 35, 190, 0, 0, 0, 10 }, 30 * 32 },
};

LOOP_TEST(how_many_rows_may_be_applied_before_a_flush, 0, ROWS(BUFFERS))
{
    const struct state_stats state = { .space = file_with(210, 24),
                                       .used_bytes = mib(BUFFERS[_i].given.used) };
    const struct buffer_facts buffer = {
        .open = { .charge = mib(BUFFERS[_i].given.open_charge),
                  .fragments = BUFFERS[_i].given.open_rows },
        .sealed = { .charge = mib(BUFFERS[_i].given.sealed_charge) },
        .chargeable_bytes = mib(3),
    };
    int rows = (int)space_budget_rows(&state, mib(BUFFERS[_i].given.flushable), &buffer,
                                      mib(BUFFERS[_i].given.entry));
    expect_equal(BUFFERS[_i].why, rows, BUFFERS[_i].rows);
}

/* ---- the log */

static const struct {
    const char *why;
    struct {
        double allocated, disk, used, unwritten, pinned, wanted;
    } given;
    struct {
        double appendable, entry, free, allocate;
        bool is_short, is_full;
    } expected;
} LOGS[] = {
    { "entries leave 1 MiB of the file for votes, and 4 MiB of the disk",
      { 20, 24, 6, 0, 0, 0 },
      { 13, 38.75, 22, 0, false, false } },
    { "entries that wait for the writer count as stored",
      { 20, 24, 6, 3, 0, 0 },
      { 10, 38.75, 22, 0, false, false } },
    { "old entries stay while a batch and an eighth of the capacity are spare",
      { 20, 16, 12.5, 0, 0, 0 },
      { 6.5, 30.75, 7.5, 0, false, false } },
    { "old entries go when less is spare",
      { 20, 16, 12.75, 0, 0, 0 },
      { 6.25, 30.75, 7.25, 0, true, false } },
    { "a waiting entry may use the disk's reserve",
      { 20, 16, 6, 0, 0, 11 },
      { 13, 30.75, 14, 24, true, false } },
    { "but not its last 4 MiB", { 20, 5, 6, 0, 0, 11 }, { 13, 19.75, 14, 21, true, false } },
    { "while a reader pins pages, dropping old entries frees nothing",
      { 20, 0, 6, 0, 12, 0 },
      { 1, 1, 14, 0, false, false } },
    { "a log with space for 64 pages is not full",
      { 1.5, 4, 0.25, 0, 0, 0 },
      { 0.25, 0.25, 1.25, 0, true, false } },
    { "a log with less is full",
      { 1.375, 4, 0.25, 0, 0, 0 },
      { 0.125, 0.125, 1.125, 0, true, true } },
};

LOOP_TEST(what_the_log_accepts, 0, ROWS(LOGS))
{
    const char *why = LOGS[_i].why;
    struct log_facts facts = example_log();
    facts.file = file_with(LOGS[_i].given.allocated, LOGS[_i].given.disk);
    facts.file.pinned_bytes = mib(LOGS[_i].given.pinned);
    facts.used_bytes = mib(LOGS[_i].given.used);
    facts.unwritten_bytes = mib(LOGS[_i].given.unwritten);
    facts.demand.wanted_bytes = mib(LOGS[_i].given.wanted);
    struct log_budget budget = space_budget_log(&facts);
    expect_mib(why, budget.appendable_bytes, LOGS[_i].expected.appendable);
    expect_mib(why, budget.entry_bytes, LOGS[_i].expected.entry);
    expect_mib(why, budget.free_bytes, LOGS[_i].expected.free);
    expect_mib(why, budget.allocate_bytes, LOGS[_i].expected.allocate);
    expect_equal(why, budget.is_short, LOGS[_i].expected.is_short);
    expect_equal(why, budget.is_full, LOGS[_i].expected.is_full);
}

/* ---- a majority.  The leader has 50 MiB. */

static const struct {
    const char *why;
    struct {
        uint32_t voters, reports;
        double followers[4];
    } given;
    struct {
        bool is_known;
        double with_leader, without_leader;
    } expected;
} QUORUMS[] = {
    { "a single node needs no follower", { 1, 0, { 0 } }, { true, 50, 0 } },
    { "two nodes need both", { 2, 1, { 20 } }, { true, 20, 0 } },
    { "one full follower of two does not matter", { 3, 2, { 0, 20 } }, { true, 20, 0 } },
    { "a majority has no more than its leader", { 3, 2, { 80, 70 } }, { true, 50, 70 } },
    { "a silent follower has no space", { 3, 1, { 80 } }, { true, 50, 0 } },
    { "five nodes need the second best follower", { 5, 4, { 10, 40, 30, 20 } }, { true, 30, 20 } },
    { "equal followers count separately", { 5, 4, { 40, 0, 40, 0 } }, { true, 40, 0 } },
    { "two of five are no majority", { 5, 1, { 80 } }, { false, 0, 0 } },
};

static struct space_report report_with(double space)
{
    return (struct space_report){ .charge_limit = mib(space),
                                  .free_bytes = mib(space),
                                  .entry_bytes = mib(space) };
}

LOOP_TEST(what_a_majority_has, 0, ROWS(QUORUMS))
{
    const char *why = QUORUMS[_i].why;
    struct space_report leader = report_with(50), followers[4];
    for (int i = 0; i < 4; i++)
        followers[i] = report_with(QUORUMS[_i].given.followers[i]);
    struct space_quorum quorum =
        space_quorum_of(&leader, followers, QUORUMS[_i].given.reports, QUORUMS[_i].given.voters);
    expect_equal(why, quorum.is_known, QUORUMS[_i].expected.is_known);
    expect_mib(why, quorum.with_leader.charge_limit, QUORUMS[_i].expected.with_leader);
    expect_mib(why, quorum.with_leader.free_bytes, QUORUMS[_i].expected.with_leader);
    expect_mib(why, quorum.with_leader.entry_bytes, QUORUMS[_i].expected.with_leader);
    expect_mib(why, quorum.without_leader.free_bytes, QUORUMS[_i].expected.without_leader);
}
