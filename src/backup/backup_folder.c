/* backup_folder.c - names, lists and deletes the backups in a directory.  A file counts as a backup
 * only if its name matches NAME_PATTERN, so the user's other files are safe. */
#include <holdfast/backup_folder.h>

#include <holdfast/blob.h>
#include <holdfast/secret_file.h>
#include <holdfast/slice.h>
#include <holdfast/text.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define DIGITS3 "[0-9][0-9][0-9]"
#define NAME_PATTERN                                                                               \
    "holdfast-[0-9][0-9]" DIGITS3 DIGITS3 "T" DIGITS3 DIGITS3 "." DIGITS3 "Z.backup"
#define ENTRIES_SUFFIX ".log"
/* A continuous backup consists of a file NAME and a folder NAME.log with log entries.  The folder
 * is created before the file is downloaded.  Until the download is complete, the folder contains
 * this empty marker file. */
#define UNFINISHED_MARKER ENTRIES_SUFFIX "/UNFINISHED"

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

static int is_entries_folder(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN ENTRIES_SUFFIX, entry->d_name, 0) == 0;
}

static int is_backup_or_entries(const struct dirent *entry)
{
    return is_backup(entry) || is_entries_folder(entry);
}

/* Copies the name of the backup to which `entry` belongs to `out`. */
static void name_of(const struct dirent *entry, char out[BACKUP_NAME_MAX])
{
    size_t suffix_size = is_entries_folder(entry) ? strlen(ENTRIES_SUFFIX) : 0;
    snprintf(out, BACKUP_NAME_MAX, "%.*s", (int)(strlen(entry->d_name) - suffix_size),
             entry->d_name);
}

void backup_folder_entries_path(const char *folder, const char *name, char out[SUMS_PATH_MAX])
{
    snprintf(out, SUMS_PATH_MAX, "%s/%s" ENTRIES_SUFFIX, folder, name);
}

/* The indexes are padded with zeros, so that `ls` shows the files in order. */
#define OPEN_NAME "%012" PRIu64 ".open"
#define FINISHED_NAME "%012" PRIu64 "-%012" PRIu64 ".entries"

struct chain_file chain_file_of(raft_index first, raft_index last)
{
    struct chain_file file = { .first = first, .last = last };
    if (last == 0)
        snprintf(file.name, sizeof file.name, OPEN_NAME, first);
    else
        snprintf(file.name, sizeof file.name, FINISHED_NAME, first, last);
    return file;
}

bool chain_file_parse(const char *name, struct chain_file *out)
{
    char *rest;
    raft_index first = strtoull(name, &rest, 10);
    *out = chain_file_of(first, *rest == '-' ? strtoull(rest + 1, NULL, 10) : 0);
    return first > 0 && strcmp(out->name, name) == 0;
}

static int is_entries_file(const struct dirent *entry)
{
    struct chain_file file;
    return chain_file_parse(entry->d_name, &file);
}

static bool has_entries(const char *folder, const char *name)
{
    char path[SUMS_PATH_MAX];
    struct dirent *entry;
    backup_folder_entries_path(folder, name, path);
    DIR *dir = opendir(path);
    if (dir == NULL)
        return false;
    do {
        entry = readdir(dir);
    } while (entry != NULL && !is_entries_file(entry));
    bool is_found = entry != NULL;
    closedir(dir);
    return is_found;
}

/* Fills *out, and returns true if `entry` should be listed as a backup. */
static bool describe(const char *folder, const struct dirent *entry, struct stored_backup *out)
{
    char path[SUMS_PATH_MAX];
    *out = (struct stored_backup){ 0 };
    name_of(entry, out->name);
    bool has_file = find_file(path, folder, out->name, "");
    /* A backup consists of a file and, optionally, a subfolder of log entries.  To list the backup
     * only once, skip the subfolder if the file exists.  Also skip it if UNFINISHED_MARKER shows
     * that the file's download has not finished. */
    if (is_entries_folder(entry) &&
        (has_file || find_file(path, folder, out->name, UNFINISHED_MARKER)))
        return false;
    out->has_entries = has_entries(folder, out->name);
    out->is_readable = has_file && backup_file_read_position(path, &out->position);
    return is_entries_folder(entry) ? out->has_entries : has_file;
}

static int latest_first(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*b)->d_name, (*a)->d_name);
}

int backup_folder_list(const char *folder, struct stored_backup **out, size_t *n)
{
    struct dirent **entries;
    int n_entries = scandir(folder, &entries, is_backup_or_entries, latest_first);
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

int backup_folder_create_entries(const char *folder, const char *name)
{
    char path[SUMS_PATH_MAX], marker[SUMS_PATH_MAX];
    backup_folder_entries_path(folder, name, path);
    if (snprintf(marker, sizeof marker, "%s/%s" UNFINISHED_MARKER, folder, name) >=
        (int)sizeof marker)
        return ENAMETOOLONG;
    if (mkdir(path, 0700) != 0)
        return errno;
    int fd = open(marker, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    close(fd);
    int code = file_sync_directory(marker);
    return code == 0 ? file_sync_directory(path) : code;
}

int backup_folder_confirm_entries(const char *folder, const char *name)
{
    return remove_file(folder, name, UNFINISHED_MARKER);
}

/* A backup's log entries are spread over several files.  Delete the newest file first, so that
 * after a crash the remaining entries still follow the backup without a gap. */
int backup_folder_remove_entries(const char *folder, const char *name)
{
    char path[SUMS_PATH_MAX];
    struct dirent **entries;
    struct stat found;
    backup_folder_entries_path(folder, name, path);
    if (lstat(path, &found) != 0 || !S_ISDIR(found.st_mode))
        return 0;
    int n = scandir(path, &entries, is_entries_file, latest_first), code = 0;
    if (n < 0)
        return errno;
    for (int i = 0; i < n; i++) {
        if (code == 0)
            code = remove_file(path, entries[i]->d_name, "");
        free(entries[i]);
    }
    free(entries);
    if (code == 0)
        code = remove_file(folder, name, UNFINISHED_MARKER);
    /* ENOTEMPTY is not an error: the user has put other files into the folder, and we keep them. */
    return code == 0 && rmdir(path) != 0 && errno != ENOTEMPTY ? errno : code;
}

/* The backup file is deleted last.  Otherwise a crash could leave log entries or a checksum file
 * that belong to no backup. */
int backup_folder_remove(const char *folder, const char *name)
{
    int code = backup_folder_remove_entries(folder, name);
    if (code == 0)
        code = remove_file(folder, name, ".sha256");
    return code == 0 ? remove_file(folder, name, "") : code;
}

void backup_folder_print_files(FILE *out, const char *folder, const char *name)
{
    text_shell_word(out, folder[0] == '-' ? " ./" : " ", slice_text(folder), false);
    fprintf(out, "/%s*", name);
}

/* Matches what an interrupted backup may leave behind: a partial download, a temporary checksum
 * file (from file_write_whole), or the folder in which a continuous backup stores log entries.
 * Every such folder matches, even that of a complete backup.  remove_unfinished decides which
 * folders to keep. */
static int may_be_leftover(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN ".part", entry->d_name, 0) == 0 ||
           fnmatch(NAME_PATTERN ".sha256.new.??????", entry->d_name, 0) == 0 ||
           is_entries_folder(entry);
}

static int remove_unfinished(const char *folder, const struct dirent *entry)
{
    char name[BACKUP_NAME_MAX], path[SUMS_PATH_MAX];
    if (!is_entries_folder(entry))
        return remove_file(folder, entry->d_name, "");
    name_of(entry, name);
    if (find_file(path, folder, name, ""))
        return backup_folder_confirm_entries(folder, name);
    bool is_marked = find_file(path, folder, name, UNFINISHED_MARKER);
    return is_marked || !has_entries(folder, name) ? backup_folder_remove_entries(folder, name) : 0;
}

int backup_folder_remove_unfinished(const char *folder)
{
    struct dirent **entries;
    int n = scandir(folder, &entries, may_be_leftover, NULL), code = 0;
    if (n < 0)
        return errno;
    for (int i = 0; i < n; i++) {
        if (code == 0)
            code = remove_unfinished(folder, entries[i]);
        free(entries[i]);
    }
    free(entries);
    return code;
}
