/* doctor_state.c - runs the state verifier on a data directory, and turns its results into
 * findings. */
#include "doctor.h"

#include <holdfast/node.h>

#include <inttypes.h>
#include <stdlib.h>

enum { DAMAGE_SHOWN_MAX = 10, KEY_SHOWN_MAX = 128 };

static const char advice[] = "create the file CHECK in this directory and restart the node: it "
                             "repairs itself from another member; a single node needs a backup";

struct state_check {
    struct report *report;
    struct verifier verifier;
    uint64_t expected_keys;
};

static void on_row(void *arg, enum state_table table, struct slice key, const char *damage)
{
    static const char *const row_names[STATE_TABLES] = {
        [TABLE_META] = "metadata row",
        [TABLE_KV] = "value of key",
        [TABLE_MEMBERS] = "announcement of member",
        [TABLE_AUTH] = "role, token, lease or idempotency key",
        [TABLE_HISTORY] = "list of changes",
    };
    struct state_check *check = arg;
    char *quoted = NULL;
    size_t size;
    if (table == TABLE_KV)
        report_progress(check->report, "state", check->verifier.keys, check->expected_keys);
    if (damage == NULL || check->verifier.damaged_rows > DAMAGE_SHOWN_MAX)
        return;
    FILE *text = open_memstream(&quoted, &size);
    text_quote(text, key, KEY_SHOWN_MAX);
    fclose(text);
    problem(check->report, "state", advice, "the %s %s %s", row_names[table], quoted, damage);
    free(quoted);
}

void doctor_check_state(struct directory_check *directory)
{
    struct state_check check = { .report = directory->report };
    struct verifier *verifier = &check.verifier;
    if (directory->state == NULL)
        return;
    doctor_guard(directory, READONLY_STATE);
    if (readonly_begin(directory->state) == OK)
        readonly_number(directory->state, "keys", &check.expected_keys);
    readonly_end(directory->state);
    verifier_init(verifier, &node_state_checks);
    verifier->on_row = on_row;
    verifier->arg = &check;
    if (readonly_verify(directory->state, verifier) != OK)
        problem(check.report, "state", advice, "%s", verifier->fault);
    else
        passed(check.report, "state",
               "%" PRIu64 " keys at entry %" PRIu64 ", all match their checksums; %s %016" PRIx64,
               verifier->keys, verifier->info.index,
               verifier->has_digest ? "the digest matches:" : "no digest is recorded; it would be",
               verifier->digest);
}
