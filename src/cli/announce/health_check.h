/* health_check.h - runs the user's check of a service, and keeps the last line of its output. */
#ifndef CLI_ANNOUNCE_HEALTH_CHECK_H
#define CLI_ANNOUNCE_HEALTH_CHECK_H

#include <cli/subprocess/subprocess.h>

#include <stddef.h>
#include <stdint.h>

enum { HEALTH_LINE_MAX = 200, HEALTH_OVERDUE = -1, HEALTH_UNKNOWN = -2 };

struct health_result {
    int status; /* As in `struct subprocess`, or HEALTH_OVERDUE, or HEALTH_UNKNOWN. */
    /* The beginning of the last line that was not empty, on standard output or standard error. */
    char line[HEALTH_LINE_MAX];
    size_t line_size;
};

/* Begins with only `argv` set. */
struct health_check {
    char **argv;
    struct health_result result;
    struct subprocess command;

    /* The rest is private. */
    bool is_running, is_in_line;
    int output;
};

/* Runs the check, and sets `result`.  Returns by `deadline_ms`, when the check is killed, even if
 * it is stuck in the kernel.  Returns early if a signal sets `command.interruption`. */
void health_check_run(struct health_check *check, uint64_t deadline_ms);

#endif
