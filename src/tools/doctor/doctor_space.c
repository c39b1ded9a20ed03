/* doctor_space.c - reports a running node's space, and warns before writes are refused. */
#include "doctor.h"

#include <string.h>

enum {
    UNUSED_BYTES_MIN = 64 * 1024 * 1024, /* a defragmentation is worthwhile from here on, */
    UNUSED_PART = 2,                     /* if that is also this part of the files */
};

static void report_figures(struct report *report, const struct observed_node *node,
                           const char *label)
{
    const struct observed_space *space = &node->space;
    const char *low = strstr(node->alarms, "no_space") == NULL ? space->low : "";
    char data[TEXT_SIZE_MAX], history[TEXT_SIZE_MAX], reusable[TEXT_SIZE_MAX], left[TEXT_SIZE_MAX];
    char quota[TEXT_SIZE_MAX] = "none", figures[5 * TEXT_SIZE_MAX + 64];
    text_size(space->data, data);
    text_size(space->history, history);
    text_size(space->reusable, reusable);
    text_size(space->free, left);
    if (space->quota != UINT64_MAX)
        text_size(space->quota, quota);
    snprintf(figures, sizeof figures, "data %s, history %s, reusable %s, free %s, quota %s", data,
             history, reusable, left, quota);
    if (strcmp(low, "quota") == 0)
        warning(report, label, QUOTA_ADVICE, "the data is near the quota: %s", figures);
    else if (low[0] != '\0' && space->cause[0] != '\0')
        warning(report, label, space->advice, "%s: %s", space->cause, figures);
    else if (low[0] != '\0')
        warning(report, label, DISK_ADVICE, "space is running low: %s", figures);
    else
        passed(report, label, "%s", figures);
}

static void check_unused(struct report *report, const struct observed_node *node, const char *label)
{
    char unused[TEXT_SIZE_MAX], all[TEXT_SIZE_MAX];
    if (node->unused_bytes == UINT64_MAX || node->unused_bytes < UNUSED_BYTES_MIN ||
        node->unused_bytes < node->file_bytes / UNUSED_PART)
        return;
    text_size(node->unused_bytes, unused);
    text_size(node->file_bytes, all);
    warning(report, label, "unless the data will grow again: holdfast defrag",
            "%s of the %s in its files are unused", unused, all);
}

void doctor_check_space(struct report *report, const struct observed_node *node, const char *label)
{
    if (node->space.known && !node->witness)
        report_figures(report, node, label);
    if (node->compacted_early)
        warning(report, label, "delete keys, or free space on the fullest member's disk",
                "has compacted the history early within the last ten minutes, because a member is "
                "short of space: watchers that fall behind are cancelled sooner");
    check_unused(report, node, label);
}
