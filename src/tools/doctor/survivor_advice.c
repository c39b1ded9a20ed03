/* survivor_advice.c - turns the verdict on a backup into findings. */
#include <tools/doctor/survivor_advice.h>

#include <backup/backup_checksums.h>
#include <backup/backup_folder.h>
#include <backup/backup_listing.h>
#include <backup/backup_source.h>
#include <base/encoding/text.h>
#include <base/err.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { ADVICE_MAX = TEXT_SHELL_MAX + 160 };

/* Returns `start`, followed by the arguments that name the backup. */
static const char *advice_for(const char *start, const char *path, uint64_t run,
                              char out[ADVICE_MAX])
{
    if (run == 0)
        snprintf(out, ADVICE_MAX, "%s%s", start, SHELL_PATH(path));
    else
        snprintf(out, ADVICE_MAX, "%s%s --run=%" PRIu64, start, SHELL_PATH(path), run);
    return out;
}

static void advise_restore(struct report *report, const char *path, uint64_t run, const char *which)
{
    const char *start =
        "on each node, with its flags and an empty data directory, run holdfast restore ";
    char advice[ADVICE_MAX];
    noted(report, "survivor", advice_for(start, path, run, advice), "%s has more", which);
}

static void warn_of_relative(struct report *report, const char *path, uint64_t run)
{
    const char *start =
        "restore it only if it has your latest writes; to see its keys: holdfast export --backup=";
    char advice[ADVICE_MAX];
    warning(report, "survivor", advice_for(start, path, run, advice),
            "this backup may be from another cluster, before or after a restore or recovery");
}

static enum err read_end(void *arg, struct statemachine *sm, uint64_t revision)
{
    struct data_end *end = arg;
    (void)revision;
    *end = data_end_of_backup(end->cluster, sm);
    return OK;
}

/* Ignores damage, which the checks of the backup have reported. */
static bool advise_if_later(struct report *report, const char *path, uint64_t run,
                            const struct data_end *survivor)
{
    struct backup_source source;
    struct data_end end = { .cluster = survivor->cluster };
    bool is_later = backup_source_open(path, NULL, run, &source) == OK &&
                    source.file.cluster == survivor->cluster &&
                    backup_source_read(&source, read_end, &end) == OK &&
                    data_end_judge(&end, survivor) == VERDICT_LATER;
    backup_source_close(&source);
    if (is_later)
        advise_restore(report, path, run, "an older backup in this folder");
    return is_later;
}

static bool advise_on_older_runs(struct report *report, const char *folder,
                                 const struct data_end *survivor)
{
    struct backup_listing listing;
    bool is_found = false;
    size_t n = backup_listing_read(folder, &listing) == 0 ? listing.n_runs : 0;
    while (n-- > 0 && !is_found)
        is_found = advise_if_later(report, folder, listing.runs[n].name.number, survivor);
    backup_listing_fini(&listing);
    return is_found;
}

static bool advise_on_older_files(struct report *report, const char *folder,
                                  const struct data_end *survivor)
{
    char path[SUMS_PATH_MAX];
    struct stored_backup *backups;
    bool is_found = false;
    size_t n;
    backup_folder_list(folder, &backups, &n);
    for (size_t i = 0; i < n && !is_found; i++)
        is_found = advise_if_later(report, backup_listing_path(folder, backups[i].name, path), 0,
                                   survivor);
    free(backups);
    return is_found;
}

static bool advise_on_older(struct report *report, const char *path, uint64_t run,
                            const struct data_end *survivor)
{
    if (run != 0)
        return false;
    return backup_listing_is_continuous(path) ? advise_on_older_runs(report, path, survivor)
                                              : advise_on_older_files(report, path, survivor);
}

void survivor_advise(struct report *report, const char *path, uint64_t run,
                     const struct data_end *backup, const struct data_end *survivor)
{
    switch (data_end_judge(backup, survivor)) {
    case VERDICT_LATER:
        advise_restore(report, path, run, "this backup");
        break;
    case VERDICT_NOT_LATER:
        noted(report, "survivor", "recover the survivor, unless you have a newer backup",
              "this backup has nothing newer");
        break;
    case VERDICT_UNRELATED:
        if (!advise_on_older(report, path, run, survivor))
            noted(report, "survivor", "recover the survivor, unless you have another backup",
                  "this backup is from an unrelated cluster");
        break;
    case VERDICT_RELATED:
        warn_of_relative(report, path, run);
        if (!advise_on_older(report, path, run, survivor))
            noted(report, "survivor",
                  "unless you restore this backup or another, recover the survivor",
                  "nothing here is known to have more");
        break;
    case VERDICT_NEEDS_REVISION:
        warning(report, "survivor",
                "stop the survivor or add --running, run holdfast recover with its flags but "
                "without --yes, and use the text that this prints",
                "this text cannot decide it, because the survivor has restarted without a leader");
        break;
    }
}
