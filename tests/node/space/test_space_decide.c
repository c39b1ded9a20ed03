/* test_space_decide.c - the decisions about space, for real numbers.
 *
 * The tables continue the worked example under "Space" in docs/internals/STORAGE.md: 902 MiB are
 * charged, and a granule is a quarter of a MiB.  All sizes are in MiB. */
#include "mebibytes.h"
#include "tests/support/test.h"

#include <node/space/space_decide.h>

/* Each row names the ways in which it differs from an ordinary write to an ordinary leader. */
enum {
    ORDINARY = 0,
    NO_REPORTS = 1 << 0,
    NEW_QUOTA = 1 << 1,
    STALLED = 1 << 2,
    LOGS_FULL = 1 << 3,    /* Every log has space for one granule and no more. */
    OWN_LOG_FULL = 1 << 4, /* That is true only of the leader's log. */
    HAS_HISTORY = 1 << 5,  /* A compaction could free 30 MiB. */
    HAS_WAITED = 1 << 6,   /* The write has waited for a second. */
    REVERT = 1 << 7,
    NO_SUCCESSOR = 1 << 8,
    BEHIND_3_MIB = 1 << 9, /* Writes with a charge of 3 MiB were admitted before this one. */
};

/* The space of a majority with the leader, and the free space of a majority without it. */
struct cluster_space {
    double logged_limit, promised_limit, free, others_free;
};

static struct leader_facts leader_with(struct cluster_space space, unsigned flags)
{
    const struct space_report majority = {
        .charge_limit = mib(space.promised_limit),
        .free_bytes = mib(space.free),
        .entry_bytes = mib(flags & (LOGS_FULL | OWN_LOG_FULL) ? 0.25 : 38.75),
    };
    const struct space_report others = { .free_bytes = mib(space.others_free),
                                         .entry_bytes = mib(flags & LOGS_FULL ? 0.25 : 38.75) };
    return (struct leader_facts){
        .quorum = { !(flags & NO_REPORTS), majority, others },
        .own = majority,
        .logged = { .charged = mib(902), .charge_limit = mib(space.logged_limit) },
        .configured_quota = flags & NEW_QUOTA ? mib(500) : 0,
        .granule_bytes = mib(0.25),
        .history_bytes = flags & HAS_HISTORY ? mib(30) : 0,
        .old_bytes = flags & HAS_HISTORY ? mib(30) : 0,
        .can_compact = (flags & HAS_HISTORY) != 0,
        .is_stalled = (flags & STALLED) != 0,
    };
}

/* ---- writes */

static const struct {
    const char *why;
    struct {
        double charge;
        struct cluster_space space;
        unsigned flags;
    } given;
    struct {
        enum write_verdict verdict;
        double bytes;
    } expected;
} WRITES[] = {
    { "a put within the limit is admitted",
      { 3, { 905, 905, 13, 0 }, ORDINARY },
      { WRITE_ADMIT, 0 } },
    { "a put beyond the limit waits while the members allocate",
      { 4, { 905, 905, 13, 0 }, ORDINARY },
      { WRITE_WAIT_FOR_LIMIT, 4 } },
    { "earlier writes count before they are applied",
      { 1, { 905, 905, 13, 0 }, BEHIND_3_MIB },
      { WRITE_WAIT_FOR_LIMIT, 1 } },
    { "a promise counts only once it is logged",
      { 4, { 905, 910, 13, 0 }, ORDINARY },
      { WRITE_WAIT_FOR_LIMIT, 4 } },
    { "a promise that has shrunk counts at once",
      { 3, { 905, 903, 13, 0 }, ORDINARY },
      { WRITE_WAIT_FOR_LIMIT, 3 } },
    { "a put waits until the leader's quota is logged",
      { 1, { 905, 905, 13, 0 }, NEW_QUOTA },
      { WRITE_WAIT_FOR_LIMIT, 1 } },
    { "a new leader uses the logged limit until a majority reports",
      { 3, { 905, 0, 0, 0 }, NO_REPORTS },
      { WRITE_ADMIT, 0 } },
    { "and refuses nothing before that",
      { 4, { 905, 0, 0, 0 }, NO_REPORTS },
      { WRITE_WAIT_FOR_LIMIT, 4 } },

    { "a delete is admitted even when overdrafts have passed the limit",
      { 0, { 896, 896, 0, 0 }, ORDINARY },
      { WRITE_ADMIT, 0 } },
    { "a delete may use the last step of the logs",
      { 0, { 905, 905, 13, 0 }, LOGS_FULL },
      { WRITE_ADMIT, 0 } },
    { "a put may not, and a compaction would not help it",
      { 1, { 905, 905, 13, 0 }, LOGS_FULL | HAS_HISTORY },
      { WRITE_REFUSE_FULL, 0 } },

    { "a full leader hands over to members with 2 MiB more than the write needs",
      { 1, { 902, 902, 0, 3 }, ORDINARY },
      { WRITE_HAND_OVER, 3 } },
    { "but not to members that are nearly as full",
      { 1, { 902, 902, 0, 2.75 }, ORDINARY },
      { WRITE_REFUSE_FULL, 1 } },
    { "unless its own log is the obstacle",
      { 1, { 902, 902, 0, 1 }, OWN_LOG_FULL },
      { WRITE_HAND_OVER, 1 } },
    { "a stalled leader hands over even to full members",
      { 1, { 902, 902, 0, 0 }, STALLED },
      { WRITE_HAND_OVER, 0 } },
    { "a handover is preferred to a compaction",
      { 1, { 902, 902, 0, 3 }, HAS_HISTORY },
      { WRITE_HAND_OVER, 3 } },
    { "without a successor the history is compacted",
      { 1, { 902, 902, 0, 3 }, HAS_HISTORY | NO_SUCCESSOR },
      { WRITE_WAIT_FOR_COMPACTION, 1.5 } },

    { "while there is history, a put leaves two steps free",
      { 1, { 903.25, 903.25, 1.25, 0 }, HAS_HISTORY },
      { WRITE_WAIT_FOR_COMPACTION, 1.5 } },
    { "after a second it may take those",
      { 1, { 903.25, 903.25, 1.25, 0 }, HAS_HISTORY | HAS_WAITED },
      { WRITE_ADMIT, 0 } },
    { "or is refused if it does not fit",
      { 1, { 902, 902, 0, 0 }, HAS_HISTORY | HAS_WAITED },
      { WRITE_REFUSE_FULL, 1 } },
    { "the history that a revert reads is not compacted for it",
      { 1, { 902, 902, 0, 0 }, HAS_HISTORY | REVERT },
      { WRITE_REFUSE_FULL, 0 } },

    { "a huge write raises no alarm while an ordinary one would fit",
      { 50, { 905, 905, 11, 0 }, HAS_HISTORY },
      { WRITE_REFUSE_TOO_LARGE, 0 } },
    { "a huge write costs no more history than an ordinary one",
      { 50, { 905, 905, 10, 0 }, HAS_HISTORY },
      { WRITE_REFUSE_FULL, 11 } },
    { "after the refusal of a tiny put, two steps are to be freed",
      { 0.125, { 902, 902, 0, 0 }, ORDINARY },
      { WRITE_REFUSE_FULL, 0.5 } },
};

LOOP_TEST(what_happens_to_a_write, 0, ROWS(WRITES))
{
    unsigned flags = WRITES[_i].given.flags;
    const struct leader_facts leader = leader_with(WRITES[_i].given.space, flags);
    const struct write_facts write = { .command_bytes = 100,
                                       .charge = mib(WRITES[_i].given.charge),
                                       .pending_charge = flags & BEHIND_3_MIB ? mib(3) : 0,
                                       .waited_us = flags & HAS_WAITED ? 1000000 : 999999,
                                       .is_revert = (flags & REVERT) != 0,
                                       .handover_failed = (flags & NO_SUCCESSOR) != 0 };
    struct write_decision decision = space_decide_write(&leader, &write);
    expect_equal(WRITES[_i].why, decision.verdict, WRITES[_i].expected.verdict);
    expect_mib(WRITES[_i].why, decision.bytes, WRITES[_i].expected.bytes);
}

static const struct {
    const char *why;
    double logged_limit, promised_limit;
    unsigned flags;
    bool has_waiter, is_due;
} LIMITS[] = {
    { "a gain of as much as is left is not logged", 905, 908, ORDINARY, false, false },
    { "a larger gain is logged", 905, 908.25, ORDINARY, false, true },
    { "a gain of one step is not, even if nothing is left", 902, 902.25, ORDINARY, false, false },
    { "any gain is logged for a waiting write", 905, 905.125, ORDINARY, true, true },
    { "an equal limit is never logged", 905, 905, ORDINARY, true, false },
    { "a loss of one step is not logged", 905, 904.75, ORDINARY, false, false },
    { "a larger loss is logged", 905, 904.5, ORDINARY, false, true },
    { "a new quota is logged", 905, 905, NEW_QUOTA, false, true },
    { "nothing is logged before a majority has reported", 905, 0, NO_REPORTS, true, false },
};

LOOP_TEST(when_a_new_limit_is_logged, 0, ROWS(LIMITS))
{
    const struct cluster_space space = { LIMITS[_i].logged_limit, LIMITS[_i].promised_limit, 13,
                                         0 };
    const struct leader_facts leader = leader_with(space, LIMITS[_i].flags);
    expect_equal(LIMITS[_i].why, space_decide_new_limit(&leader, LIMITS[_i].has_waiter),
                 LIMITS[_i].is_due);
}

/* ---- the history.  A write was refused at revision 70, when the live data had 150 MiB. */

static const struct {
    const char *why;
    struct {
        double need, data, free, others_free;
        uint64_t compacted;
    } given;
    struct {
        double need, peak_data;
    } expected;
} NEEDS[] = {
    { "the need lasts while older history remains", { 5, 150, 1, 0, 69 }, { 5, 150 } },
    { "later history goes only for two steps", { 5, 150, 0, 0, 70 }, { 0.5, 150 } },
    { "the need ends when a majority has the space", { 5, 150, 5, 0, 69 }, { 0, 150 } },
    { "even a majority without the leader", { 5, 150, 0, 5, 69 }, { 0, 150 } },
    { "small deletes on a full cluster cost no history", { 0, 149.75, 0, 0, 70 }, { 0, 150 } },
    { "deletes of two steps do", { 0, 149.5, 0, 0, 70 }, { 0.5, 150 } },
    { "but not if two steps are free", { 0, 100, 0.5, 0, 70 }, { 0, 100 } },
};

LOOP_TEST(how_much_space_a_compaction_should_make, 0, ROWS(NEEDS))
{
    const struct cluster_space space = { 902, 902, NEEDS[_i].given.free,
                                         NEEDS[_i].given.others_free };
    struct leader_facts leader = leader_with(space, HAS_HISTORY);
    leader.logged.data_bytes = mib(NEEDS[_i].given.data);
    struct compaction_need need = { .free_bytes = mib(NEEDS[_i].given.need),
                                    .refused_revision = 70,
                                    .peak_data_bytes = mib(150) };
    need = space_decide_need(&leader, need, NEEDS[_i].given.compacted);
    expect_mib(NEEDS[_i].why, need.free_bytes, NEEDS[_i].expected.need);
    expect_mib(NEEDS[_i].why, need.peak_data_bytes, NEEDS[_i].expected.peak_data);
}

TEST(the_history_is_kept_if_the_others_have_clearly_more_space)
{
    const struct leader_facts leader = leader_with((struct cluster_space){ 902, 902, 0, 3 }, 0);
    ck_assert(space_decide_others_suffice(&leader, mib(1)));
    ck_assert(!space_decide_others_suffice(&leader, mib(1) + 1));
}

/* ---- flushes and reports */

static const struct {
    const char *why;
    struct flush_facts facts;
    bool is_due;
} FLUSHES[] = {
    { "charges of an eighth of the free space can wait", { 800, .unflushed_charge = 100 }, false },
    { "larger charges are flushed", { 800, .unflushed_charge = 101 }, true },
    { "a sweep of a small history can wait",
      { 800, .history_bytes = 199, .has_unflushed_sweep = true },
      false },
    { "a sweep is flushed if the history is a quarter of the free space",
      { 800, .history_bytes = 200, .has_unflushed_sweep = true },
      true },
    { "or if space is tight", { 800, .has_unflushed_sweep = true, .is_tight = true }, true },
    { "without a sweep, a flush frees no history",
      { 800, .history_bytes = 200, .is_tight = true },
      false },
    { "a short log needs a flush to drop entries", { 800, .is_log_short = true }, true },
    { "a buffer that may not grow is flushed", { 800, .is_buffer_full = true }, true },
};

/* This table is in bytes. */
LOOP_TEST(when_space_demands_a_flush, 0, ROWS(FLUSHES))
{
    expect_equal(FLUSHES[_i].why, space_decide_flush(&FLUSHES[_i].facts), FLUSHES[_i].is_due);
}

/* Before, the report had a charge limit of 905, 13 free, entries of 11, and 1 wanted. */
static const struct {
    const char *why;
    double charge_limit, free, entry, wanted;
    bool is_tight, is_sent;
} REPORTS[] = {
    { "an unchanged report waits", 905, 13, 11, 1, true, false },
    { "a new charge limit is sent", 906, 13, 11, 1, false, true },
    { "a larger waiting write is sent", 905, 13, 11, 2, false, true },
    { "the end of a wait is not urgent", 905, 13, 11, 0, false, false },
    { "ample free space may change unnoticed", 905, 12, 11, 1, false, false },
    { "tight free space may not", 905, 12, 11, 1, true, true },
    { "a log that takes every command may change unnoticed", 905, 13, 12, 1, false, false },
    { "a smaller log may not", 905, 13, 10, 1, false, true },
};

LOOP_TEST(which_reports_are_sent_at_once, 0, ROWS(REPORTS))
{
    const struct space_report before = { mib(905), mib(13), mib(11), mib(1) };
    const struct space_report now = { mib(REPORTS[_i].charge_limit), mib(REPORTS[_i].free),
                                      mib(REPORTS[_i].entry), mib(REPORTS[_i].wanted) };
    expect_equal(REPORTS[_i].why, space_decide_report(&now, &before, REPORTS[_i].is_tight),
                 REPORTS[_i].is_sent);
}

/* ---- outgoing snapshots.  The state's file has 210 MiB, of which 1 was pinned at the start. */

enum { TIGHT = 1 << 0, NODE_STALLED = 1 << 1, RECEIVER_STALLED = 1 << 2, FILE_REPLACED = 1 << 3 };
enum snapshot_action { KEEP, SPOOL, ABORT };

static const struct {
    const char *why;
    struct {
        enum snapshot_hold held;
        double size, pinned, free;
        unsigned flags;
    } given;
    enum snapshot_action action;
} SNAPSHOTS[] = {
    { "a snapshot may pin a quarter of its size", { HELD_STREAMED, 160, 41, 500, 0 }, KEEP },
    { "beyond that it moves to a file", { HELD_STREAMED, 160, 42, 500, 0 }, SPOOL },
    { "a tiny snapshot may pin 1 MiB", { HELD_STREAMED, 1, 2, 500, 0 }, KEEP },
    { "it moves if it pins more than is free", { HELD_STREAMED, 160, 14, 13, TIGHT }, SPOOL },
    { "or a replaced file", { HELD_STREAMED, 160, 0, 500, FILE_REPLACED }, SPOOL },
    { "or if the node stalls", { HELD_STREAMED, 160, 0, 0, NODE_STALLED }, SPOOL },
    { "the move is awaited", { HELD_SPOOLING, 160, 14, 0, TIGHT | NODE_STALLED }, KEEP },
    { "a large file may stay while space is ample", { HELD_SPOOLED, 160, 0, 100, 0 }, KEEP },
    { "unless it is not read", { HELD_SPOOLED, 160, 0, 100, RECEIVER_STALLED }, ABORT },
    { "it goes when space is tight", { HELD_SPOOLED, 160, 0, 13, TIGHT }, ABORT },
    { "a small file stays", { HELD_SPOOLED, 13, 0, 13, TIGHT | RECEIVER_STALLED }, KEEP },
    { "a copy stays while it is read", { HELD_COPY, 160, 0, 13, TIGHT }, KEEP },
    { "and no longer", { HELD_COPY, 160, 0, 13, RECEIVER_STALLED }, ABORT },
    { "a backup of a full node may pin 1 MiB", { HELD_STUCK, 160, 2, 0, TIGHT }, KEEP },
    { "but no more", { HELD_STUCK, 160, 2.25, 0, TIGHT }, ABORT },
    { "and only while it is read", { HELD_STUCK, 160, 2, 0, RECEIVER_STALLED }, ABORT },
    { "it may pin as much as is free", { HELD_STUCK, 160, 13, 13, TIGHT }, KEEP },
    { "it never keeps the node stalled", { HELD_STUCK, 160, 0, 0, NODE_STALLED }, ABORT },
    { "a replaced file counts in full", { HELD_STUCK, 1, 0, 13, FILE_REPLACED | TIGHT }, ABORT },
    { "but may stay while space is ample", { HELD_STUCK, 1, 0, 100, FILE_REPLACED }, KEEP },
};

LOOP_TEST(what_happens_to_an_outgoing_snapshot, 0, ROWS(SNAPSHOTS))
{
    unsigned flags = SNAPSHOTS[_i].given.flags;
    const struct snapshot_facts facts = { .held = SNAPSHOTS[_i].given.held,
                                          .size = mib(SNAPSHOTS[_i].given.size),
                                          .pinned_bytes = mib(SNAPSHOTS[_i].given.pinned),
                                          .pinned_at_start_bytes = mib(1),
                                          .is_file_replaced = (flags & FILE_REPLACED) != 0,
                                          .file_bytes = mib(210),
                                          .free_bytes = mib(SNAPSHOTS[_i].given.free),
                                          .is_tight = (flags & TIGHT) != 0,
                                          .is_node_stalled = (flags & NODE_STALLED) != 0,
                                          .is_receiver_stalled = (flags & RECEIVER_STALLED) != 0 };
    const char *why = SNAPSHOTS[_i].why;
    expect_equal(why, space_decide_spool(&facts), SNAPSHOTS[_i].action == SPOOL);
    expect_equal(why, space_decide_abort_transfer(&facts), SNAPSHOTS[_i].action == ABORT);
}
