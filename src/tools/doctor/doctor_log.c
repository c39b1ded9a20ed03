/* doctor_log.c - the log: every record's checksum, no gaps, no decreasing terms. */
#include "doctor.h"

#include <inttypes.h>
#include <stdlib.h>

enum { DAMAGE_SHOWN_MAX = 10 };

struct log_check {
    struct patient *patient;
    struct kv_op *ops;
    raft_index first, last;
    raft_term term_max; /* from `meta`; 0: not recorded */
    uint64_t looked_at, all, damaged;
};

static const char whole_log_todo[] =
    "do not start it: replace this member with a new one that has an empty --data-dir";

static void find_damage(struct log_check *check, raft_index index, const char *what)
{
    if (++check->damaged <= DAMAGE_SHOWN_MAX)
        problem(check->patient->report, "log", whole_log_todo, "entry %" PRIu64 " %s", index, what);
}

static void check_payload(struct log_check *check, const struct readonly_entry *entry)
{
    struct command command;
    struct configuration configuration;
    const struct record *record = &entry->record;
    if (record->kind == RAFT_DATA && command_decode(record->payload, check->ops, &command) != OK)
        warning(check->patient->report, "log", "",
                "entry %" PRIu64 " has a command unknown to this version; it changes nothing",
                entry->index);
    if (record->kind == RAFT_MEMBERS && configuration_decode(record->payload, &configuration) != OK)
        find_damage(check, entry->index, "contains an invalid member list");
}

static bool on_entry(void *arg, const struct readonly_entry *entry, raft_index expected,
                     raft_term term)
{
    struct log_check *check = arg;
    if (entry->index != expected) {
        char what[128];
        snprintf(what, sizeof what, "is missing%s; %" PRIu64 " comes next",
                 entry->index > expected + 1 ? ", and others" : "", entry->index);
        find_damage(check, expected, what);
    }
    if (entry->err != OK) {
        find_damage(check, entry->index, "does not match its checksum");
    } else {
        check_payload(check, entry);
        if (entry->record.term < term)
            find_damage(check, entry->index, "has a lower term than the entry before it");
        if (check->term_max > 0 && entry->record.term > check->term_max)
            find_damage(check, entry->index, "has a higher term than the node has ever seen");
    }
    check->first = check->first == 0 ? entry->index : check->first;
    check->last = entry->index;
    report_progress(check->patient->report, "log", ++check->looked_at, check->all);
    return true;
}

static void on_view(void *arg, struct look *look)
{
    struct log_check *check = arg;
    struct readonly_stats stats;
    readonly_number(look, "term", &check->term_max);
    if (readonly_stats(look, &stats) == OK)
        check->all = stats.entries[1];
}

static void conclude(struct log_check *check)
{
    struct patient *patient = check->patient;
    raft_index last = check->last > 0 ? check->last : patient->base;
    if (check->damaged > DAMAGE_SHOWN_MAX)
        problem(patient->report, "log", "", "%" PRIu64 " more are damaged",
                check->damaged - DAMAGE_SHOWN_MAX);
    if (patient->applied_known && patient->applied > last)
        problem(patient->report, "log", doctor_replace,
                "ends at entry %" PRIu64 ", but the state has reached %" PRIu64
                ": the log has lost its tail",
                last, patient->applied);
    if (check->damaged > 0)
        return;
    if (check->looked_at == 0)
        fine(patient->report, "log", "holds no entries after %" PRIu64, patient->base);
    else
        fine(patient->report, "log",
             "%" PRIu64 " entries, %" PRIu64 " to %" PRIu64 ", all match their checksums",
             check->looked_at, check->first, last);
}

void doctor_check_log(struct patient *patient)
{
    struct log_check check = { .patient = patient };
    struct walk walk = { patient->log, 50 * 1000, &check, on_view, NULL };
    if (patient->log == NULL)
        return;
    doctor_guard(patient, READONLY_LOG);
    check.ops = memory_new_array(BATCH_OPS_MAX, sizeof *check.ops);
    enum err err = walk_log(&walk, 0, on_entry);
    if (err != OK)
        problem(patient->report, "log", whole_log_todo,
                "cannot be read after entry %" PRIu64 ": %s", check.last, err_text(err));
    else
        conclude(&check);
    free(check.ops);
}
