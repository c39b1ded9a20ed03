/* log_json.h - formats one log line as a JSON object, for --log-format=json. */
#ifndef BASE_LOG_JSON_H
#define BASE_LOG_JSON_H

#include <base/encoding/json.h>

#include <stdarg.h>

/* The maximum size of a log line in bytes, including the newline.  Linux writes this much to a pipe
 * atomically, so the lines of several processes do not mix. */
enum { LOG_LINE_MAX = 4096 };

/* Writes a JSON object of at most LOG_LINE_MAX bytes to `line`.  The object has the members "time"
 * (`when`), "level", "node" and "message" (`sentence`).  `format` and `args` are a printf format of
 * key=value pairs and its arguments, as passed to log_write.  Each pair becomes one more member. */
void log_json(struct json *line, const char *when, const char *level, const char *node,
              const char *sentence, const char *format, va_list args)
    __attribute__((format(printf, 6, 0)));

#endif
