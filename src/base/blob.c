/* blob.c - implements blobs and the allocation functions that exit the process when memory is
 * exhausted. */
#include <base/blob.h>

#include <base/panic.h>

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

static void *or_die(void *memory)
{
    require_memory(memory != NULL);
    return memory;
}

struct blob *blob_new(size_t size)
{
    ASSERT(size <= SIZE_MAX - sizeof(struct blob));
    struct blob *blob = or_die(malloc(sizeof *blob + size));
    atomic_init(&blob->references, 1);
    blob->size = size;
    return blob;
}

struct blob *blob_copy(struct slice bytes)
{
    struct blob *blob = blob_new(bytes.size);
    slice_copy(blob->data, bytes);
    return blob;
}

struct blob *blob_ref(struct blob *blob)
{
    unsigned before = atomic_fetch_add_explicit(&blob->references, 1, memory_order_relaxed);
    ASSERT(before > 0);
    return blob;
}

void blob_unref(struct blob *blob)
{
    if (blob == NULL)
        return;
    unsigned before = atomic_fetch_sub_explicit(&blob->references, 1, memory_order_acq_rel);
    ASSERT(before > 0);
    if (before == 1)
        free(blob);
}

void *memory_new(size_t size)
{
    return or_die(calloc(1, size > 0 ? size : 1));
}

void *memory_new_array(size_t count, size_t size)
{
    return or_die(calloc(count > 0 ? count : 1, size > 0 ? size : 1));
}

void *memory_grow(void *old, size_t count, size_t size)
{
    ASSERT(count > 0 && size > 0 && count <= SIZE_MAX / size);
    return or_die(realloc(old, count * size));
}

char *memory_strdup(const char *text)
{
    return or_die(strdup(text));
}
