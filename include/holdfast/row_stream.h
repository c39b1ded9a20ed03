/* row_stream.h - the format of snapshots and backups (docs/BACKUP_FORMAT.md): a header, the rows of
 * all tables in blocks, and a trailer.  Each of these pieces ends with a checksum, which is the
 * seed of the next.  Equal rows give equal bytes.  Any thread. */
#ifndef HOLDFAST_ROW_STREAM_H
#define HOLDFAST_ROW_STREAM_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/wire.h>

#define ROW_STREAM_MAGIC "HOLDFAST"

enum {
    ROW_STREAM_TABLES = 10,
    ROW_STREAM_KEY_MAX = KEY_SIZE_MAX + 32,
    ROW_STREAM_ALIGNMENT = 512, /* of its size; etcdctl recognizes its hash by the remainder */
    ROW_HEADER_SIZE = 6,
};

struct stream_row {
    unsigned table;
    struct slice key, value;
};

/* An error from a callback ends the work, and is returned. */
typedef enum err stream_row_fn(void *arg, const struct stream_row *row);
/* `first`: the first row of a block; NULL for the header and the trailer. */
typedef enum err stream_piece_fn(void *arg, struct slice piece, const struct stream_row *first);

struct row_stream {
    uint64_t offset, seed; /* of the current piece */
    uint64_t rows;
    uint64_t checksum; /* after the trailer: XXH3 of all bytes */

    unsigned table; /* private, like the rest */
    unsigned char *buf;
    size_t size, capacity;
    struct checksum_stream *sum;
};

void row_stream_fini(struct row_stream *stream);
/* Takes the key and value of the first row off encoded rows.  False: there is no whole row. */
bool row_stream_next(struct slice *rows, struct stream_row *row);

/* Starts zeroed, except for the callback.  A piece stays valid until the next row is added.  To
 * encode one block again, set stream.seed instead of calling row_encoder_begin. */
struct row_encoder {
    stream_piece_fn *emit;
    void *arg;
    struct row_stream stream;
};

MUST_CHECK enum err row_encoder_begin(struct row_encoder *encoder, uint64_t space);
/* Rows must ascend by table, then by key. */
MUST_CHECK enum err row_encoder_add(struct row_encoder *encoder, const struct stream_row *row);
MUST_CHECK enum err row_encoder_end_block(struct row_encoder *encoder);
MUST_CHECK enum err row_encoder_end(struct row_encoder *encoder, uint64_t digest);

/* Starts zeroed, except for the callback, which gets only rows of blocks with a valid checksum.  If
 * a block is fed in one call, its rows point into the caller's bytes. */
struct row_decoder {
    stream_row_fn *take;
    void *arg;
    struct row_stream stream;
    uint64_t version, space, digest; /* from the header and the trailer */
    bool ended;
    char fault[160]; /* after ERR_CORRUPT: "has a block at byte 32 that ..." */

    size_t key_size; /* private: the previous row's */
    unsigned char key[ROW_STREAM_KEY_MAX];
};

/* Takes the next bytes, which may be cut anywhere.  Must not be called after an error. */
MUST_CHECK enum err row_decoder_feed(struct row_decoder *decoder, struct slice bytes);
MUST_CHECK enum err row_decoder_end(struct row_decoder *decoder); /* ERR_CORRUPT: truncated */

#endif
