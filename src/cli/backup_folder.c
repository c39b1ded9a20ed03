/* backup_folder.c - names backups after their time, so that they sort by age, and deletes old ones.
 */
#include "backup_folder.h"

#include <holdfast/clock.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define DIGITS3 "[0-9][0-9][0-9]"
/* holdfast-20261225T093000.123Z.backup */
#define NAME_PATTERN                                                                               \
    "holdfast-[0-9][0-9]" DIGITS3 DIGITS3 "T" DIGITS3 DIGITS3 "." DIGITS3 "Z.backup"

static int is_backup(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN, entry->d_name, 0) == 0;
}

static int is_unfinished(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN ".part", entry->d_name, 0) == 0;
}

static int newest_first(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*b)->d_name, (*a)->d_name);
}

/* The checksum file goes first, so that none is ever left without its backup. */
static int remove_backup(const struct backup_folder *folder, const char *name)
{
    char sum[NAME_MAX + 16];
    snprintf(sum, sizeof sum, "%s.sha256", name);
    bool good = (unlinkat(folder->fd, sum, 0) == 0 || errno == ENOENT) &&
                unlinkat(folder->fd, name, 0) == 0;
    return good ? 0 : errno;
}

/* Names that are later than the new one come from a clock that was wrong then, or is wrong now.
 * Either side may hold the good backups, so `spared` counts for each of them separately. */
static int remove_oldest(const struct backup_folder *folder, int (*matches)(const struct dirent *),
                         uint64_t spared, unsigned *removed)
{
    struct dirent **entries;
    int n = scandir(folder->path, &entries, matches, newest_first), code = 0;
    if (n < 0)
        return errno;
    uint64_t later = 0, earlier = 0;
    for (int i = 0; i < n; i++) {
        int order = strcmp(entries[i]->d_name, folder->name);
        bool is_surplus = order != 0 && (order > 0 ? ++later : ++earlier) > spared;
        if (is_surplus && code == 0 && (code = remove_backup(folder, entries[i]->d_name)) == 0)
            ++*removed;
        free(entries[i]);
    }
    free(entries);
    return code;
}

static int choose_name(struct backup_folder *folder)
{
    uint64_t now_ms = clock_wall_ms();
    time_t seconds = (time_t)(now_ms / 1000);
    struct tm parts;
    char when[32];
    if (gmtime_r(&seconds, &parts) == NULL ||
        strftime(when, sizeof when, "%Y%m%dT%H%M%S", &parts) == 0)
        return EOVERFLOW;
    snprintf(folder->name, sizeof folder->name, "holdfast-%s.%03uZ.backup", when,
             (unsigned)(now_ms % 1000));
    int size = snprintf(folder->file, sizeof folder->file, "%s/%s", folder->path, folder->name);
    return size < (int)sizeof folder->file ? 0 : ENAMETOOLONG;
}

/* Some network file systems cannot lock; that counts as success. */
static bool try_lock(int fd)
{
    return flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

/* Polls, because ThreadSanitizer runs no signal handler while flock blocks. */
void backup_folder_lock(int fd, const char *path)
{
    enum { POLL_US = 100 * 1000 };
    if (try_lock(fd))
        return;
    fprintf(stderr, "holdfast: waiting for another backup to %s\n", path);
    fflush(stderr);
    while (!try_lock(fd))
        usleep(POLL_US);
}

int backup_folder_open(struct backup_folder *folder, const char *path)
{
    unsigned removed = 0;
    *folder = (struct backup_folder){ .fd = -1, .path = path };
    int code = mkdir(path, 0700) == 0 ? 0 : errno;
    if (code != 0 && access(path, F_OK) != 0)
        return code;
    folder->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder->fd < 0)
        return errno;
    backup_folder_lock(folder->fd, path);
    code = choose_name(folder);
    return code == 0 ? remove_oldest(folder, is_unfinished, 0, &removed) : code;
}

int backup_folder_prune(struct backup_folder *folder, uint64_t keep, unsigned *removed)
{
    *removed = 0;
    return remove_oldest(folder, is_backup, keep - 1, removed);
}

void backup_folder_close(struct backup_folder *folder)
{
    if (folder->fd >= 0)
        close(folder->fd);
}
