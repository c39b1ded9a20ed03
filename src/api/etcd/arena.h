/* arena.h - an arena allocator.  A protobuf message consists of many small objects, which are
 * allocated one by one from an arena and are all freed at once. */
#ifndef API_ETCD_ARENA_H
#define API_ETCD_ARENA_H

#include <base/slice.h>

/* A zeroed struct is an empty arena. */
struct arena {
    struct arena_block *newest;
    size_t left; /* The number of unused bytes in the newest block. */
    size_t size; /* The total size of all blocks, in bytes. */
};

/* Allocates `size` uninitialised bytes.  Never returns NULL. */
void *arena_take(struct arena *arena, size_t size);
/* Copies `bytes` into the arena, and appends a NUL byte to the copy. */
void *arena_copy(struct arena *arena, struct slice bytes);
/* Grows an array that has `n` elements so that one more fits, and returns the array, which
 * may have moved.  Unless `n` is 0, `array` must be an earlier result of this function. */
void *arena_grow(struct arena *arena, void *array, size_t n, size_t element_size);
/* Frees everything that was allocated from the arena.  The arena can then be used again. */
void arena_clear(struct arena *arena);

#endif
