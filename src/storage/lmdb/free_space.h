/* free_space.h - how much more an environment can take, and whose reads keep pages from being used
 * again.
 *
 * LMDB uses a page again only when no transaction reads the state that it belonged to.  One that is
 * stopped, or slow, keeps all pages that were freed since; one that has died as well, until its
 * place in the reader table is cleared. */
#ifndef STORAGE_LMDB_FREE_SPACE_H
#define STORAGE_LMDB_FREE_SPACE_H

#include "lmdb_env.h"

#include <stdatomic.h>

struct room {
    struct lmdb_reader reader;
    size_t oldest;         /* the oldest transaction with a reader; 0: no readers */
    size_t counted;        /* what this one freed, and all from `oldest` on, is in `pinned_pages` */
    uint64_t pinned_pages;
    atomic_uint_fast64_t pinned_bytes; /* the same, for the writer's thread */
};

void room_init(struct room *room, MDB_env *env);
void room_fini(struct room *room);

/* Clears the places of dead readers, and looks.  `used`: bytes of pages in use.  Loop thread. */
void room_look(struct room *room, uint64_t used, struct store_space *out);

/* Of a full map: a reader has kept pages from being used again.  It may be gone now. */
bool room_is_pinned(MDB_env *env);

/* On the writer's thread, before a commit that may need `bytes` of new pages: gives the file its
 * blocks, so that the commit does not meet a full disk in its middle.  0, or ENOSPC and nothing was
 * written. */
int room_take(const struct room *room, MDB_env *env, uint64_t used, uint64_t bytes);

#endif
