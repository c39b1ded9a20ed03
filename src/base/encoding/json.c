/* json.c - the JSON writer.  Every response passes through it, so it writes numbers and strings
 * itself: 64-bit numbers stay exact, strings are copied in runs. */
#include <holdfast/base64.h>
#include <holdfast/json.h>
#include <holdfast/panic.h>

#include <stdlib.h>
#include <unistd.h>
#include <unistr.h>

static const char hex_digits[] = "0123456789abcdef";

void json_init(struct json *json)
{
    json->data = json->small;
    json->size = 0;
    json->capacity = sizeof json->small;
    json->comma = false;
}

void json_fini(struct json *json)
{
    if (json->data != json->small)
        free(json->data);
    json->data = NULL;
}

struct slice json_slice(const struct json *json)
{
    return slice_of(json->data, json->size);
}

static void grow(struct json *json, size_t more)
{
    bool was_small = json->data == json->small;
    while (json->capacity - json->size < more)
        json->capacity *= 2;
    json->data = realloc(was_small ? NULL : json->data, json->capacity);
    if (json->data == NULL) { /* panic() would log a line, with this writer */
        fputs("holdfast: out of memory\n", stderr);
        _exit(EXIT_STATUS_IO);
    }
    if (was_small)
        memcpy(json->data, json->small, json->size);
}

/* Returns where the next `more` bytes may be written. */
static char *reserve(struct json *json, size_t more)
{
    if (json->capacity - json->size < more)
        grow(json, more);
    return json->data + json->size;
}

static void append(struct json *json, const void *bytes, size_t size)
{
    if (size == 0)
        return;
    memcpy(reserve(json, size), bytes, size);
    json->size += size;
}

static void append_char(struct json *json, char c)
{
    *reserve(json, 1) = c;
    json->size++;
}

/* Writes what precedes a value: a comma, and the member's name with `suffix`. */
static void begin_value(struct json *json, const char *name, const char *suffix)
{
    if (json->comma)
        append_char(json, ',');
    json->comma = true;
    if (name == NULL)
        return;
    append_char(json, '"');
    append(json, name, strlen(name));
    append(json, suffix, strlen(suffix));
    append(json, "\":", 2);
}

void json_open(struct json *json, const char *name, char bracket)
{
    begin_value(json, name, "");
    append_char(json, bracket);
    json->comma = false;
}

void json_close(struct json *json, char bracket)
{
    append_char(json, bracket);
    json->comma = true;
}

void json_end(struct json *json)
{
    append_char(json, '\n');
    json->comma = false;
}

void json_print_line(struct json *json, FILE *out)
{
    json_end(json);
    fwrite(json->data, 1, json->size, out);
    json->size = 0;
}

void json_print_object(struct json *json, FILE *out)
{
    json_close(json, '}');
    json_print_line(json, out);
    json_fini(json);
}

void json_u64_or_null(struct json *json, const char *name, bool known, uint64_t number)
{
    if (known)
        json_u64(json, name, number);
    else
        json_null(json, name);
}

void json_digits(struct json *json, const char *name, struct slice digits)
{
    begin_value(json, name, "");
    append(json, digits.data, digits.size);
}

void json_u64(struct json *json, const char *name, uint64_t number)
{
    char digits[20];
    size_t at = sizeof digits;

    do {
        digits[--at] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    json_digits(json, name, slice_of(digits + at, sizeof digits - at));
}

void json_bool(struct json *json, const char *name, bool value)
{
    json_digits(json, name, slice_text(value ? "true" : "false"));
}

void json_null(struct json *json, const char *name)
{
    json_digits(json, name, slice_text("null"));
}

void json_id(struct json *json, const char *name, uint64_t id)
{
    char digits[18];

    digits[0] = digits[17] = '"';
    for (unsigned i = 0; i < 16; i++)
        digits[1 + i] = hex_digits[id >> (60 - 4 * i) & 15];
    json_digits(json, name, slice_of(digits, sizeof digits));
}

/* ---- strings */

static bool is_plain(unsigned char c)
{
    return c >= 0x20 && c < 0x80 && c != '"' && c != '\\';
}

/* Eight bytes at a time: a byte's top bit in `odd` is set if that byte is not plain, or
 * (harmlessly) if one below it in the word is not. */
size_t json_plain_prefix(const unsigned char *bytes, size_t size)
{
    const uint64_t ones = 0x0101010101010101u, tops = 0x8080808080808080u;
    size_t at = 0;

    for (uint64_t word; size - at >= sizeof word; at += sizeof word) {
        memcpy(&word, bytes + at, sizeof word);
        uint64_t quote = word ^ (ones * '"'), slash = word ^ (ones * '\\');
        uint64_t odd = word | (word - ones * 0x20) | (quote - ones) | (slash - ones);
        if ((odd & tops) != 0)
            break;
    }
    while (at < size && is_plain(bytes[at]))
        at++;
    return at;
}

static void append_escape(struct json *json, unsigned char c)
{
    static const char named[0x20] = {
        ['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f', ['\r'] = 'r',
    };
    char *to = reserve(json, 6);

    to[0] = '\\';
    if (c == '"' || c == '\\' || named[c] != 0) {
        to[1] = c == '"' || c == '\\' ? (char)c : named[c];
        json->size += 2;
    } else {
        memcpy(to + 1, "u00", 3);
        to[4] = hex_digits[c >> 4];
        to[5] = hex_digits[c & 15];
        json->size += 6;
    }
}

/* The inside of a string, of valid UTF-8. */
static void append_utf8(struct json *json, const unsigned char *from, size_t size)
{
    size_t run = 0; /* start of the bytes that need no escape */

    reserve(json, size + 1);
    for (size_t i = 0; i < size; i++) {
        i += json_plain_prefix(from + i, size - i);
        if (i == size)
            break;
        if (from[i] >= 0x20 && from[i] != '"' && from[i] != '\\')
            continue;
        append(json, from + run, i - run);
        append_escape(json, from[i]);
        run = i + 1;
    }
    append(json, from + run, size - run);
}

void json_string(struct json *json, const char *name, struct slice text)
{
    const unsigned char *at = text.data, *invalid;
    size_t left = text.size;

    begin_value(json, name, "");
    append_char(json, '"');
    while (left > 0 && (invalid = u8_check(at, left)) != NULL) {
        append_utf8(json, at, (size_t)(invalid - at));
        append(json, "\\ufffd", 6);
        left -= (size_t)(invalid - at) + 1;
        at = invalid + 1;
    }
    append_utf8(json, at, left);
    append_char(json, '"');
}

void json_text(struct json *json, const char *name, const char *text)
{
    json_string(json, name, slice_text(text));
}

/* Such bytes survive a round trip through any JSON parser. */
bool json_is_text(struct slice bytes)
{
    if (bytes.size == 0)
        return true;
    const unsigned char *from = bytes.data;
    size_t plain = json_plain_prefix(from, bytes.size), rest = bytes.size - plain;
    return rest == 0 ||
           (memchr(from + plain, 0, rest) == NULL && u8_check(from + plain, rest) == NULL);
}

void json_bytes(struct json *json, const char *name, struct slice bytes)
{
    bool text = json_is_text(bytes);
    begin_value(json, name, text ? "" : "_b64");
    append_char(json, '"');
    if (text)
        append_utf8(json, bytes.data, bytes.size);
    else
        json->size +=
            base64_encode(BASE64_STANDARD, bytes, reserve(json, BASE64_ENCODED_SIZE(bytes.size)));
    append_char(json, '"');
}

void json_init_object(struct json *json)
{
    json_init(json);
    json_open(json, NULL, '{');
}
