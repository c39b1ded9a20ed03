/* snapshot_private.h - the parts of the snapshot store, and of the verifier. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_PRIVATE_H
#define STORAGE_SNAPSHOT_SNAPSHOT_PRIVATE_H

#include "../lmdb/bulk_load.h"
#include "../lmdb/lmdb_env.h"
#include "../lmdb/state_env.h"
#include "snapshot_info.h"
#include "state_stream.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/row_stream.h>
#include <holdfast/shortage.h>
#include <holdfast/storage.h>
#include <holdfast/verify.h>

/* ---- snapshot_outgoing.c: a snapshot of the live state, readable at any offset.  Snapshot
 * thread. */

struct outgoing;

/* These functions carry out the jobs SNAPSHOT_COPY, SNAPSHOT_READ and SNAPSHOT_SPOOL.  `path` is
 * the data directory. */
MUST_CHECK enum err outgoing_new(struct state_env *state, struct snapshot_job *job,
                                 struct outgoing **out);
MUST_CHECK enum err outgoing_read(struct outgoing *out, struct snapshot_job *job);
MUST_CHECK enum err outgoing_spool(struct outgoing *out, const char *path);
/* Sets *bytes to the snapshot's bytes from `offset` to the end of the block that contains it.  They
 * are valid until the next call.  Do not call this after outgoing_spool has succeeded. */
MUST_CHECK enum err outgoing_peek(struct outgoing *out, uint64_t offset, struct slice *bytes);
/* Frees the snapshot, and releases its read transaction or its temporary file.  `out` may be
 * NULL. */
void outgoing_free(struct outgoing *out);

/* ---- snapshot_incoming.c: the snapshot that is being received, in `snapshot.incoming`.  Snapshot
 * thread only. */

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

/* These functions carry out the jobs SNAPSHOT_BEGIN, SNAPSHOT_WRITE, SNAPSHOT_VERIFY and
 * SNAPSHOT_ABORT. */
MUST_CHECK enum err incoming_begin(struct incoming *in, struct snapshot_job *job);
MUST_CHECK enum err incoming_write(struct incoming *in, uint64_t offset, struct slice bytes);
MUST_CHECK enum err incoming_verify(struct incoming *in, const struct snapshot_job *job);
MUST_CHECK enum err incoming_abort(struct incoming *in);
/* Closes the incoming snapshot's file.  Its data stays on the disk, so that a later SNAPSHOT_BEGIN
 * can resume the transfer. */
void incoming_close(struct incoming *in);

/* ---- stream_view.c: a mapped stream of rows as a state store that can only be read and closed */

struct state_store *stream_view_new(void);
/* Adds the next row to the store `view`, which keeps only a pointer to it.  So the row must point
 * into the mapped file, as it does if the decoder was fed the whole file in one call. */
enum err stream_view_add(void *view, const struct stream_row *row);

/* ---- verify_lmdb.c: the steps of the verifier that only src/storage takes */

/* Formats the verifier's `fault`, and returns `err`. */
#define FAULT(verifier, err, ...) storage_fail((verifier)->fault, err, __VA_ARGS__)

/* Runs the verifier on all pages and rows of the LMDB data file `fd`, and compares the totals.  It
 * does not let the state machine load the state. */
MUST_CHECK enum err verify_pages(struct verifier *verifier, int fd);
/* Checks that this program supports `format`, and the cluster version that the verifier has found
 * in the rows.  If not, sets verifier->unsupported and returns ERR_CORRUPT. */
MUST_CHECK enum err verify_format(struct verifier *verifier, const char *format);

#endif
