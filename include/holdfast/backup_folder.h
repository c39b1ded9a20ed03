/* backup_folder.h - manages a directory of backups that are named after their time, such as
 * holdfast-20261225T093000.123Z.backup, so that their names sort by age.
 *
 * A backup consists of that file and a checksum file with the suffix .sha256.  A continuous
 * backup also has a folder of log entries with the suffix .log (backup_chain.h).  Files with other
 * names, and anything but regular files, are never touched.  backup_rotation.h decides which
 * backups to keep.  Functions that return an int return 0 on success, or an errno value. */
#ifndef HOLDFAST_BACKUP_FOLDER_H
#define HOLDFAST_BACKUP_FOLDER_H

#include <holdfast/backup_checksums.h>
#include <holdfast/backup_file.h>
#include <holdfast/raft.h>

#include <stdio.h>

enum { BACKUP_NAME_MAX = 64 };

struct stored_backup {
    char name[BACKUP_NAME_MAX]; /* The file name, without the directory. */
    bool is_readable;           /* True if `position` could be read from the file. */
    struct backup_position position;
    bool has_entries; /* True if the backup has a folder of log entries. */
};

/* A file in the folder of log entries of a continuous backup. */
struct chain_file {
    raft_index first;
    raft_index last; /* The index of a finished file's last entry, or 0 for an open file. */
    char name[BACKUP_NAME_MAX];
};

struct chain_file chain_file_of(raft_index first, raft_index last);
/* Fills *out from a file's name.  Returns false if a backup would never use that name. */
bool chain_file_parse(const char *name, struct chain_file *out);

/* Writes to `out` the file name for a backup that begins at the wall-clock time `now_ms`. */
int backup_folder_new_name(uint64_t now_ms, char out[BACKUP_NAME_MAX]);

/* Lists the finished backups in `folder`, sorted by name with the newest first.  It reads only the
 * first block of each file.  A backup of which only the log entries are left is listed as
 * unreadable.  The caller frees *out. */
int backup_folder_list(const char *folder, struct stored_backup **out, size_t *n);

/* Deletes the backup `name`, its checksum file and its log entries.  A missing file is not an
 * error. */
int backup_folder_remove(const char *folder, const char *name);
/* Prints a space and a shell pattern that matches all files of the backup `name`, for use
 * in an `rm` command that is suggested to the user. */
void backup_folder_print_files(FILE *out, const char *folder, const char *name);

/* Writes to `out` the path of the folder with the log entries of the backup `name`. */
void backup_folder_entries_path(const char *folder, const char *name, char out[SUMS_PATH_MAX]);
/* Creates the folder for the log entries of the backup `name`, before that backup is downloaded.
 * The folder is marked as unfinished, so that after a crash it is not mistaken for the remains of a
 * backup whose main file was lost.  backup_folder_confirm_entries removes the mark. */
int backup_folder_create_entries(const char *folder, const char *name);
int backup_folder_confirm_entries(const char *folder, const char *name);
/* Deletes the log entries of the backup `name`, and their folder. */
int backup_folder_remove_entries(const char *folder, const char *name);

/* Deletes the temporary files that interrupted backups have left.  The caller must make sure that
 * no other backup is writing to the folder. */
int backup_folder_remove_unfinished(const char *folder);

#endif
