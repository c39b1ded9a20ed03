/* split_words.c - splits a line of the interactive shell or of a batch into words.  The words are
 * written back into the line, which works because removing quotes only makes text shorter. */
#include <cli/session/split_words.h>

#include <string.h>

static char unescape(char after_backslash)
{
    if (after_backslash == 'n')
        return '\n';
    if (after_backslash == 't')
        return '\t';
    return after_backslash;
}

/* Copies the quoted text that begins at `in` to *out without its quotes, and advances *out.
 * Returns the position after the closing quote, or NULL if the quote is not closed. */
static const char *copy_quoted(const char *in, char **out)
{
    char quote = *in++;
    for (; *in != quote; in++) {
        if (*in == '\0')
            return NULL;
        if (*in != '\\' || quote == '\'') {
            *(*out)++ = *in;
            continue;
        }
        in++;
        if (*in == '\0')
            return NULL;
        if (strchr("nt\"\\", *in) == NULL) /* An unknown escape keeps its backslash. */
            *(*out)++ = '\\';
        *(*out)++ = unescape(*in);
    }
    return in + 1;
}

int words_split(char *line, char **words, int max, struct error_text *why)
{
    const char *in = line;
    char *out = line;
    int n = 0;
    for (;;) {
        in += strspn(in, " \t\r\n");
        if (*in == '\0' || *in == '#')
            return n;
        if (n == max) {
            error_text_set(why, "the line has more than %d words", max);
            return -1;
        }
        words[n++] = out;
        while (*in != '\0' && strchr(" \t\r\n", *in) == NULL) {
            if (*in == '"' || *in == '\'') {
                in = copy_quoted(in, &out);
                if (in == NULL) {
                    error_text_set(why, "a quote is not closed");
                    return -1;
                }
            } else {
                if (*in == '\\' && in[1] != '\0')
                    in++;
                *out++ = *in++;
            }
        }
        /* Step over the separator before ending the word, because the word's NUL may overwrite
         * it. */
        if (*in != '\0')
            in++;
        *out++ = '\0';
    }
}
