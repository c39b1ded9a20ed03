/* state_image.h - a verified snapshot of the live state that is not in a file (page_image.h).
 *
 * It holds a read transaction, so all pages that are freed while it is open stay pinned.  Snapshot
 * thread. */
#ifndef STORAGE_SNAPSHOT_STATE_IMAGE_H
#define STORAGE_SNAPSHOT_STATE_IMAGE_H

#include "../lmdb/state_env.h"
#include "page_image.h"

struct state_image {
    struct state_env *state; /* a reference */
    MDB_txn *txn;
    struct image *pages;       /* NULL: it is closed */
    struct snapshot_info info; /* the checksum only after state_image_checksum */
};

/* ERR_CORRUPT: the state is damaged.  Close it after a failure, too. */
MUST_CHECK enum err state_image_open(struct state_image *image, struct state_env *state);
MUST_CHECK enum err state_image_checksum(struct state_image *image);
/* The last step of verify_snapshot, for an image that will not be in a file here. */
MUST_CHECK enum err state_image_load(struct state_image *image, const struct state_checks *checks);
void state_image_close(struct state_image *image);

#endif
