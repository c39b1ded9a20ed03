/* arena.c - a bump allocator for decoded messages.  An arena is a list of blocks.  Each allocation
 * is cut from the end of the newest block, and all blocks are freed together. */
#include <api/etcd/arena.h>

#include <base/blob.h>

#include <stdlib.h>
#include <string.h>

enum {
    /* The size of an arena's first block.  It is small, because most calls need no more. */
    FIRST_SIZE = 1152,
    BLOCK_SIZE = 8 * 1024,
    /* A block that is made for one large object has this many spare bytes for small objects after
     * it. */
    SPARE_SIZE = FIRST_SIZE / 4,
    ALIGNMENT = sizeof(uint64_t),
};

struct arena_block {
    struct arena_block *older;
    uint64_t space[];
};

void *arena_take(struct arena *arena, size_t size)
{
    size = (size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    if (arena->newest == NULL || size > arena->left) {
        size_t usual = arena->newest == NULL ? FIRST_SIZE : BLOCK_SIZE;
        bool is_large = size > usual / 2;
        arena->left = is_large ? size + SPARE_SIZE : usual;
        struct arena_block *block = memory_grow(NULL, 1, sizeof *block + arena->left);
        arena->size += arena->left;
        block->older = arena->newest;
        arena->newest = block;
    }
    arena->left -= size;
    return arena->newest->space + arena->left / ALIGNMENT;
}

void *arena_copy(struct arena *arena, struct slice bytes)
{
    char *copy = arena_take(arena, bytes.size + 1);
    slice_copy(copy, bytes);
    copy[bytes.size] = '\0';
    return copy;
}

void *arena_grow(struct arena *arena, void *array, size_t n, size_t element_size)
{
    if (n == 0)
        return arena_take(arena, element_size);
    /* The capacity doubles each time, so the array is full exactly when `n` is a power of two. */
    bool is_full = (n & (n - 1)) == 0;
    if (!is_full)
        return array;
    return memcpy(arena_take(arena, 2 * n * element_size), array, n * element_size);
}

void arena_clear(struct arena *arena)
{
    while (arena->newest != NULL) {
        struct arena_block *block = arena->newest;
        arena->newest = block->older;
        free(block);
    }
    arena->size = 0;
}
