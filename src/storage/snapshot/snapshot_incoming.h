/* snapshot_incoming.h - receives a snapshot into the folder `snapshot.incoming`.  Call these
 * functions only on the snapshot thread. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_INCOMING_H
#define STORAGE_SNAPSHOT_SNAPSHOT_INCOMING_H

#include <base/err.h>
#include <base/os/shortage.h>
#include <base/slice.h>
#include <storage/datadir/data_directory.h>
#include <storage/lmdb/bulk_load.h>
#include <storage/snapshot/snapshot_progress.h>
#include <storage/snapshot/state_stream.h>
#include <storage/snapshot/verify.h>

struct snapshot_job;

struct incoming {
    /* The directory must stay open as long as this struct is used. */
    const struct data_directory *directory;
    uint64_t map_bytes; /* The map size for the new state's file, or 0 for the default. */
    /* Which resource had run out when a function last returned ERR_NO_SPACE. */
    enum shortage shortage;
    /* Writes the rows to the new state's file.  `load.env` is NULL while no transfer is in
     * progress. */
    struct bulk_load load;
    struct stream_reader reader;
    struct verifier verifier;
    uint64_t size; /* The number of bytes of the stream that have been received. */
    struct snapshot_progress progress;
};

MUST_CHECK enum err incoming_begin(struct incoming *in, struct snapshot_job *job);
MUST_CHECK enum err incoming_write(struct incoming *in, uint64_t offset, struct slice bytes);
MUST_CHECK enum err incoming_verify(struct incoming *in, const struct snapshot_job *job);
MUST_CHECK enum err incoming_abort(struct incoming *in);
/* Closes the incoming snapshot's file.  Its data stays on the disk, so that a later SNAPSHOT_BEGIN
 * can resume the transfer. */
void incoming_close(struct incoming *in);

#endif
