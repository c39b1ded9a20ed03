/* directory_scan.h - reports what a data directory contains, whether or not its node is running.
 * It neither locks nor changes anything, and does not open the files with LMDB, so it is safe on
 * damaged files. */
#ifndef STORAGE_DATADIR_DIRECTORY_SCAN_H
#define STORAGE_DATADIR_DIRECTORY_SCAN_H

#include <base/err.h>
#include <base/error_text.h>
#include <storage/readonly.h>
#include <wire/snapshot_info.h>

struct directory_scan {
    /* Whether each of these exists: the file LOCK, the log's data file, the state's data file. */
    bool lock, log, state;
    bool log_folder, state_folder; /* Whether entries named `log` and `state` exist. */
    /* Whether the temporary folders `creating`, `state.old` and `snapshot.incoming` exist. */
    bool creating, old_state, incoming;
    bool restoring; /* True if the marker file of an unfinished restore exists. */
    /* The name of a file in the directory that does not belong to Holdfast, or "" if there is no
     * such file. */
    char other[256];
    /* One of Holdfast's own file names, such as "log", that was found in the directory.  Empty if
     * there is none. */
    char reserved[256];
    bool running; /* True if a process holds the directory's lock. */
    /* The pid of the process that holds the lock, or 0 if that process is in another pid
     * namespace. */
    long holder;
    /* True if the directory holds an incoming snapshot whose `info` file is readable.
     * `incoming_verified` and `incoming_info` are valid only then. */
    bool incoming_known;
    bool incoming_verified;
    struct snapshot_info incoming_info;
    /* The free space and the size of the file system.  `disk_bytes` is 0 if it has no size
     * limit. */
    uint64_t disk_free_bytes, disk_bytes;
    /* True if the two sizes above are those of a quota, not of the whole file system. */
    bool disk_is_quota;
};

/* Fills in *out for the data directory `path`.  Returns ERR_NOT_FOUND if the directory does not
 * exist, ERR_IO if it cannot be read, and ERR_FOREIGN if its files are from another version of
 * LMDB.  `why` has the details. */
MUST_CHECK enum err directory_scan(const char *path, struct directory_scan *out,
                                   struct error_text *why);
/* Fills in only what the names in the directory say.  Returns 0 or an errno value. */
int directory_list(const char *path, struct directory_scan *out);

/* Calls `fn` for each intact row of the `meta` table.  It walks the B-tree without LMDB, so it
 * is safe on a damaged file.  It skips rows with a wrong checksum, and rows that a damaged page
 * makes unreachable.  The slices are valid only during the callback. */
void directory_scan_rows(const char *path, enum readonly_env which, readonly_row_fn *fn, void *arg);
/* Checks that this release supports the directory `path`: the file formats of its log and its
 * state, and its cluster version (cluster_version.h).  If not, returns ERR_FOREIGN, with advice in
 * `why`.  The function is safe on a damaged file, and ignores damaged rows. */
MUST_CHECK enum err directory_scan_versions(const char *path, struct error_text *why);

#endif
