/* log_json.h - one line of the log as a JSON object. */
#ifndef BASE_LOG_JSON_H
#define BASE_LOG_JSON_H

#include <holdfast/json.h>

#include <stdarg.h>

enum { LOG_LINE_MAX = 4096 }; /* bytes, with the newline: an atomic pipe write */

/* Writes {"time":..,"level":..,"node":..,"message":..} and a member for each pair, at most
 * LOG_LINE_MAX bytes.  `format` and `args` are the pairs as log_write got them. */
void log_json(struct json *line, const char *when, const char *level, const char *node,
              const char *sentence, const char *format, va_list args)
    __attribute__((format(printf, 6, 0)));

#endif
