/* snapshot_outgoing.c - serves a snapshot directly from an LMDB read transaction, so that the
 * snapshot needs no disk space.
 *
 * The snapshot is a stream of pieces: a header, blocks of rows, and a trailer (row_stream.h).  When
 * the snapshot is created, a scan verifies all rows, and computes the size and the checksum that
 * are announced to the receiver.  The scan does not keep the blocks, but only the offset and the
 * first key of each.  When the receiver asks for a block, the block is encoded again, starting from
 * that key. */
#include <storage/snapshot/snapshot_outgoing.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/log.h>
#include <base/os/descriptors.h>
#include <storage/crash_point.h>
#include <storage/disk_size.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb/state/state_lmdb.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/snapshot/state_stream.h>
#include <storage/snapshot/verify.h>
#include <storage/snapshot_store.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <storage/writer_thread.h>
#include <wire/row_stream.h>

#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    /* How many encoded blocks are cached.  One is not enough, because receivers read at different
     * offsets, and a receiver may need several reads for one block. */
    CACHED_BLOCKS = 4,
    /* A snapshot may be spooled only if it takes at most a quarter of the free disk space.  Writes
     * need the rest. */
    SPOOL_SPACE_DIVISOR = 4,
};

/* One piece of the snapshot's byte stream: the header, a block of rows, or the trailer. */
struct piece {
    /* `offset` and `size` locate the piece in the stream.  `seed` is the previous piece's checksum,
     * which seeds this piece's checksum. */
    uint64_t offset, size, seed;
    /* The table of the block's first row, or STATE_TABLES for the header and the trailer. */
    unsigned table;
    /* If the piece is a block, the key of its first row.  If it is the header or the trailer, all
     * of its bytes. */
    struct blob *bytes;
};

struct outgoing {
    /* A reference to the state's environment.  It is NULL once the snapshot has been copied to the
     * temporary file `fd`. */
    struct state_env *state;
    MDB_txn *txn;
    struct state_store *view;
    int fd;
    uint64_t size;
    struct row_encoder scan;
    struct piece *pieces;
    size_t n_pieces, n_encoded;
    struct block {
        const struct piece *piece;
        struct row_encoder encoder;
        struct slice bytes;
    } cache[CACHED_BLOCKS];
};

static enum err add_piece(void *arg, struct slice bytes, const struct stream_row *first)
{
    struct outgoing *out = arg;
    if (powerof2(out->n_pieces))
        out->pieces = memory_grow(out->pieces, 2 * out->n_pieces + 1, sizeof *out->pieces);
    out->pieces[out->n_pieces] = (struct piece){
        .offset = out->size,
        .size = bytes.size,
        .seed = out->scan.stream.seed,
        .table = first != NULL ? first->table : STATE_TABLES,
        .bytes = blob_copy(first != NULL ? first->key : bytes),
    };
    out->n_pieces++;
    out->size += bytes.size;
    return OK;
}

enum err outgoing_new(struct state_env *state, struct snapshot_job *job, struct outgoing **result)
{
    struct verifier verifier;
    MDB_txn *txn;
    if (mdb_txn_begin(state->env, NULL, MDB_RDONLY, &txn) != 0)
        return ERR_OVERLOADED; /* All slots in LMDB's reader table are taken. */
    struct outgoing *out = memory_new(sizeof *out);
    *out = (struct outgoing){ .state = state_env_ref(state),
                              .txn = txn,
                              .view = state_lmdb_view_new(state),
                              .scan = { .emit = add_piece, .arg = out } };
    state_lmdb_view_set(out->view, txn);
    verifier_init(&verifier, job->checks);
    uint64_t space = lmdb_used_bytes(txn, state->dbis, STATE_DATABASES);
    enum err err = state_stream_write(out->view, space, &verifier, &out->scan);
    if (err == OK)
        err = verifier_compare(&verifier);
    if (err == OK && verifier_load(&verifier, out->view) != OK) {
        /* The checksums match, but the state machine cannot load the data.  Do not return
         * ERR_CORRUPT.  That would restart the node in order to repair the state, but the restart
         * would be useless, because the check at startup would find no damage. */
        err = ERR_IO;
    }
    job->info = verifier.info;
    if (err != OK && !is_cancelled())
        log_error("the state is damaged", "why=\"it %s\"", verifier.fault.text);
    if (err == OK)
        *result = out;
    else
        outgoing_free(out);
    return err;
}

static void release_state(struct outgoing *out)
{
    for (size_t i = 0; i < out->n_pieces; i++)
        blob_unref(out->pieces[i].bytes);
    for (size_t i = 0; i < CACHED_BLOCKS; i++)
        row_stream_fini(&out->cache[i].encoder.stream);
    free(out->pieces);
    out->view->ops->close(out->view);
    mdb_txn_abort(out->txn);
    state_env_unref(out->state);
    out->state = NULL;
}

void outgoing_free(struct outgoing *out)
{
    if (out != NULL && out->state != NULL)
        release_state(out);
    else if (out != NULL)
        files_close_paced(out->fd);
    free(out);
}

static enum err keep_block(void *block, struct slice piece, const struct stream_row *first)
{
    (void)first;
    ((struct block *)block)->bytes = piece;
    /* One block is all that is needed, so return an error to stop the scan. */
    return ERR_OUT_OF_RANGE;
}

static enum err encode_row(void *encoder, const struct stream_row *row)
{
    return row_encoder_add(encoder, row);
}

/* Returns the encoded block of rows that `piece` describes, from the cache if possible.  Returns
 * NULL if the rows cannot be read, or differ from those that were scanned when the snapshot was
 * created. */
static const struct block *encode_block(struct outgoing *out, const struct piece *piece)
{
    for (size_t i = 0; i < CACHED_BLOCKS; i++)
        if (out->cache[i].piece == piece)
            return &out->cache[i];
    struct block *block = &out->cache[out->n_encoded % CACHED_BLOCKS];
    out->n_encoded++;
    const struct stream_row from = { .table = piece->table, .key = blob_slice(piece->bytes) };
    *block = (struct block){ .encoder = { keep_block, block, block->encoder.stream } };
    block->encoder.stream.seed = piece->seed;
    enum err err = state_stream_scan(out->view, &from, encode_row, &block->encoder);
    if (err != ERR_OUT_OF_RANGE)
        err = row_encoder_end_block(&block->encoder);
    if (err != ERR_OUT_OF_RANGE || block->encoder.stream.seed != piece[1].seed)
        return NULL;
    block->piece = piece;
    return block;
}

static int compare_offset(const void *key, const void *element)
{
    const uint64_t *offset = key;
    const struct piece *piece = element;
    if (*offset < piece->offset)
        return -1;
    return *offset < piece->offset + piece->size ? 0 : 1;
}

enum err outgoing_peek(struct outgoing *out, uint64_t offset, struct slice *bytes)
{
    const struct piece *piece =
        bsearch(&offset, out->pieces, out->n_pieces, sizeof *piece, compare_offset);
    if (piece == NULL || is_cancelled())
        return ERR_IO;
    const unsigned char *start = piece->bytes->data;
    if (piece->table < STATE_TABLES) {
        const struct block *block = encode_block(out, piece);
        if (block == NULL)
            return ERR_IO;
        start = block->bytes.data;
    }
    *bytes = slice_of(start + (offset - piece->offset), piece->offset + piece->size - offset);
    return OK;
}

enum err outgoing_read(struct outgoing *out, struct snapshot_job *job)
{
    uint64_t remaining = saturating_sub(out->size, job->offset);
    struct blob *bytes = blob_new(MIN(job->size, remaining));
    struct slice part;
    size_t got = 0;
    if (out->state == NULL)
        descriptors_read_at(out->fd, bytes->data, bytes->size, job->offset, &got);
    else
        for (; got < bytes->size && outgoing_peek(out, job->offset + got, &part) == OK;
             got += part.size)
            memcpy(bytes->data + got, part.data, MIN(part.size, bytes->size - got));
    job->bytes = got >= bytes->size ? blob_ref(bytes) : NULL;
    blob_unref(bytes);
    return job->bytes != NULL ? OK : ERR_IO;
}

/* Moves the snapshot to a temporary file.  The file is unlinked right after its creation, so that
 * it disappears with the process. */
enum err outgoing_spool(struct outgoing *out, const char *path)
{
    struct slice part = { 0 };
    int code = 0;
    if (out->size * SPOOL_SPACE_DIVISOR + DISK_RESERVE_BYTES > disk_size_at(path).free_bytes)
        return lmdb_err(ENOSPC);
    out->fd = files_open(path, SPOOL_FILE, O_RDWR | O_CREAT | O_NOFOLLOW);
    if (out->fd < 0)
        return lmdb_err(errno);
    files_remove(&code, path, SPOOL_FILE);
    enum err err = lmdb_err(code);
    for (uint64_t at = 0; err == OK && at < out->size; at += part.size) {
        err = outgoing_peek(out, at, &part);
        if (err == OK)
            err = lmdb_err(files_write_paced(out->fd, part.data, part.size, at));
    }
    crash_point("snapshot: spooled");
    if (err == OK)
        release_state(out);
    else
        files_close_paced(out->fd);
    return err;
}
