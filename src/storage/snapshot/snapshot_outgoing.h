/* snapshot_outgoing.h - a snapshot of the live state, which can be read at any offset.  Call
 * these functions only on the snapshot thread. */
#ifndef STORAGE_SNAPSHOT_SNAPSHOT_OUTGOING_H
#define STORAGE_SNAPSHOT_SNAPSHOT_OUTGOING_H

#include <base/err.h>
#include <base/slice.h>

#include <stdint.h>

struct snapshot_job;
struct state_env;

struct outgoing;

/* These three functions carry out the jobs in snapshot_store.h.  outgoing_new creates a snapshot of
 * the state (SNAPSHOT_COPY).  outgoing_read reads a chunk of the snapshot (SNAPSHOT_READ).
 * outgoing_spool moves the snapshot to a temporary file (SNAPSHOT_SPOOL); `path` is the data
 * directory. */
MUST_CHECK enum err outgoing_new(struct state_env *state, struct snapshot_job *job,
                                 struct outgoing **out);
MUST_CHECK enum err outgoing_read(struct outgoing *out, struct snapshot_job *job);
MUST_CHECK enum err outgoing_spool(struct outgoing *out, const char *path);
/* A snapshot's byte stream is divided into blocks.  Sets *bytes to the stream's bytes from `offset`
 * to the end of the block that contains `offset`.  The bytes are valid until the next call.  Do not
 * call this after outgoing_spool has moved the snapshot to a temporary file. */
MUST_CHECK enum err outgoing_peek(struct outgoing *out, uint64_t offset, struct slice *bytes);
/* Frees the snapshot, and releases its read transaction or its temporary file.  `out` may be
 * NULL. */
void outgoing_free(struct outgoing *out);

#endif
