/* backup_folder.h - a directory of backups with generated names, of which the newest are kept. */
#ifndef CLI_BACKUP_FOLDER_H
#define CLI_BACKUP_FOLDER_H

#include <holdfast/backup_checksums.h>

struct backup_folder {
    int fd; /* locked */
    const char *path;
    char name[64], file[SUMS_PATH_MAX]; /* of the new backup, without and with `path` */
};

/* Waits until no other backup holds this directory or file. */
void backup_folder_lock(int fd, const char *path);
/* Creates the directory if necessary, and removes what killed backups have left.  0 or errno. */
int backup_folder_open(struct backup_folder *folder, const char *path);
/* Keeps the new backup and the `keep` - 1 before it, and as many that are dated after it.  Files
 * with other names are never touched.  0 or errno. */
int backup_folder_prune(struct backup_folder *folder, uint64_t keep, unsigned *removed);
void backup_folder_close(struct backup_folder *folder);

#endif
