/* snapshot_info.h - the text file that describes an incoming snapshot and its progress. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_INFO_H
#define STORAGE_SNAPSHOT_SNAPSHOT_INFO_H

#include <holdfast/err.h>
#include <holdfast/wire.h>

#define INCOMING_DIRECTORY "snapshot.incoming"
#define SNAPSHOT_INFO_FORMAT "holdfast-snapshot 9" /* changes only with STATE_FORMAT */

struct snapshot_progress {
    struct snapshot_info info;
    bool verified; /* it has passed the verifier */
};

/* Replaces the file in the data directory `path`, durably.  0 or errno. */
int snapshot_info_write(const char *path, const struct snapshot_progress *progress);
/* ERR_NOT_FOUND, ERR_CORRUPT (malformed), ERR_IO. */
MUST_CHECK enum err snapshot_info_read(const char *path, struct snapshot_progress *out);

bool snapshot_info_equal(const struct snapshot_info *a, const struct snapshot_info *b);

#endif
