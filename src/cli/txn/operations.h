/* operations.h - the operations and comparisons of `holdfast batch` and `holdfast txn`, as words.
 */
#ifndef CLI_TXN_OPERATIONS_H
#define CLI_TXN_OPERATIONS_H

#include <holdfast/client.h>
#include <holdfast/limits.h>

enum section { NONE, IF, THEN, ELSE, SECTIONS };

/* A batch has only the section THEN. */
struct operations {
    bool is_txn, percent;
    enum section section; /* the current one */
    size_t n[SECTIONS];
    struct holdfast_comparison comparisons[BATCH_OPS_MAX];
    struct holdfast_op ops[BATCH_OPS_MAX]; /* the THEN branch, followed by the ELSE branch */
    struct holdfast_op_extras extras[BATCH_OPS_MAX];
};

/* Takes the words of one line, or all arguments, and borrows them.  False after an error message;
 * nothing is kept then. */
bool operations_add(struct operations *all, int n, char **words, bool is_line);

#endif
