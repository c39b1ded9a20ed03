/* bulk_load.c - fills a new LMDB file in many small transactions, without an fsync after each.
 *
 * After committing transaction N, the loader waits until transaction N - 1 has been written to
 * disk, and then has the kernel start writing N.  Unwritten pages therefore cannot pile up in
 * memory, and an fdatasync of the Raft log never waits behind more than one of these
 * transactions. */
#include <storage/lmdb/bulk_load.h>

#include <storage/crash_point.h>
#include <storage/files.h>
#include <storage/lmdb/space/in_place.h>
#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb_internals/paced_flush.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/state_store.h>

#include <errno.h>
#include <lmdb.h>
#include <sys/param.h>
#include <unistd.h>

/* A bulk load commits in batches.  Each transaction holds at most 2 MiB of rows, and at most an
 * eighth of the space allocated for the file. */
enum { BATCH_BYTES_MAX = 2 * 1024 * 1024, BATCHES_MIN = 8 };

void bulk_load_open(struct bulk_load *load, const char *path, const char *name, uint64_t map_bytes,
                    uint64_t space)
{
    const unsigned flags = MDB_NOSUBDIR | MDB_NOLOCK | MDB_NOSYNC;
    char file[ENV_PATH_MAX];
    *load = (struct bulk_load){ .batch_bytes = MIN(BATCH_BYTES_MAX, space / BATCHES_MIN) };
    int code = files_join(file, path, name);
    if (code == 0)
        code = lmdb_open_with(file, flags, map_bytes, &load->env);
    if (code == 0)
        code = mdb_env_get_fd(load->env, &load->fd);
    if (code == 0)
        code = in_place_prepare(load->fd, space);
    load->txn.code = code;
    if (code == 0)
        lmdb_txn_begin(&load->txn, load->env);
}

enum err bulk_load_state_row(void *arg, const struct stream_row *row)
{
    struct bulk_load *load = arg;
    load->txn.appends = true;
    table_put(&load->txn, load->dbis, &(struct state_change){ row->table, row->key, row->value });
    load->pending_bytes += row->key.size + row->value.size;
    return lmdb_err(load->txn.code);
}

enum err bulk_load_commit_if_due(struct bulk_load *load)
{
    if (load->pending_bytes >= load->batch_bytes && lmdb_txn_commit(&load->txn) == 0) {
        crash_point("load: step committed");
        load->pending_bytes = 0;
        lmdb_txn_begin(&load->txn, load->env);
        lmdb_txn_fail(&load->txn, paced_flush_start(load->fd));
    }
    return lmdb_err(load->txn.code);
}

/* The ftruncate below keeps the file's length, but frees the disk blocks beyond its end.
 * bulk_load_open preallocated those blocks from an estimate of the final size. */
enum err bulk_load_finish(struct bulk_load *load, uint64_t spare_bytes)
{
    if (lmdb_txn_commit(&load->txn) != 0)
        return lmdb_err(load->txn.code);
    off_t length = lseek(load->fd, 0, SEEK_END);
    if (ftruncate(load->fd, length) != 0 || fsync(load->fd) != 0)
        return lmdb_err(errno);
    crash_point("load: flushed");
    if (spare_bytes == 0)
        return OK;
    return lmdb_err(in_place_prepare(load->fd, (uint64_t)length + spare_bytes));
}

void bulk_load_close(struct bulk_load *load)
{
    lmdb_txn_fail(&load->txn, ECANCELED);
    if (load->env != NULL)
        lmdb_env_close(load->env);
    load->env = NULL;
}
