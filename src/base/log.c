/* log.c - one line per event, written whole to standard error. */
#include "log_json.h"
#include "log_queue.h"

#include <holdfast/clock.h>
#include <holdfast/log.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>

static _Atomic int current_level = LOG_LEVEL_INFO;
static enum log_format current_format = LOG_FORMAT_TEXT;
static char node_name[80];

static const char *const level_names[] = { "error", "warn", "info", "debug" };

void log_setup(enum log_level level, enum log_format format, const char *name)
{
    atomic_store(&current_level, (int)level);
    current_format = format;
    snprintf(node_name, sizeof node_name, "%s", name);
}

void log_set_level(enum log_level level)
{
    atomic_store(&current_level, (int)level);
}

enum log_level log_get_level(void)
{
    return (enum log_level)atomic_load_explicit(&current_level, memory_order_relaxed);
}

static size_t format_text(char line[LOG_LINE_MAX], const char *when, enum log_level level,
                          const char *sentence, const char *pairs)
{
    int printed =
        snprintf(line, LOG_LINE_MAX - 1, "%s %-5s %s%s%s%s%s", when, level_names[level], node_name,
                 node_name[0] ? " " : "", sentence, pairs[0] ? " " : "", pairs);
    size_t used = printed < 0 ? 0 : printed < LOG_LINE_MAX - 1 ? (size_t)printed : LOG_LINE_MAX - 2;
    for (size_t i = 0; i < used; i++)
        if ((unsigned char)line[i] < ' ')
            line[i] = ' ';
    line[used++] = '\n';
    return used;
}

static void report_dropped(uint64_t n)
{
    log_error("log lines were dropped because standard error did not accept them", "lines=%" PRIu64,
              n);
}

void log_start_thread(void)
{
    log_queue_start(report_dropped);
}

void log_write(enum log_level level, const char *sentence, const char *pairs, ...)
{
    if (level > log_get_level())
        return;

    char detail[2048], when[TEXT_TIME_MAX];
    va_list args;
    va_start(args, pairs);
    vsnprintf(detail, sizeof detail, pairs, args);
    va_end(args);
    text_time(clock_wall_ms(), when);

    if (current_format == LOG_FORMAT_JSON) {
        struct json json;
        json_init(&json);
        log_json(&json, when, level_names[level], node_name, sentence, pairs, detail);
        log_queue_add(json.data, json.size);
        json_fini(&json);
    } else {
        char line[LOG_LINE_MAX];
        log_queue_add(line, format_text(line, when, level, sentence, detail));
    }
}
