/* test_log_recurring.c - a trouble that shows only as repeated warnings gets a line when they stop.
 */
#include "tests/support/test.h"

#include <base/log.h>
#include <base/os/clock.h>
#include <base/overload.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* What log_ended_recurrences writes at that time. */
static const char *logged_at(uint64_t now_ms)
{
    static char text[4096];
    FILE *file = tmpfile();
    int before = dup(STDERR_FILENO);
    ck_assert(file != NULL && dup2(fileno(file), STDERR_FILENO) >= 0);
    log_ended_recurrences(now_ms);
    dup2(before, STDERR_FILENO);
    close(before);
    rewind(file);
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    return text;
}

TEST(the_end_is_logged_once_for_each_series_of_warnings)
{
    for (int series = 0; series < 2; series++) {
        log_recurring(LOG_LEVEL_WARN, "refused a peer", "peer=%s", "a");
        uint64_t before_last_ms = clock_monotonic_ms();
        log_recurring(LOG_LEVEL_WARN, "refused a peer", "peer=%s", "b");
        uint64_t quiet_ms = clock_monotonic_ms() + LOG_RECURRENCE_QUIET_MS;
        ck_assert_str_eq(logged_at(before_last_ms + LOG_RECURRENCE_QUIET_MS - 1), "");
        const char *line = logged_at(quiet_ms);
        ck_assert_ptr_nonnull(
            strstr(line, "a trouble has not recurred trouble=\"refused a peer\""));
        ck_assert_str_eq(strchr(line, '\n'), "\n");
        ck_assert_str_eq(logged_at(quiet_ms), "");
    }
}

TEST(each_trouble_has_its_own_line)
{
    overload_record(OVERLOAD_RATE);
    log_recurring(LOG_LEVEL_ERROR, "lines were lost", "lines=%d", 1);
    const char *lines = logged_at(clock_monotonic_ms() + LOG_RECURRENCE_QUIET_MS);
    ck_assert_ptr_nonnull(strstr(lines, "trouble=\"a limit is turning clients away\""));
    ck_assert_ptr_nonnull(strstr(lines, "trouble=\"lines were lost\""));
}
