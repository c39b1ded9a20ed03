/* arena.h - memory for the many small parts of a message, freed together. */
#ifndef API_ETCD_ARENA_H
#define API_ETCD_ARENA_H

#include <holdfast/blob.h>

struct arena { /* zeros: an empty one */
    struct arena_block *newest;
    size_t left; /* in the newest block */
    size_t size; /* of all blocks */
};

void *arena_take(struct arena *arena, size_t size); /* not zeroed; never NULL */
/* The copy is followed by a NUL. */
void *arena_copy(struct arena *arena, struct slice bytes);
/* Adds an element to an array of n.  The array must have been allocated by this function. */
void *arena_grow(struct arena *arena, void *array, size_t n, size_t element_size);
void arena_clear(struct arena *arena);

#endif
