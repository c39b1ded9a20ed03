/* split_words.c - splits a line into words.  The words are written back into the line, which works
 * because removing quotes only makes text shorter. */
#include <cli/session/split_words.h>

#include <base/blob.h>
#include <base/config/flags.h>
#include <base/config/values.h>
#include <base/encoding/hex.h>
#include <base/encoding/percent.h>
#include <base/encoding/text.h>
#include <base/os/text_file.h>

#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistr.h>

#define SPACES " \t"
#define INNER_QUOTE                                                                                \
    "a quote inside a word does not join words; put quotes around the whole key or value, as in "  \
    "'{\"a\": \"b c\"}' or \"it's\""

/* ---- quotes */

static bool is_quote(char c)
{
    return c == '"' || c == '\'';
}

/* Returns the size of the escape at the backslash `in`, and stores its byte.  Returns 0 if there is
 * no such escape. */
static size_t read_escape(const char *in, char *byte)
{
    static const char letters[] = "nt\"\\", bytes[] = "\n\t\"\\";
    const char *letter = in[1] != '\0' ? strchr(letters, in[1]) : NULL;
    if (letter != NULL) {
        *byte = bytes[letter - letters];
        return 2;
    }
    if (in[1] != 'x' || !isxdigit((unsigned char)in[2]) || !isxdigit((unsigned char)in[3]))
        return 0;
    *byte =
        (char)(hex_digit_value((unsigned char)in[2]) * 16 + hex_digit_value((unsigned char)in[3]));
    return 4;
}

/* Returns true if `text` begins like C:\temp, .\tools or ..\new.  Such a path may have only valid
 * escapes, so that nothing else shows the mistake.  text_quote never prints this form. */
static bool begins_like_path(const char *text)
{
    size_t root = isalpha((unsigned char)text[0]) && text[1] == ':' ? 2 : strspn(text, ".");
    return (root == 1 || root == 2) && text[root] == '\\' &&
           (text[root + 1] == 'n' || text[root + 1] == 't') &&
           isalnum((unsigned char)text[root + 2]);
}

/* The next two functions copy the quoted text at *in to *out, and advance both.
 *
 * "\d+" has no escape and keeps its backslash.  But in "C:\Users\new", one backslash would be kept
 * and the other would not, and nobody means that. */
static bool copy_double_quoted(char **in, char **out, struct error_text *why)
{
    char *at = *in + 1;
    bool has_escape = false;
    bool has_backslash = begins_like_path(at);
    while (*at != '"' && *at != '\0') {
        char byte = *at;
        size_t size = byte == '\\' ? read_escape(at, &byte) : 0;
        has_escape |= size > 0;
        has_backslash |= size == 0 && byte == '\\';
        *(*out)++ = byte;
        at += size > 0 ? size : 1;
    }
    if (has_escape && has_backslash)
        return reject(why, "in double quotes, \\n, \\t, \\xNN, \\\" and \\\\ are escapes; to keep "
                           "backslashes, as in a path, use single quotes; otherwise write each "
                           "backslash as \\\\, a tab as \\x09 and a newline as \\x0a");
    *in = at + 1;
    return *at == '"' || reject(why, "a quote is not closed");
}

/* Programs that quote for a Unix shell write a single quote as '\'' or as '"'"'. */
static bool copy_single_quoted(char **in, char **out, struct error_text *why)
{
    for (char *at = *in + 1; *at != '\0'; *(*out)++ = *at++) {
        if (strncmp(at, "'\\''", 4) == 0) {
            at += 3;
        } else if (strncmp(at, "'\"'\"'", 5) == 0) {
            at += 4;
        } else if (*at == '\'') {
            *in = at + 1;
            return true;
        }
    }
    return reject(why, "a quote is not closed");
}

/* ---- words without quotes */

/* Returns the size of the "--prefix=" or "ttl=" with which `text` begins, or 0. */
static size_t option_size(struct slice text)
{
    char name[32];
    word_copy_lower(name, sizeof name, text);
    size_t size = strcspn(name, "=" SPACES);
    if (name[size] != '=')
        return 0;
    name[size] = '\0';
    bool is_option =
        name[0] == '-' || flags_list_has("ttl lease min max to value match delimiter limit", name);
    return is_option ? size + 1 : 0;
}

static bool begins_with_typographic_quote(struct slice text)
{
    /* U+2018 to U+201F. */
    const unsigned char *p = text.data;
    return text.size >= 3 && p[0] == 0xe2 && p[1] == 0x80 && p[2] >= 0x98 && p[2] <= 0x9f;
}

static size_t count_byte(struct slice text, char byte)
{
    size_t n = 0;
    const char *p = text.data, *end = p + text.size;
    for (; (p = memchr(p, byte, (size_t)(end - p))) != NULL; p++)
        n++;
    return n;
}

/* Returns why `word` is probably not meant as it stands, or NULL. */
static const char *doubt_about(struct slice word)
{
    const char *p = word.data;
    size_t name = option_size(word);
    if (begins_with_typographic_quote(slice_of(p + name, word.size - name)))
        return "a typographic quote does not quote; use \" or ', and put those around it if it is "
               "part of the text";
    /* memchr rules out most words, and is many times faster than memmem. */
    if (memchr(p, NO_BREAK_SPACE[0], word.size) != NULL &&
        memmem(p, word.size, NO_BREAK_SPACE, 2) != NULL)
        return "a no-break space does not separate words; use a space, or put quotes around the "
               "word if it is part of the text";
    /* The halves of name="a b" would become a key and a value. */
    if (count_byte(word, '"') % 2 != 0)
        return INNER_QUOTE;
    if (p[word.size - 1] == '\\')
        return "a backslash joins neither words nor lines; put single quotes around the whole key "
               "or value";
    return NULL;
}

/* ---- lines */

/* Reads the word at *in, and advances *in past the space that follows it. */
static bool read_word(char **in, struct word *word, struct error_text *why)
{
    char *start = *in, *out;
    struct slice bare = slice_of(start, strcspn(start, SPACES));
    size_t name = option_size(bare);
    *word = (struct word){ .text = start };
    if (is_quote(start[name])) {
        word->form = name > 0 ? WORD_OPTION : WORD_QUOTED;
        *in = out = start + name;
        if (!(**in == '"' ? copy_double_quoted : copy_single_quoted)(in, &out, why))
            return false;
        if (strcspn(*in, SPACES) > 0)
            return reject(why, "text follows a closing quote; put quotes around the whole key or "
                               "value, as in '\"a\",\"b\"' or \"it's\"");
    } else {
        const char *doubt = doubt_about(bare);
        if (doubt != NULL)
            return reject(why, "%s", doubt);
        *in = out = start + bare.size;
    }
    /* Step over the space first, because the word's NUL may overwrite it. */
    if (**in != '\0')
        (*in)++;
    *out = '\0';
    word->size = (size_t)(out - start);
    return true;
}

bool words_split(char *line, struct words *out, struct error_text *why)
{
    *out = (struct words){ 0 };
    if (u8_check((const uint8_t *)line, strlen(line)) != NULL)
        return reject(why, "the line is not UTF-8; set the terminal to UTF-8");
    for (int n_apostrophes = 0;; out->n++) {
        line += strspn(line, SPACES);
        if (*line == '#' && out->n > 0 && strcspn(line, SPACES) > 1)
            return reject(why,
                          "word %d: # begins a comment only before a space; put quotes around a "
                          "key or value that contains it",
                          out->n + 1);
        if (*line == '\0' || *line == '#')
            return true;
        if (out->n == WORDS_MAX)
            return reject(why, "the line has more than %d words", WORDS_MAX);
        out->at = memory_grow(out->at, (size_t)out->n + 1, sizeof *out->at);
        struct word *word = &out->at[out->n];
        bool ok = read_word(&line, word, why);
        /* One word may have an apostrophe, but a Unix shell would join the two in a'b c'd. */
        if (ok && word->form == WORD_BARE &&
            count_byte(slice_of(word->text, word->size), '\'') % 2 != 0 && ++n_apostrophes > 1)
            ok = reject(why, INNER_QUOTE);
        if (!ok) {
            error_text_set(why, "word %d: %s", out->n + 1, why->text);
            return false;
        }
    }
}

void words_of_arguments(int argc, char **argv, struct words *out)
{
    *out = (struct words){ .at = memory_new_array((size_t)argc, sizeof *out->at), .n = argc };
    for (int i = 0; i < argc; i++)
        out->at[i] = (struct word){ argv[i], strlen(argv[i]), WORD_BARE };
}

void words_fini(struct words *words)
{
    free(words->at);
    *words = (struct words){ 0 };
}

bool words_are(const struct words *words, const char *keyword)
{
    return words->n == 1 && words->at[0].form == WORD_BARE && word_is(words->at[0], keyword);
}

struct word words_find(const struct words *words, char *text)
{
    for (int i = 0; i < words->n; i++) {
        uintptr_t offset = (uintptr_t)text - (uintptr_t)words->at[i].text;
        if (offset <= words->at[i].size)
            return word_after(words->at[i], offset);
    }
    return (struct word){ text, strlen(text), WORD_BARE };
}

/* ---- one word */

struct word word_after(struct word word, size_t size)
{
    bool is_quoted_value = word.form == WORD_OPTION && size > 0;
    return (struct word){ word.text + size, word.size - size,
                          is_quoted_value ? WORD_QUOTED : word.form };
}

bool word_is(struct word word, const char *keyword)
{
    return word.size == strlen(keyword) && strcasecmp(word.text, keyword) == 0;
}

char *word_copy_lower(char *out, size_t size, struct slice text)
{
    text_copy(out, size, text);
    for (char *c = out; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return out;
}

bool word_is_literal(struct word word)
{
    return word.form == WORD_QUOTED || word.form == WORD_AFTER_DASHES;
}

bool word_is_dash(struct word word)
{
    return word.form == WORD_BARE && word_is(word, "-");
}

bool word_bytes(struct word word, bool percent, struct slice *out, struct error_text *why)
{
    *out = slice_of(word.text, word.size);
    if (word.form == WORD_OPTION)
        return reject(why, "a key or a value has the form of an option; put quotes around all of "
                           "it, as in 'value=\"a\"'");
    if (percent && memchr(word.text, '%', word.size) != NULL &&
        !percent_decode(*out, false, (unsigned char *)word.text, &out->size))
        return reject(why, "with --percent a %% in a key must be followed by two hexadecimal "
                           "digits; %%25 is the percent sign itself");
    return true;
}

bool word_is_reserved(struct slice bytes)
{
    return value_is(bytes, "then") || value_is(bytes, "else") || option_size(bytes) > 0;
}

/* Returns true if a line would not take the first word of `piece` for a key or a value. */
static bool has_meaning(struct slice piece)
{
    const char *p = piece.data;
    bool is_negative = piece.size > 1 && p[0] == '-' && isdigit((unsigned char)p[1]);
    bool is_mark = piece.size >= 3 && memcmp(p, BYTE_ORDER_MARK, 3) == 0;
    return is_mark || p[0] == '#' || (p[0] == '-' && !is_negative) || option_size(piece) > 0;
}

bool word_is_plain(struct slice bytes)
{
    const char *p = bytes.data;
    if (bytes.size == 0 || is_quote(p[0]) || p[0] == ' ' || p[bytes.size - 1] == ' ' ||
        !text_is_printable(bytes) || doubt_about(bytes) != NULL || word_is_reserved(bytes) ||
        has_meaning(bytes))
        return false;
    const char *end = p + bytes.size;
    while ((p = memchr(p, ' ', (size_t)(end - p))) != NULL) {
        p++;
        bool is_inner_dash = end - p > 1 && p[0] == '-' && p[1] == ' '; /* "a - b" */
        if (!is_inner_dash && has_meaning(slice_of(p, (size_t)(end - p))))
            return false;
    }
    return true;
}

bool words_end_with_dashes(const struct words *words)
{
    struct word last = words->at[words->n - 1];
    return last.form == WORD_BARE && word_is(last, "--");
}
