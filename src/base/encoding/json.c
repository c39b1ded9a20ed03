/* json.c - the JSON writer.  Every response passes through it, so it must be fast.  It formats
 * numbers itself, which keeps 64-bit numbers exact.  It copies strings in blocks of 16
 * bytes, and looks at single bytes only in a block that needs escapes. */
#include <base/encoding/json.h>

#include <base/encoding/base64.h>
#include <base/encoding/text.h>
#include <base/panic.h>

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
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

static void print_out_of_memory(void)
{
    fputs("holdfast: out of memory\n", stderr);
}

/* The function that reports a failed allocation.  This file cannot call panic(), because panic
 * writes to the log, and the log uses this JSON writer. */
static void (*report_out_of_memory)(void) = print_out_of_memory;

void json_on_out_of_memory(void (*report)(void))
{
    report_out_of_memory = report;
}

static __attribute__((noinline)) void grow(struct json *json, size_t more)
{
    bool was_small = json->data == json->small;
    while (json->capacity - json->size < more)
        json->capacity *= 2;
    json->data = realloc(was_small ? NULL : json->data, json->capacity);
    if (json->data == NULL) {
        report_out_of_memory();
        _exit(EXIT_STATUS_IO);
    }
    if (was_small)
        memcpy(json->data, json->small, json->size);
}

/* Grows the buffer, if necessary, so that `more` bytes can be appended.  Returns the address at
 * which the caller writes them.  The caller also updates json->size. */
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

/* Writes the comma and the member name that precede a value, and reserves `more` bytes.
 * Returns the address at which the caller writes the value.  Afterwards the caller must pass the
 * end of the value to end_at. */
static char *begin_value(struct json *json, const char *name, size_t more)
{
    size_t size = name != NULL ? strlen(name) : 0;
    char *at = reserve(json, size + sizeof ",\"\":" + more);
    if (json->comma)
        *at++ = ',';
    json->comma = true;
    if (name == NULL)
        return at;
    *at++ = '"';
    return mempcpy(mempcpy(at, name, size), "\":", 2);
}

static void end_at(struct json *json, const char *end)
{
    json->size = (size_t)(end - json->data);
}

void json_open(struct json *json, const char *name, char bracket)
{
    end_at(json, mempcpy(begin_value(json, name, 1), &bracket, 1));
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

void json_append_raw(struct json *json, struct slice bytes)
{
    append(json, bytes.data, bytes.size);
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
    end_at(json, slice_copy(begin_value(json, name, digits.size), digits));
}

void json_u64(struct json *json, const char *name, uint64_t number)
{
    char digits[TEXT_NUMBER_MAX];
    json_digits(json, name, text_number(number, digits));
}

void json_bool(struct json *json, const char *name, bool value)
{
    json_digits(json, name, value ? slice_text("true") : slice_text("false"));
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

typedef signed char byte_block __attribute__((vector_size(16)));

/* The character that follows the backslash in a byte's escape, or 0 if the byte needs none. */
static const char escapes[256] = {
    /* clang-format off */
    'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'b', 't', 'n', 'u', 'f', 'r', 'u', 'u',
    'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u',
    ['"'] = '"', ['\\'] = '\\',
    /* clang-format on */
};

/* Tests one block with vector instructions.  Returns the index of its first byte that needs an
 * escape or, with `ascii_only`, is not ASCII.  Returns the block's size if there is none. */
static size_t scan_block(const unsigned char *bytes, bool ascii_only)
{
    byte_block block;
    uint64_t halves[2];

    memcpy(&block, bytes, sizeof block);
    /* One comparison, `<= 0x20`, finds three kinds of byte:
     *   - The quote (0x22).  XOR with 2 turns it into 0x20, and moves the space away to 0x22.
     *   - Control characters.  They are still below 0x20 after the XOR.
     *   - Non-ASCII bytes.  They are negative, because `block` is signed. */
    byte_block found = ((block ^ 2) <= 0x20) | (block == '\\');
    if (!ascii_only)
        found &= block >= 0;
    /* Each byte of `found` is 0xff or 0. */
    memcpy(halves, &found, sizeof halves);
    if ((halves[0] | halves[1]) == 0)
        return sizeof block;
    size_t half = halves[0] != 0 ? 0 : 1;
    return half * sizeof halves[0] + (size_t)__builtin_ctzll(le64toh(halves[half])) / 8;
}

size_t json_plain_prefix(const unsigned char *bytes, size_t size)
{
    size_t at = 0;

    for (; size - at >= sizeof(byte_block); at += sizeof(byte_block)) {
        size_t plain = scan_block(bytes + at, true);
        if (plain < sizeof(byte_block))
            return at + plain;
    }
    while (at < size && bytes[at] < 0x80 && escapes[bytes[at]] == 0)
        at++;
    return at;
}

enum { ESCAPE_SIZE_MAX = sizeof "\\u0000" - 1 };

/* Writes `c` or its escape, and returns the end.  Text such as JSON has quotes at places that the
 * processor cannot predict, so only the rare long escapes take a branch. */
static char *write_escaped(char to[ESCAPE_SIZE_MAX], unsigned char c)
{
    char escape = escapes[c];

    to[0] = escape != 0 ? '\\' : (char)c;
    to[1] = escape;
    if (escape != 'u')
        return to + 1 + (escape != 0);
    to[2] = to[3] = '0';
    to[4] = hex_digits[c >> 4];
    to[5] = hex_digits[c & 15];
    return to + ESCAPE_SIZE_MAX;
}

/* Appends text to an open JSON string, with escapes where needed.  The text must be valid UTF-8. */
static void append_utf8(struct json *json, const unsigned char *from, size_t size)
{
    for (size_t at = 0; at < size; at += sizeof(byte_block)) {
        size_t n = MIN(size - at, sizeof(byte_block));
        char *to = reserve(json, n * ESCAPE_SIZE_MAX);
        if (n == sizeof(byte_block) && scan_block(from + at, false) == n)
            to = mempcpy(to, from + at, sizeof(byte_block));
        else
            for (size_t i = 0; i < n; i++)
                to = write_escaped(to, from[at + i]);
        end_at(json, to);
    }
}

/* Starts a JSON string: writes `name`, the opening quote, and the first `plain` bytes of `text`.
 * Those bytes must not need escaping.  Returns the rest of `text`. */
static struct slice begin_string(struct json *json, const char *name, struct slice text,
                                 size_t plain)
{
    char *at = begin_value(json, name, plain + 1);
    *at++ = '"';
    end_at(json, slice_copy(at, slice_of(text.data, plain)));
    return slice_of(plain < text.size ? (const char *)text.data + plain : NULL, text.size - plain);
}

void json_string(struct json *json, const char *name, struct slice text)
{
    struct slice rest = begin_string(json, name, text, json_plain_prefix(text.data, text.size));
    const unsigned char *at = rest.data;
    size_t left = rest.size;

    while (left > 0) {
        const unsigned char *invalid = u8_check(at, left);
        if (invalid == NULL)
            break;
        append_utf8(json, at, (size_t)(invalid - at));
        append(json, "\\ufffd", 6);
        left -= (size_t)(invalid - at) + 1;
        at = invalid + 1;
    }
    if (left > 0)
        append_utf8(json, at, left);
    append_char(json, '"');
}

void json_text(struct json *json, const char *name, const char *text)
{
    json_string(json, name, slice_text(text));
}

/* Returns true if `bytes` is valid UTF-8 without NUL, which any JSON parser reads back unchanged.
 * The check skips the first `plain` bytes, which the caller has found to be plain ASCII. */
static bool is_text(struct slice bytes, size_t plain)
{
    const unsigned char *from = bytes.data;
    size_t rest = bytes.size - plain;
    return rest == 0 ||
           (memchr(from + plain, 0, rest) == NULL && u8_check(from + plain, rest) == NULL);
}

bool json_is_text(struct slice bytes)
{
    return is_text(bytes, json_plain_prefix(bytes.data, bytes.size));
}

static void write_base64(struct json *json, const char *name, struct slice bytes)
{
    char *at = begin_value(json, name, sizeof "_b64\"\"" + BASE64_ENCODED_SIZE(bytes.size));
    /* Append "_b64" to the member's name, by overwriting the quote and the colon that begin_value
     * has written after the name. */
    if (name != NULL)
        at = stpcpy(at - 2, "_b64\":");
    *at++ = '"';
    at += base64_encode(BASE64_STANDARD, bytes, at);
    *at++ = '"';
    end_at(json, at);
}

void json_bytes(struct json *json, const char *name, struct slice bytes)
{
    size_t plain = json_plain_prefix(bytes.data, bytes.size);
    if (!is_text(bytes, plain)) {
        write_base64(json, name, bytes);
        return;
    }
    struct slice rest = begin_string(json, name, bytes, plain);
    if (rest.size > 0)
        append_utf8(json, rest.data, rest.size);
    append_char(json, '"');
}

void json_init_object(struct json *json)
{
    json_init(json);
    json_open(json, NULL, '{');
}
