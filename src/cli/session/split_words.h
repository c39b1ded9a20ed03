/* split_words.h - splits a line of the interactive shell or of a batch into words. */
#ifndef CLI_SESSION_SPLIT_WORDS_H
#define CLI_SESSION_SPLIT_WORDS_H

#include <base/error_text.h>

enum { WORDS_MAX = 2048 };

/* Splits `line` in place into at most `max` words, with the quoting of a Unix shell: "a b", 'a b'
 * and a\ b are one word each.  Inside double quotes, \n and \t are a newline and a tab.  A # at the
 * start of a word begins a comment.
 *
 * Returns the number of words, or -1 with a message in `why`. */
int words_split(char *line, char **words, int max, struct error_text *why);

#endif
