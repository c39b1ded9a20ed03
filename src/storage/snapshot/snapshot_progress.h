/* snapshot_progress.h - the text file that describes an incoming snapshot and its progress. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_PROGRESS_H
#define STORAGE_SNAPSHOT_SNAPSHOT_PROGRESS_H

#include <base/err.h>
#include <wire/snapshot_info.h>

#define INCOMING_DIRECTORY "snapshot.incoming"
/* Keep this version number equal to the one in STATE_FORMAT (formats.h). */
#define SNAPSHOT_INFO_FORMAT "holdfast-snapshot 9"

struct snapshot_progress {
    struct snapshot_info info;
    bool verified; /* True once the whole snapshot has been received and verified. */
};

/* Durably replaces the file `snapshot.incoming/info` in the data directory `path`.  Returns 0 or an
 * errno. */
int snapshot_progress_write(const char *path, const struct snapshot_progress *progress);
/* Reads the file `snapshot.incoming/info` in the data directory `path`.  Returns ERR_NOT_FOUND if
 * it does not exist, ERR_CORRUPT if it is malformed, or ERR_IO. */
MUST_CHECK enum err snapshot_progress_read(const char *path, struct snapshot_progress *out);

bool snapshot_info_equal(const struct snapshot_info *a, const struct snapshot_info *b);

#endif
