/* times.c - finds the wall-clock time of a revision, and finds the revision that was current at a
 * given time.
 *
 * Each change stores the time of its revision.  A revision normally takes the time stamp of its
 * Raft log entry.  But if the previous revision has a later time, the new revision keeps that later
 * time.  So times never go backward, even if a leader's clock did, and a binary search over the
 * revisions can find a given time. */
#include "times.h"

#include "rows.h"
#include "tables.h"
#include "versions.h"

#include <holdfast/arithmetic.h>
#include <holdfast/kv.h>

/* Sets the time to be stored with a new revision to `entry_ms`, the time stamp of its log entry,
 * but not earlier than the time of the previous revision.
 *
 * That lower bound does not apply if the previous revision is compacted.  So if a leader's clock
 * was far ahead, an operator can get correct times again by compacting the whole history. */
void mvcc_set_time(struct mvcc *mvcc, uint64_t entry_ms)
{
    uint64_t earliest_ms = mvcc->revision > mvcc->compacted ? mvcc->revision_ms : 0;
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
    size_t mark = tables_copy_count(&mvcc->tables);
    enum err err = mvcc_read_change(mvcc, (struct kv_position){ revision, 0 }, NO_ROW, &change,
                                    &(uint64_t){ 0 });
    if (err == OK)
        *time_ms = change.time_ms;
    tables_free_copies_since(&mvcc->tables, mark);
    return err;
}

/* Sets *found to the last revision at or before `time_ms`, by binary search.  Returns ERR_COMPACTED
 * if even the oldest readable revision is later than `time_ms`. */
static enum err find_time(struct mvcc *mvcc, uint64_t time_ms, struct moment *found)
{
    *found = mvcc_oldest(mvcc);
    for (uint64_t high = mvcc_readable_revision(mvcc); found->revision < high;) {
        struct moment middle = { .revision = high - (high - found->revision) / 2 };
        enum err err = mvcc_revision_time(mvcc, middle.revision, &middle.time_ms);
        if (err != OK)
            return err;
        if (middle.time_ms <= time_ms)
            *found = middle;
        else
            high = middle.revision - 1;
    }
    return found->time_ms <= time_ms ? OK : ERR_COMPACTED;
}

enum err mvcc_resolve(struct mvcc *mvcc, struct when when, uint64_t now_ms, struct moment *out)
{
    uint64_t latest = mvcc_readable_revision(mvcc);
    if (when.kind == WHEN_TIME)
        return find_time(mvcc, when.value, out);
    if (when.kind == WHEN_AGE)
        return find_time(mvcc, saturating_sub(now_ms, when.value), out);
    *out = mvcc_oldest(mvcc);
    uint64_t revision = when.kind == WHEN_REVISION ? when.value : latest;
    if (revision < out->revision)
        return ERR_COMPACTED;
    out->revision = min_u64(revision, latest);
    enum err err = mvcc_revision_time(mvcc, out->revision, &out->time_ms);
    return err == OK && revision > latest ? ERR_OUT_OF_RANGE : err;
}
