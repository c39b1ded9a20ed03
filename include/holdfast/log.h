/* log.h - the log, on standard error.
 *
 * One line each: a stable lower-case sentence, then key=value, as in
 *     log_info("became leader", "term=%llu votes=%u/%u", ...);
 * The names are part of the literal, and a name is a number in all lines or in none.
 * No values of keys, no secrets.  Any thread may call; a line is written whole. */
#ifndef HOLDFAST_LOG_H
#define HOLDFAST_LOG_H

#include <stdint.h>

enum log_level {
    LOG_LEVEL_ERROR, /* someone must act */
    LOG_LEVEL_WARN,
    LOG_LEVEL_INFO, /* roles, members, start and stop: an idle day is under 100 lines */
    LOG_LEVEL_DEBUG,
};

enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

/* To be called before any thread is started.  `name` is copied and appears in each line. */
void log_setup(enum log_level level, enum log_format format, const char *name);
void log_set_level(enum log_level level);
enum log_level log_get_level(void);
enum log_format log_get_format(void);

/* Finds out whether standard error goes to systemd's journal.  Before any thread is started. */
void log_detect_journal(void);
/* What a line must begin with, so that the journal stores its level as a priority; else "". */
const char *log_priority_prefix(enum log_level level);

/* From now on, logging never blocks: lines that standard error does not accept are dropped. */
void log_start_thread(void);
/* Both wait up to a second for the lines that are not written yet. */
void log_stop_thread(void);
void log_flush(void);
uint64_t log_dropped_lines(void);

void log_write(enum log_level level, const char *sentence, const char *pairs, ...)
    __attribute__((format(printf, 3, 4)));

/* `pairs` is a printf format that yields key=value words, or "". */
#define log_error(sentence, ...) log_write(LOG_LEVEL_ERROR, sentence, __VA_ARGS__)
#define log_warn(sentence, ...) log_write(LOG_LEVEL_WARN, sentence, __VA_ARGS__)
#define log_info(sentence, ...) log_write(LOG_LEVEL_INFO, sentence, __VA_ARGS__)
#define log_debug(sentence, ...)                                                                   \
    do {                                                                                           \
        if (log_get_level() >= LOG_LEVEL_DEBUG)                                                    \
            log_write(LOG_LEVEL_DEBUG, sentence, __VA_ARGS__);                                     \
    } while (0)

/* ---- A warning or error about a lasting condition needs a line for the end of that condition.
 * Code that knows when the condition ends logs that line with log_info.  Code that sees only
 * repeated events, such as refusals, uses log_recurring. */

enum { LOG_RECURRENCE_QUIET_MS = 2 * 60 * 1000 };

/* As log_write.  `sentence` is a literal.  The caller may limit the rate of these lines, but not
 * below one a minute. */
#define log_recurring(level, sentence, ...) \
    (log_note_recurrence(sentence), log_write(level, sentence, __VA_ARGS__))
void log_note_recurrence(const char *sentence);
/* Logs the end of each recurring trouble that was last logged LOG_RECURRENCE_QUIET_MS ago.  To be
 * called regularly with the monotonic time. */
void log_ended_recurrences(uint64_t now_ms);

#endif
