/* backup_chain.h - reads and writes the files of log entries in a continuous backup.
 *
 * A *chain* is a full backup together with the log entries that continue it.  The entries are
 * stored in blocks (entry_block.h), in a folder next to the full backup:
 *
 *     holdfast-20261225T093000.123Z.backup
 *     holdfast-20261225T093000.123Z.backup.log/000000000101-000000000250.entries
 *     holdfast-20261225T093000.123Z.backup.log/000000000251.open
 *
 * New blocks are appended to the .open file.  The writer finishes that file by renaming it to
 * FIRST-LAST.entries, with the log indexes of its first and last entry.  A finished file never
 * changes.
 *
 * The first file may repeat some entries that the full backup already includes.
 * docs/reference/backup-format.md has the details. */
#ifndef HOLDFAST_BACKUP_CHAIN_H
#define HOLDFAST_BACKUP_CHAIN_H

#include <holdfast/backup_file.h>
#include <holdfast/backup_folder.h>
#include <holdfast/entry_block.h>
#include <holdfast/raft.h>
#include <holdfast/slice.h>
#include <holdfast/when.h>

enum {
    /* The writer finishes a file when its size reaches CHAIN_FILE_BYTES, or CHAIN_FILE_MS after its
     * first entry was written. */
    CHAIN_FILE_BYTES = 32 * 1024 * 1024,
    CHAIN_FILE_MS = 60 * 1000,
    /* The reader refuses any file above CHAIN_FILE_BYTES_MAX.  The factor 2 leaves space for a
     * file's last block, which may extend beyond CHAIN_FILE_BYTES. */
    CHAIN_FILE_BYTES_MAX = 2 * CHAIN_FILE_BYTES,
};

/* ---- reading */

/* Describes the intact part of a chain: a full backup and the log entries saved after it. */
struct chain_extent {
    /* The number and the total size of the intact blocks of log entries.  Both are 0 if only the
     * full backup exists. */
    uint64_t blocks, bytes;
    struct log_place end; /* The place after the last intact block. */
    /* Any point in time from `begin_ms` to `end_ms` can be restored exactly. */
    uint64_t begin_ms, end_ms;
    /* The last revision that can be restored from this chain, and its time. */
    struct moment latest;
    /* The highest revision that the cluster is known to have reached, and its time.  It may be too
     * new to restore from this chain: each block records the revision of the node that sent it, and
     * that node may have applied more entries than fit into the block. */
    struct moment newest;
    uint64_t cluster_version; /* The cluster version when the chain began. */

    /* The log index at which the chain's unfinished file (INDEX.open) begins, or 0 if the chain
     * does not end with such a file. */
    raft_index open_file_first_index;
    uint64_t open_bytes; /* The size of the intact blocks in the .open file. */
    /* The size of the incomplete block at the end of the .open file, or 0.  A crash can leave
     * such a block, and so can copying the file while it grows. */
    uint64_t torn_bytes;

    /* If a file of entries is missing, is damaged, or comes from another cluster's log, this text
     * names the file.  Otherwise it is empty. */
    char fault[BACKUP_MESSAGE_MAX];
};

/* Receives an intact block.  Returning false ends the reading. */
typedef bool chain_block_fn(void *arg, const struct entry_block *block);

/* Reads and verifies the log entries that are stored with `backup` in `folder`, and calls `fn`
 * (unless it is NULL) with each block of entries.  Stops at the first file that is missing, is
 * damaged, or comes from another cluster's log.  *out says how far the reading got.
 *
 * `backup->is_readable` must be true.  Another process may append entries during the call. */
void chain_read(const char *folder, const struct stored_backup *backup, chain_block_fn *fn,
                void *arg, struct chain_extent *out);
/* Each saved block of log entries records the cluster's revision at that time.  Returns the last
 * such revision for the backup `name`, or 0 if it has no intact block.  Unlike chain_read, this
 * function reads only the newest files. */
uint64_t chain_last_revision(const char *folder, const char *name);

/* ---- writing.  Functions that return an int return 0 on success, or an errno value. */

struct chain_writer {
    int folder_fd; /* The folder with the chain's entries, or -1 if the writer is closed. */
    int fd;        /* The file being appended to, or -1 if it is not open yet. */
    /* The indexes of the first and last log entry in the current file.  If the file is empty,
     * `last` is first - 1. */
    raft_index first, last;
    uint64_t file_bytes; /* The size of the blocks in the current file. */
    /* The time, on the monotonic clock, at which the current file reaches the age CHAIN_FILE_MS.
     * The first append from then on finishes the file, and writes to a new one. */
    uint64_t finish_ms;
    uint64_t bytes; /* The size of all blocks of the chain. */
};

/* Opens a writer that appends log entries to files in the existing directory <folder>/<name>.log.
 *
 * To continue a chain, pass the `extent` from chain_read.  To start a new chain, pass a zeroed
 * extent with `end.index` set to the log index just before the first entry to be written. */
int chain_writer_open(struct chain_writer *writer, const char *folder, const char *name,
                      const struct chain_extent *extent);
/* Durably appends the encoded block `bytes`, whose last entry is `last`.  If the current file has
 * reached the size CHAIN_FILE_BYTES or the age CHAIN_FILE_MS, the block goes into a new file.
 * After a failure, the call may be repeated. */
int chain_writer_append(struct chain_writer *writer, struct slice bytes, raft_index last,
                        uint64_t now_ms);
/* Finishes the current file and starts the next one.  For example, if 100.open has the log entries
 * 100 to 250, it is renamed to 100-250.entries, and 251.open is created.  If the current file is
 * empty, it stays in use. */
int chain_writer_finish_file(struct chain_writer *writer);
void chain_writer_close(struct chain_writer *writer);

#endif
