/* mutants.h - the planted bugs (mutants.txt) and how soon each is found. */
#ifndef TESTS_SIM_MUTANTS_H
#define TESTS_SIM_MUTANTS_H

#include "tests/sim/sim.h"

#include <wire/cluster_version.h> /* Planted code uses it in files that do not include it. */

#include <string.h>

extern const char *mutant_on; /* NULL: none */
#define mutant(name) (mutant_on != NULL && strcmp(mutant_on, name) == 0)

struct planted {
    const char *name;
    enum sim_tier tier;
    uint32_t budget; /* seeds */
    uint64_t first_seed;
    const char *what;
};

extern const struct planted planted[]; /* written by plant.py */
extern const uint32_t n_planted;       /* 0: in the simulator of what ships */

/* Runs each of the named mutants (all, if none is named) and prints the table.
 * Exit status: 0 if every one was found within its budget. */
int mutants_table(uint32_t jobs, char **names, uint32_t n);

#endif
