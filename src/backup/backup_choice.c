/* backup_choice.c - collects every state that a moment could name, and accepts exactly one. */
#include <backup/backup_choice.h>

#include <backup/backup_segment.h>
#include <base/arithmetic.h>

static void add_target(struct backup_choice *choice, struct backup_target target)
{
    if (choice->n < CHOICE_TARGETS_MAX)
        choice->targets[choice->n++] = target;
}

/* ---- A time */

static struct backup_target target_in(const struct backup_run *run, const struct segment *segment,
                                      uint64_t time_ms)
{
    const raft_index begin = segment->begin.index, end = segment->end.index;
    if (time_ms >= segment->last_entry_ms)
        return (struct backup_target){ run, end, end, segment->last };
    return (struct backup_target){ run, begin, time_ms < segment->first_entry_ms ? begin : end,
                                   segment->first };
}

/* Returns true if the time may be in lost files between `a` and `b`.  If the clock was set there,
 * their times follow those of `a`, or precede those of `b`. */
static bool is_lost_between(const struct segment *a, const struct segment *b, uint64_t time_ms)
{
    const uint64_t lost_ms = saturating_sub(b->begin_ms - (b->steps_ms - a->steps_ms), a->end_ms);
    return b->number > a->number + 1 &&
           ((time_ms > a->end_ms && time_ms - a->end_ms < lost_ms) ||
            (time_ms < b->begin_ms && b->begin_ms - time_ms < lost_ms));
}

static void find_time(struct backup_choice *choice, const struct backup_run *run, uint64_t time_ms)
{
    for (size_t i = 0; i < run->n_segments; i++) {
        const struct segment *segment = &run->segments[i], *next = segment + 1;
        bool has_next = i + 1 < run->n_segments;
        bool adjoins = has_next && segment_adjoins(segment, next);
        /* Another state of that time must not take the place of a lost one. */
        if (has_next && is_lost_between(segment, next, time_ms))
            add_target(choice, (struct backup_target){ run, segment->end.index, next->begin.index,
                                                       segment->last });
        if (time_ms < segment->begin_ms || (adjoins && time_ms >= next->begin_ms))
            continue;
        /* An entry is stamped before it is committed, so it can be older than its segment. */
        if (adjoins && segment_has_entries(next) && time_ms >= next->first_entry_ms)
            add_target(choice, target_in(run, next, time_ms));
        else if (time_ms <= segment->end_ms)
            add_target(choice, target_in(run, segment, time_ms));
    }
}

static uint64_t undo_step(uint64_t time_ms, uint64_t step_ms)
{
    return (int64_t)step_ms > 0 ? saturating_sub(time_ms, step_ms) : time_ms - step_ms;
}

uint64_t backup_choice_count_back(const struct backup_listing *listing, uint64_t now_ms,
                                  uint64_t age_ms)
{
    const uint64_t end_ms = listing->head_error == 0 ? listing->head.end_ms : 0;
    uint64_t time_ms = saturating_sub(max_u64(now_ms, end_ms), age_ms);
    for (size_t r = listing->n_runs; r-- > 0;) {
        const struct segment *segments = listing->runs[r].segments;
        for (size_t i = listing->runs[r].n_segments; i-- > 0;) {
            if (time_ms >= segments[i].begin_ms)
                return time_ms;
            if (i > 0)
                time_ms = undo_step(time_ms, segments[i].steps_ms - segments[i - 1].steps_ms);
        }
    }
    return time_ms;
}

/* ---- A revision */

/* Returns the highest revision that the entries of `run` may lead to. */
static struct moment last_possible(const struct backup_run *run)
{
    if (run->n_segments == 0)
        return run->last;
    const struct moment reported = run->segments[run->n_segments - 1].reported;
    return reported.revision > run->last.revision ? reported : run->last;
}

static bool begins_at_end_of(const struct backup_run *run, const struct backup_run *earlier)
{
    const struct moment end = last_possible(earlier);
    return run->timeline == earlier->timeline && run->first.revision == end.revision &&
           run->first.time_ms == end.time_ms;
}

static void find_revision(struct backup_choice *choice, const struct backup_run *run,
                          uint64_t revision)
{
    if (revision < run->first.revision || revision > last_possible(run).revision)
        return;
    if (choice->n == 1 && begins_at_end_of(run, choice->targets[0].run)) {
        const struct backup_run *earlier = choice->targets[--choice->n].run;
        if (earlier->n_checkpoints > 0)
            choice->same_state = earlier;
    }
    add_target(choice, (struct backup_target){ run, .high = UINT64_MAX });
}

/* ---- The end of a run */

static bool has_other_data(const struct backup_listing *listing, uint64_t timeline)
{
    for (size_t i = 0; i < listing->n_runs; i++)
        if (listing->runs[i].timeline != timeline &&
            listing->runs[i].last.revision > EMPTY_STORE_REVISION)
            return true;
    return false;
}

/* Returns true if one backup has ended `run`, and another has continued it past `time_ms`. */
static bool has_outlived_end(const struct backup_run *run, uint64_t time_ms)
{
    for (size_t i = 0; i + 1 < run->n_segments; i++)
        if (run->segments[i].ends_run)
            return run->segments[run->n_segments - 1].end_ms > time_ms;
    return false;
}

/* A backup that continues a copy of the folder, as in a rehearsal, may upload its run to the same
 * place as the real backup, which is still in an earlier run. */
static bool is_earlier_run_current(const struct backup_listing *listing,
                                   const struct backup_run *newest)
{
    if (listing->head_error == 0 && listing->head.run.id != newest->name.id)
        return true;
    for (const struct backup_run *run = listing->runs; run < newest; run++)
        if (newest->n_segments > 0 && has_outlived_end(run, newest->segments[0].begin_ms))
            return true;
    return false;
}

static enum choice_verdict find_end(struct backup_choice *choice,
                                    const struct backup_listing *listing,
                                    const struct backup_run *run, bool is_named)
{
    const struct segment *last = run->n_segments > 0 ? &run->segments[run->n_segments - 1] : NULL;
    if (!is_named && run->n_checkpoints == 0)
        return CHOICE_UNFINISHED;
    if (!is_named && ((last != NULL && last->ends_run) || is_earlier_run_current(listing, run)))
        return CHOICE_CONTESTED;
    if (!is_named && (last == NULL || last->folder_timeline != run->timeline) &&
        has_other_data(listing, run->timeline))
        return CHOICE_UNRELATED;
    bool has_head = listing->head_error == 0 && listing->head.run.id == run->name.id;
    bool is_known =
        last != NULL && last->number >= run->last_finished && (last->ends_run || has_head);
    raft_index end = is_known ? last->end.index : UINT64_MAX;
    /* A copy may also have a checkpoint that was made after its head was copied. */
    for (size_t i = 0; i < run->n_checkpoints; i++)
        if (run->checkpoints[i].latest.revision != 0)
            end = max_u64(end, run->checkpoints[i].index);
    add_target(choice, (struct backup_target){ run, .low = end, .high = end });
    return is_known ? CHOICE_FOUND : CHOICE_END_UNKNOWN;
}

struct backup_choice backup_choice_find(const struct backup_listing *listing, struct when when,
                                        uint64_t run)
{
    struct backup_choice choice = { .verdict = CHOICE_FOUND };
    const struct backup_run *newest = NULL;
    size_t n_runs = 0;
    for (size_t i = 0; i < listing->n_runs; i++) {
        if (run != 0 && listing->runs[i].name.number != run)
            continue;
        newest = &listing->runs[i];
        n_runs++;
        if (when.kind == WHEN_TIME)
            find_time(&choice, newest, when.value);
        else if (when.kind == WHEN_REVISION)
            find_revision(&choice, newest, when.value);
    }
    if (newest == NULL)
        choice.verdict = CHOICE_NO_SUCH_RUN;
    else if (listing->is_mixed && n_runs > 1)
        choice.verdict = CHOICE_MIXED;
    else if (run == 0 && listing->head_error == 0 && listing->head.ends_run)
        choice.verdict = CHOICE_CONTESTED; /* The backup has found two clusters, and stopped. */
    else if (when.kind == WHEN_NOW)
        choice.verdict = find_end(&choice, listing, newest, run != 0);
    else if (choice.n != 1)
        choice.verdict = choice.n == 0 ? CHOICE_NOT_COVERED : CHOICE_AMBIGUOUS;
    return choice;
}
