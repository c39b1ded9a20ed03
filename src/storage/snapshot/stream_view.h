/* stream_view.h - presents a memory-mapped backup file as a read-only state store.  The store
 * supports only reading and closing. */
#ifndef STORAGE_SNAPSHOT_STREAM_VIEW_H
#define STORAGE_SNAPSHOT_STREAM_VIEW_H

#include <base/err.h>

struct stream_row;

struct state_store *stream_view_new(void);
/* Adds the next row of the backup file to `view`, a result of stream_view_new.
 *
 * The view keeps pointers to the row's bytes.  So the caller must map the file into memory, and
 * decode all of it with a single call of row_decoder_feed.  The decoded rows then point into the
 * mapping, rather than into a temporary buffer. */
enum err stream_view_add(void *view, const struct stream_row *row);

#endif
