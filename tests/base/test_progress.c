/* test_progress.c - the estimate of the remaining time, and its text. */
#include "tests/support/test.h"

#include <base/progress_report.h>

static const struct {
    struct task_progress progress;
    const char *text;
} cases[] = {
    { { PROGRESS_BYTES, 0, 0, 0, 500 }, "x: preparing" },
    { { "key", 7, 0, 7, 500 }, "x: 7 keys" },
    { { PROGRESS_BYTES, 0, 400, 0, 500 }, "x: 0 B of 400 B (0 %)" },
    { { PROGRESS_BYTES, 100, 400, 100, 21000 }, "x: 100 B of 400 B (25 %), 1m03s left" },
    { { PROGRESS_BYTES, 300, 400, 10, 1000 }, "x: 300 B of 400 B (75 %), 10s left" }, /* resumed */
    { { PROGRESS_BYTES, 400, 400, 400, 1000 }, "x: 400 B of 400 B (100 %)" },
    { { "entry", 1, 2, 0, 0 }, "x: 1 entry of 2 entries (50 %)" },
    { { "address", 0, 1, 0, 0 }, "x: 0 addresses of 1 address (0 %)" },
    { { "key", 9, 8, 9, 1000 }, "x: 9 keys of 8 keys (100 %)" },
    { { "key", 1, 1000000000000, 1, 1000000000 }, "x: 1 key of 1000000000000 keys (0 %)" },
};

LOOP_TEST(the_remaining_time_follows_the_measured_rate, 0, sizeof cases / sizeof cases[0])
{
    char text[PROGRESS_TEXT_MAX];
    progress_text("x", &cases[_i].progress, text);
    ck_assert_str_eq(text, cases[_i].text);
}
