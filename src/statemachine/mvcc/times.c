/* times.c - finds the wall-clock time of a revision, and finds the revision that was current at a
 * given time.
 *
 * Each change stores the time of its revision: the time stamp of its log entry.  Times go back only
 * at a step of the clock, so a binary search finds a time within a span (clock_steps.h).  A time
 * names a revision if all spans that contain the time agree on that revision. */
#include <statemachine/mvcc/times.h>

#include <base/arithmetic.h>
#include <statemachine/mvcc/clock_steps.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/versions.h>
#include <wire/kv.h>

#include <string.h>

/* A revision's time is not earlier than that of the previous revision.  That lower bound does not
 * apply if the previous revision is compacted, or the entry is a step. */
void mvcc_set_time(struct mvcc *mvcc, uint64_t entry_ms)
{
    bool is_bounded = mvcc->revision > mvcc->compacted && !mvcc->steps.is_unsaved;
    uint64_t earliest_ms = is_bounded ? mvcc->revision_ms : 0;
    mvcc->time_ms = max_u64(entry_ms, earliest_ms);
}

struct moment mvcc_oldest(const struct mvcc *mvcc)
{
    return (struct moment){ mvcc->compacted > 0 ? mvcc->compacted : 1, mvcc->compacted_ms };
}

enum err mvcc_revision_time(struct mvcc *mvcc, uint64_t revision, uint64_t *time_ms)
{
    const struct moment oldest = mvcc_oldest(mvcc);
    struct change_row change;
    *time_ms = oldest.time_ms;
    if (revision <= oldest.revision)
        return revision == oldest.revision ? OK : ERR_COMPACTED;
    if (revision > mvcc_readable_revision(mvcc))
        return ERR_OUT_OF_RANGE;
    size_t n_copies = tables_copy_count(&mvcc->tables);
    enum err err = mvcc_read_change(mvcc, (struct kv_position){ revision, 0 }, NO_ROW, &change,
                                    &(uint64_t){ 0 });
    if (err == OK)
        *time_ms = change.time_ms;
    tables_free_copies_since(&mvcc->tables, n_copies);
    return err;
}

static uint32_t oldest_span(const struct mvcc *mvcc)
{
    return clock_steps_span_of(&mvcc->steps, mvcc_oldest(mvcc).revision);
}

/* Sets *found to the revision that was current at `time_ms` of `span`.  Returns ERR_COMPACTED if
 * all readable revisions are later. */
static enum err find_in_span(struct mvcc *mvcc, uint32_t span, uint64_t time_ms,
                             struct moment *found)
{
    const struct clock_steps *steps = &mvcc->steps;
    uint32_t first = oldest_span(mvcc);
    *found = mvcc_oldest(mvcc);
    if (span < first)
        return ERR_COMPACTED;
    if (!clock_steps_is_ordered(steps, span))
        return ERR_BAD_REQUEST;
    if (span > first)
        found->revision = steps->at[span - 1].revision;
    uint64_t high = span < steps->n ? steps->at[span].revision : mvcc_readable_revision(mvcc);
    enum err err = mvcc_revision_time(mvcc, found->revision, &found->time_ms);
    while (err == OK && found->revision < high) {
        struct moment middle = { .revision = high - (high - found->revision) / 2 };
        err = mvcc_revision_time(mvcc, middle.revision, &middle.time_ms);
        if (middle.time_ms <= time_ms)
            *found = middle;
        else
            high = middle.revision - 1;
    }
    return err == OK && span == first && time_ms < found->time_ms ? ERR_COMPACTED : err;
}

static void add_choice(struct when_choices *choices, uint64_t revision)
{
    uint64_t *all = choices->revisions;
    for (uint32_t i = 0; i < choices->n; i++)
        if (all[i] == revision)
            return;
    if (choices->n == WHEN_CHOICES_MAX)
        memmove(all, all + 1, --choices->n * sizeof *all);
    all[choices->n++] = revision;
}

/* Returns the error for a time that no span contains. */
static enum err refuse_unseen(struct mvcc *mvcc, uint64_t time_ms, struct moment *found,
                              struct when_choices *choices)
{
    const struct clock_steps *steps = &mvcc->steps;
    for (uint32_t i = oldest_span(mvcc); i < steps->n; i++)
        if (steps->at[i].from_ms < time_ms && time_ms < steps->at[i].to_ms)
            add_choice(choices, steps->at[i].revision);
    choices->kind = choices->n > 0 ? TIME_SKIPPED : TIME_UNKNOWN;
    *found = mvcc_oldest(mvcc);
    return choices->n == 0 && time_ms < found->time_ms ? ERR_COMPACTED : ERR_BAD_REQUEST;
}

static enum err find_time(struct mvcc *mvcc, uint64_t time_ms, struct moment *found,
                          struct when_choices *choices)
{
    const struct clock_steps *steps = &mvcc->steps;
    *found = mvcc_oldest(mvcc);
    for (uint32_t span = oldest_span(mvcc); span <= steps->n; span++) {
        bool has_begun = span == 0 || steps->at[span - 1].to_ms <= time_ms;
        bool has_ended = span < steps->n && steps->at[span].from_ms < time_ms;
        if (!has_begun || has_ended || !clock_steps_is_ordered(steps, span))
            continue;
        enum err err = find_in_span(mvcc, span, time_ms, found);
        if (err != OK && err != ERR_COMPACTED)
            return err;
        /* Revision 1 has no time.  A clock that began too fast has not shown all earlier times. */
        bool is_before_start = found->revision == 1 && span == 0 && steps->n > 0;
        if (err == OK && !is_before_start)
            add_choice(choices, found->revision);
    }
    if (choices->n == 0)
        return refuse_unseen(mvcc, time_ms, found, choices);
    choices->kind = choices->n == 1 ? TIME_UNIQUE : TIME_REPEATED;
    return choices->n == 1 ? OK : ERR_BAD_REQUEST;
}

/* A step does not show since when the clock was wrong: perhaps always, perhaps only since a reboot.
 * So an age that reaches back past a step must name one revision with the step and without it. */
static enum err find_age(struct mvcc *mvcc, uint64_t age_ms, uint64_t now_ms, struct moment *found,
                         struct when_choices *choices)
{
    const uint64_t plain_ms = saturating_sub(now_ms, age_ms);
    uint64_t stepless_ms = now_ms;
    uint32_t span = clock_steps_go_back(&mvcc->steps, age_ms, &stepless_ms);
    enum err err = find_in_span(mvcc, span, stepless_ms, found);
    choices->kind = TIME_UNKNOWN;
    if (err != OK || when_times_agree(plain_ms, stepless_ms))
        return err;
    err = find_time(mvcc, plain_ms, &(struct moment){ 0 }, choices);
    if (err != OK && err != ERR_BAD_REQUEST && err != ERR_COMPACTED)
        return err;
    if (choices->n == 1 && choices->revisions[0] == found->revision)
        return OK;
    add_choice(choices, found->revision);
    choices->kind = AGE_UNCERTAIN;
    return ERR_BAD_REQUEST;
}

enum err mvcc_resolve(struct mvcc *mvcc, struct when when, uint64_t now_ms, struct moment *out,
                      struct when_choices *choices)
{
    uint64_t latest = mvcc_readable_revision(mvcc);
    *choices = (struct when_choices){ 0 };
    if (when.kind == WHEN_TIME)
        return find_time(mvcc, when.value, out, choices);
    if (when.kind == WHEN_AGE)
        return find_age(mvcc, when.value, now_ms, out, choices);
    *out = mvcc_oldest(mvcc);
    uint64_t revision = when.kind == WHEN_REVISION ? when.value : latest;
    if (revision < out->revision)
        return ERR_COMPACTED;
    out->revision = min_u64(revision, latest);
    enum err err = mvcc_revision_time(mvcc, out->revision, &out->time_ms);
    return err == OK && revision > latest ? ERR_OUT_OF_RANGE : err;
}
