/* mutants.c - proves the simulator: each planted bug is switched on and has to be found.
 *
 * A bug is found if a seed fails with the bug, and passes without it.  That second run is the
 * *control*. */
#include "tests/sim/mutants.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

/* A child process writes this.  If the child dies, the stage stays SEARCHING or SEED_FAILED. */
struct search {
    enum stage { UNWANTED, SEARCHING, NOT_FOUND, SEED_FAILED, CONTROL_FAILED, FOUND } stage;
    uint64_t n_seeds, last_seed;
    char why[130];
};

static const char *const verdicts[] = {
    [SEARCHING] = "SEARCH DIED after",
    [NOT_FOUND] = "NOT FOUND in",
    [SEED_FAILED] = "CONTROL DIED after",
    [CONTROL_FAILED] = "FAILS WITHOUT THE BUG after",
    [FOUND] = "found after",
};

/* How many variations of a pinned seed are tried before other seeds.  A run of tier 1 takes
 * a tenth of the time. */
enum { NODE_VARIATIONS_MAX = 300, CORE_VARIATIONS_MAX = 3000 };

static bool last_seed_fails(const struct planted *p, struct search *search)
{
    static struct sim_result result;
    static uint64_t coverage[SIM_COUNTERS_MAX];

    sim_run(p->tier, search->last_seed, NULL, coverage, &result);
    if (result.failed)
        snprintf(search->why, sizeof search->why, "%.*s", (int)strcspn(result.why, "\n"),
                 result.why);
    return result.failed;
}

static bool try_seed(const struct planted *p, uint64_t seed, struct search *search)
{
    search->n_seeds++;
    search->last_seed = seed;
    return last_seed_fails(p, search);
}

/* A rare bug is pinned to a seed that once found it.  Almost any change to the node changes the
 * events of that seed, but not its options, and those options suit the bug.  So the variations of
 * the pinned seed find the bug much sooner than unrelated seeds do. */
static enum stage find_failing_seed(const struct planted *p, struct search *search)
{
    bool has_variations = p->first_seed != 1 && p->tier != SIM_CROSSING;
    uint64_t variations_max = p->tier == SIM_CORE ? CORE_VARIATIONS_MAX : NODE_VARIATIONS_MAX;
    uint64_t n_variations = has_variations ? MIN(variations_max, p->budget / 2) : 0;

    mutant_on = p->name;
    for (uint64_t n = 0; n <= n_variations; n++) {
        if (try_seed(p, p->first_seed + n * SIM_VARIATION_STEP, search))
            return SEED_FAILED;
    }
    for (uint64_t n = 1; n < p->budget; n++) {
        if (try_seed(p, p->first_seed % SIM_VARIATION_STEP + n, search))
            return SEED_FAILED;
    }
    return NOT_FOUND;
}

static enum stage run_control(const struct planted *p, struct search *search)
{
    mutant_on = NULL;
    return last_seed_fails(p, search) ? CONTROL_FAILED : FOUND;
}

static bool is_wanted(const struct planted *p, char **names, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (strcmp(names[i], p->name) == 0)
            return true;
    return n == 0;
}

/* Calls `step` for each search that is at `stage`.  Each call gets a process of its own, because a
 * failed run does not clean up. */
static void advance(struct search *searches, uint32_t jobs, enum stage stage,
                    enum stage (*step)(const struct planted *, struct search *))
{
    uint32_t running = 0;
    for (uint32_t i = 0; i < n_planted; i++) {
        if (searches[i].stage != stage)
            continue;
        if (running == jobs && wait(NULL) > 0)
            running--;
        pid_t child = fork();
        if (child == 0) {
            searches[i].stage = step(&planted[i], &searches[i]);
            _exit(0);
        }
        running += child > 0;
    }
    while (running > 0 && wait(NULL) > 0)
        running--;
}

int mutants_table(uint32_t jobs, char **names, uint32_t n)
{
    struct search *searches = mmap(NULL, n_planted * sizeof *searches, PROT_READ | PROT_WRITE,
                                   MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (searches == MAP_FAILED)
        return 1;
    for (uint32_t i = 0; i < n_planted; i++)
        searches[i].stage = is_wanted(&planted[i], names, n) ? SEARCHING : UNWANTED;
    advance(searches, jobs, SEARCHING, find_failing_seed);
    advance(searches, jobs, SEED_FAILED, run_control);
    uint32_t missed = 0, tried = 0;
    for (uint32_t i = 0; i < n_planted; i++) {
        const struct planted *p = &planted[i];
        const struct search *search = &searches[i];
        if (search->stage == UNWANTED)
            continue;
        tried++;
        missed += search->stage != FOUND;
        printf("%-34s tier %d  %s %6" PRIu64 " seeds  %s\n", p->name, (int)p->tier,
               verdicts[search->stage], search->n_seeds, p->what);
        if (search->stage != NOT_FOUND)
            printf("%36sseed %" PRIu64 ": %s\n", "", search->last_seed, search->why);
    }
    printf("mutants=%u found=%u missed=%u %s\n", tried, tried - missed, missed,
           missed == 0 && tried > 0 ? "ok" : "FAILED");
    munmap(searches, n_planted * sizeof *searches);
    return missed == 0 && tried > 0 ? 0 : 1;
}
