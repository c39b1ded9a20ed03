/* doctor_backup.c - checks that a backup can be restored, without restoring it.
 *
 * The newest moment is tried in the same way as by a restore, and only its failure or its age is a
 * problem.  All other files are verified but not replayed, and damage to them is a warning. */
#include <tools/doctor/doctor_backup.h>

#include <backup/backup_checksums.h>
#include <backup/backup_file.h>
#include <backup/backup_folder.h>
#include <backup/backup_listing.h>
#include <backup/backup_segment.h>
#include <backup/backup_source.h>
#include <backup/run_reader.h>
#include <base/arithmetic.h>
#include <base/config/when.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_restore.h>
#include <tools/doctor/survivor_advice.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* ---- Full backups */

static void describe_backup(struct report *report, const struct backup_file *backup)
{
    uint64_t expiring;
    statemachine_count_leases(backup->sm, &expiring);
    if (backup->has_sha256)
        passed(report, "backup", "%s is complete, and matches its SHA-256; %s", backup->path,
               SIZE_TEXT(backup->info.size));
    else
        warning(report, "backup", "keep that file next to the backup",
                "%s is complete and its own checksums match, but there is no %s.sha256",
                backup->path, backup->path);
    passed(report, "keys", "%s, %" PRIu64 " of them expiring; digest %016" PRIx64,
           COUNTED(backup->info.keys, "key"), expiring, backup->info.digest);
    passed(report, "log", "the data ends at entry %" PRIu64, backup->info.index);
    passed(report, "history", "from revision %s to revision %s", MOMENT_TEXT(backup->oldest),
           MOMENT_TEXT(backup->latest));
}

static void check_full_backups(struct report *report, const char *folder)
{
    struct stored_backup *backups;
    size_t n;
    backup_folder_list(folder, &backups, &n);
    for (size_t i = n; i-- > 0;) {
        char path[SUMS_PATH_MAX];
        struct backup_file file;
        if (backup_file_open(backup_listing_path(folder, backups[i].name, path), &file) == OK)
            passed(report, "backup", "%s has the history from revision %s to revision %s",
                   backups[i].name, MOMENT_TEXT(file.oldest), MOMENT_TEXT(file.latest));
        else
            warning(report, "backup", "", "%s", file.message.text);
        backup_file_close(&file);
    }
    free(backups);
}

/* ---- A run */

#define DAMAGE_ADVICE "if you have another copy of that file, put it back"

/* A *stretch* is a span of time in which every moment can be restored.  It begins at an intact
 * checkpoint, and ends at damage.  A step of the clock divides it. */
struct run_check {
    struct report *report;
    const char *folder;
    const struct backup_run *run;
    char about[32];
    size_t n_checked; /* The number of checkpoints that have been verified. */
    bool is_in_stretch;
    uint64_t begin_ms, first_revision;
};

static void end_stretch(struct run_check *check, uint64_t end_ms, uint64_t revision)
{
    if (check->is_in_stretch)
        passed(check->report, check->about, "covers %s to %s, revisions %" PRIu64 " to %" PRIu64,
               TIME_TEXT(check->begin_ms), TIME_TEXT(end_ms), check->first_revision, revision);
}

/* Verifies the checkpoints up to `index`.  One that lies in `segment` can begin a stretch.
 * `segment` is NULL if there are no intact entries for these checkpoints. */
static void check_checkpoints(struct run_check *check, raft_index index,
                              const struct segment *segment)
{
    const struct backup_run *run = check->run;
    while (check->n_checked < run->n_checkpoints &&
           run->checkpoints[check->n_checked].index <= index) {
        const struct checkpoint *checkpoint = &run->checkpoints[check->n_checked++];
        char path[SUMS_PATH_MAX];
        struct backup_file file;
        if (run_reader_checkpoint(check->folder, run, checkpoint, path, &file) != OK) {
            warning(check->report, check->about, DAMAGE_ADVICE, "%s", file.message.text);
        } else if (segment == NULL || checkpoint->index < segment->begin.index) {
            passed(check->report, check->about, "has a checkpoint at revision %s",
                   MOMENT_TEXT(file.latest));
        } else if (!check->is_in_stretch) {
            check->is_in_stretch = true;
            check->begin_ms = max_u64(segment->begin_ms, file.latest.time_ms);
            check->first_revision = file.latest.revision;
        }
        backup_file_close(&file);
    }
}

static void check_segment(struct run_check *check, const struct segment *previous,
                          const struct segment *segment)
{
    struct error_text fault;
    const raft_index begin = segment->begin.index, end = segment->end.index;
    if (previous != NULL && !segment_adjoins(previous, segment)) {
        end_stretch(check, previous->end_ms, previous->last.revision);
        check->begin_ms = segment->begin_ms;
        check->first_revision = segment->first.revision;
        if (!run_reader_entries(check->folder, check->run, previous->end.index, begin, NULL, NULL,
                                &fault)) {
            warning(check->report, check->about, DAMAGE_ADVICE, "%s", fault.text);
            check->is_in_stretch = false;
        }
    }
    if (run_reader_entries(check->folder, check->run, begin, end, NULL, NULL, &fault)) {
        check_checkpoints(check, end, segment);
        return;
    }
    end_stretch(check, segment->begin_ms, segment->first.revision);
    check->is_in_stretch = false;
    warning(check->report, check->about, DAMAGE_ADVICE, "%s", fault.text);
}

static void check_run(struct report *report, const struct backup_listing *listing,
                      const struct backup_run *run)
{
    const struct backup_run *newest = &listing->runs[listing->n_runs - 1];
    struct run_check check = { report, listing->folder, .run = run };
    const struct segment *last = NULL;
    char path[SUMS_PATH_MAX];
    snprintf(check.about, sizeof check.about, "run %" PRIu64, run->name.number);
    for (size_t i = 0; i < run->n_segments; last = &run->segments[i++])
        check_segment(&check, last, &run->segments[i]);
    if (last != NULL)
        end_stretch(&check, last->end_ms, last->last.revision);
    check_checkpoints(&check, UINT64_MAX, NULL);
    if (run->n_checkpoints == 0)
        noted(report, check.about, "", "has no checkpoint, so it cannot be restored");
    else if (run != newest && (last == NULL || !last->ends_run))
        warning(report, check.about, DAMAGE_ADVICE, "its last file is missing or damaged");
    if (run->timeline != newest->timeline && newest->timeline != 0)
        noted(report, check.about, "",
              "may have data that the newest run lacks, so %s never expires",
              backup_listing_run_path(listing->folder, run->name, path));
}

/* Lists the folder afresh and pins its oldest checkpoint, so that files which expire meanwhile are
 * not reported as lost. */
static void check_runs(struct report *report, const char *folder, uint64_t number)
{
    char path[SUMS_PATH_MAX];
    struct backup_listing listing;
    int pin = -1;
    size_t n = backup_listing_read(folder, &listing) == 0 ? listing.n_runs : 0;
    for (size_t i = 0; i < n && pin < 0; i++) {
        const struct backup_run *run = &listing.runs[i];
        if (run->n_checkpoints > 0 && run->timeline == listing.runs[n - 1].timeline)
            pin = backup_listing_pin(backup_listing_file_path(
                folder, run->name, run->checkpoints[0].index, CHECKPOINT_SUFFIX, path));
    }
    for (size_t i = 0; i < n; i++)
        if (number == 0 || listing.runs[i].name.number == number)
            check_run(report, &listing, &listing.runs[i]);
    if (pin >= 0)
        close(pin);
    backup_listing_fini(&listing);
}

/* ---- The newest moment */

struct newest {
    struct report *report;
    struct data_end end;
};

static enum err describe_newest(void *arg, struct statemachine *sm, uint64_t revision)
{
    struct newest *newest = arg;
    (void)revision;
    newest->end = data_end_of_backup(newest->end.cluster, sm);
    passed(newest->report, "newest", "revision %s has %s; digest %016" PRIx64 "; entry %" PRIu64,
           MOMENT_TEXT(statemachine_applied_moment(sm)), COUNTED(statemachine_keys(sm), "key"),
           statemachine_digest(sm), statemachine_applied(sm));
    return OK;
}

static void check_age(struct report *report, uint64_t current_ms, uint64_t max_age_ms)
{
    const uint64_t now_ms = clock_wall_ms();
    if (max_age_ms == 0)
        return;
    if (current_ms == 0)
        noted(report, "age", "", "is unknown, because the backup has no time");
    else if (saturating_sub(now_ms, current_ms) > max_age_ms)
        problem(report, "age",
                "check the job that makes or copies this backup, or accept it with --max-age=0",
                "the newest moment, %s, is older than --max-age", TIME_TEXT(current_ms));
    else if (saturating_sub(current_ms, now_ms) > max_age_ms)
        warning(report, "age", "check the clocks of the nodes and of this machine",
                "the newest moment, %s, is in the future", TIME_TEXT(current_ms));
}

/* This is only a warning, because the machine that restores has its own clock. */
static void check_jump(struct report *report, struct moment highest)
{
    enum { CLOCK_TOLERANCE_MS = 60 * 1000 };
    const struct jump jump = { highest, .now_ms = clock_wall_ms() + CLOCK_TOLERANCE_MS };
    enum jump_fault fault;
    jump_target(&jump, &fault);
    if (fault != JUMP_SAFE)
        warning(report, "restore", "check the clocks of the nodes and of this machine",
                "needs --min-revision, because revision %s is %s", MOMENT_TEXT(highest),
                fault == JUMP_CLOCK_BEHIND ? "in the future" : "too high for this machine's clock");
}

int doctor_backup(struct report *report, const char *path, uint64_t run, uint64_t max_age_ms,
                  const struct data_end *survivor)
{
    struct backup_source source;
    if (backup_listing_is_continuous(path))
        check_runs(report, path, run);
    else
        check_full_backups(report, path);
    enum err err = backup_source_open(path, NULL, run, &source);
    struct newest newest = { .report = report };
    if (err == OK) {
        passed(report, "cluster", "the data is from the cluster %016" PRIx64, source.file.cluster);
        newest.end = data_end_of_backup(source.file.cluster, source.file.sm);
    }
    if (err == OK && source.folder != NULL)
        err = backup_source_read(&source, describe_newest, &newest);
    else if (err == OK)
        describe_backup(report, &source.file);
    if (err == OK && survivor != NULL)
        survivor_advise(report, path, run, &newest.end, survivor);
    if (err == OK)
        check_jump(report, source.newest);
    if (err == OK)
        check_age(report, source.current_ms, max_age_ms);
    else
        problem(report, source.folder != NULL ? "newest" : "backup", "", "%s",
                source.file.message.text);
    backup_source_close(&source);
    return report_end(report);
}
