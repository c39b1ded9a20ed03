/* snapshot_incoming.c - receives a snapshot chunk by chunk.  Progress is flushed periodically, so
 * that a transfer resumes after a restart.  The file is adopted, by writing this node's incarnation
 * and cluster id into it, only after all of it has been verified. */
#include "snapshot_incoming.h"
#include "../cancel.h"
#include "../crash_point.h"
#include "../files.h"
#include "../lmdb/allocation.h"
#include "../lmdb/lmdb_txn.h"
#include "../meta_rows.h"
#include "snapshot_swap.h"

#include <holdfast/log.h>
#include <holdfast/panic.h>
#include <holdfast/verify.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* Bounds both the data resent after a crash and the data that a VERIFY must flush. */
static const uint64_t sync_every_bytes = (uint64_t)32 << 20;

static const uint64_t commit_reserve_bytes = (uint64_t)16 << 20; /* for write_identity */

static int incoming_path(const struct incoming *in, char out[ENV_PATH_MAX])
{
    return files_join(out, in->directory->path, INCOMING_DIRECTORY);
}

static enum err open_data(struct incoming *in, int flags)
{
    char file[ENV_PATH_MAX];
    int code = files_join(file, in->directory->path, INCOMING_DIRECTORY "/data.mdb");
    if (code != 0)
        return lmdb_err(code);
    in->fd = open(file, O_RDWR | O_CLOEXEC | O_NOFOLLOW | flags, files_mode(0600));
    return in->fd >= 0 ? OK : lmdb_err(errno);
}

void incoming_close(struct incoming *in)
{
    if (in->fd >= 0)
        files_close_paced(in->fd);
    in->fd = -1;
    in->size = 0;
    memset(&in->progress, 0, sizeof in->progress);
}

enum err incoming_abort(struct incoming *in)
{
    int code = 0;
    if (in->fd < 0)
        (void)open_data(in, 0); /* if it exists, it is freed in steps */
    /* `info` first: without it the data is ignored. */
    files_remove(&code, in->directory->path, INCOMING_DIRECTORY "/info");
    files_remove_environment(&code, in->directory->path, INCOMING_DIRECTORY);
    incoming_close(in);
    return lmdb_err(code);
}

static enum err discard(struct incoming *in, enum err err, const char *why)
{
    log_warn("an incoming snapshot was dropped", "path=%s index=%" PRIu64 " why=\"%s\" err=%s",
             in->directory->path, in->progress.info.index, why, err_name(err));
    enum err removed = incoming_abort(in);
    (void)removed; /* the next BEGIN tries again */
    return err;
}

/* ---- beginning */

/* Resumes the transfer of an earlier process.  ERR_NOT_FOUND: nothing usable is left. */
static enum err resume(struct incoming *in, const struct snapshot_info *info)
{
    char path[ENV_PATH_MAX];
    struct stat file;
    enum err err = lmdb_err(incoming_path(in, path));
    if (err == OK)
        err = snapshot_info_read(path, &in->progress);
    if (err == OK && !snapshot_info_equal(&in->progress.info, info))
        err = ERR_NOT_FOUND;
    if (err == OK)
        err = open_data(in, 0);
    if (err == OK && fstat(in->fd, &file) != 0)
        err = ERR_IO;
    if (err != OK)
        return ERR_NOT_FOUND;
    in->size = in->progress.synced;
    if (in->progress.verified)
        in->size = info->size; /* adopted, so its file may have grown */
    else if ((uint64_t)file.st_size < in->size)
        in->size = (uint64_t)file.st_size;
    if (!in->progress.verified && ftruncate(in->fd, (off_t)in->size) != 0)
        return ERR_NOT_FOUND;
    return OK;
}

/* An LMDB file never shrinks, so the state of a node that has filled its disk has to go first. */
static enum err check_space(const struct incoming *in, const struct snapshot_info *info,
                            bool may_discard_state)
{
    const char *path = in->directory->path;
    uint64_t map = in->map_bytes > 0 ? in->map_bytes : lmdb_map_default();
    char file[ENV_PATH_MAX];
    struct stat state;
    if (info->size == 0)
        return ERR_CORRUPT;
    if (info->size > allocation_for_snapshot(path, map, 0))
        files_free_now();
    if (info->size <= allocation_for_snapshot(path, map, 0))
        return OK;
    if (!may_discard_state || files_join(file, path, STATE_DIRECTORY "/data.mdb") != 0 ||
        stat(file, &state) != 0 ||
        info->size > allocation_for_snapshot(path, map, (uint64_t)state.st_blocks * S_BLKSIZE) ||
        unlink(file) != 0)
        return ERR_NO_SPACE;
    if (files_join(file, path, DISCARDED_FILE) == 0) /* without it, the start reports damage */
        mknod(file, S_IFREG | files_mode(0600), 0);
    panic(EXIT_STATUS_CORRUPT,
          "removed the outdated state in %s, because the disk has no space for both it and a "
          "snapshot of %" PRIu64 " bytes; the next start fetches the snapshot",
          path, info->size);
}

static enum err start(struct incoming *in, const struct snapshot_info *info)
{
    char path[ENV_PATH_MAX];
    int code = incoming_path(in, path);
    in->progress = (struct snapshot_progress){ .info = *info };
    files_make_directory(&code, in->directory->path, INCOMING_DIRECTORY);
    enum err err = lmdb_err(code);
    if (err == OK)
        err = open_data(in, O_CREAT | O_EXCL);
    if (err == OK)
        code = snapshot_info_write(path, &in->progress);
    files_sync(&code, in->directory->path, ".");
    crash_point("snapshot: begun");
    return err == OK ? lmdb_err(code) : err;
}

enum err incoming_begin(struct incoming *in, const struct snapshot_info *info,
                        bool may_discard_state, uint64_t *offset)
{
    enum err err = OK;
    if (in->fd < 0 || !snapshot_info_equal(&in->progress.info, info)) {
        incoming_close(in);
        err = resume(in, info);
        if (err != OK) {
            err = incoming_abort(in);
            if (err == OK)
                err = check_space(in, info, may_discard_state);
            if (err == OK && (err = start(in, info)) != OK)
                err = discard(in, err, "it cannot be created");
        }
    }
    *offset = in->size;
    return err;
}

/* ---- writing */

static int flush(struct incoming *in)
{
    char path[ENV_PATH_MAX];
    int code = fdatasync(in->fd) == 0 ? 0 : errno;
    in->progress.synced = in->size;
    if (code == 0)
        code = incoming_path(in, path);
    return code == 0 ? snapshot_info_write(path, &in->progress) : code;
}

enum err incoming_write(struct incoming *in, uint64_t offset, struct slice bytes)
{
    if (in->fd < 0)
        return ERR_NOT_FOUND;
    if (in->progress.verified || offset != in->size ||
        bytes.size > in->progress.info.size - in->size)
        return ERR_CORRUPT;
    int code = files_write_paced(in->fd, bytes.data, bytes.size, offset);
    if (code == 0)
        in->size += bytes.size;
    if (code == 0 && in->size - in->progress.synced >= sync_every_bytes)
        code = flush(in);
    crash_point("snapshot: part written");
    return code == 0 ? OK : discard(in, lmdb_err(code), "it cannot be written");
}

/* ---- verifying */

static enum err check(const struct incoming *in, struct verifier *verifier)
{
    char file[ENV_PATH_MAX];
    enum err err = lmdb_err(files_join(file, in->directory->path, INCOMING_DIRECTORY "/data.mdb"));
    if (err == OK)
        err = verify_snapshot(verifier, file);
    if (err != OK)
        return err;
    if (in->progress.verified) { /* write_identity may have changed its bytes before a restart */
        verifier->info.size = in->progress.info.size;
        verifier->info.checksum = in->progress.info.checksum;
    }
    return verifier_match(verifier, &in->progress.info, in->directory->identity.cluster);
}

/* From here on the state belongs to our log. */
static enum err write_identity(const struct incoming *in, MDB_env *env)
{
    struct meta_put rows[2];
    struct lmdb_txn txn;
    char incarnation[INCARNATION_TEXT];
    meta_incarnation_text(in->directory->identity.incarnation, incarnation);
    meta_put_text(&rows[0], "incarnation", incarnation);
    meta_of_cluster(in->directory->identity.cluster, &rows[1]);
    lmdb_txn_begin(&txn, env);
    MDB_dbi meta = lmdb_txn_database(&txn, "meta", 0);
    lmdb_txn_put_state_meta(&txn, meta, &rows[0]);
    lmdb_txn_put_state_meta(&txn, meta, &rows[1]);
    int code = lmdb_txn_commit(&txn);
    crash_point("snapshot: identity written");
    return lmdb_err(code);
}

static enum err adopt(struct incoming *in)
{
    char path[ENV_PATH_MAX];
    MDB_env *env;
    int code = incoming_path(in, path);
    if (code == 0)
        code = lmdb_open_existing(path, 0, in->progress.info.size + commit_reserve_bytes, &env);
    if (code != 0)
        return lmdb_err(code);
    enum err err = OK;
    /* Record the verification first: write_identity changes the file's checksum. */
    if (!in->progress.verified) {
        in->progress.verified = true;
        err = lmdb_err(flush(in));
        crash_point("snapshot: verified");
    }
    if (err == OK)
        err = write_identity(in, env);
    lmdb_env_close(env);
    files_sync(&code, path, "data.mdb");
    files_sync(&code, path, ".");
    return err == OK ? lmdb_err(code) : err;
}

enum err incoming_verify(struct incoming *in, const struct state_checks *checks)
{
    struct verifier verifier;
    if (in->fd < 0)
        return ERR_NOT_FOUND;
    verifier_init(&verifier, checks);
    enum err err = check(in, &verifier);
    if (err != OK && is_cancelled())
        return ERR_SHUTTING_DOWN; /* the next process resumes */
    if (err != OK) {
        char why[sizeof verifier.fault + 32];
        snprintf(why, sizeof why, "it failed verification: it %s", verifier.fault);
        return discard(in, err, why);
    }
    if ((err = adopt(in)) != OK)
        return discard(in, err, "it cannot be written");
    incoming_close(in); /* the state's writer takes over */
    return OK;
}
