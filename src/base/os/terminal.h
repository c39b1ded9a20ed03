/* terminal.h - keeps users' text from controlling a terminal.
 *
 * A key, a value or a file name may hold an escape sequence that clears the screen, or a character
 * that reverses the line.  No printf has to think of that: after terminal_guard, the streams
 * themselves escape whatever text_printable refuses, except for line feeds and tabs.
 *
 * The escape is \xNN for C0 controls and invalid bytes, and \uNNNN for other characters.  JSON
 * contains only the latter, so it keeps its meaning. */
#ifndef BASE_OS_TERMINAL_H
#define BASE_OS_TERMINAL_H

#include <base/slice.h>

#include <stddef.h>
#include <stdio.h>

/* Replaces `stderr`, and `stdout` if it is a terminal, by streams that escape.  Messages are always
 * escaped, because a terminal shows them later from a log.  The new streams have no fileno.  Call
 * this before any output.  It does nothing with musl, whose streams cannot be replaced. */
void terminal_guard(void);
/* Flushes `stream`, which is stdout or stderr, and returns the one that does not escape.  That is
 * for our own escape sequences, and for bytes that the user has asked for.  Flush it after use. */
FILE *terminal_raw(FILE *stream);

/* Escapes as much of *text as fits into `out`, removes that from *text, and returns the size of the
 * result, which has no NUL.  `size` must be at least TERMINAL_ESCAPE_MAX. */
enum { TERMINAL_ESCAPE_MAX = sizeof "\\uNNNN" };
size_t terminal_escape(struct slice *text, char *out, size_t size);

#endif
