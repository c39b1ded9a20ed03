/* backup_listing.h - names and lists the files of a continuous backup, which is a log with
 * checkpoints:
 *
 *     run-000001-5f0c11d2a4e3907b/000000000107.backup     a checkpoint at log index 107
 *     run-000001-5f0c11d2a4e3907b/000000000001.entries    the run's first segment
 *     head                                                the segment that is being written
 *
 * A *run* is an unbroken piece of one cluster's log, and a *checkpoint* is a full backup within a
 * run.  Only the *head* ever changes.  Its header names its run and its number, so a copy of the
 * folder shows which files it should have.  docs/reference/backup-format.md has the details. */
#ifndef BACKUP_BACKUP_LISTING_H
#define BACKUP_BACKUP_LISTING_H

#include <backup/backup_checksums.h>
#include <backup/backup_segment.h>
#include <base/config/when.h>
#include <raft/raft.h>

#define HEAD_NAME "head"
#define HEAD_PART_NAME "head.part"
#define CHECKPOINT_PART_NAME "checkpoint.part"
#define SEGMENT_SUFFIX ".entries"
#define CHECKPOINT_SUFFIX ".backup"
#define OLD_HEAD_SUFFIX ".head"

enum { EMPTY_STORE_REVISION = 1 };

struct checkpoint {
    raft_index index;
    struct moment latest; /* Zero if the file is unreadable, or is from elsewhere. */
};

struct backup_run {
    struct run_name name;
    uint64_t timeline;         /* 0 if none of the run's files is readable. */
    struct moment first, last; /* The lowest and the highest revision in those files. */
    /* Both arrays begin with the oldest.  The segments are those with an intact header, and include
     * the head. */
    struct segment *segments;
    struct checkpoint *checkpoints;
    size_t n_segments, n_checkpoints;
    uint64_t last_finished; /* The highest number in the name of a segment, intact or not. */
};

struct backup_listing {
    const char *folder;
    struct backup_run *runs; /* In the order of their numbers. */
    size_t n_runs;
    struct segment head;
    int head_error;        /* 0 if `head` is valid, and otherwise the error of segment_open. */
    struct moment highest; /* The highest revision that any file records. */
    bool is_mixed;         /* True if runs of different folders were copied together. */
    char stray_name[256];  /* A name in the folder that is not part of the backup, or "". */
};

/* Reads the names and the headers of all files.  The follower may be running.  `folder` must stay
 * valid.  Returns 0 or an errno value; call backup_listing_fini in either case. */
int backup_listing_read(const char *folder, struct backup_listing *out);
void backup_listing_fini(struct backup_listing *listing);
/* Returns true if `folder` has a head or a run. */
bool backup_listing_is_continuous(const char *folder);

/* These functions return `out`, which is "" if the path is too long. */
char *backup_listing_path(const char *folder, const char *name, char out[SUMS_PATH_MAX]);
char *backup_listing_run_path(const char *folder, struct run_name run, char out[SUMS_PATH_MAX]);
char *backup_listing_file_path(const char *folder, struct run_name run, uint64_t number,
                               const char *suffix, char out[SUMS_PATH_MAX]);

/* Keeps the checkpoint at `path`, and all later files, from being removed until the caller closes
 * the returned descriptor.  Returns -1 if the file cannot be opened. */
int backup_listing_pin(const char *path);
/* Removes the files of `run` that have this suffix and a number below `limit`, the oldest first,
 * and counts them in *removed.  Returns 0, EWOULDBLOCK at a pinned file, or another errno value. */
int backup_listing_remove(const char *folder, struct run_name run, const char *suffix,
                          uint64_t limit, uint64_t *removed);

#endif
