/* blob.h - bytes: borrowed (struct slice) or reference-counted (struct blob). */
#ifndef HOLDFAST_BLOB_H
#define HOLDFAST_BLOB_H

#include <endian.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Borrowed bytes; the function that returns them documents their lifetime.  data may be NULL if
 * size is 0. */
struct slice {
    const void *data;
    size_t size;
};

/* Shared bytes.  Written by its creator before it is shared, never after; the count is
 * atomic, so any thread may hold a reference. */
struct blob {
    atomic_uint references;
    size_t size; /* bytes in use; the creator may lower it before sharing */
    unsigned char data[];
};

/* A blob of `size` uninitialised bytes with one reference.  Exits when memory is exhausted: every
 * caller's size is bounded by a limit checked before. */
struct blob *blob_new(size_t size);
struct blob *blob_copy(struct slice bytes);
struct blob *blob_ref(struct blob *blob); /* returns its argument */
void blob_unref(struct blob *blob);       /* NULL is fine */

/* malloc and friends for small things; they exit when memory is exhausted. */
void *memory_new(size_t size);                           /* zeroed */
void *memory_new_array(size_t count, size_t size);       /* zeroed; checks the product */
void *memory_grow(void *old, size_t count, size_t size); /* realloc of count * size; not zeroed */
char *memory_strdup(const char *text);

static inline struct slice slice_of(const void *data, size_t size)
{
    return (struct slice){ data, size };
}

static inline struct slice slice_text(const char *text)
{
    return (struct slice){ text, strlen(text) };
}

static inline struct slice blob_slice(const struct blob *blob)
{
    return (struct slice){ blob->data, blob->size };
}

/* Returns the end of the copy.  Unlike memcpy, it accepts an empty slice without data. */
static inline void *slice_copy(void *out, struct slice bytes)
{
    if (bytes.size == 0)
        return out;
    return (char *)memcpy(out, bytes.data, bytes.size) + bytes.size;
}

static inline bool slice_equal(struct slice a, struct slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static inline bool slice_has_prefix(struct slice bytes, struct slice prefix)
{
    return bytes.size >= prefix.size &&
           (prefix.size == 0 || memcmp(bytes.data, prefix.data, prefix.size) == 0);
}

/* Numbers of up to 8 bytes, at any alignment. */
static inline uint64_t little_endian_get(const void *bytes, size_t size)
{
    uint64_t number = 0;
    memcpy(&number, bytes, size);
    return le64toh(number);
}

static inline void little_endian_put(void *out, uint64_t number, size_t size)
{
    number = htole64(number);
    memcpy(out, &number, size);
}

static inline uint64_t big_endian_get(const void *bytes, size_t size)
{
    uint64_t number = 0;
    memcpy((char *)&number + sizeof number - size, bytes, size);
    return be64toh(number);
}

static inline void big_endian_put(void *out, uint64_t number, size_t size)
{
    number = htobe64(number);
    memcpy(out, (char *)&number + sizeof number - size, size);
}

/* Bytewise order, with a prefix sorting first: LMDB's default key order. */
int slice_compare(struct slice a, struct slice b);
/* The smallest key above all keys with `prefix`, written to `out` (prefix.size bytes).  Size 0 if
 * no such key exists, as for a prefix of only 0xff bytes. */
struct slice slice_prefix_end(struct slice prefix, unsigned char *out);
/* Narrows the range from *lower up to *upper, excluded, to its part from `from` up to `to`.  Size
 * 0: no bound.  False: that part is empty. */
bool slice_narrow(struct slice *lower, struct slice *upper, struct slice from, struct slice to);
/* Parses decimal digits.  False, with *number unchanged, on other input or overflow. */
bool slice_number(struct slice text, uint64_t *number);

#endif
