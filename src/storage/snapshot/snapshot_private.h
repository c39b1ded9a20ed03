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

/* As SNAPSHOT_COPY, SNAPSHOT_READ and SNAPSHOT_SPOOL.  `path` is the data directory. */
MUST_CHECK enum err outgoing_new(struct state_env *state, struct snapshot_job *job,
                                 struct outgoing **out);
MUST_CHECK enum err outgoing_read(struct outgoing *out, struct snapshot_job *job);
MUST_CHECK enum err outgoing_spool(struct outgoing *out, const char *path);
/* Before it is spooled: the bytes from `offset` to the end of their block, until the next call. */
MUST_CHECK enum err outgoing_peek(struct outgoing *out, uint64_t offset, struct slice *bytes);
void outgoing_free(struct outgoing *out); /* NULL is fine */

/* ---- snapshot_incoming.c: the snapshot that is being received, in `snapshot.incoming`.  Snapshot
 * thread only. */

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

/* ---- stream_view.c: a mapped stream of rows as a state store that can only be read and closed */

struct state_store *stream_view_new(void);
/* Takes each row from a decoder that is fed the whole stream at once.  Borrows the bytes. */
enum err stream_view_add(void *view, const struct stream_row *row);

/* ---- verify_lmdb.c: the steps of the verifier that only src/storage takes */

#define FAULT(verifier, err, ...) storage_fail((verifier)->fault, err, __VA_ARGS__)

/* Checks the pages and rows of a data file; see pages_check. */
MUST_CHECK enum err verify_pages(struct verifier *verifier, int fd);
/* Checks this format, and the cluster version that the rows have shown. */
MUST_CHECK enum err verify_format(struct verifier *verifier, const char *format);

#endif
