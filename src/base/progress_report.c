/* progress_report.c - formats a task's progress for /status, the log and the terminal. */
#include <base/progress_report.h>

#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/os/terminal.h>
#include <base/slice.h>

#include <inttypes.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

uint64_t progress_remaining_ms(const struct task_progress *progress)
{
    if (progress->timed == 0 || progress->elapsed_ms == 0 || progress->done > progress->total)
        return UINT64_MAX;
    double ms = (double)(progress->total - progress->done) * (double)progress->elapsed_ms /
                (double)progress->timed;
    return ms < (double)UINT32_MAX ? (uint64_t)ms : UINT64_MAX;
}

static void amount_text(uint64_t amount, const char *unit, char out[TEXT_COUNTED_MAX])
{
    if (unit == PROGRESS_BYTES)
        text_size(amount, out);
    else
        text_counted(amount, unit, out);
}

void progress_text(const char *what, const struct task_progress *progress,
                   char out[PROGRESS_TEXT_MAX])
{
    char done[TEXT_COUNTED_MAX] = "preparing", total[TEXT_COUNTED_MAX];
    char left[TEXT_DURATION_MAX] = "";
    uint64_t ms = progress_remaining_ms(progress);
    unsigned seconds = ms != UINT64_MAX ? (unsigned)howmany(ms, 1000) : 0;
    if (seconds >= 60)
        snprintf(left, sizeof left, ", %um%02us left", seconds / 60, seconds % 60);
    else if (seconds > 0)
        snprintf(left, sizeof left, ", %us left", seconds);
    if (progress->done > 0 || progress->total > 0)
        amount_text(progress->done, progress->unit, done);
    amount_text(progress->total, progress->unit, total);
    if (progress->total == 0)
        snprintf(out, PROGRESS_TEXT_MAX, "%s: %s", what, done);
    else
        snprintf(out, PROGRESS_TEXT_MAX, "%s: %s of %s (%" PRIu64 " %%)%s", what, done, total,
                 MIN(progress->done * 100 / progress->total, 100), left);
}

/* ---- the terminal */

static struct line {
    uint64_t began_ms, first_done, next_ms;
    bool is_shown;
} line;

void progress_line_print(const char *text)
{
    struct winsize size;
    line.is_shown = ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0;
    /* Cut the text to the width of the terminal, because "\r" cannot overwrite a line that has
     * wrapped. */
    if (!line.is_shown)
        return;
    char escaped[PROGRESS_TEXT_MAX] = "";
    struct slice rest = slice_text(text);
    terminal_escape(&rest, escaped, sizeof escaped - 1);
    fprintf(terminal_raw(stderr), "\r%.*s\033[K",
            size.ws_col > 0 ? size.ws_col - 1 : PROGRESS_TEXT_MAX, escaped);
}

void progress_line_show(const char *what, uint64_t done, uint64_t total, const char *unit)
{
    char text[PROGRESS_TEXT_MAX];
    uint64_t now_ms = clock_monotonic_ms();
    if (now_ms < line.next_ms)
        return;
    if (line.next_ms == 0)
        line = (struct line){ .began_ms = now_ms, .first_done = done };
    line.next_ms = now_ms + PROGRESS_LINE_EVERY_MS;
    struct task_progress progress = { unit, done, total, done - line.first_done,
                                      now_ms - line.began_ms };
    progress_text(what, &progress, text);
    progress_line_print(text);
}

void progress_line_clear(void)
{
    if (line.is_shown)
        fputs("\r\033[K", terminal_raw(stderr));
    line = (struct line){ 0 };
}
