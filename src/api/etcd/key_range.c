/* key_range.c - converts etcd's `key` and `range_end` to a half-open range.  A bound longer than
 * any key is shortened to one that selects the same keys. */
#include "key_range.h"

/* An equivalent bound within the key size limit.  Size 0: above all keys. */
static struct slice shorten(struct arena *arena, struct slice bound)
{
    if (bound.size <= KEY_SIZE_MAX)
        return bound;
    return slice_prefix_end(slice_of(bound.data, KEY_SIZE_MAX), arena_take(arena, KEY_SIZE_MAX));
}

struct key_range key_range_of(struct arena *arena, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end)
{
    struct key_range range = { range_end.len > 0, shorten(arena, slice_of_field(key)),
                               shorten(arena, slice_of_field(range_end)) };
    if (slice_equal(slice_of_field(range_end), slice_of("", 1))) /* a NUL: to the end */
        range.upper.size = 0;
    if (key.len > KEY_SIZE_MAX && (!range.ranged || range.lower.size == 0)) {
        range.ranged = true;
        range.lower = range.upper = slice_of(key.data, KEY_SIZE_MAX);
    }
    return range;
}
