/* stream_view.h - presents a mapped backup file as a state store that can only be read and
 * closed. */
#ifndef STORAGE_SNAPSHOT_STREAM_VIEW_H
#define STORAGE_SNAPSHOT_STREAM_VIEW_H

#include <holdfast/err.h>

struct stream_row;

struct state_store *stream_view_new(void);
/* Adds the next row to the store `view`, which keeps only a pointer to it.  So the row must point
 * into the mapped file, as it does if the decoder was fed the whole file in one call. */
enum err stream_view_add(void *view, const struct stream_row *row);

#endif
