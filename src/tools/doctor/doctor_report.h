/* doctor_report.h - prints the findings of `holdfast doctor`.  A finding is one line with a
 * severity, a subject, a description and advice:
 *
 *   warning  node2: its disk is slow: ...; see what else uses its disk, or replace it */
#ifndef TOOLS_DOCTOR_DOCTOR_REPORT_H
#define TOOLS_DOCTOR_DOCTOR_REPORT_H

#include <base/encoding/json.h>

#include <stdio.h>

/* FINDING_OK reports a check that has passed.  FINDING_NOTE is information that is neither a pass
 * nor a fault.  Only FINDING_PROBLEM changes the exit status. */
enum severity { FINDING_OK, FINDING_NOTE, FINDING_WARNING, FINDING_PROBLEM, SEVERITIES };

struct report {
    FILE *out;
    /* With --bundle, each finding is also added to this open JSON array.  Otherwise it is NULL. */
    struct json *bundle;
    bool json;              /* True to print each finding as a JSON object instead of text. */
    unsigned n[SEVERITIES]; /* Counts the findings of each severity so far. */
};

/* Prints one finding.  `about` is its subject, such as "log" or a node's name.  `advice` says what
 * to do, and is "" if there is nothing to do.  The macros below call it with a fixed severity. */
void report_finding(struct report *report, enum severity severity, const char *about,
                    const char *advice, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
#define problem(report, about, advice, ...)                                                        \
    report_finding(report, FINDING_PROBLEM, about, advice, __VA_ARGS__)
#define warning(report, about, advice, ...)                                                        \
    report_finding(report, FINDING_WARNING, about, advice, __VA_ARGS__)
#define noted(report, about, advice, ...)                                                          \
    report_finding(report, FINDING_NOTE, about, advice, __VA_ARGS__)
#define passed(report, about, ...) report_finding(report, FINDING_OK, about, "", __VA_ARGS__)

/* Prints the number of problems and warnings, unless the output is JSON.  Returns the exit status:
 * 1 if there was a problem, and otherwise 0. */
int report_end(struct report *report);

#endif
