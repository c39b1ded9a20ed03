/* operations.h - parses the arguments of `holdfast batch` and `holdfast txn`, such as `if a absent
 * then set a 1`, into the comparisons and operations of libholdfast. */
#ifndef CLI_TXN_OPERATIONS_H
#define CLI_TXN_OPERATIONS_H

#include <base/error_text.h>
#include <base/limits.h>
#include <cli/session/split_words.h>
#include <holdfast/client.h>

enum section { NONE, IF, THEN, ELSE, SECTIONS };

/* A batch or a transaction that is being parsed.  A batch has no comparisons, and all its
 * operations count as the section THEN. */
struct operations {
    bool is_txn, percent;
    enum section section; /* The section that the next comparison or operation belongs to. */
    size_t n[SECTIONS];
    struct holdfast_comparison comparisons[BATCH_OPS_MAX];
    /* The n[THEN] operations of the THEN branch come first, and those of the ELSE branch follow. */
    struct holdfast_op ops[BATCH_OPS_MAX];
    struct holdfast_op_extras extras[BATCH_OPS_MAX];
    /* The values that are a "-" without quotes: how many, and the last one. */
    size_t n_dashes;
    struct holdfast_bytes *dash;
    /* For messages: the file's name, or NULL, the line that is being parsed, and that of each
     * comparison and operation. */
    const char *source;
    size_t line, lines[SECTIONS][BATCH_OPS_MAX];
};

/* Parses `n` words, and adds their comparisons and operations to `all`, which keeps pointers into
 * the words.  If a word is invalid, returns false, and `all` must not be sent.
 *
 * Set `is_line` if the words are a line of input rather than command-line arguments.  Its only
 * effect is to limit the line to one operation, or to one for each section that it names. */
bool operations_add(struct operations *all, int n, const struct word *words, bool is_line,
                    struct error_text *why);

#endif
