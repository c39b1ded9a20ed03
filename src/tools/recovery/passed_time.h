/* passed_time.h - tells the operator which keys a restore or a recovery does not bring back.
 *
 * A key's own time to live goes on while its data is in a backup or on a stopped node.  The new
 * cluster deletes the keys that are due, by its own clock.  These functions only count them, by
 * this machine's clock. */
#ifndef TOOLS_RECOVERY_PASSED_TIME_H
#define TOOLS_RECOVERY_PASSED_TIME_H

#include <base/err.h>
#include <statemachine/statemachine.h>

struct passed_time {
    bool is_known;       /* If false, no time counts. */
    uint64_t ms;         /* From the state's last entry until now. */
    uint64_t ended_keys; /* The keys whose own time to live has run out by now. */
};

/* Formats a duration in its two largest units, such as "3d4h" or "0m12s". */
enum { PASSED_TEXT_MAX = 32 };
const char *passed_time_text(uint64_t ms, char out[PASSED_TEXT_MAX]);
#define PASSED_TEXT(ms) passed_time_text(ms, (char[PASSED_TEXT_MAX]){ 0 })

/* Fails only with an error of the store. */
MUST_CHECK enum err passed_time_measure(struct statemachine *sm, struct passed_time *out);
void passed_time_print(struct passed_time passed);
/* Measures and prints for the data directory `path`, which has just been recovered.  The time of
 * the old cluster's last entry is `last_entry_ms`, or 0 if it is unknown. */
void passed_time_print_recovered(const char *path, uint64_t last_entry_ms);

#endif
