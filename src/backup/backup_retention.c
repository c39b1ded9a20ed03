/* backup_retention.c - finds the *horizon*, the oldest place in the log that must stay restorable,
 * and then cuts at the checkpoint before it. */
#include <backup/backup_retention.h>

#include <backup/backup_checksums.h>
#include <backup/backup_file.h>
#include <backup/backup_segment.h>
#include <backup/run_reader.h>
#include <base/arithmetic.h>
#include <base/err.h>

#include <errno.h>
#include <unistd.h>

enum { CHECKPOINTS_KEPT = 2 };

/* ---- Deciding */

static bool is_related(const struct backup_listing *listing, size_t run)
{
    return listing->runs[run].timeline == listing->runs[listing->n_runs - 1].timeline;
}

/* Each measure alone can be too long.  The first entry's elapsed time may begin before the segment.
 * The wall clock includes outages, and any jump that it made while all nodes were down. */
static uint64_t duration_ms(const struct segment *segment)
{
    return min_u64(segment->elapsed_ms, saturating_sub(segment->end_ms, segment->begin_ms));
}

static struct retention_cut find_horizon(const struct backup_listing *listing, uint64_t keep_ms)
{
    for (size_t r = listing->n_runs; r-- > 0;) {
        const struct backup_run *run = &listing->runs[r];
        if (!is_related(listing, r) || run->n_checkpoints == 0)
            continue;
        for (size_t i = run->n_segments; i-- > 0;) {
            if (run->segments[i].end.index < run->checkpoints[0].index)
                break; /* What cannot be restored is a gap. */
            keep_ms = saturating_sub(keep_ms, duration_ms(&run->segments[i]));
            if (keep_ms == 0)
                return (struct retention_cut){ r, run->segments[i].begin.index };
        }
    }
    return (struct retention_cut){ 0 };
}

struct retention_cut backup_retention_decide(const struct backup_listing *listing, uint64_t keep_ms,
                                             checkpoint_test_fn *is_intact)
{
    const struct retention_cut horizon = find_horizon(listing, keep_ms);
    unsigned n_intact = 0;
    for (size_t r = listing->n_runs; r-- > 0;) {
        const struct backup_run *run = &listing->runs[r];
        if (!is_related(listing, r))
            continue;
        for (size_t i = run->n_checkpoints; i-- > 0;) {
            const struct checkpoint *checkpoint = &run->checkpoints[i];
            bool is_old =
                r < horizon.run || (r == horizon.run && checkpoint->index <= horizon.index);
            if ((!is_old && n_intact >= CHECKPOINTS_KEPT) || !is_intact(listing, run, checkpoint))
                continue;
            if (++n_intact >= CHECKPOINTS_KEPT && is_old)
                return (struct retention_cut){ r, checkpoint->index };
        }
        if (r <= horizon.run && n_intact >= CHECKPOINTS_KEPT)
            return (struct retention_cut){ r, 0 };
    }
    return (struct retention_cut){ 0 };
}

/* ---- Removing */

static bool is_readable(const struct backup_listing *listing, const struct backup_run *run,
                        const struct checkpoint *checkpoint)
{
    (void)listing;
    (void)run;
    return checkpoint->latest.revision != 0;
}

static bool verify(const struct backup_listing *listing, const struct backup_run *run,
                   const struct checkpoint *checkpoint)
{
    char path[SUMS_PATH_MAX];
    struct backup_file file;
    enum err err = run_reader_checkpoint(listing->folder, run, checkpoint, path, &file);
    backup_file_close(&file);
    return err == OK;
}

static bool removes_anything(const struct backup_listing *listing, struct retention_cut cut)
{
    for (size_t r = 0; r < cut.run; r++)
        if (is_related(listing, r))
            return true;
    if (cut.index == 0)
        return false;
    const struct backup_run *run = &listing->runs[cut.run];
    return run->checkpoints[0].index < cut.index ||
           (run->n_segments > 1 && run->segments[1].begin.index < cut.index);
}

/* Checkpoints go first, so that a crash or a pin leaves no checkpoint without its entries. */
static int trim_run(const char *folder, const struct backup_run *run, raft_index index,
                    uint64_t segment, uint64_t *removed)
{
    int code = backup_listing_remove(folder, run->name, CHECKPOINT_SUFFIX, index, removed);
    if (code == 0)
        code = backup_listing_remove(folder, run->name, OLD_HEAD_SUFFIX, segment, removed);
    return code == 0 ? backup_listing_remove(folder, run->name, SEGMENT_SUFFIX, segment, removed)
                     : code;
}

static int remove_before(const struct backup_listing *listing, struct retention_cut cut,
                         uint64_t *removed)
{
    char path[SUMS_PATH_MAX];
    for (size_t r = 0; r < cut.run; r++) {
        if (!is_related(listing, r))
            continue;
        int code = trim_run(listing->folder, &listing->runs[r], UINT64_MAX, UINT64_MAX, removed);
        if (code != 0)
            return code;
        (void)rmdir(backup_listing_run_path(listing->folder, listing->runs[r].name, path));
    }
    const struct backup_run *run = &listing->runs[cut.run];
    uint64_t first_kept = 0;
    for (size_t i = 0; i < run->n_segments && run->segments[i].begin.index <= cut.index; i++)
        first_kept = run->segments[i].number;
    return trim_run(listing->folder, run, cut.index, first_kept, removed);
}

int backup_retention_apply(const char *folder, uint64_t keep_ms, uint64_t *removed)
{
    struct backup_listing listing;
    int code = backup_listing_read(folder, &listing);
    /* Verifying checkpoints is expensive, so first see whether anything can have expired. */
    if (code == 0 && !listing.is_mixed &&
        removes_anything(&listing, backup_retention_decide(&listing, keep_ms, is_readable)))
        code = remove_before(&listing, backup_retention_decide(&listing, keep_ms, verify), removed);
    backup_listing_fini(&listing);
    return code == EWOULDBLOCK ? 0 : code;
}
