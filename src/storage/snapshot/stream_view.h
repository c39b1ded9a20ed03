/* stream_view.h - presents a memory-mapped backup file as a read-only state store.  The store
 * supports only reading and closing. */
#ifndef STORAGE_SNAPSHOT_STREAM_VIEW_H
#define STORAGE_SNAPSHOT_STREAM_VIEW_H

#include <holdfast/err.h>

struct stream_row;

struct state_store *stream_view_new(void);
/* Adds the next row of the backup file to the store `view`.  The store keeps pointers to the row's
 * bytes instead of copying them, so the row must point into the mapped file.  The row decoder
 * returns rows that do so if it is fed the whole file in one call. */
enum err stream_view_add(void *view, const struct stream_row *row);

#endif
