/* stream_view.h - presents a memory-mapped backup file as a read-only state store.  The store
 * supports only reading and closing. */
#ifndef STORAGE_SNAPSHOT_STREAM_VIEW_H
#define STORAGE_SNAPSHOT_STREAM_VIEW_H

#include <holdfast/err.h>

struct stream_row;

struct state_store *stream_view_new(void);
/* Adds the next row of the backup file to the store `view`.  The store does not copy the row's
 * bytes, so the row must point into the mapped file.  To get such rows, feed the whole file to the
 * row decoder in one call. */
enum err stream_view_add(void *view, const struct stream_row *row);

#endif
