/* doctor_directory.c - checks a data directory's files and its two environments. */
#include "doctor.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ---- layout */

static void check_leftovers(struct patient *patient)
{
    struct report *report = patient->report;
    const struct directory_scan *found = &patient->directory;
    const struct snapshot_info *info = &found->incoming_info;
    if (found->running)
        fine(report, "directory", "a node is running here, process %ld", found->holder);
    else
        fine(report, "directory", "no node is running here");
    if (found->incoming && !found->incoming_known)
        warning(report, "directory", "the node will restart the download",
                "cannot read the progress of a snapshot download (snapshot.incoming/info)");
    else if (found->incoming)
        fine(report, "directory", "a snapshot at entry %" PRIu64 " %s", info->index,
             found->incoming_verified ? "was received and verified"
                                      : "was partly received; the node will resume the download");
    if (!found->running && (found->creating || found->old_state || found->copies))
        fine(report, "directory", "an interrupted operation left%s%s%s",
             found->creating ? " creating/" : "", found->old_state ? " state.old/" : "",
             found->copies ? " snapshot/" : "");
    if (found->other[0] != '\0')
        fine(report, "directory", "%s does not belong to Holdfast, but is harmless", found->other);
}

static void check_layout(struct patient *patient)
{
    struct report *report = patient->report;
    const struct directory_scan *found = &patient->directory;
    bool swapping = found->old_state && found->incoming;
    check_leftovers(patient);
    if (!found->log)
        problem(report, "directory", doctor_replace,
                "log/data.mdb is missing: the node's votes and entries are gone");
    if (!found->state && swapping)
        warning(report, "directory", "start the node",
                "the installation of a snapshot was interrupted; the next start finishes it");
    else if (!found->state)
        problem(report, "directory", doctor_replace, "state/data.mdb is missing");
}

static void check_disk(struct patient *patient)
{
    const struct directory_scan *found = &patient->directory;
    const uint64_t least = (uint64_t)64 << 20, little = (uint64_t)1 << 30;
    char room[TEXT_SIZE_MAX], all[TEXT_SIZE_MAX];
    if (found->disk_bytes == 0)
        return;
    text_size(found->disk_free_bytes, room);
    text_size(found->disk_bytes, all);
    if (found->disk_free_bytes < least)
        problem(patient->report, "disk", "free some disk space",
                "%s of %s are free: writes are refused, or will be soon", room, all);
    else if (found->disk_free_bytes < little && found->disk_free_bytes < found->disk_bytes / 4)
        warning(patient->report, "disk", "free some disk space", "only %s of %s are free", room,
                all);
    else
        fine(patient->report, "disk", "%s of %s are free", room, all);
}

/* ---- the environments */

static struct look *open_one(struct patient *patient, enum readonly_env which)
{
    char message[STORAGE_MESSAGE_MAX];
    struct look *look;
    if (which == READONLY_LOG ? !patient->directory.log : !patient->directory.state)
        return NULL;
    doctor_guard(patient, which);
    if (readonly_open(patient->path, which, &look, message) == OK)
        return look;
    problem(patient->report, which == READONLY_LOG ? "log" : "state", "", "%s", message);
    return NULL;
}

static bool begin(struct patient *patient, struct look *look, const char *name)
{
    if (look == NULL)
        return false;
    enum err err = readonly_begin(look);
    if (err != OK)
        problem(patient->report, name, "", "cannot be read: %s", err_text(err));
    return err == OK;
}

static void read_log_rows(struct patient *patient)
{
    char install[META_TEXT_MAX];
    if (!begin(patient, patient->log, "log"))
        return;
    readonly_number(patient->log, "base_index", &patient->base);
    readonly_number(patient->log, "base_term", &patient->base_term);
    if (readonly_row(patient->log, "install", install, sizeof install))
        patient->install = strtoull(install, NULL, 10);
    readonly_end(patient->log);
}

static void read_state_rows(struct patient *patient)
{
    if (!begin(patient, patient->state, "state"))
        return;
    patient->applied_known = true;
    readonly_number(patient->state, "applied_index", &patient->applied); /* absent: 0 */
    readonly_end(patient->state);
}

static void check_install(struct patient *patient)
{
    const struct directory_scan *found = &patient->directory;
    bool here = found->incoming_known && found->incoming_verified &&
                found->incoming_info.index == patient->install;
    if (patient->install == 0 || (patient->applied_known && patient->applied >= patient->install))
        return;
    if (here)
        fine(patient->report, "state",
             "the snapshot at entry %" PRIu64 " is waiting to be installed; %s finishes it",
             patient->install, found->running ? "the node" : "the next start");
    else if (!found->running)
        problem(patient->report, "state", doctor_replace,
                "the log continues after a snapshot at entry %" PRIu64
                " that is not in snapshot.incoming",
                patient->install);
    patient->applied = patient->install;
}

/* The base was read first, so on a running node it can only be older than what was applied. */
static void check_meeting(struct patient *patient)
{
    if (patient->log != NULL && patient->applied_known && patient->base > patient->applied)
        problem(patient->report, "log",
                "restore a matching log and state, or replace this member with a new one that has "
                "an empty --data-dir",
                "begins after entry %" PRIu64 ", but the state has only reached %" PRIu64 ": "
                "entries are missing between them",
                patient->base, patient->applied);
}

int doctor_offline(struct report *report, const char *path)
{
    char message[STORAGE_MESSAGE_MAX];
    struct patient patient = { .report = report };
    snprintf(patient.path, sizeof patient.path, "%s", path);
    enum err err = directory_scan(path, &patient.directory, message);
    if (err != OK)
        return usage_error("%s", message);
    check_layout(&patient);
    check_disk(&patient);
    patient.log = open_one(&patient, READONLY_LOG);
    read_log_rows(&patient);
    patient.state = open_one(&patient, READONLY_STATE);
    read_state_rows(&patient);
    check_install(&patient);
    check_meeting(&patient);
    doctor_check_meta(&patient);
    doctor_check_state(&patient);
    doctor_check_log(&patient);
    readonly_close(patient.log);
    readonly_close(patient.state);
    tool_guard(NULL);
    return report_end(report);
}
