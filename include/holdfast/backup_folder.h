/* backup_folder.h - manages a directory of backups that are named after their time, such as
 * holdfast-20261225T093000.123Z.backup, so that their names sort by age.
 *
 * A backup consists of that main file and a checksum file with the suffix .sha256.  A continuous
 * backup also has a folder of log entries with the suffix .log (backup_chain.h).  This module
 * never touches files with other names, symbolic links, or special files.
 *
 * backup_rotation.h decides which backups to keep.  Functions that return an int return 0 on
 * success, or an errno value. */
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

/* One file of log entries in a continuous backup.  Its name is FIRST-LAST.entries once it is
 * finished, and FIRST.open while entries are still appended to it. */
struct chain_file {
    raft_index first;
    raft_index last; /* The index of a finished file's last entry, or 0 for an .open file. */
    char name[BACKUP_NAME_MAX];
};

struct chain_file chain_file_of(raft_index first, raft_index last);
/* Parses a file name of the form FIRST-LAST.entries or FIRST.open.  Returns false for any other
 * name. */
bool chain_file_parse(const char *name, struct chain_file *out);

/* Writes to `out` the file name for a backup that begins at the wall-clock time `now_ms`. */
int backup_folder_new_name(uint64_t now_ms, char out[BACKUP_NAME_MAX]);

/* Lists the finished backups in `folder`, sorted by name with the newest first.  Reads only the
 * first block of each file.  If NAME.backup is missing but its log entries (NAME.backup.log/)
 * exist, the backup is listed as unreadable.  The caller frees *out. */
int backup_folder_list(const char *folder, struct stored_backup **out, size_t *n);

/* Deletes the backup `name`, its checksum file and its log entries.  A missing file is not an
 * error. */
int backup_folder_remove(const char *folder, const char *name);
/* Prints a space and a shell pattern that matches all files of the backup `name`, for use
 * in an `rm` command that is suggested to the user. */
void backup_folder_print_files(FILE *out, const char *folder, const char *name);

/* Writes to `out` the path of the folder with the log entries of the backup `name`. */
void backup_folder_entries_path(const char *folder, const char *name, char out[SUMS_PATH_MAX]);
/* Creates the directory <folder>/<name>.log for log entries, and marks it as unfinished.  Call
 * this before downloading the backup file `name`.
 *
 * A crash during the download leaves the directory without its backup file.  Without the mark,
 * backup_folder_list would take that for a finished backup whose file has been lost. */
int backup_folder_create_entries(const char *folder, const char *name);
/* Removes the "unfinished" mark.  From then on, backup_folder_list treats a missing backup file
 * `name` as lost. */
int backup_folder_confirm_entries(const char *folder, const char *name);
/* Deletes the log entries of the backup `name`, and their folder. */
int backup_folder_remove_entries(const char *folder, const char *name);

/* Deletes the temporary files that interrupted backups have left.  The caller must make sure that
 * no other backup is writing to the folder. */
int backup_folder_remove_unfinished(const char *folder);

#endif
