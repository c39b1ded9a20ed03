/* backup_folder.h - manages a directory of backups that are named after their time, such as
 * holdfast-20261225T093000.123Z.backup, so that their names sort by age.
 *
 * A backup consists of that main file and a checksum file with the suffix .sha256.  This module
 * never touches files with other names, symbolic links, or special files.
 *
 * backup_rotation.h decides which backups to keep.  Functions that return an int return 0 on
 * success, or an errno value. */
#ifndef BACKUP_BACKUP_FOLDER_H
#define BACKUP_BACKUP_FOLDER_H

#include <backup/backup_file.h>

#include <stdio.h>

enum { BACKUP_NAME_MAX = 64 };

struct stored_backup {
    char name[BACKUP_NAME_MAX]; /* The file name, without the directory. */
    bool is_readable;           /* True if `position` could be read from the file. */
    struct backup_position position;
};

/* Writes to `out` the file name for a backup that begins at the wall-clock time `now_ms`. */
int backup_folder_new_name(uint64_t now_ms, char out[BACKUP_NAME_MAX]);

/* Lists the finished backups in `folder`, sorted by name with the newest first.  Reads only the
 * first block of each file.  The caller frees *out. */
int backup_folder_list(const char *folder, struct stored_backup **out, size_t *n);

/* Deletes the backup `name` and its checksum file.  A missing file is not an error. */
int backup_folder_remove(const char *folder, const char *name);
/* Prints a space and a shell pattern that matches all files of the backup `name`, for use
 * in an `rm` command that is suggested to the user. */
void backup_folder_print_files(FILE *out, const char *folder, const char *name);

/* Deletes the temporary files that interrupted backups have left.  The caller must make sure that
 * no other backup is writing to the folder. */
int backup_folder_remove_unfinished(const char *folder);

#endif
