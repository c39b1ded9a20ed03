/* doctor_state.c - the state: the checksum of every value, the number of keys, and the digest. */
#include "doctor.h"

#include <holdfast/statemachine.h>

#include <inttypes.h>
#include <stdlib.h>

enum { RUNNING_US_MAX = 10 * 1000 * 1000, DAMAGE_SHOWN_MAX = 10, KEY_SHOWN_MAX = 128 };

struct state_check {
    struct patient *patient;
    uint64_t keys, sum, damaged, all;
    uint64_t written_keys, revision, digest; /* from the first view */
    bool has_digest;
    unsigned views;
    enum err err; /* of the other tables */
};

static void find_damage(struct state_check *check, const struct look_item *item)
{
    char *key = NULL;
    size_t size;
    if (++check->damaged > DAMAGE_SHOWN_MAX)
        return;
    FILE *text = open_memstream(&key, &size);
    text_quote(text, item->key, KEY_SHOWN_MAX);
    fclose(text);
    problem(check->patient->report, "state", doctor_replace,
            "the %s %s does not match its checksum",
            item->table == TABLE_KV        ? "value of key"
            : item->table == TABLE_AUTH    ? "role, token, lease or idempotency key"
            : item->table == TABLE_HISTORY ? "list of changes"
                                           : "announcement of member",
            key);
    free(key);
}

static bool on_item(void *arg, const struct look_item *item)
{
    struct state_check *check = arg;
    struct kv_item kv;
    if (item->err != OK ||
        (item->table == TABLE_KV && statemachine_decode_item(item->key, item->content, &kv) != OK))
        find_damage(check, item);
    check->sum += item->table == TABLE_HISTORY ? 0 : item->sum;
    if (item->table == TABLE_KV)
        report_progress(check->patient->report, "state", ++check->keys, check->all);
    return true;
}

/* Counts and digest belong to the view that is walked. */
static void on_view(void *arg, struct look *look)
{
    struct state_check *check = arg;
    struct look_stats stats;
    if (check->views++ > 0)
        return;
    check->revision = 1;
    check->has_digest = look_id(look, "digest", &check->digest);
    look_number(look, "keys", &check->written_keys);
    look_number(look, "revision", &check->revision);
    look_number(look, "applied_index", &check->patient->applied);
    check->all = look_stats(look, &stats) == OK ? stats.entries[TABLE_KV] : 0;
    check->err = look_items(look, TABLE_MEMBERS, slice_of(NULL, 0), false, on_item, check);
    if (check->err == OK)
        check->err = look_items(look, TABLE_AUTH, slice_of(NULL, 0), false, on_item, check);
    if (check->err == OK && !check->patient->directory.running)
        check->err = look_items(look, TABLE_HISTORY, slice_of(NULL, 0), false, on_item, check);
}

static void compare(struct state_check *check)
{
    struct report *report = check->patient->report;
    uint64_t found = look_digest(check->sum, check->revision, check->keys);
    if (check->views > 1)
        fine(report, "state",
             "the digest was not compared: that would take too long on a running node");
    else if (check->written_keys != check->keys)
        problem(report, "state", doctor_replace,
                "holds %" PRIu64 " keys, but the recorded count is %" PRIu64, check->keys,
                check->written_keys);
    else if (check->has_digest && found != check->digest && check->damaged == 0)
        problem(report, "state", doctor_replace,
                "the computed digest is %016" PRIx64 ", but %016" PRIx64 " was recorded: data has "
                "changed or is missing",
                found, check->digest);
    else if (check->damaged == 0)
        fine(report, "state",
             "%" PRIu64 " keys at entry %" PRIu64 ", all match their checksums; %s %016" PRIx64,
             check->keys, check->patient->applied,
             check->has_digest ? "the digest matches:" : "no digest is recorded; it would be",
             found);
}

void doctor_check_state(struct patient *patient)
{
    struct state_check check = { .patient = patient };
    uint64_t applied = patient->applied; /* as it was when the log's base was read */
    struct walk walk = { patient->state, patient->directory.running ? RUNNING_US_MAX : UINT64_MAX,
                         &check, on_view, NULL };
    if (patient->state == NULL)
        return;
    doctor_guard(patient, LOOK_STATE);
    enum err err = walk_state(&walk, TABLE_KV, slice_of(NULL, 0), on_item);
    err = err != OK ? err : check.err;
    if (patient->applied < applied)
        patient->applied = applied;
    if (err != OK)
        problem(patient->report, "state", doctor_replace,
                "cannot be read after its first %" PRIu64 " keys: %s", check.keys, err_text(err));
    else
        compare(&check);
    if (err == OK && check.damaged > DAMAGE_SHOWN_MAX)
        problem(patient->report, "state", "", "%" PRIu64 " more are damaged",
                check.damaged - DAMAGE_SHOWN_MAX);
}
