/* doctor_backup.c - holdfast doctor --backup: the checks of a restore, without restoring. */
#include "doctor.h"

#include <holdfast/backup_file.h>
#include <holdfast/text.h>

#include <inttypes.h>

static void describe(struct report *report, const struct backup_file *backup)
{
    char size[TEXT_SIZE_MAX], oldest[MOMENT_TEXT_MAX], latest[MOMENT_TEXT_MAX];
    uint64_t expiring;
    statemachine_count_leases(backup->sm, &expiring);
    text_size(backup->info.size, size);
    moment_text(backup->oldest, oldest);
    moment_text(backup->latest, latest);
    if (backup->has_sha256)
        passed(report, "backup", "%s is complete, and matches its SHA-256; %s", backup->path, size);
    else
        warning(report, "backup", "keep that file next to the backup",
                "%s is complete and its own checksums match, but there is no %s.sha256",
                backup->path, backup->path);
    passed(report, "keys", "%s, %" PRIu64 " of them expiring; digest %016" PRIx64,
           COUNTED(backup->info.keys, "key"), expiring, backup->info.digest);
    passed(report, "history", "from revision %s to revision %s", oldest, latest);
}

int doctor_backup(struct report *report, const char *path)
{
    struct backup_file backup;
    enum err err = backup_file_open(path, &backup);
    if (err == OK)
        describe(report, &backup);
    else
        problem(report, "backup", "", "%s", backup.message);
    backup_file_close(&backup);
    return report_end(report);
}
