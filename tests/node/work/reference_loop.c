/* reference_loop.c - searches a sorted table, and copies each row that it finds. */
#include "reference_loop.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    ROWS = 16 * 1024,
    ROW_SIZE = 64,
    KEY_SIZE = 16, /* the first bytes of a row */
    SEARCHES = 200,
    UNITS_PER_SEARCH = 8, /* half of WORK_LOOKUP: the store also checks and decodes the row */
};

static char table[ROWS][ROW_SIZE];
static void *volatile last_copy; /* keeps the compiler from dropping the copies */

uint64_t thread_time_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static int compare_keys(const void *a, const void *b)
{
    return strncmp(a, b, KEY_SIZE);
}

static uint64_t time_searches(void)
{
    enum { STRIDE = 7919 }; /* a prime, so that the searches are spread over the whole table */
    uint64_t begun_ns = thread_time_ns();
    for (size_t i = 0; i < SEARCHES; i++) {
        const char *row = bsearch(table[i * STRIDE % ROWS], table, ROWS, ROW_SIZE, compare_keys);
        last_copy = strdup(row);
        free(last_copy);
    }
    return thread_time_ns() - begun_ns;
}

double reference_unit_ns(void)
{
    if (table[0][0] == '\0')
        for (unsigned i = 0; i < ROWS; i++)
            snprintf(table[i], ROW_SIZE, "%0*u and its value", KEY_SIZE, i);
    time_searches(); /* loads the processor's caches */
    return (double)time_searches() / (SEARCHES * UNITS_PER_SEARCH);
}

const char *reference_unfit_reason(void)
{
#if defined(INSTRUMENTED) || !defined(__OPTIMIZE__)
    return "sanitizers, coverage and a build without optimization slow down the project's own "
           "code, but not LMDB or the C library, so times say nothing about a real node";
#else
    return NULL;
#endif
}
