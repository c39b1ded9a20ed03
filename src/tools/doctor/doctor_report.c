/* doctor_report.c - prints findings as text or JSON lines, counts them for the summary and the exit
 * status, and shows the progress of long scans. */
#include "doctor.h"

#include <holdfast/clock.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

enum { PROGRESS_EVERY_US = 200 * 1000, FINDING_TEXT_MAX = 2048 };

static const char *const names[SEVERITIES] = { "ok", "warning", "problem" };

static void clear_progress(struct report *report)
{
    if (report->shown_us != 0)
        fputs("\r\033[K", stderr);
    report->shown_us = 0;
}

static void write_finding(struct json *json, enum severity severity, const char *about,
                          const char *what, const char *todo)
{
    json_open(json, NULL, '{');
    json_text(json, "severity", names[severity]);
    json_text(json, "about", about);
    json_bytes(json, "finding", slice_text(what)); /* may quote a damaged file */
    if (todo[0] != '\0')
        json_text(json, "todo", todo);
    json_close(json, '}');
}

void report_finding(struct report *report, enum severity severity, const char *about,
                    const char *todo, const char *format, ...)
{
    char what[FINDING_TEXT_MAX];
    struct json json;
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof what, format, args);
    va_end(args);
    report->n[severity]++;
    if (report->bundle != NULL)
        write_finding(report->bundle, severity, about, what, todo);
    clear_progress(report);
    if (!report->json) {
        fprintf(report->out, "%-8s %s: %s%s%s\n", names[severity], about, what,
                todo[0] != '\0' ? "; " : "", todo);
        return;
    }
    json_init(&json);
    write_finding(&json, severity, about, what, todo);
    json_print_line(&json, report->out);
    json_fini(&json);
}

const char *doctor_advice(struct directory_check *check)
{
    const char *advice = check->advised ? "" : check->advice;
    check->advised = true;
    return advice;
}

void doctor_guard(const struct directory_check *check, enum readonly_env which)
{
    struct report buffered = { .json = check->report->json };
    const char *name = which == READONLY_LOG ? "log" : "state";
    char *line = NULL;
    size_t size;
    buffered.out = open_memstream(&line, &size);
    if (buffered.out == NULL)
        abort();
    problem(&buffered, name, check->advice,
            "a page of %.200s/%s cannot be read: the file is damaged or truncated", check->path,
            name);
    fclose(buffered.out);
    offline_guard(line);
    free(line);
}

void report_progress(struct report *report, const char *what, uint64_t done, uint64_t all)
{
    uint64_t now_us = report->progress ? clock_monotonic_us() : 0;
    if (!report->progress || now_us - report->shown_us < PROGRESS_EVERY_US)
        return;
    fprintf(stderr, "\r%s: %" PRIu64 " of %" PRIu64 " (%" PRIu64 " %%)\033[K", what, done, all,
            all > 0 && done < all ? done * 100 / all : 100);
    report->shown_us = now_us;
}

int report_end(struct report *report)
{
    unsigned problems = report->n[FINDING_PROBLEM], warnings = report->n[FINDING_WARNING];
    clear_progress(report);
    if (!report->json && problems == 0 && warnings == 0)
        fputs("nothing is wrong\n", report->out);
    else if (!report->json)
        fprintf(report->out, "%u problem%s, %u warning%s\n", problems, problems == 1 ? "" : "s",
                warnings, warnings == 1 ? "" : "s");
    return problems > 0 ? COMMAND_NOT_FOUND : COMMAND_OK;
}
