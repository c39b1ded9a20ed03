/* snapshot_outgoing.h - a snapshot of the live state, readable at any offset.  Snapshot thread. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_OUTGOING_H
#define STORAGE_SNAPSHOT_SNAPSHOT_OUTGOING_H

#include "../lmdb/state_env.h"

struct outgoing;

/* As SNAPSHOT_COPY, SNAPSHOT_READ and SNAPSHOT_SPOOL.  `path` is the data directory. */
MUST_CHECK enum err outgoing_new(struct state_env *state, struct snapshot_job *job,
                                 struct outgoing **out);
MUST_CHECK enum err outgoing_read(struct outgoing *out, struct snapshot_job *job);
MUST_CHECK enum err outgoing_spool(struct outgoing *out, const char *path);
/* Before it is spooled: the bytes from `offset` to the end of their block, until the next call. */
MUST_CHECK enum err outgoing_peek(struct outgoing *out, uint64_t offset, struct slice *bytes);
void outgoing_free(struct outgoing *out); /* NULL is fine */

#endif
