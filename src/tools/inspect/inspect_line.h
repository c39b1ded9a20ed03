/* inspect_line.h - prints one record of `holdfast inspect` as a line of JSON or of text.
 *
 * The caller describes the record once, field by field.  The same calls give these two lines:
 *
 *     {"ops":[{"op":"set","key":"a","value":"1","if_exists":true},{"op":"delete","key":"b"}]}
 *     ops=[set key="a" value="1" if_exists; delete key="b"]
 *
 * In a list of plain values, `name` is NULL. */
#ifndef TOOLS_INSPECT_INSPECT_LINE_H
#define TOOLS_INSPECT_INSPECT_LINE_H

#include <base/encoding/json.h>
#include <base/slice.h>

#include <stdio.h>

struct inspect_line {
    FILE *out;
    bool is_json;
    size_t bytes_max; /* Text shows at most this much of a key or a value. */
    struct json json;
    const char *separator; /* What text needs before the next field. */
};

void line_begin(struct inspect_line *line, FILE *out, bool is_json, size_t bytes_max);
void line_end(struct inspect_line *line);

void line_u64(struct inspect_line *line, const char *name, uint64_t number);
void line_i64(struct inspect_line *line, const char *name, int64_t number);
void line_id(struct inspect_line *line, const char *name, uint64_t id);
void line_bytes(struct inspect_line *line, const char *name, struct slice bytes);
/* Like line_bytes, for a name or an address, which is never cut off. */
void line_name(struct inspect_line *line, const char *name, struct slice bytes);
/* `text` comes from this program, and is not quoted in a line of text. */
void line_text(struct inspect_line *line, const char *name, const char *text);
/* Like line_text, but a line of text leaves out the name. */
void line_word(struct inspect_line *line, const char *name, const char *word);
/* A line of text has only the name, and only if `value` is true. */
void line_bool(struct inspect_line *line, const char *name, bool value);
/* Adds an explanation to a line of text, and nothing to JSON. */
void line_remark(struct inspect_line *line, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

void line_begin_list(struct inspect_line *line, const char *name);
void line_end_list(struct inspect_line *line);
/* An item is an element of a list that has fields of its own. */
void line_begin_item(struct inspect_line *line);
void line_end_item(struct inspect_line *line);

#endif
