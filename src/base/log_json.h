/* log_json.h - one line of the log as a JSON object. */
#ifndef BASE_LOG_JSON_H
#define BASE_LOG_JSON_H

#include <holdfast/json.h>

enum { LOG_LINE_MAX = 4096 }; /* bytes, with the newline: an atomic pipe write */

/* Writes {"time":..,"level":..,"node":..,"message":..} and a member for each pair, at most
 * LOG_LINE_MAX bytes.  `format` has the pairs as log_write got them, `text` the same with their
 * values. */
void log_json(struct json *line, const char *when, const char *level, const char *node,
              const char *sentence, const char *format, const char *text);

#endif
