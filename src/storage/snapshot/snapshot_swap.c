/* snapshot_swap.c - replaces the state by a verified snapshot.  A crash at any point leaves the old
 * state or the new one, and the log store says which one is valid.
 *
 * Before the swap, a transaction on the log store writes the snapshot's "<index> <term>" to the
 * `meta` row `install`.  The same transaction drops the log entries that the snapshot replaces.
 * Without those entries the old state could never catch up, so there is no way back after that
 * commit.
 *
 * A node may therefore start and find its state's applied index below the index in `install`.  It
 * must then complete the swap. */
#include <storage/snapshot/snapshot_swap.h>

#include <base/encoding/text.h>
#include <base/log.h>
#include <base/os/shortage.h>
#include <base/panic.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/crash_point.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/meta_read.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/snapshot/snapshot_progress.h>

#include <inttypes.h>
#include <string.h>

int swap_in(const char *path)
{
    int code = 0;
    if (files_exist(path, STATE_DIRECTORY)) {
        /* Remove any `state.old` that an earlier snapshot installation has left behind. */
        files_remove_environment(&code, path, OLD_STATE_DIRECTORY);
        files_move(&code, path, STATE_DIRECTORY, OLD_STATE_DIRECTORY);
        files_sync(&code, path, ".");
        crash_point("swap: the old state is aside");
    }
    files_move(&code, path, INCOMING_DIRECTORY, STATE_DIRECTORY);
    files_sync(&code, path, ".");
    crash_point("swap: done");
    return code;
}

int swap_clear(const char *path)
{
    int code = 0;
    files_remove(&code, path, STATE_DIRECTORY "/info");
    files_remove_environment(&code, path, OLD_STATE_DIRECTORY);
    files_remove_environment(&code, path, EMPTY_STATE_DIRECTORY);
    files_remove(&code, path, CHECK_FILE);
    return code;
}

static bool parse_install(const char *text, raft_index *index)
{
    size_t size = strcspn(text, " ");
    *index = 0;
    if (text[0] == '\0')
        return true;
    return text[size] != '\0' && text_read_number(slice_of(text, size), index);
}

static enum err read_state(const char *path, const char *name, raft_index *applied,
                           char incarnation[META_TEXT_MAX], struct error_text *why)
{
    struct meta_put rows[] = { { "applied_index", "" }, { "incarnation", "" } };
    enum err err = meta_read(path, name, rows, 2, why);
    *applied = 0;
    if (err == OK && rows[0].text[0] != '\0' &&
        !text_read_number(slice_text(rows[0].text), applied))
        err = storage_fail(why, ERR_CORRUPT,
                           "the applied index in %.200s/%s is not a number; " DAMAGE_ADVICE, path,
                           name);
    memcpy(incarnation, rows[1].text, META_TEXT_MAX);
    return err;
}

/* Checks that the incoming snapshot is the one that the node was about to install.  The snapshot
 * must be verified, must end at the log index `install`, and must have been received by this data
 * directory, whose id is `incarnation`. */
static enum err check_incoming(const char *path, raft_index install, const char *incarnation,
                               struct error_text *why)
{
    char found[META_TEXT_MAX];
    struct snapshot_progress progress;
    raft_index applied;
    enum err err = snapshot_progress_read(path, &progress);
    if (err == OK && (!progress.verified || progress.info.index != install))
        err = ERR_NOT_FOUND;
    if (err == OK)
        err = read_state(path, INCOMING_DIRECTORY, &applied, found, why);
    if (err == OK && (applied != install || strcmp(found, incarnation) != 0))
        err = ERR_CORRUPT;
    if (err == OK)
        return OK;
    if (err == ERR_IO || err == ERR_NO_SPACE)
        return storage_fail(why, err, "cannot read %.300s/" INCOMING_DIRECTORY ": %s", path,
                            err == ERR_IO ? err_text(err) : shortage_cause(lmdb_shortage(path)));
    return storage_fail(why, ERR_CORRUPT,
                        "the log in %.200s continues after a snapshot at entry %" PRIu64 ", "
                        "which is not in %.60s (%s); " DAMAGE_ADVICE,
                        path, install, INCOMING_DIRECTORY, err_text(err));
}

static enum err finish(const char *path, raft_index install, const char *incarnation,
                       struct error_text *why)
{
    enum err err = check_incoming(path, install, incarnation, why);
    if (err != OK)
        return err;
    int code = swap_in(path);
    if (code != 0)
        return storage_fail_code(why, code, "install a snapshot in", path);
    log_info("finished the installation of a snapshot", "path=%s index=%" PRIu64, path, install);
    return OK;
}

static enum err read_log(const char *path, raft_index *install, raft_index *base,
                         struct error_text *why)
{
    struct meta_put rows[] = { { "install", "" }, { "base_index", "" } };
    *base = 0;
    enum err err = meta_read(path, "log", rows, 2, why);
    if (err != OK)
        return err;
    if (!parse_install(rows[0].text, install) ||
        (rows[1].text[0] != '\0' && !text_read_number(slice_text(rows[1].text), base)))
        return storage_fail(
            why, ERR_CORRUPT,
            "the rows install and base_index in %.300s/log are not numbers; " DAMAGE_ADVICE, path);
    return OK;
}

/* Removes an incoming snapshot if it is not newer than the state.  Such a snapshot is useless, may
 * be large, and may still hold values that have since been deleted.  An interrupted defragmentation
 * can leave one behind, because it stores its copy of the state as an incoming snapshot. */
static void remove_outdated(int *code, const char *path, raft_index applied)
{
    struct snapshot_progress progress;
    if (!files_exist(path, INCOMING_DIRECTORY))
        return;
    enum err err = snapshot_progress_read(path, &progress);
    if (err == ERR_NOT_FOUND || (err == OK && progress.info.index <= applied))
        files_remove_environment(code, path, INCOMING_DIRECTORY);
}

enum err swap_recover(const char *path, bool has_state, const struct identity *identity,
                      struct error_text *why)
{
    raft_index install, base, applied = 0;
    char ours[INCARNATION_TEXT], found[META_TEXT_MAX];
    meta_incarnation_text(identity->incarnation, ours);
    enum err err = read_log(path, &install, &base, why);
    if (err == OK && has_state)
        err = read_state(path, STATE_DIRECTORY, &applied, found, why);
    if (err == OK && (!has_state || applied < install)) {
        err = finish(path, install, ours, why);
        applied = install;
    }
    if (err != OK)
        return err;
    int code = swap_clear(path);
    remove_outdated(&code, path, applied);
    if (code != 0)
        return storage_fail_code(why, code, "remove the leftovers of a snapshot's installation in",
                                 path);
    /* If the log begins after the state's applied index, the entries in between are lost. */
    if (base > applied)
        return storage_fail(why, ERR_CORRUPT,
                            "the log in %.200s begins after entry %" PRIu64 ", but the state "
                            "ends at %" PRIu64 "; " DAMAGE_ADVICE,
                            path, base, applied);
    return OK;
}
