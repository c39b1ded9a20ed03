/* backup_folder.c - names, lists and deletes the backups in a directory.  A file counts as a backup
 * only if its name matches NAME_PATTERN, so the user's other files are safe. */
#include <backup/backup_folder.h>

#include <backup/backup_checksums.h>
#include <base/blob.h>
#include <base/encoding/text.h>

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define DIGITS3 "[0-9][0-9][0-9]"
#define NAME_PATTERN                                                                               \
    "holdfast-[0-9][0-9]" DIGITS3 DIGITS3 "T" DIGITS3 DIGITS3 "." DIGITS3 "Z.backup"

int backup_folder_new_name(uint64_t now_ms, char out[BACKUP_NAME_MAX])
{
    time_t seconds = (time_t)(now_ms / 1000);
    struct tm parts;
    char when[32];
    if (gmtime_r(&seconds, &parts) == NULL ||
        strftime(when, sizeof when, "%Y%m%dT%H%M%S", &parts) == 0)
        return EOVERFLOW;
    snprintf(out, BACKUP_NAME_MAX, "holdfast-%s.%03uZ.backup", when, (unsigned)(now_ms % 1000));
    return 0;
}

/* Builds the path of the file `name` plus `suffix` in `folder`.  Returns true if a regular file
 * exists at that path. */
static bool find_file(char path[SUMS_PATH_MAX], const char *folder, const char *name,
                      const char *suffix)
{
    struct stat found;
    return snprintf(path, SUMS_PATH_MAX, "%s/%s%s", folder, name, suffix) < SUMS_PATH_MAX &&
           lstat(path, &found) == 0 && S_ISREG(found.st_mode);
}

static int is_backup(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN, entry->d_name, 0) == 0;
}

/* Fills *out, and returns true if `entry` should be listed as a backup. */
static bool describe(const char *folder, const struct dirent *entry, struct stored_backup *out)
{
    char path[SUMS_PATH_MAX];
    *out = (struct stored_backup){ 0 };
    snprintf(out->name, sizeof out->name, "%.*s", BACKUP_NAME_MAX - 1, entry->d_name);
    bool has_file = find_file(path, folder, out->name, "");
    out->is_readable = has_file && backup_file_read_position(path, &out->position);
    return has_file;
}

static int latest_first(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*b)->d_name, (*a)->d_name);
}

int backup_folder_list(const char *folder, struct stored_backup **out, size_t *n)
{
    struct dirent **entries;
    int n_entries = scandir(folder, &entries, is_backup, latest_first);
    *out = NULL;
    *n = 0;
    if (n_entries < 0)
        return errno;
    *out = memory_grow(NULL, (size_t)n_entries + 1, sizeof **out);
    for (int i = 0; i < n_entries; i++) {
        if (describe(folder, entries[i], *out + *n))
            *n += 1;
        free(entries[i]);
    }
    free(entries);
    return 0;
}

static int remove_file(const char *folder, const char *name, const char *suffix)
{
    char path[SUMS_PATH_MAX];
    if (!find_file(path, folder, name, suffix))
        return 0;
    return unlink(path) == 0 ? 0 : errno;
}

/* The backup file is deleted last, so that a crash leaves no checksum file without a backup. */
int backup_folder_remove(const char *folder, const char *name)
{
    int code = remove_file(folder, name, ".sha256");
    return code == 0 ? remove_file(folder, name, "") : code;
}

void backup_folder_print_files(FILE *out, const char *folder, const char *name)
{
    text_shell_path(out, " ", folder);
    fprintf(out, "/%s*", name);
}

/* Matches what an interrupted backup may leave behind: a partial download, or a temporary checksum
 * file (from file_write_whole). */
static int is_leftover(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN ".part", entry->d_name, 0) == 0 ||
           fnmatch(NAME_PATTERN ".sha256.new.??????", entry->d_name, 0) == 0;
}

int backup_folder_remove_unfinished(const char *folder)
{
    struct dirent **entries;
    int n = scandir(folder, &entries, is_leftover, NULL), code = 0;
    if (n < 0)
        return errno;
    for (int i = 0; i < n; i++) {
        if (code == 0)
            code = remove_file(folder, entries[i]->d_name, "");
        free(entries[i]);
    }
    free(entries);
    return code;
}
