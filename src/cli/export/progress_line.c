/* progress_line.c - shows the progress of an export or import a few times a second. */
#include "progress_line.h"

#include <holdfast/clock.h>

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

enum { EVERY_MS = 200 };

static uint64_t next_ms;
static bool is_shown;

void progress_line_show(const char *verb, uint64_t done, uint64_t all)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (now_ms < next_ms)
        return;
    next_ms = now_ms + EVERY_MS;
    is_shown = isatty(STDERR_FILENO);
    if (is_shown && all > 0)
        fprintf(stderr, "\r%s %" PRIu64 " of %" PRIu64 " keys (%" PRIu64 " %%)\033[K", verb, done,
                all, done * 100 / all);
    else if (is_shown)
        fprintf(stderr, "\r%s %" PRIu64 " keys\033[K", verb, done);
}

void progress_line_clear(void)
{
    if (is_shown)
        fputs("\r\033[K", stderr);
    is_shown = false;
    next_ms = 0;
}
