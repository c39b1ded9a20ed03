/* directory_check.c - helpers for doctor's checks of a data directory. */
#include <tools/doctor/directory/directory_check.h>

#include <base/text_stream.h>
#include <tools/offline.h>

#include <stdlib.h>

const char *directory_check_advice(struct directory_check *check)
{
    const char *advice = check->advised ? "" : check->advice;
    check->advised = true;
    return advice;
}

void directory_check_catch_faults(const struct directory_check *check, enum readonly_env which)
{
    struct report buffered = { .json = check->report->json };
    const char *name = which == READONLY_LOG ? "log" : "state";
    struct text_stream line;
    buffered.out = text_stream_open(&line);
    problem(&buffered, name, check->advice,
            "a page of %.200s/%s cannot be read: the file is damaged or truncated", check->path,
            name);
    offline_catch_faults(text_stream_close(&line));
    free(line.text);
}
