/* stream_view.h - presents a mapped backup file as a state store that can only be read and
 * closed. */
#ifndef STORAGE_SNAPSHOT_STREAM_VIEW_H
#define STORAGE_SNAPSHOT_STREAM_VIEW_H

#include <holdfast/err.h>

struct stream_row;

struct state_store *stream_view_new(void);
/* Adds the next row of the backup file to the store `view`.  The store does not copy the row's
 * bytes, so they must lie in the mapped file.  To ensure that, feed the whole file to the row
 * decoder in one call. */
enum err stream_view_add(void *view, const struct stream_row *row);

#endif
