/* overload.h - records that a limit of this process has turned a client away, for the log, /status,
 * the metrics and doctor.  Thread-safe. */
#ifndef HOLDFAST_OVERLOAD_H
#define HOLDFAST_OVERLOAD_H

#include <stdbool.h>
#include <stdint.h>

enum overload {
    OVERLOAD_CONNECTIONS,
    OVERLOAD_BUFFERS,
    OVERLOAD_MEMORY,
    OVERLOAD_READS,
    OVERLOAD_WATCHES,
    OVERLOAD_WRITES,
    OVERLOAD_LOGINS,
    OVERLOAD_QUEUES,
    OVERLOAD_IDEMPOTENCY,
    OVERLOAD_RATE,
    OVERLOADS
};

/* Counts a refused request, or a connection or stream that was ended.  Logs each limit at most once
 * a minute. */
void overload_record(enum overload limit);

struct overload_report {
    const char *name, *what, *advice;
    uint64_t count;
    bool is_recent; /* the last one was within ten minutes */
};
struct overload_report overload_report(enum overload limit);

#endif
