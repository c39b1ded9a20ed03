/* passed_time.c - counts the keys whose own time to live has run out in an old state. */
#include <tools/recovery/passed_time.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/statemachine_leases.h>
#include <storage/readonly.h>
#include <tools/readonly_walk.h>
#include <wire/command/command_result.h>

#include <inttypes.h>
#include <stdio.h>

const char *passed_time_text(uint64_t ms, char out[PASSED_TEXT_MAX])
{
    uint64_t seconds = ms / 1000, minutes = seconds / 60, hours = minutes / 60;
    if (hours >= 24)
        snprintf(out, PASSED_TEXT_MAX, "%" PRIu64 "d%" PRIu64 "h", hours / 24, hours % 24);
    else if (hours > 0)
        snprintf(out, PASSED_TEXT_MAX, "%" PRIu64 "h%" PRIu64 "m", hours, minutes % 60);
    else
        snprintf(out, PASSED_TEXT_MAX, "%" PRIu64 "m%" PRIu64 "s", minutes, seconds % 60);
    return out;
}

static uint64_t ms_since(uint64_t time_ms)
{
    return time_ms != 0 ? saturating_sub(clock_wall_ms(), time_ms) : 0;
}

static enum err count_key(void *arg, struct slice key)
{
    (void)key;
    *(uint64_t *)arg += 1;
    return OK;
}

enum err passed_time_measure(struct statemachine *sm, struct passed_time *out)
{
    struct due_cursor cursor = { 0 };
    enum err err = OK;
    uint64_t last_entry_ms = statemachine_applied_time_ms(sm);
    *out = (struct passed_time){ .is_known = last_entry_ms != 0, .ms = ms_since(last_entry_ms) };
    uint64_t clock_ms = statemachine_lease_clock(sm) + out->ms;
    while (err == OK && !cursor.has_ended)
        err = statemachine_visit_overdue(sm, clock_ms, &cursor, count_key, &out->ended_keys,
                                         &(uint64_t){ WORK_SLICE });
    return err;
}

void passed_time_print(struct passed_time passed)
{
    if (!passed.is_known) {
        puts("the time of the data's last entry is unknown, so the time since then does not count "
             "against any key's time to live");
        return;
    }
    printf("time passed since the data's last entry: %s; that ends %s with a time to live\n",
           PASSED_TEXT(passed.ms), COUNTED(passed.ended_keys, "key"));
}

/* ---- after a recovery, the log's entries are applied in memory, as the node will apply them */

struct recovered {
    struct readonly *log;
    struct statemachine *sm;
    enum err err;
    struct passed_time passed;
};

static bool apply_entry(void *arg, const struct readonly_entry *entry, raft_index expected,
                        raft_term term)
{
    struct recovered *r = arg;
    struct command_result result;
    (void)expected, (void)term;
    r->err = entry->index == statemachine_applied(r->sm) + 1 ? entry->err : ERR_CORRUPT;
    for (bool done = false; r->err == OK && !done;)
        r->err = statemachine_apply_part(r->sm, &entry->record, &(uint64_t){ WORK_SLICE }, &result,
                                         &done);
    return r->err == OK;
}

static enum err measure_recovered(void *arg, struct statemachine *sm, bool *done)
{
    struct recovered *r = arg;
    r->sm = sm;
    *done = true;
    enum err err = walk_log(&(struct walk){ .readonly = r->log, .arg = r },
                            statemachine_applied(sm) + 1, apply_entry);
    if (err != OK || r->err != OK)
        return err != OK ? err : r->err;
    return passed_time_measure(sm, &r->passed);
}

void passed_time_print_recovered(const char *path, uint64_t last_entry_ms)
{
    struct recovered r = { 0 };
    struct walk state = { 0 };
    struct error_text why;
    bool is_counted = readonly_open(path, READONLY_STATE, &state.readonly, &why) == OK &&
                      readonly_open(path, READONLY_LOG, &r.log, &why) == OK &&
                      walk_statemachine(&state, measure_recovered, &r) == OK;
    readonly_close(r.log);
    readonly_close(state.readonly);
    r.passed.is_known = last_entry_ms != 0;
    r.passed.ms = ms_since(last_entry_ms);
    if (is_counted || !r.passed.is_known)
        passed_time_print(r.passed);
    else
        printf("time passed since the data's last entry: %s; that counts against each key's own "
               "time to live\n",
               PASSED_TEXT(r.passed.ms));
}
