/* doctor_state.c - verifies the whole state for `holdfast doctor --data-dir`.  It runs the same
 * verifier as the node (verify.h), and reports the damaged rows as findings. */
#include <tools/doctor/directory/doctor_state.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <statemachine/statemachine_checks.h>
#include <statemachine/statemachine_leases.h>
#include <storage/datadir/data_directory.h>
#include <storage/readonly.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/snapshot/verify.h>
#include <storage/state_store.h>
#include <tools/doctor/doctor_report.h>
#include <tools/readonly_walk.h>
#include <wire/kv.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { DAMAGE_SHOWN_MAX = 10, KEY_SHOWN_MAX = 128 };

struct state_check {
    struct report *report;
    char *advice; /* This advice is printed with each damaged row. */
    struct verifier verifier;
    uint64_t expected_keys;
    /* `damaged_changes` counts the damaged rows of the history.  `damaged_values` counts those
     * among them that hold the current value of a key. */
    uint64_t damaged_changes, damaged_values;
};

static void report_row(struct state_check *check, const char *what, struct slice key,
                       const char *damage)
{
    struct text_stream stream;
    text_quote(text_stream_open(&stream), key, KEY_SHOWN_MAX);
    char *quoted = text_stream_close(&stream);
    problem(check->report, "state", check->advice, "the %s %s %s", what, quoted, damage);
    free(quoted);
}

static void on_row(void *arg, enum state_table table, struct slice key, const char *damage)
{
    static const char *const row_names[STATE_TABLES] = {
        [TABLE_META] = "metadata row",
        [TABLE_KEYS] = "index row of key",
        [TABLE_MEMBERS] = "announcement of member",
        [TABLE_AUTH] = "role or token",
        [TABLE_LEASES] = "lease",
        [TABLE_LEASE_KEYS] = "leased key",
        [TABLE_IDEMPOTENCY] = "idempotency key",
        [TABLE_DELETED] = "index row of deleted key",
        [TABLE_VERSIONS] = "index row of version",
    };
    struct state_check *check = arg;
    if (table == TABLE_KEYS)
        progress_line_show("state", check->verifier.keys, check->expected_keys, "key");
    if (damage != NULL && table == TABLE_REVISIONS)
        check->damaged_changes++;
    else if (damage != NULL && check->verifier.damaged_rows <= DAMAGE_SHOWN_MAX)
        report_row(check, row_names[table], key, damage);
}

static bool on_key(void *arg, const struct kv_item *item, struct key_lease lease, bool is_damaged)
{
    (void)lease;
    struct state_check *check = arg;
    if (is_damaged)
        check->damaged_values++;
    if (is_damaged && check->damaged_values <= DAMAGE_SHOWN_MAX)
        report_row(check, "value of key", item->key, "does not match its checksum");
    return check->damaged_values < check->damaged_changes;
}

/* Reports the damaged rows of the history.  A row with a key's current value is reported by key.
 * Rows with old values are only counted.
 *
 * The key inside a damaged row cannot be trusted.  So walk the separate table of keys, and read the
 * current value that each key points to.  The damaged rows not found this way must be old
 * values. */
static void report_damaged_changes(struct state_check *check, struct readonly *state)
{
    struct walk walk = { .readonly = state, .arg = check };
    if (walk_keys(&walk, slice_of(NULL, 0), on_key) == OK &&
        check->damaged_values < check->damaged_changes)
        problem(check->report, "state", check->advice,
                "the history is damaged in %" PRIu64 " of its changes",
                check->damaged_changes - check->damaged_values);
}

/* The caller frees the result. */
static char *repair_advice(const char *path)
{
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    if (data_directory_check_due(path) != CHECK_REQUESTED) {
        text_shell_path(out, "run `touch ", path);
        fputs("/" CHECK_FILE "`, and ", out);
    }
    fputs("restart the node: it repairs itself from another member", out);
    return text_stream_close(&stream);
}

void doctor_check_state(struct directory_check *directory)
{
    struct state_check check = { .report = directory->report };
    struct verifier *verifier = &check.verifier;
    if (directory->state == NULL)
        return;
    check.advice = directory->is_repairable ? repair_advice(directory->path) : memory_strdup("");
    directory_check_catch_faults(directory, READONLY_STATE);
    if (readonly_begin(directory->state) == OK)
        readonly_number(directory->state, "keys", &check.expected_keys);
    readonly_end(directory->state);
    verifier_init(verifier, &statemachine_checks);
    verifier->on_row = on_row;
    verifier->arg = &check;
    enum err err = readonly_verify(directory->state, verifier);
    if (check.damaged_changes > 0)
        report_damaged_changes(&check, directory->state);
    if (err != OK)
        problem(check.report, "state",
                directory->is_repairable ? check.advice : directory_check_advice(directory), "%s",
                verifier->fault.text);
    else
        passed(check.report, "state",
               "%s at entry %" PRIu64 ", all checksums match; %s %016" PRIx64,
               COUNTED(verifier->keys, "key"), verifier->info.index,
               verifier->has_digest ? "the digest matches:" : "no digest is recorded; it would be",
               verifier->digest);
    free(check.advice);
}
