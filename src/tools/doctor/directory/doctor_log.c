/* doctor_log.c - reads the whole Raft log for `holdfast doctor --data-dir`.  It checks that each
 * entry matches its checksum, that no entry is missing, and that terms never decrease. */
#include <tools/doctor/directory/doctor_log.h>

#include <base/encoding/text.h>
#include <base/err.h>
#include <base/progress_report.h>
#include <raft/raft.h>
#include <storage/readonly.h>
#include <tools/doctor/doctor_report.h>
#include <tools/readonly_walk.h>
#include <wire/log_record.h>

#include <inttypes.h>
#include <stdio.h>

enum { DAMAGE_SHOWN_MAX = 10 };

struct log_check {
    struct directory_check *directory;
    raft_index first, last;
    /* The node's current term, which no entry may exceed.  It is 0 if none is stored. */
    raft_term term_max;
    uint64_t checked, all, damaged;
};

static void report_damage(struct log_check *check, raft_index index, const char *what)
{
    check->damaged++;
    if (check->damaged <= DAMAGE_SHOWN_MAX)
        problem(check->directory->report, "log", directory_check_advice(check->directory),
                "entry %" PRIu64 " %s", index, what);
}

static bool on_entry(void *arg, const struct readonly_entry *entry, raft_index expected,
                     raft_term term)
{
    struct log_check *check = arg;
    if (entry->index != expected) {
        char what[128];
        snprintf(what, sizeof what, "is missing%s; %" PRIu64 " comes next",
                 entry->index > expected + 1 ? ", and others" : "", entry->index);
        report_damage(check, expected, what);
    }
    if (entry->err != OK) {
        report_damage(check, entry->index, "does not match its checksum");
    } else {
        const char *unknown = record_unknown_part(&entry->record);
        if (unknown != NULL)
            problem(check->directory->report, "log", "use the version of the program that wrote it",
                    "entry %" PRIu64 " has %s", entry->index, unknown);
        if (entry->record.term < term)
            report_damage(check, entry->index, "has a lower term than the entry before it");
        if (check->term_max > 0 && entry->record.term > check->term_max)
            report_damage(check, entry->index, "has a higher term than the node has ever seen");
    }
    if (check->first == 0)
        check->first = entry->index;
    check->last = entry->index;
    check->checked++;
    progress_line_show("log", check->checked, check->all, "entry");
    return true;
}

static void on_txn_begin(void *arg, struct readonly *readonly)
{
    struct log_check *check = arg;
    raft_index first, last;
    readonly_number(readonly, "term", &check->term_max);
    if (readonly_bounds(readonly, &first, &last) == OK && last > 0)
        check->all = last - first + 1;
}

static void conclude(struct log_check *check)
{
    struct directory_check *directory = check->directory;
    raft_index last = check->last > 0 ? check->last : directory->base;
    if (check->damaged > DAMAGE_SHOWN_MAX)
        problem(directory->report, "log", "", "has %s",
                COUNTED(check->damaged - DAMAGE_SHOWN_MAX, "more damaged entry"));
    if (directory->applied_known && directory->applied > last)
        problem(directory->report, "log", directory_check_advice(directory),
                "ends at entry %" PRIu64 ", but the state has reached %" PRIu64
                ": the log has lost its tail",
                last, directory->applied);
    if (check->damaged > 0)
        return;
    if (check->checked == 0)
        passed(directory->report, "log", "holds no entries after %" PRIu64, directory->base);
    else
        passed(directory->report, "log", "%s, %" PRIu64 " to %" PRIu64 ", all checksums match",
               COUNTED(check->checked, "entry"), check->first, last);
}

void doctor_check_log(struct directory_check *directory)
{
    struct log_check check = { .directory = directory };
    struct walk walk = { .readonly = directory->log, .arg = &check, .begin = on_txn_begin };
    if (directory->log == NULL)
        return;
    directory_check_catch_faults(directory, READONLY_LOG);
    enum err err = walk_log(&walk, 0, on_entry);
    if (err != OK && readonly_has_unusable_slots(directory->log)) {
        problem(directory->report, "log", directory_check_advice(directory), UNUSABLE_SLOTS);
        return;
    }
    if (err != OK) {
        problem(directory->report, "log", directory_check_advice(directory),
                "cannot be read after entry %" PRIu64 ": %s", check.last, err_text(err));
        return;
    }
    err = readonly_check_pages(directory->log);
    if (err != OK)
        problem(directory->report, "log", directory_check_advice(directory),
                "cannot be written: %s",
                err == ERR_CORRUPT ? "a page is damaged or missing" : err_text(err));
    else
        conclude(&check);
}
