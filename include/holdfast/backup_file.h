/* backup_file.h - a backup, verified and opened for reading, without a cluster. */
#ifndef HOLDFAST_BACKUP_FILE_H
#define HOLDFAST_BACKUP_FILE_H

#include <holdfast/err.h>
#include <holdfast/snapshot_file.h>
#include <holdfast/snapshot_info.h>
#include <holdfast/statemachine.h>
#include <holdfast/storage.h>
#include <holdfast/when.h>

enum { BACKUP_MESSAGE_MAX = 2 * STORAGE_MESSAGE_MAX };

/* Where a backup lies in the history of its data. */
struct backup_position {
    uint64_t timeline; /* see statemachine_timeline */
    uint64_t revision;
};

struct backup_file {
    const char *path;
    struct snapshot_info info;
    uint64_t origin;              /* of its cluster's lineage */
    bool has_sha256;              /* and it matches: in FILE.sha256, or at the end of the file */
    struct statemachine *sm;      /* only to be read */
    struct moment oldest, latest; /* of its history */
    char message[BACKUP_MESSAGE_MAX]; /* after an error: what is wrong, and what to do */
    /* After an error in the contents, the same without the path and the advice, such as "is cut
     * off at byte 512"; otherwise "". */
    char fault[STORAGE_MESSAGE_MAX];
    struct snapshot_file file;
};

/* The one check of a backup: `backup`, `doctor`, `restore` and `export` all accept the same files.
 * Verifies all of the file first.  Borrows `path`.  ERR_CORRUPT: it is damaged, or no backup;
 * ERR_FOREIGN: it is from etcd, or from another version; ERR_IO: it cannot be read. */
MUST_CHECK enum err backup_file_open(const char *path, struct backup_file *out);
void backup_file_close(struct backup_file *backup); /* also after an error */
/* Prints the message of that error, and returns the exit status. */
int backup_file_fail(const struct backup_file *backup, enum err err);

/* The part of that check that needs only the log index and term of a backup, which a node announces
 * before it sends the file.  Returns NULL, or the fault. */
const char *backup_file_check_index(uint64_t index, uint64_t term);

/* Reads only the beginning of the file, and so does not notice damage further on.  False: it cannot
 * be read, or does not begin like a backup in a format that this program knows. */
bool backup_file_read_position(const char *path, struct backup_position *out);
/* False only if the file is absent, or certainly no backup of any release.  So it is true for a
 * damaged backup, and for a file that this user may not read. */
bool backup_file_may_be_backup(const char *path);

/* The revision that --at means in this backup; NULL: its latest.  ERR_BAD_REQUEST: it is no WHEN,
 * or the backup does not cover it. */
MUST_CHECK enum err backup_file_revision(struct backup_file *backup, const char *at,
                                         uint64_t *revision);

#endif
