/* blob.h - a blob owns some bytes and counts its references, so that several modules and threads
 * can share one value without copying it.  This header also has the allocation functions that
 * exit the process when memory is exhausted. */
#ifndef BASE_BLOB_H
#define BASE_BLOB_H

#include <base/slice.h>

#include <stdatomic.h>

/* Bytes with a reference count.  The creator fills in the bytes before it shares the blob, and they
 * never change afterwards.  The count is atomic, so any thread may hold a reference. */
struct blob {
    atomic_uint references;
    /* The number of bytes in `data`.  The creator may reduce it before sharing the blob. */
    size_t size;
    unsigned char data[];
};

/* Returns a blob of `size` uninitialised bytes, with one reference.  The process exits if memory is
 * exhausted.  A client cannot provoke that with a huge size, because every caller has checked the
 * size against a limit. */
struct blob *blob_new(size_t size);
struct blob *blob_copy(struct slice bytes);
struct blob *blob_ref(struct blob *blob); /* Adds a reference, and returns `blob`. */
/* Drops a reference, and frees the blob if that was the last one.  Does nothing for NULL. */
void blob_unref(struct blob *blob);

/* The next four functions allocate small objects, which the caller releases with free().  They
 * never return NULL: the process exits if memory is exhausted. */
void *memory_new(size_t size); /* The memory is filled with zeros. */
/* Like calloc, this zeroes the memory and detects an overflow of count * size. */
void *memory_new_array(size_t count, size_t size);
/* Reallocates `old` to count * size bytes.  The added bytes are not zeroed. */
void *memory_grow(void *old, size_t count, size_t size);
char *memory_strdup(const char *text);

static inline struct slice blob_slice(const struct blob *blob)
{
    return (struct slice){ blob->data, blob->size };
}

#endif
