/* state_stream.h - writes a state as a stream of rows, and reads one.  Both verify the rows. */
#ifndef STORAGE_SNAPSHOT_STATE_STREAM_H
#define STORAGE_SNAPSHOT_STATE_STREAM_H

#include <holdfast/err.h>
#include <holdfast/row_stream.h>
#include <holdfast/storage.h>
#include <holdfast/verify.h>

/* Visits the rows that belong in a stream, from the table and key of `from` on; NULL: all. */
MUST_CHECK enum err state_stream_scan(struct state_store *store, const struct stream_row *from,
                                      stream_row_fn *fn, void *arg);
/* Uses up the encoder, and fills in verifier->info.  The caller runs verifier_compare. */
MUST_CHECK enum err state_stream_write(struct state_store *store, uint64_t space,
                                       struct verifier *verifier, struct row_encoder *encoder);

/* Feed `decoder`, and release its stream afterwards. */
struct stream_reader {
    struct row_decoder decoder;
    struct verifier *verifier;
    stream_row_fn *take; /* gets each valid row; or NULL */
    void *arg;
};

void state_stream_read(struct stream_reader *reader, struct verifier *verifier, stream_row_fn *take,
                       void *arg);
/* `err` is the result of the last feed.  OK: the state is whole.  Otherwise see verifier->fault. */
MUST_CHECK enum err state_stream_end(struct stream_reader *reader, enum err err);

#endif
