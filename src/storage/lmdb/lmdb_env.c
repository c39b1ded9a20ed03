/* lmdb_env.c - opens LMDB environments with synchronous commits, detects truncated files, and
 * translates LMDB's error codes into ours, with advice for the operator. */
#include <storage/lmdb/lmdb_env.h>

#include <base/log.h>
#include <base/os/memory_limit.h>
#include <base/panic.h>
#include <storage/files.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb_internals/env_files.h>
#include <storage/lmdb_internals/page_access.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/lmdb_stores.h>
#include <storage/storage.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

/* The default size of a map, which takes address space but neither memory nor disk.  Sanitizers and
 * valgrind may refuse a map this large, and lmdb_open_with then tries smaller ones. */
#ifndef LMDB_MAP_MIB
#define LMDB_MAP_MIB (64 * 1024)
#endif
static const uint64_t map_unlimited = (uint64_t)LMDB_MAP_MIB << 20;
static const uint64_t map_min = (uint64_t)64 << 20;

/* A node maps three files: its log, its state, and a file that is about to replace one of them.
 * Under `ulimit -v`, each map gets one of five equal shares of the address space by default.  The
 * other two shares are for the heap, stacks and libraries. */
enum { MAPS = 3, ADDRESS_SPACE_SHARES = 5 };

uint64_t lmdb_map_default(void)
{
    uint64_t share = memory_address_space() / ADDRESS_SPACE_SHARES;
    uint64_t whole_mib = share >> 20 << 20;
    return MIN(map_unlimited, whole_mib);
}

enum err storage_check_maps(const struct storage_options *options, struct error_text *why)
{
    uint64_t log = options->log_map_bytes > 0 ? options->log_map_bytes : lmdb_map_default();
    uint64_t state = options->state_map_bytes > 0 ? options->state_map_bytes : lmdb_map_default();
    uint64_t smaller = MAX(MIN(log, state), map_min);
    uint64_t larger = MAX(MAX(log, state), map_min);
    /* Up to three files are mapped at once: the log, the state, and a new file that is being built
     * to replace one of them.  So count the larger map twice. */
    uint64_t all_maps = smaller + 2 * larger;
    /* The maps may take three fifths of the address space.  The rest is for the heap, stacks and
     * libraries. */
    uint64_t needed = all_maps / MAPS * ADDRESS_SPACE_SHARES;
    bool smaller_maps_fit = ADDRESS_SPACE_SHARES * map_min <= memory_address_space();
    if (needed > memory_address_space())
        return storage_fail(why, ERR_IO,
                            "the address space is limited to %" PRIu64 " KiB, too little for the "
                            "maps of the log, the state and a copy: raise it with ulimit -v "
                            "%" PRIu64 "%s",
                            memory_address_space() / 1024, needed / 1024 + 1,
                            smaller_maps_fit ? ", or lower --log-map-size and --state-map-size"
                                             : "");
    if (lmdb_map_default() < map_unlimited)
        log_info("the address space is limited, and so is the size of the files",
                 "log_map_size=%" PRIu64 " state_map_size=%" PRIu64, log, state);
    return OK;
}

static thread_local int no_space_code;

enum err lmdb_err(int code)
{
    switch (code) {
    case MDB_SUCCESS:
        return OK;
    case MDB_NOTFOUND:
        return ERR_NOT_FOUND;
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
    case MDB_MAP_FULL:
    case MDB_TXN_FULL:
        no_space_code = code;
        return ERR_NO_SPACE;
    case LMDB_TRUNCATED:
    case MDB_CORRUPTED:
    /* LMDB returns MDB_BAD_TXN if an earlier call in the same transaction, such as a prefetch, hit
     * a damaged page. */
    case MDB_BAD_TXN:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_VERSION_MISMATCH:
    case MDB_INCOMPATIBLE:
        return ERR_CORRUPT;
    default:
        return ERR_IO;
    }
}

bool lmdb_is_disk_full(int code)
{
    return code == ENOSPC || code == EDQUOT || code == EFBIG;
}

enum shortage lmdb_shortage(const char *path)
{
    return no_space_code == MDB_MAP_FULL ? SHORTAGE_MAP : shortage_of(no_space_code, path);
}

static thread_local bool is_temporary;

bool storage_failure_is_temporary(void)
{
    return is_temporary;
}

enum err storage_fail(struct error_text *why, enum err err, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(why->text, ERROR_TEXT_MAX, format, args);
    va_end(args);
    is_temporary = err == ERR_LOCKED || err == ERR_NO_SPACE || err == ERR_IO;
    return err;
}

static const char *advice(int code)
{
    switch (code) {
    case EACCES:
    case EPERM:
        return "; run as the user who owns it, or choose another --data-dir";
    case EROFS:
        return "; choose a --data-dir on a disk that is not read-only; under systemd, add it to "
               "ReadWritePaths of the unit";
    case ENOTDIR:
        return "; a part of the path is a file, choose another --data-dir";
    default:
        return lmdb_err(code) == ERR_CORRUPT ? "; " DAMAGE_ADVICE : "";
    }
}

static bool is_wrong_path(int code)
{
    return code == EACCES || code == EPERM || code == ENOENT || code == ENOTDIR || code == EISDIR ||
           code == ENAMETOOLONG || code == ELOOP || code == EINVAL;
}

enum err storage_fail_code(struct error_text *why, int code, const char *what, const char *path)
{
    enum err err = lmdb_err(code);
    if (err == ERR_NOT_FOUND) {
        /* This function is called only for files or records that must exist, so a missing one means
         * damage. */
        err = ERR_CORRUPT;
    }
    if (err == ERR_NO_SPACE) {
        enum shortage shortage = lmdb_shortage(path);
        return storage_fail(why, err, "cannot %s %.300s: %s; %s and start again", what, path,
                            shortage_cause(shortage), shortage_advice(shortage));
    }
    storage_fail(why, err, "cannot %s %.300s: %s%s", what, path,
                 code == LMDB_TRUNCATED ? "data.mdb is truncated" : mdb_strerror(code),
                 advice(code));
    is_temporary = is_temporary && !is_wrong_path(code);
    return err;
}

/* Fails if the data file is missing or empty.  Without this check, LMDB would silently create an
 * empty environment, and the node would start without its votes and data. */
static enum err must_exist(const char *path, struct error_text *why)
{
    char file[ENV_PATH_MAX];
    struct stat found;
    if (snprintf(file, sizeof file, "%s/data.mdb", path) >= (int)sizeof file)
        return storage_fail_code(why, ENAMETOOLONG, "open", path);
    if (stat(file, &found) != 0 && errno != ENOENT)
        return storage_fail_code(why, errno, "open", file);
    if (stat(file, &found) != 0 || found.st_size == 0)
        return storage_fail(why, ERR_CORRUPT, "%.300s is missing or empty%s", file,
                            advice(MDB_CORRUPTED));
    return OK;
}

static int allocate_lock_file(const char *path)
{
    int code = env_files_allocate_lock(path, "lock.mdb");
    /* Only a full disk is an error here.  LMDB reports any other problem when it opens the file. */
    return lmdb_is_disk_full(code) ? code : 0;
}

/* LMDB calls this when one of its assertions fails, which means that a page is damaged.  Exit with
 * advice, before LMDB aborts the process. */
static void on_assertion(MDB_env *env, const char *what)
{
    panic(EXIT_STATUS_CORRUPT, "a page in %s is damaged (%s); " DAMAGE_ADVICE, lmdb_path(env),
          what);
}

int lmdb_try_open(const char *path, unsigned flags, uint64_t map_bytes, MDB_env **out)
{
    bool writes = (flags & MDB_RDONLY) == 0;
    MDB_env *env;
    int code = lmdb_env_create(&env);
    if (code != 0)
        return code;
    code = mdb_env_set_mapsize(env, (size_t)map_bytes);
    if (code == 0)
        code = mdb_env_set_maxdbs(env, ENV_DBS_MAX);
    if (code == 0 && writes)
        code = mdb_env_set_maxreaders(env, ENV_READERS_MAX);
    if (code == 0 && writes)
        code = mdb_env_set_assert(env, on_assertion);
    if (code == 0 && (flags & MDB_NOLOCK) == 0)
        code = allocate_lock_file(path);
    if (code == 0)
        code = mdb_env_open(env, path, MDB_NOTLS | flags, files_mode(0600));
    if (code == 0 && writes)
        code = env_files_close_on_exec(env);
    if (code == 0)
        code = lmdb_check_length(env);
    if (code == 0 && writes)
        code = lmdb_release_readers(env);
    if (code != 0) {
        lmdb_env_close(env);
        return code;
    }
    *out = env;
    return 0;
}

int lmdb_open_with(const char *path, unsigned flags, uint64_t map_bytes, MDB_env **out)
{
    uint64_t want = map_bytes > 0 ? map_bytes : lmdb_map_default();
    int code = lmdb_try_open(path, flags, want, out);
    while ((code == ENOMEM || code == EINVAL) && map_bytes == 0 && want / 2 >= map_min) {
        want /= 2;
        code = lmdb_try_open(path, flags, want, out);
    }
    if (code == 0 && map_bytes == 0 && want < lmdb_map_default())
        log_warn("address space is limited; using a smaller map", "path=%s map_bytes=%llu", path,
                 (unsigned long long)want);
    return code;
}

enum err lmdb_env_open(const char *path, uint64_t map_bytes, bool create, MDB_env **out,
                       struct error_text *why)
{
    enum err err = create ? OK : must_exist(path, why);
    int code = err == OK ? lmdb_open_with(path, 0, map_bytes, out) : 0;
    return code == 0 ? err : storage_fail_code(why, code, "open", path);
}

/* mdb_env_get_path and mdb_env_get_fd fail only if `env` is NULL, so their results are not
 * checked. */
const char *lmdb_path(MDB_env *env)
{
    const char *path = "?";
    mdb_env_get_path(env, &path);
    return path;
}

int lmdb_fd(MDB_env *env)
{
    int fd = -1;
    mdb_env_get_fd(env, &fd);
    return fd;
}

uint64_t lmdb_map_bytes(MDB_env *env)
{
    MDB_envinfo info;
    mdb_env_info(env, &info);
    return info.me_mapsize;
}

uint32_t lmdb_page_bytes(MDB_env *env)
{
    MDB_stat stat;
    mdb_env_stat(env, &stat);
    return stat.ms_psize;
}

int lmdb_release_readers(MDB_env *env)
{
    int dead = 0;
    int code = mdb_reader_check(env, &dead);
    if (dead > 0)
        log_info("cleared stale reader slots", "path=%s readers=%d", lmdb_path(env), dead);
    return code == 0 ? loop_reader_refresh(env) : code;
}

const char *storage_version(void)
{
    static char text[32];
    int major, minor, patch;
    mdb_version(&major, &minor, &patch);
    snprintf(text, sizeof text, "%d.%d.%d", major, minor, patch);
    return text;
}
