/* doctor_backup.c - checks that a backup can be restored, without restoring it.
 *
 * A backup folder holds full backups, and the log entries that were committed after each of them.
 * All these files are verified.  Replaying the entries takes as long as a restore, so that is done
 * only for the newest full backup. */
#include "doctor_backup.h"

#include <holdfast/backup_chain.h>
#include <holdfast/backup_checksums.h>
#include <holdfast/backup_file.h>
#include <holdfast/backup_folder.h>
#include <holdfast/backup_source.h>
#include <holdfast/err.h>
#include <holdfast/statemachine.h>
#include <holdfast/statemachine_leases.h>
#include <holdfast/text.h>
#include <holdfast/when.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

/* ---- A single file */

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
    passed(report, "history", "from revision %s to revision %s", MOMENT_TEXT(backup->oldest),
           MOMENT_TEXT(backup->latest));
}

static void check_file(struct report *report, const char *path)
{
    struct backup_file backup;
    if (backup_file_open(path, &backup) == OK)
        describe_backup(report, &backup);
    else
        problem(report, "backup", "", "%s", backup.message);
    backup_file_close(&backup);
}

/* ---- A folder */

/* Doctor checks a folder's backups from oldest to newest.  This struct records what the previous
 * readable backup covers, so that doctor can find a gap in time before the next backup.  Both
 * fields are 0 at the start. */
struct coverage {
    uint64_t timeline; /* An id that changes when the cluster is rebuilt from scratch. */
    /* The time at which the previous backup's log entries end, or 0 if it has no entries. */
    uint64_t end_ms;
};

static void check_transition(struct report *report, const struct coverage *before,
                             const struct stored_backup *backup, const struct chain_extent *extent)
{
    if (before->timeline != 0 && before->timeline != backup->position.timeline)
        warning(report, "timeline", "to restore the earlier data, give --at with one of its times",
                "%s does not descend from the backups before it; the cluster may have started "
                "empty after losing its data",
                backup->name);
    else if (before->end_ms != 0 && extent->begin_ms > before->end_ms && extent->blocks > 0)
        noted(report, "chain", "",
              "no entries cover the time from %s to %s; the history in the next backup may have "
              "the keys of that time",
              TIME_TEXT(before->end_ms), TIME_TEXT(extent->begin_ms));
}

static void describe_chain(struct report *report, const char *name, const struct backup_file *file,
                           const struct chain_extent *extent, uint64_t newest_timeline)
{
    char advice[128], revision[TEXT_NUMBER_MAX];
    if (extent->blocks == 0)
        passed(report, "backup",
               "%s has no entries; its history is from revision %s to revision %s", name,
               MOMENT_TEXT(file->oldest), MOMENT_TEXT(file->latest));
    else
        passed(report, "chain",
               "%s and %s of entries cover %s to %s, revisions %" PRIu64 " to %" PRIu64, name,
               SIZE_TEXT(extent->bytes), TIME_TEXT(extent->begin_ms), TIME_TEXT(extent->end_ms),
               file->latest.revision, extent->latest.revision);
    /* A cluster that restarts without data gets a new `timeline` id, and its revision numbers start
     * over.  --at=REVISION means a revision of the newest backup's timeline.  So if the cluster was
     * rebuilt after this backup, suggest --at=TIME. */
    bool was_rebuilt = extent->end.timeline != newest_timeline;
    const char *at = was_rebuilt ? TIME_TEXT(extent->end_ms)
                                 : text_number(extent->latest.revision, revision).data;
    snprintf(advice, sizeof advice, "the last moment that can be restored is --at=%s", at);
    if (extent->fault[0] != '\0')
        problem(report, "chain", advice, "%s", extent->fault);
    else if (extent->blocks > 0 && extent->open_file_first_index == 0)
        warning(report, "chain", "copy the whole directory again",
                "the entries of %s end without their .open file, so later ones may be missing",
                name);
    else if (extent->torn_bytes > 0)
        noted(report, "chain", "",
              "the entries of %s end with %s that were being written, and are ignored", name,
              SIZE_TEXT(extent->torn_bytes));
}

/* Checks one full backup and the log entries saved after it.  Returns true if all are intact. */
static bool check_chain(struct report *report, const char *folder,
                        const struct stored_backup *backup, uint64_t newest_timeline,
                        struct coverage *coverage)
{
    char path[SUMS_PATH_MAX];
    struct backup_file file;
    struct chain_extent extent;
    snprintf(path, sizeof path, "%s/%s", folder, backup->name);
    bool is_intact = backup_file_open(path, &file) == OK && backup->is_readable;
    if (is_intact) {
        chain_read(folder, backup, NULL, NULL, &extent);
        check_transition(report, coverage, backup, &extent);
        describe_chain(report, backup->name, &file, &extent, newest_timeline);
        *coverage =
            (struct coverage){ backup->position.timeline, extent.blocks > 0 ? extent.end_ms : 0 };
        is_intact = extent.fault[0] == '\0';
    } else {
        problem(report, "backup", "", "%s", file.message);
    }
    backup_file_close(&file);
    return is_intact;
}

static enum err describe_newest(void *report, struct statemachine *sm, uint64_t revision)
{
    (void)revision;
    passed(report, "newest", "revision %s has %s; digest %016" PRIx64,
           MOMENT_TEXT(statemachine_applied_moment(sm)), COUNTED(statemachine_keys(sm), "key"),
           statemachine_digest(sm));
    return OK;
}

static void check_newest(struct report *report, const char *folder)
{
    struct backup_source source;
    enum err err = backup_source_open(folder, NULL, &source);
    if (err == OK)
        err = backup_source_read(&source, describe_newest, report);
    if (err != OK)
        problem(report, "newest", "", "%s", source.file.message);
    backup_source_close(&source);
}

static void check_folder(struct report *report, const char *folder)
{
    struct coverage coverage = { 0 };
    struct stored_backup *backups;
    size_t n;
    bool is_newest_intact = true;
    /* If the folder cannot be listed, `n` is 0, and check_newest reports the reason. */
    backup_source_list(folder, &backups, &n);
    uint64_t timeline = backup_source_timeline(backups, n);
    for (size_t i = n; i-- > 0;)
        is_newest_intact = check_chain(report, folder, &backups[i], timeline, &coverage);
    if (is_newest_intact)
        check_newest(report, folder);
    free(backups);
}

int doctor_backup(struct report *report, const char *path)
{
    struct stat status;
    if (stat(path, &status) == 0 && S_ISDIR(status.st_mode))
        check_folder(report, path);
    else
        check_file(report, path);
    return report_end(report);
}
