/* doctor_report.c - prints findings as text or JSON lines, and counts them for the summary and the
 * exit status. */
#include <tools/doctor/doctor_report.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/progress_report.h>
#include <base/slice.h>

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { FINDING_TEXT_MAX = 2048 };

static const char *const names[SEVERITIES] = { "ok", "note", "warning", "problem" };

/* A finding quotes what nodes have said, which must not control the terminal or forge a line. */
static void print_text(FILE *out, const char *text, const char *after)
{
    for (size_t left = strlen(text), n; left > 0; text += n, left -= n) {
        n = text_printable((const unsigned char *)text, left);
        if (n > 0) {
            fwrite(text, 1, n, out);
        } else {
            fputc('?', out);
            n = 1;
        }
    }
    fputs(after, out);
}

static void write_finding(struct json *json, enum severity severity, const char *about,
                          const char *what, const char *advice)
{
    json_open(json, NULL, '{');
    json_text(json, "severity", names[severity]);
    json_text(json, "about", about);
    /* Use json_bytes, which accepts invalid UTF-8, because `what` may quote a damaged file. */
    json_bytes(json, "finding", slice_text(what));
    if (advice[0] != '\0')
        json_text(json, "todo", advice);
    json_close(json, '}');
}

void report_finding(struct report *report, enum severity severity, const char *about,
                    const char *advice, const char *format, ...)
{
    char what[FINDING_TEXT_MAX];
    struct json json;
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof what, format, args);
    va_end(args);
    report->n[severity]++;
    if (report->bundle != NULL)
        write_finding(report->bundle, severity, about, what, advice);
    progress_line_clear();
    if (!report->json) {
        fprintf(report->out, "%-8s ", names[severity]);
        print_text(report->out, about, ": ");
        print_text(report->out, what, advice[0] != '\0' ? "; " : "");
        print_text(report->out, advice, "\n");
        return;
    }
    json_init(&json);
    write_finding(&json, severity, about, what, advice);
    json_print_line(&json, report->out);
    json_fini(&json);
}

int report_end(struct report *report)
{
    unsigned problems = report->n[FINDING_PROBLEM], warnings = report->n[FINDING_WARNING];
    progress_line_clear();
    if (!report->json && problems == 0 && warnings == 0)
        fputs("nothing is wrong\n", report->out);
    else if (!report->json)
        fprintf(report->out, "%s, %s\n", COUNTED(problems, "problem"),
                COUNTED(warnings, "warning"));
    return problems > 0 ? COMMAND_FAILED : COMMAND_OK;
}
