/* inspect_line.c - writes each field of a record in both forms. */
#include <tools/inspect/inspect_line.h>

#include <base/encoding/text.h>

#include <inttypes.h>
#include <stdarg.h>

void line_begin(struct inspect_line *line, FILE *out, bool is_json, size_t bytes_max)
{
    *line = (struct inspect_line){
        .out = out, .is_json = is_json, .bytes_max = bytes_max, .separator = ""
    };
    if (is_json)
        json_init_object(&line->json);
}

void line_end(struct inspect_line *line)
{
    if (line->is_json)
        json_print_object(&line->json, line->out);
    else
        fputc('\n', line->out);
}

/* Prints what precedes a value in a line of text, and returns the stream for the value. */
static FILE *begin_field(struct inspect_line *line, const char *name)
{
    fputs(line->separator, line->out);
    if (name != NULL)
        fprintf(line->out, "%s=", name);
    line->separator = " ";
    return line->out;
}

static void write_digits(struct inspect_line *line, const char *name, const char *digits)
{
    if (line->is_json)
        json_digits(&line->json, name, slice_text(digits));
    else
        fputs(digits, begin_field(line, name));
}

void line_u64(struct inspect_line *line, const char *name, uint64_t number)
{
    char digits[24];
    snprintf(digits, sizeof digits, "%" PRIu64, number);
    write_digits(line, name, digits);
}

void line_i64(struct inspect_line *line, const char *name, int64_t number)
{
    char digits[24];
    snprintf(digits, sizeof digits, "%" PRId64, number);
    write_digits(line, name, digits);
}

void line_id(struct inspect_line *line, const char *name, uint64_t id)
{
    char digits[24];
    snprintf(digits, sizeof digits, "%016" PRIx64, id);
    line_text(line, name, digits);
}

static void write_bytes(struct inspect_line *line, const char *name, struct slice bytes,
                        size_t shown)
{
    if (line->is_json)
        json_bytes(&line->json, name, bytes);
    else
        text_quote(begin_field(line, name), bytes, shown);
}

void line_bytes(struct inspect_line *line, const char *name, struct slice bytes)
{
    write_bytes(line, name, bytes, line->bytes_max);
}

void line_name(struct inspect_line *line, const char *name, struct slice bytes)
{
    write_bytes(line, name, bytes, bytes.size);
}

void line_text(struct inspect_line *line, const char *name, const char *text)
{
    if (line->is_json)
        json_text(&line->json, name, text);
    else
        fputs(text, begin_field(line, name));
}

void line_word(struct inspect_line *line, const char *name, const char *word)
{
    line_text(line, line->is_json ? name : NULL, word);
}

void line_bool(struct inspect_line *line, const char *name, bool value)
{
    if (line->is_json)
        json_bool(&line->json, name, value);
    else if (value)
        fputs(name, begin_field(line, NULL));
}

void line_remark(struct inspect_line *line, const char *format, ...)
{
    va_list args;
    if (line->is_json)
        return;
    va_start(args, format);
    vfprintf(begin_field(line, NULL), format, args);
    va_end(args);
}

void line_begin_list(struct inspect_line *line, const char *name)
{
    if (line->is_json)
        json_open(&line->json, name, '[');
    else
        fputc('[', begin_field(line, name));
    line->separator = "";
}

void line_end_list(struct inspect_line *line)
{
    if (line->is_json)
        json_close(&line->json, ']');
    else
        fputc(']', line->out);
    line->separator = " ";
}

void line_begin_item(struct inspect_line *line)
{
    if (line->is_json)
        json_open(&line->json, NULL, '{');
}

void line_end_item(struct inspect_line *line)
{
    if (line->is_json)
        json_close(&line->json, '}');
    line->separator = "; ";
}
