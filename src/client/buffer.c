/* buffer.c - a growable buffer, and the encodings in which the library writes requests into it:
 * percent-encoding for URLs, and JSON strings or base64 for bodies. */
#include <client/buffer.h>

#include <base/encoding/base64.h>
#include <base/slice.h>

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistr.h>

void buffer_free(struct buffer *buffer)
{
    free(buffer->data);
    memset(buffer, 0, sizeof(*buffer));
}

enum { FIRST_CAPACITY = 256 };

/* Grows the buffer to fit `size` more bytes and a final NUL.  Returns false if this or an earlier
 * allocation has failed. */
static bool buffer_reserve(struct buffer *buffer, size_t size)
{
    if (buffer->failed)
        return false;
    /* Stay far enough below SIZE_MAX that doubling the capacity cannot overflow. */
    const size_t size_max = SIZE_MAX / 4;
    if (size >= size_max - buffer->size) {
        buffer->failed = true;
        return false;
    }
    size_t needed = buffer->size + size + 1;
    if (needed <= buffer->capacity)
        return true;
    size_t capacity = buffer->capacity < FIRST_CAPACITY ? FIRST_CAPACITY : buffer->capacity * 2;
    if (capacity < needed)
        capacity = needed;
    char *data = realloc(buffer->data, capacity);
    if (data == NULL) {
        buffer->failed = true;
        return false;
    }
    buffer->data = data;
    buffer->capacity = capacity;
    return true;
}

void buffer_add(struct buffer *buffer, const void *data, size_t size)
{
    if (!buffer_reserve(buffer, size))
        return;
    slice_copy(buffer->data + buffer->size, slice_of(data, size));
    buffer->size += size;
    buffer->data[buffer->size] = '\0';
}

void buffer_text(struct buffer *buffer, const char *text)
{
    buffer_add(buffer, text, strlen(text));
}

void buffer_format(struct buffer *buffer, const char *format, ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (n < 0 || (size_t)n >= sizeof(text))
        buffer->failed = true;
    else
        buffer_add(buffer, text, (size_t)n);
}

void buffer_percent(struct buffer *buffer, struct holdfast_bytes bytes, bool keep_slash)
{
    static const char hex[] = "0123456789ABCDEF";
    const unsigned char *p = bytes.data;
    for (size_t i = 0; i < bytes.size; i++) {
        unsigned char c = p[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                     c == '-' || c == '.' || c == '_' || c == '~' || (c == '/' && keep_slash);
        char code[3] = { '%', hex[c >> 4], hex[c & 15] };
        if (plain)
            buffer_add(buffer, &c, 1);
        else
            buffer_add(buffer, code, 3);
    }
}

/* ---- queries */

void param_add(struct buffer *target, const char *text)
{
    bool has_query = target->data != NULL && strchr(target->data, '?') != NULL;
    buffer_text(target, has_query ? "&" : "?");
    buffer_text(target, text);
}

void param_bytes(struct buffer *target, const char *name, struct holdfast_bytes bytes)
{
    param_add(target, name);
    buffer_text(target, "=");
    buffer_percent(target, bytes, true);
}

void param_number(struct buffer *target, const char *name, uint64_t value, const char *unit)
{
    param_add(target, name);
    buffer_format(target, "=%llu%s", (unsigned long long)value, unit);
}

void param_optional(struct buffer *target, const char *name, struct holdfast_bytes bytes)
{
    if (bytes.size > 0)
        param_bytes(target, name, bytes);
}

void param_if_set(struct buffer *target, const char *name, struct holdfast_bytes bytes)
{
    if (bytes.data != NULL)
        param_bytes(target, name, bytes);
}

/* ---- JSON */

/* Returns true if a JSON string can carry the bytes unchanged: they must be valid UTF-8 without a
 * NUL. */
static bool is_text(struct holdfast_bytes bytes)
{
    return bytes.size == 0 ||
           (memchr(bytes.data, 0, bytes.size) == NULL && u8_check(bytes.data, bytes.size) == NULL);
}

static void buffer_json_string(struct buffer *buffer, struct holdfast_bytes bytes)
{
    const char *p = bytes.data;
    size_t from = 0;
    buffer_text(buffer, "\"");
    for (size_t i = 0; i < bytes.size; i++) {
        unsigned char c = (unsigned char)p[i];
        if (c >= 0x20 && c != '"' && c != '\\')
            continue;
        buffer_add(buffer, p + from, i - from);
        buffer_format(buffer, c < 0x20 ? "\\u%04x" : "\\%c", c);
        from = i + 1;
    }
    if (bytes.size > from)
        buffer_add(buffer, p + from, bytes.size - from);
    buffer_text(buffer, "\"");
}

void buffer_base64(struct buffer *buffer, struct holdfast_bytes bytes)
{
    if (!buffer_reserve(buffer, BASE64_ENCODED_SIZE(bytes.size)))
        return;
    buffer->size += base64_encode(BASE64_STANDARD, slice_of(bytes.data, bytes.size),
                                  buffer->data + buffer->size);
    buffer->data[buffer->size] = '\0';
}

void buffer_json_bytes(struct buffer *buffer, const char *name, struct holdfast_bytes bytes)
{
    if (is_text(bytes)) {
        buffer_format(buffer, ",\"%s\":", name);
        buffer_json_string(buffer, bytes);
    } else {
        buffer_format(buffer, ",\"%s_b64\":\"", name);
        buffer_base64(buffer, bytes);
        buffer_text(buffer, "\"");
    }
}

void wipe_secret(void *secret, size_t size)
{
    /* A plain memset could be optimized away.  The compiler cannot know which function a volatile
     * pointer calls, so it must keep this call. */
    static void *(*const volatile fill)(void *, int, size_t) = memset;
    fill(secret, 0, size);
}
