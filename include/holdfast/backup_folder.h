/* backup_folder.h - a directory of backups that are named after their time, such as
 * holdfast-20261225T093000.123Z.backup, so that their names sort by age.
 *
 * This module knows which files make up a backup.  Which backups to keep is decided in
 * backup_rotation.h.  Files with other names, and anything but regular files, are never touched.
 * Functions that return an int return 0 or an errno. */
#ifndef HOLDFAST_BACKUP_FOLDER_H
#define HOLDFAST_BACKUP_FOLDER_H

#include <holdfast/backup_file.h>

#include <stdio.h>

enum { BACKUP_NAME_MAX = 64 };

struct stored_backup {
    char name[BACKUP_NAME_MAX]; /* without the folder */
    bool is_readable;           /* false: `position` is not known */
    struct backup_position position;
};

/* The name for a backup that begins at `now_ms`, on the wall clock. */
int backup_folder_new_name(uint64_t now_ms, char out[BACKUP_NAME_MAX]);

/* Lists the finished backups, the latest name first.  Reads only the first block of each.  The
 * caller frees *out. */
int backup_folder_list(const char *folder, struct stored_backup **out, size_t *n);

/* Deletes all files of one backup. */
int backup_folder_remove(const char *folder, const char *name);
/* Prints a space and a shell word that names all files of one backup, for an `rm` command. */
void backup_folder_print_files(FILE *out, const char *folder, const char *name);

/* Deletes what killed backups have left.  No other backup may be writing to the folder. */
int backup_folder_remove_unfinished(const char *folder);

#endif
