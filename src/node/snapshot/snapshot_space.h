/* snapshot_space.h - the disk space that an outgoing snapshot holds, and when writes need it. */
#ifndef NODE_SNAPSHOT_SNAPSHOT_SPACE_H
#define NODE_SNAPSHOT_SNAPSHOT_SPACE_H

#include "../node_private.h"

#include <holdfast/storage.h>

struct snapshot_space {
    enum {
        HELD_COPY,     /* the store made a copy at once */
        HELD_STREAMED, /* it pins the state's pages, and more of them with every flush */
        HELD_SPOOLING,
        HELD_SPOOLED, /* in a temporary file */
        HELD_STUCK,   /* still streamed, because the spool failed */
    } held;
    uint64_t size;
    uint64_t replacements; /* of the state's file, before the snapshot was created */
    uint64_t state_bytes;  /* of that file; all are pinned once it is replaced */
    uint64_t pinned_bytes; /* of the state, when the snapshot was ready */
    struct snapshot_job spool;
};

struct snapshot_space snapshot_space_begin(const struct node *node); /* before SNAPSHOT_COPY */
void snapshot_space_on_created(struct node *node, struct snapshot_space *space,
                               const struct snapshot_job *copy);
/* May submit SNAPSHOT_SPOOL, with the `user` of the copy. */
void snapshot_space_run(struct node *node, struct snapshot_space *space);
void snapshot_space_on_spooled(struct snapshot_space *space);

bool snapshot_space_pins(const struct snapshot_space *space);
/* The transfer must end.  `is_stalled`: its receiver has stopped reading. */
bool snapshot_space_is_needed(const struct node *node, const struct snapshot_space *space,
                              bool is_stalled);

#endif
