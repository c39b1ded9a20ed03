/* backup_file.h - verifies a backup file, and opens it for reading without a cluster.
 *
 * The commands backup, doctor, restore and export all use backup_file_open, so they all accept and
 * refuse the same files. */
#ifndef BACKUP_BACKUP_FILE_H
#define BACKUP_BACKUP_FILE_H

#include <base/config/when.h>
#include <base/err.h>
#include <base/error_text.h>
#include <statemachine/statemachine.h>
#include <storage/snapshot/snapshot_file.h>
#include <wire/snapshot_info.h>

/* Says how far a backup's data has advanced.  `holdfast backup --keep` compares two positions to
 * see whether a new backup makes an old one obsolete. */
struct backup_position {
    /* Identifies the history that `revision` belongs to. */
    uint64_t timeline;
    uint64_t revision;
    uint64_t time_ms; /* The wall-clock time at which `revision` was written. */
    /* The id of the cluster that made the backup, and the index of the backup's last log entry. */
    uint64_t cluster, index;
    uint64_t cluster_version; /* At that entry. */
};

struct backup_file {
    const char *path;
    struct snapshot_info info;
    /* The ids of the cluster that made the backup, and of the first cluster that held this data,
     * before any restore or recovery. */
    uint64_t cluster, origin;
    /* True if a SHA-256 was found, in FILE.sha256 or at the end of the file, and has matched. */
    bool has_sha256;
    /* Gives access to the backup's keys and history.  Never write to it. */
    struct statemachine *sm;
    /* The first and the last revision that can be read from the backup, with their times. */
    struct moment oldest, latest;
    /* The file's label (backup_label.h).  `latest` stands in for what the label lacks. */
    uint64_t current_ms;
    struct moment highest;
    bool has_labeled_time;     /* False if `current_ms` is such a stand-in. */
    struct error_text message; /* After an error, says what is wrong and what to do. */
    /* If the error is in the backup's contents, this is a short form of `message` without the path
     * and the advice, such as "is cut off at byte 512".  Otherwise it is empty. */
    struct error_text fault;
    bool lacks_header;
    struct snapshot_file file;
};

/* Verifies the whole file, and opens it.  `path` must stay valid while *out is in use.  On failure,
 * out->message explains the error, which is one of these:
 *   ERR_CORRUPT  the file is damaged or truncated
 *   ERR_FOREIGN  the file is not a backup, or is from another version of Holdfast
 *   ERR_IO       the file cannot be read */
MUST_CHECK enum err backup_file_open(const char *path, struct backup_file *out);
/* Call this even if backup_file_open has failed. */
void backup_file_close(struct backup_file *backup);
/* Prints backup->message to standard error, and returns the program's exit status for `err`. */
int backup_file_fail(const struct backup_file *backup, enum err err);

/* Checks that a cluster could be restored from a backup with this last log index and term.  Returns
 * NULL if so, and a text that describes the fault if either number is 0 or impossibly large.
 *
 * A node announces the two numbers before it sends a backup, so a useless download can be refused
 * early. */
const char *backup_file_check_index(uint64_t index, uint64_t term);

/* Reads the backup's revision, log index and cluster id from the beginning of the file.  Does not
 * verify the rest of the file.  Returns false if the file cannot be read, or does not begin like a
 * backup in a known format. */
bool backup_file_read_position(const char *path, struct backup_position *out);
/* Returns false if the file does not exist, or does not begin with the magic bytes that backups of
 * all releases share.  Returns true otherwise, even if the rest of the file is damaged.  Also
 * returns true if the file cannot be read, for example for lack of permission. */
bool backup_file_may_be_backup(const char *path);

/* Finds the revision of this backup that `at`, the value of --at, refers to.  If `at` is NULL, that
 * is the backup's latest revision.  Returns ERR_BAD_REQUEST if `at` is not a revision, a time or an
 * age, or lies outside the backup's history. */
MUST_CHECK enum err backup_file_revision(struct backup_file *backup, const char *at,
                                         uint64_t *revision);
/* Prints an error and returns false if `at` is not NULL and `path` is a single file.  The history
 * in a file has only keys, and not the whole state of an earlier moment. */
bool backup_file_check_at(const char *path, const char *at);

#endif
