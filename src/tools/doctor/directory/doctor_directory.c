/* doctor_directory.c - runs `holdfast doctor --data-dir`, which checks a node's files without
 * contacting the node.  The node may be running meanwhile.
 *
 * This file checks which files exist, the free disk space, and that the log continues where the
 * state ends.  doctor_meta.c, doctor_state.c and doctor_log.c then check the contents. */
#include <tools/doctor/directory/doctor_directory.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/os/shortage.h>
#include <node/situation.h>
#include <server/directory/directory_advice.h>
#include <storage/datadir/directory_facts.h>
#include <storage/datadir/directory_scan.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>
#include <tools/doctor/directory/directory_check.h>
#include <tools/doctor/directory/doctor_log.h>
#include <tools/doctor/directory/doctor_meta.h>
#include <tools/doctor/directory/doctor_state.h>
#include <tools/offline.h>
#include <wire/snapshot_info.h>

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- Checking which files exist, and the free disk space */

static void check_leftovers(struct directory_check *check)
{
    struct report *report = check->report;
    const struct directory_scan *found = &check->directory;
    const struct snapshot_info *info = &found->incoming_info;
    if (found->running && found->holder == 0)
        passed(report, "directory", "a node is running here, in another container");
    else if (found->running)
        passed(report, "directory", "a node is running here, process %ld", found->holder);
    else
        passed(report, "directory", "no node is running here");
    if (found->incoming && !found->incoming_known)
        warning(report, "directory", "the node will restart the download",
                "cannot read the progress of a snapshot download (snapshot.incoming/info)");
    else if (found->incoming)
        passed(report, "directory", "a snapshot at entry %" PRIu64 " %s", info->index,
               found->incoming_verified ? "was received and verified"
                                        : "was partly received; the node will resume the download");
    if (!found->running && (found->creating || found->old_state))
        noted(report, "directory", "", "an interrupted operation left%s%s",
              found->creating ? " creating/" : "", found->old_state ? " state.old/" : "");
    if (found->other[0] != '\0')
        noted(report, "directory", "", "%s does not belong to Holdfast, but is harmless",
              found->other);
}

static void check_layout(struct directory_check *check)
{
    struct report *report = check->report;
    const struct directory_scan *found = &check->directory;
    bool swapping = found->old_state && found->incoming;
    check_leftovers(check);
    if (!found->log)
        problem(report, "directory", directory_check_advice(check),
                "log/data.mdb is missing: the node's votes and entries are gone");
    if (!found->state && swapping)
        warning(report, "directory", "start the node",
                "the installation of a snapshot was interrupted; the next start finishes it");
    else if (!found->state)
        problem(report, "directory", directory_check_advice(check), "state/data.mdb is missing");
}

static void check_disk(struct directory_check *check)
{
    const struct directory_scan *found = &check->directory;
    enum { CRITICAL_BYTES = 64 * 1024 * 1024, LOW_BYTES = 1024 * 1024 * 1024 };
    /* On a small disk it is normal to have less than LOW_BYTES free.  So warn only if the free
     * space is also below a quarter of the disk's size. */
    bool is_low =
        found->disk_free_bytes < LOW_BYTES && found->disk_free_bytes < found->disk_bytes / 4;
    const char *available = SIZE_TEXT(found->disk_free_bytes), *all = SIZE_TEXT(found->disk_bytes);
    const char *advice =
        found->disk_is_quota ? shortage_advice(SHORTAGE_DISK_QUOTA) : "free some disk space";
    const char *scope = found->disk_is_quota ? " under the file system's quota" : "";
    if (found->disk_bytes == 0)
        passed(check->report, "disk", "the file system has no size: only the maps limit the files");
    else if (shortage_of(ENOSPC, check->path) == SHORTAGE_INODES)
        problem(check->report, "disk", shortage_advice(SHORTAGE_INODES),
                "%s: the node cannot receive a snapshot or defragment",
                shortage_cause(SHORTAGE_INODES));
    else if (found->disk_free_bytes < CRITICAL_BYTES)
        problem(check->report, "disk", advice,
                "%s of %s are free%s: writes are refused once the files must grow", available, all,
                scope);
    else if (is_low)
        warning(check->report, "disk", advice, "only %s of %s are free%s", available, all, scope);
    else
        passed(check->report, "disk", "%s of %s are free%s", available, all, scope);
}

/* ---- Opening the log and the state, and checking that they fit together */

static struct readonly *open_one(struct directory_check *check, enum readonly_env which)
{
    struct error_text why;
    struct readonly *readonly;
    if (which == READONLY_LOG ? !check->directory.log : !check->directory.state)
        return NULL;
    directory_check_catch_faults(check, which);
    enum err err = readonly_open(check->path, which, &readonly, &why);
    if (err != OK)
        problem(check->report, which == READONLY_LOG ? "log" : "state",
                err == ERR_CORRUPT ? directory_check_advice(check) : "", "%s", why.text);
    return readonly;
}

static bool begin(struct directory_check *check, struct readonly *readonly, const char *name)
{
    if (readonly == NULL)
        return false;
    enum err err = readonly_begin(readonly);
    if (err != OK)
        problem(check->report, name, err == ERR_IO ? "" : directory_check_advice(check),
                "cannot be read: %s", err_text(err));
    return err == OK;
}

static void read_log_rows(struct directory_check *check)
{
    char install[META_TEXT_MAX];
    struct error_text why;
    if (!begin(check, check->log, "log"))
        return;
    if (readonly_verify_meta(check->log, &why) != OK)
        problem(check->report, "log", directory_check_advice(check), "%s", why.text);
    readonly_number(check->log, "base_index", &check->base);
    if (readonly_row(check->log, "install", install, sizeof install))
        check->install = strtoull(install, NULL, 10);
    readonly_end(check->log);
}

static void read_state_rows(struct directory_check *check)
{
    if (!begin(check, check->state, "state"))
        return;
    check->applied_known = true;
    /* A newly created state has no "applied_index" row.  In that case `applied` stays 0. */
    readonly_number(check->state, "applied_index", &check->applied);
    readonly_end(check->state);
}

/* Checks for a snapshot that the node has begun to install, but that has not replaced the node's
 * state database yet.  `check->install` is that snapshot's log index, or 0 if there is none.
 * Reports a problem if the node is stopped and `snapshot.incoming` in its data directory does not
 * hold that snapshot. */
static void check_install(struct directory_check *check)
{
    const struct directory_scan *found = &check->directory;
    bool here = found->incoming_known && found->incoming_verified &&
                found->incoming_info.index == check->install;
    if (check->install == 0 || (check->applied_known && check->applied >= check->install))
        return;
    if (here)
        passed(check->report, "state",
               "the snapshot at entry %" PRIu64 " is waiting to be installed; %s finishes it",
               check->install, found->running ? "the node" : "the next start");
    else if (!found->running)
        problem(check->report, "state", directory_check_advice(check),
                "the log continues after a snapshot at entry %" PRIu64
                " that is not in snapshot.incoming",
                check->install);
    /* Count the snapshot as installed, so that check_no_gap does not report the entries that it
     * covers as missing. */
    check->applied = check->install;
}

/* Checks that the log still has every entry that the state has not applied.  A running node may
 * compact its log while doctor reads its files.  That causes no false alarm: doctor has read `base`
 * before `applied`, and `applied` only grows. */
static void check_no_gap(struct directory_check *check)
{
    if (check->log != NULL && check->applied_known && check->base > check->applied)
        problem(check->report, "log", directory_check_advice(check),
                "begins after entry %" PRIu64 ", but the state has only reached %" PRIu64 ": "
                "entries are missing between them",
                check->base, check->applied);
}

/* Normalizes `path` into `check->path`: removes trailing slashes, and resolves a final "." or "..".
 * The last component is then the directory's name, which doctor's advice uses as the node's
 * name. */
static void set_path(struct directory_check *check, const char *path)
{
    size_t size = strlen(path);
    while (size > 1 && path[size - 1] == '/')
        size--;
    char *real = size > 0 && path[size - 1] == '.' ? realpath(path, NULL) : NULL;
    if (real != NULL)
        snprintf(check->path, sizeof check->path, "%s", real);
    else
        snprintf(check->path, sizeof check->path, "%.*s", (int)size, path);
    free(real);
}

/* Prepares the advice for damage that the node cannot repair itself.  This must happen before LMDB
 * opens the files.  A damaged page can crash LMDB, and the signal handler
 * (directory_check_catch_faults) can only print text that was formatted in advance. */
static void prepare_advice(struct directory_check *check)
{
    char peers[PEER_LIST_MAX];
    char *aside = server_aside_command(check->path);
    char *recover = server_tool_command("recover", check->path);
    server_stored_peers(check->path, peers);
    struct stored_log log;
    directory_log_facts(check->path, &log);
    check->is_witness = log.is_witness;
    enum situation situation = situation_of_damage(check->is_witness, peers[0] != '\0');
    check->is_repairable = situation == SITUATION_DAMAGED_MEMBER;
    check->advice = situation_advice(situation, (struct blanks){ .node = basename(check->path),
                                                                 .join = peers,
                                                                 .aside = aside,
                                                                 .recover = recover });
    free(aside);
    free(recover);
}

int doctor_offline(struct report *report, const char *path)
{
    struct error_text why;
    struct directory_check check = { .report = report };
    set_path(&check, path);
    enum err err = directory_scan(path, &check.directory, &why);
    if (err != OK)
        return usage_error("%s", why.text);
    /* Another version of Holdfast may lay out its files differently.  The checks below would
     * mistake the different layout for damage, and advise replacing an intact directory. */
    if (directory_scan_versions(check.path, &why) != OK) {
        problem(report, "version", "", "nothing was checked, because %s", why.text);
        return report_end(report);
    }
    if (check.directory.restoring && !check.directory.log) {
        problem(report, "directory", "wait for it, or run holdfast restore again",
                "a restore into %s has not finished", check.path);
        return report_end(report);
    }
    if (check.directory.running && !check.directory.log && !check.directory.state) {
        char *command = server_tool_command("restore --running FILE", check.path);
        problem(report, "directory", command,
                "the node in %s waits without data; if all nodes do, restore a backup into one",
                check.path);
        free(command);
        return report_end(report);
    }
    prepare_advice(&check);
    check_layout(&check);
    if (!check.is_witness) /* A witness stores no data, so its files do not grow. */
        check_disk(&check);
    check.log = open_one(&check, READONLY_LOG);
    read_log_rows(&check);
    check.state = open_one(&check, READONLY_STATE);
    read_state_rows(&check);
    check_install(&check);
    check_no_gap(&check);
    doctor_check_meta(&check);
    doctor_check_state(&check);
    doctor_check_log(&check);
    readonly_close(check.log);
    readonly_close(check.state);
    offline_catch_faults(NULL);
    free(check.advice);
    return report_end(report);
}
