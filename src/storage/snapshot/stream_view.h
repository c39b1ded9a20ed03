/* stream_view.h - a mapped stream of rows as a state store that can only be read and closed. */
#ifndef STORAGE_SNAPSHOT_STREAM_VIEW_H
#define STORAGE_SNAPSHOT_STREAM_VIEW_H

#include <holdfast/verify.h>

struct state_store *stream_view_new(void);
/* Takes each row from a decoder that is fed the whole stream at once.  Borrows the bytes. */
enum err stream_view_add(void *view, const struct stream_row *row);

#endif
