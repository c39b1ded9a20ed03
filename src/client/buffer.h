/* buffer.h - a growable buffer, and the encodings that requests are written in.
 *
 * Errors are sticky.  After a failed allocation, `failed` is true and every append does nothing, so
 * a caller checks `failed` only once, after the last append. */
#ifndef CLIENT_BUFFER_H
#define CLIENT_BUFFER_H

#include <holdfast/client.h>

struct buffer {
    char *data; /* NULL until the first append.  After that, a NUL follows the `size` bytes. */
    size_t size, capacity;
    bool failed;
};

void buffer_free(struct buffer *buffer);
void buffer_add(struct buffer *buffer, const void *data, size_t size);
void buffer_text(struct buffer *buffer, const char *text);
void buffer_format(struct buffer *buffer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Appends `bytes` percent-encoded.  Letters, digits and -._~ stay as they are, and so do slashes if
 * `keep_slash` is true. */
void buffer_percent(struct buffer *buffer, struct holdfast_bytes bytes, bool keep_slash);
/* Appends a comma and a JSON member: `,"name":"text"`.  If `bytes` is not valid UTF-8 or contains a
 * NUL, appends `,"name_b64":"..."` with the bytes in base64 instead. */
void buffer_json_bytes(struct buffer *buffer, const char *name, struct holdfast_bytes bytes);
void buffer_base64(struct buffer *buffer, struct holdfast_bytes bytes);
/* These three functions append a query parameter to the URL path in `target`, after a `?` or an `&`
 * as needed.  param_add appends `text` as it is.  param_bytes appends `name=bytes`,
 * percent-encoded.  param_optional is like param_bytes, but appends nothing if `bytes` is empty. */
void param_add(struct buffer *target, const char *text);
void param_bytes(struct buffer *target, const char *name, struct holdfast_bytes bytes);
void param_optional(struct buffer *target, const char *name, struct holdfast_bytes bytes);
/* `unit` follows the number, and may be "". */
void param_number(struct buffer *target, const char *name, uint64_t value, const char *unit);
/* Appends `name=bytes`, percent-encoded, unless `bytes.data` is NULL.  For an empty value it
 * appends `name=`, whereas param_optional appends nothing.
 *
 * Use it for filters such as `key`.  If the application passes an empty filter by mistake, we want
 * the node to report an error.  Omitting the filter would silently select too many keys. */
void param_if_set(struct buffer *target, const char *name, struct holdfast_bytes bytes);
/* Zeroes `secret` in a way that the compiler cannot optimize away. */
void wipe_secret(void *secret, size_t size);

#endif
