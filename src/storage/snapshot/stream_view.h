/* stream_view.h - presents a memory-mapped backup file as a read-only state store.  The store
 * supports only reading and closing. */
#ifndef STORAGE_SNAPSHOT_STREAM_VIEW_H
#define STORAGE_SNAPSHOT_STREAM_VIEW_H

#include <holdfast/err.h>

struct stream_row;

struct state_store *stream_view_new(void);
/* Adds the next row of the backup file to `view`, a result of stream_view_new.
 *
 * The row's bytes are not copied, so they must lie in the file's memory mapping.  To get such rows,
 * pass the whole mapping to row_decoder_feed in one call. */
enum err stream_view_add(void *view, const struct stream_row *row);

#endif
