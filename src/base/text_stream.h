/* text_stream.h - builds a string of any length with the functions of stdio.  The process exits if
 * memory is exhausted. */
#ifndef BASE_TEXT_STREAM_H
#define BASE_TEXT_STREAM_H

#include <base/panic.h>

#include <stddef.h>
#include <stdio.h>

/* Must not move while it is open.  `text` and `size` are up to date after a flush or the close. */
struct text_stream {
    FILE *file;
    char *text;
    size_t size;
};

/* Returns the file to print to. */
static inline FILE *text_stream_open(struct text_stream *stream)
{
    stream->file = open_memstream(&stream->text, &stream->size);
    require_memory(stream->file != NULL);
    return stream->file;
}

/* Returns what was printed, with a final NUL.  The caller frees it. */
static inline char *text_stream_close(struct text_stream *stream)
{
    require_memory(!ferror(stream->file) && fclose(stream->file) == 0);
    return stream->text;
}

#endif
