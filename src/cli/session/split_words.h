/* split_words.h - the words of a line in the shell or in a batch file, and of a command line.
 *
 *     {"a":"b"}  C:\temp     A word that begins with no quote is taken as it stands.
 *     'C:\my files'          So is the text between single quotes.
 *     "a\tb\x00"             Double quotes have the escapes that text_quote prints.
 *     --prefix="a b"         The value of a flag or of an operation's option may be quoted.
 *     # text                 A comment, to the end of the line.
 *
 * What could be meant in two ways is refused.  Any word may be a secret, so no message repeats
 * one. */
#ifndef CLI_SESSION_SPLIT_WORDS_H
#define CLI_SESSION_SPLIT_WORDS_H

#include <base/error_text.h>
#include <base/slice.h>

enum { WORDS_MAX = 2048 };

enum word_form {
    WORD_BARE,
    /* After "--": never a flag, and "-" does not stand for standard input. */
    WORD_AFTER_DASHES,
    /* The same, and neither the option of an operation nor a keyword such as "else". */
    WORD_QUOTED,
    /* NAME="VALUE" has lost its quotes, so it can only be a flag or an option. */
    WORD_OPTION,
};

struct word {
    char *text; /* It has a final NUL, and may contain more of them. */
    size_t size;
    enum word_form form;
};

struct words {
    struct word *at;
    int n;
};

/* Splits `line` in place into at most WORDS_MAX words.  After a failure, `out` has the words before
 * the wrong one.  Call words_fini in both cases. */
bool words_split(char *line, struct words *out, struct error_text *why);
/* Describes a command line.  The words point into the strings of `argv`. */
void words_of_arguments(int argc, char **argv, struct words *out);
void words_fini(struct words *words);

/* Returns true if the line has only this word, in any case and without quotes. */
bool words_are(const struct words *words, const char *keyword);
/* Returns true if a "--" is the last word, as when a script's variable for a command is empty. */
bool words_end_with_dashes(const struct words *words);
/* Returns the part of a word that begins at `text`, such as an argument or the value of a flag.
 * Text that lies in none of the words, such as a flag's default, counts as a bare word. */
struct word words_find(const struct words *words, char *text);
/* Returns the word without its first `size` bytes, such as "to=". */
struct word word_after(struct word word, size_t size);
/* Compares in any case. */
bool word_is(struct word word, const char *keyword);
/* Like text_copy, but in lower case.  Returns `out`. */
char *word_copy_lower(char *out, size_t size, struct slice text);
/* Returns true if the word is quoted, or follows "--". */
bool word_is_literal(struct word word);
/* Returns true if the word stands for standard input. */
bool word_is_dash(struct word word);

/* Stores the bytes of a key or a value in *out.  With `percent`, decodes them in place. */
bool word_bytes(struct word word, bool percent, struct slice *out, struct error_text *why);
/* Returns true if, without quotes, a line would take `bytes` for a keyword or an option. */
bool word_is_reserved(struct slice bytes);
/* Returns true if `bytes` can be printed as they are: pasted into a line, they are either read as
 * the same bytes, or refused because of their spaces or a second word's apostrophe. */
bool word_is_plain(struct slice bytes);

#endif
