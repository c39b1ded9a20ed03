/* key_range.h - etcd's `key` and `range_end`, as bounds that fit our limit on the size of keys. */
#ifndef API_ETCD_KEY_RANGE_H
#define API_ETCD_KEY_RANGE_H

#include "message.h"

#include <holdfast/wire.h>

struct key_range {
    bool ranged;               /* else it is the one key `lower` */
    struct slice lower, upper; /* `upper` is excluded; size 0: no bound */
};

/* Borrows from the fields and the arena.  A key that is too long to exist gives an empty range. */
struct key_range key_range_of(struct arena *arena, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end);

#endif
