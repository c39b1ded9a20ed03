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
#include <storage/set_aside.h>
#include <storage/snapshot/snapshot_progress.h>

#include <inttypes.h>
#include <string.h>

const char *set_aside_folder(unsigned slot)
{
    static const char *const names[SET_ASIDE_STATES_MAX] = {
        "set-aside",   "set-aside.2", "set-aside.3", "set-aside.4",
        "set-aside.5", "set-aside.6", "set-aside.7", "set-aside.8",
    };
    return names[slot];
}

/* Returns the name of a folder in which to keep the old state for the operator when a snapshot
 * replaces it.  This is the first unused name, or the last name if all are in use. */
static const char *unused_set_aside_folder(const char *path)
{
    unsigned slot = 0;
    while (slot + 1 < SET_ASIDE_STATES_MAX && files_exist(path, set_aside_folder(slot)))
        slot++;
    return set_aside_folder(slot);
}

unsigned set_aside_states(const char *path)
{
    unsigned n = 0;
    for (unsigned slot = 0; slot < SET_ASIDE_STATES_MAX; slot++)
        if (files_exist(path, set_aside_folder(slot)))
            n++;
    return n;
}

bool set_aside_has_entries(const char *path)
{
    return files_exist(path, SET_ASIDE_ENTRIES_DIRECTORY);
}

static void log_set_aside(const char *path)
{
    for (unsigned slot = 0; slot < SET_ASIDE_STATES_MAX; slot++)
        if (files_exist(path, set_aside_folder(slot)))
            log_error("a state that a snapshot replaced is set aside; it may hold the only copy of "
                      "acknowledged writes",
                      "path=%s/%s see=\"holdfast doctor --data-dir='%s'\"", path,
                      set_aside_folder(slot), path);
}

/* Finishes setting aside the log and the state that a snapshot replaces (set_aside.h).  The old log
 * entries have already been copied to the folder SETTING_ASIDE_DIRECTORY.  This function moves the
 * old state there too, and gives that folder its final name.
 *
 * Returns true on success, and false if there was nothing to keep or a step failed.  A step that
 * fails stores its errno in *code. */
static bool finish_setting_aside(int *code, const char *path)
{
    static const char state[] = SETTING_ASIDE_DIRECTORY "/" STATE_DIRECTORY;
    bool has_copy_begun = files_exist(path, SETTING_ASIDE_DIRECTORY);
    if (!has_copy_begun)
        return false;
    if (files_exist(path, OLD_STATE_DIRECTORY))
        files_move(code, path, OLD_STATE_DIRECTORY, state);
    bool was_state_replaced = files_exist(path, state);
    if (was_state_replaced) {
        files_sync(code, path, SETTING_ASIDE_DIRECTORY);
        files_move(code, path, SETTING_ASIDE_DIRECTORY, unused_set_aside_folder(path));
    } else {
        /* The node saved a copy of its log because a snapshot was about to replace the log, but
         * crashed before the replacement.  The original log is still intact, so delete the copy. */
        files_remove_environment(code, path, SETTING_ASIDE_DIRECTORY "/log");
        files_remove_directory(code, path, SETTING_ASIDE_DIRECTORY);
    }
    files_sync(code, path, ".");
    return was_state_replaced && *code == 0;
}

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
    if (finish_setting_aside(&code, path))
        log_set_aside(path);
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

/* Reads two values from the state in the folder `<path>/<name>`: its applied index and its
 * incarnation. */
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
    int code = 0;
    finish_setting_aside(&code, path);
    log_set_aside(path);
    if (code == 0)
        code = swap_clear(path);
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
