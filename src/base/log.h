/* log.h - writes the log for operators to standard error.  It has nothing to do with the Raft log.
 *
 * Each event is one line: a fixed lower-case sentence, followed by key=value pairs.  For example:
 *
 *   log_info("became leader", "term=%llu votes=%u/%u", ...);
 *
 * In the JSON format, each pair becomes a member of an object.  So the keys must be written
 * literally in the format string, and a given key must always have a number or always have a string
 * as its value.  Never log stored values or secrets.  Any thread may log, and lines from different
 * threads are never interleaved. */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include <stdint.h>

enum log_level {
    LOG_LEVEL_ERROR, /* Use this level only if an operator must act. */
    LOG_LEVEL_WARN,
    /* Use this level for changes of roles and members, and for start and stop.  An idle node should
     * log fewer than 100 lines a day. */
    LOG_LEVEL_INFO,
    LOG_LEVEL_DEBUG,
};

enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

/* Configures the log.  `name` is the node's name, which is copied and appears in each line.  Call
 * this before any thread is started. */
void log_setup(enum log_level level, enum log_format format, const char *name);
void log_set_level(enum log_level level);
enum log_level log_get_level(void);
enum log_format log_get_format(void);

/* Finds out whether standard error is connected to systemd's journal, for log_priority_prefix.
 * Call this before any thread is started. */
void log_detect_journal(void);
/* Returns the prefix, such as "<3>", from which systemd's journal takes the priority of a line.
 * Returns "" if standard error does not go to the journal. */
const char *log_priority_prefix(enum log_level level);

/* Starts a thread that writes the log messages to standard error.  From then on, a blocked standard
 * error cannot hang other threads.  Their messages are queued, or dropped if the queue is full. */
void log_start_thread(void);
/* log_stop_thread and log_flush both wait up to a second for the queued lines to be written. */
void log_stop_thread(void);
void log_flush(void);
uint64_t log_dropped_lines(void);

void log_write(enum log_level level, const char *sentence, const char *pairs, ...)
    __attribute__((format(printf, 3, 4)));

/* The second argument of these macros is a printf format that prints the key=value pairs.  Pass ""
 * if the line has no pairs. */
#define log_error(sentence, ...) log_write(LOG_LEVEL_ERROR, sentence, __VA_ARGS__)
#define log_warn(sentence, ...) log_write(LOG_LEVEL_WARN, sentence, __VA_ARGS__)
#define log_info(sentence, ...) log_write(LOG_LEVEL_INFO, sentence, __VA_ARGS__)
#define log_debug(sentence, ...)                                                                   \
    do {                                                                                           \
        if (log_get_level() >= LOG_LEVEL_DEBUG)                                                    \
            log_write(LOG_LEVEL_DEBUG, sentence, __VA_ARGS__);                                     \
    } while (0)

/* ---- Recurring warnings
 *
 * A warning or error about a lasting condition must be followed by a line that reports the end of
 * the condition.  Code that knows when the condition ends logs that line with log_info.  Code that
 * sees only repeated events, such as refused requests, uses log_recurring. */

enum { LOG_RECURRENCE_QUIET_MS = 2 * 60 * 1000 };

/* Logs a line like log_write, and remembers when `sentence` was last logged, so that
 * log_ended_recurrences can report when the problem has stopped.  `sentence` must be a string
 * literal.  The caller may limit the rate of these lines, but must log at least one a minute while
 * the problem lasts. */
#define log_recurring(level, sentence, ...) \
    (log_note_recurrence(sentence), log_write(level, sentence, __VA_ARGS__))
void log_note_recurrence(const char *sentence);
/* Logs a line for each recurring problem that has stopped.  A problem counts as stopped once
 * LOG_RECURRENCE_QUIET_MS have passed since its last log_recurring.  Call this regularly, with the
 * time of the monotonic clock. */
void log_ended_recurrences(uint64_t now_ms);

#endif
