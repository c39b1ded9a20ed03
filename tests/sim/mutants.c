/* mutants.c - proves the simulator: each planted bug is switched on and has to be found. */
#include "tests/sim/mutants.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

struct found {
    bool found;
    uint64_t seeds;
    char why[160];
};

/* How many variations of a pinned seed are tried before other seeds. */
enum { VARIATIONS_MAX = 300 };

static bool try_seed(const struct planted *p, uint64_t seed, struct found *found)
{
    static struct sim_result result;
    static uint64_t coverage[SIM_COUNTERS_MAX];

    found->seeds++;
    sim_run(p->tier, seed, NULL, coverage, &result);
    if (!result.failed)
        return false;
    found->found = true;
    snprintf(found->why, sizeof found->why, "seed %" PRIu64 ": %.130s", seed, result.why);
    found->why[strcspn(found->why, "\n")] = '\0';
    return true;
}

/* A rare bug is pinned to a seed that once found it.  Almost any change to the node changes the
 * events of that seed, but not its options, and those options suit the bug.  So the variations of
 * the pinned seed find the bug much sooner than unrelated seeds do. */
static void find_mutant(const struct planted *p, struct found *found)
{
    bool has_variations = p->first_seed != 1 && p->tier != SIM_CROSSING;
    uint64_t n_variations = has_variations ? MIN(VARIATIONS_MAX, p->budget / 2) : 0;

    mutant_on = p->name;
    for (uint64_t n = 0; n <= n_variations; n++) {
        if (try_seed(p, p->first_seed + n * SIM_VARIATION_STEP, found))
            return;
    }
    for (uint64_t n = 1; n < p->budget; n++) {
        if (try_seed(p, p->first_seed % SIM_VARIATION_STEP + n, found))
            return;
    }
}

static bool all;

static bool is_wanted(const struct planted *p, char **names, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (strcmp(names[i], p->name) == 0)
            return true;
    return n == 0 && (all || !p->slow);
}

/* A process for each: what a failed run leaves behind ends with it. */
static void find_all_mutants(uint32_t jobs, char **names, uint32_t n, struct found *found)
{
    uint32_t running = 0;
    for (uint32_t i = 0; i < n_planted; i++) {
        if (!is_wanted(&planted[i], names, n))
            continue;
        if (running == jobs && wait(NULL) > 0)
            running--;
        pid_t child = fork();
        if (child == 0) {
            find_mutant(&planted[i], &found[i]);
            _exit(0);
        }
        running += child > 0;
    }
    while (running > 0 && wait(NULL) > 0)
        running--;
}

int mutants_table(uint32_t jobs, bool slow_too, char **names, uint32_t n)
{
    all = slow_too;
    struct found *found = mmap(NULL, n_planted * sizeof *found, PROT_READ | PROT_WRITE,
                               MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (found == MAP_FAILED)
        return 1;
    fflush(stdout);
    find_all_mutants(jobs, names, n, found);
    uint32_t missed = 0, tried = 0;
    for (uint32_t i = 0; i < n_planted; i++) {
        const struct planted *p = &planted[i];
        if (!is_wanted(p, names, n))
            continue;
        tried++;
        missed += !found[i].found;
        printf("%-34s tier %d  %s %6" PRIu64 " seeds  %s\n%36s%s\n", p->name, (int)p->tier,
               found[i].found ? "found after" : "NOT FOUND in", found[i].seeds, p->what, "",
               found[i].why);
    }
    printf("mutants=%u found=%u missed=%u %s\n", tried, tried - missed, missed,
           missed == 0 && tried > 0 ? "ok" : "FAILED");
    munmap(found, n_planted * sizeof *found);
    return missed == 0 && tried > 0 ? 0 : 1;
}
