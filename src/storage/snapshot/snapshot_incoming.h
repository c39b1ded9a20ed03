/* snapshot_incoming.h - the snapshot that is being received, in `snapshot.incoming`.  Snapshot
 * thread only. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_INCOMING_H
#define STORAGE_SNAPSHOT_SNAPSHOT_INCOMING_H

#include "../lmdb/bulk_load.h"
#include "snapshot_info.h"
#include "state_stream.h"

struct incoming {
    const struct data_directory *directory; /* borrowed */
    uint64_t map_bytes;                     /* of the state that it may become; 0: the default */
    enum shortage shortage;                 /* the cause of the last ERR_NO_SPACE */
    struct bulk_load load;                  /* closed: no transfer */
    struct stream_reader reader;
    struct verifier verifier;
    uint64_t size; /* bytes received */
    struct snapshot_progress progress;
};

/* As SNAPSHOT_BEGIN, SNAPSHOT_WRITE, SNAPSHOT_VERIFY, SNAPSHOT_ABORT. */
MUST_CHECK enum err incoming_begin(struct incoming *in, struct snapshot_job *job);
MUST_CHECK enum err incoming_write(struct incoming *in, uint64_t offset, struct slice bytes);
MUST_CHECK enum err incoming_verify(struct incoming *in, const struct snapshot_job *job);
MUST_CHECK enum err incoming_abort(struct incoming *in);
/* Closes the file.  Its data stays on the disk, so that a later BEGIN can resume. */
void incoming_close(struct incoming *in);

#endif
