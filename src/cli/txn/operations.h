/* operations.h - what `holdfast batch` and `holdfast txn` share: operations as words, and where the
 * words come from. */
#ifndef CLI_TXN_OPERATIONS_H
#define CLI_TXN_OPERATIONS_H

#include "../session.h"

/* Parses one operation from the front of `words`.  Returns the number of words used, or 0 after an
 * error message.  `where` ends the message: "in a batch".  `op` may point to `extras`. */
int operation_read(int n, char **words, const char *where, bool percent, struct holdfast_op *op,
                   struct holdfast_op_extras *extras);

/* Prints the results, one operation per line, and the revision. */
void operations_print(const struct client_flags *flags, const struct holdfast_result *result);

/* A command that takes its operations as arguments, as lines from a file, standard input or the
 * shell, or as JSON. */
struct operations {
    const char *name;   /* "batch" */
    const char *syntax; /* for the lines that the shell asks for */
    /* Takes the words of one line, or all arguments.  They live until the end.  False after an
     * error message; nothing is kept then. */
    bool (*add)(void *arg, int n, char **words, bool is_line);
    int (*send)(struct session *session, const struct client_flags *flags, void *arg);
    int (*send_json)(struct session *session, const struct client_flags *flags,
                     struct holdfast_bytes json);
    void *arg;
};

/* Returns the exit status. */
int operations_run(struct session *session, const struct client_flags *flags,
                   const struct operations *operations, int argc, char **argv);

#endif
