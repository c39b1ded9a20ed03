/* golden_run.h - applies commands to a state machine of one cluster version, and sums up all that
 * every node must compute alike. */
#ifndef HOLDFAST_TESTS_GOLDEN_RUN_H
#define HOLDFAST_TESTS_GOLDEN_RUN_H

#include "tests/statemachine/statemachine_fixture.h"

enum { SUMMARY_MAX = 1024 };

struct run {
    struct machine m;
    uint16_t version;
    bool is_restless; /* it works in small slices, and flushes, sweeps and restarts all the time */
    uint64_t random;  /* for the commands */
    uint64_t time_ms; /* of the next entry, like the next two */
    raft_term term;
    enum write_cost cost;
    struct command_result result; /* of the last entry */

    uint64_t commands, results, charges, reads, digests; /* checksums over all entries */
    uint64_t refused;                                    /* commands that the version lacks */
    uint64_t outcomes[256];                              /* by enum err */
};
extern struct run run;
extern bool applied_types[COMMAND_TYPES]; /* in any run */

void run_begin(uint16_t version, bool is_restless);
bool run_accepts(struct slice command); /* a cluster of this version would log it */
/* Takes the command, which is NULL if its encoder has refused it.  ERR_FOREIGN: it was refused. */
enum err run_command(struct blob *command);
void run_configure(uint32_t members);
/* The summary of a restless run lacks the last line. */
void run_end(char summary[SUMMARY_MAX]);

/* ---- the scenes (scenes.c) */

struct scene {
    const char *name;
    void (*play)(void);
    uint16_t since; /* the first cluster version that plays it */
    bool is_large;  /* too large for a restless run */
};
extern const struct scene scenes[];
extern const int n_scenes;

#endif
