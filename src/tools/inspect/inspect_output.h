/* inspect_output.h - opens and closes the log or the state for `holdfast inspect`.  Also buffers
 * the command's output, so that slow printing does not keep a read transaction open. */
#ifndef TOOLS_INSPECT_INSPECT_OUTPUT_H
#define TOOLS_INSPECT_INSPECT_OUTPUT_H

#include <base/err.h>
#include <storage/readonly.h>
#include <tools/inspect/inspect.h>

/* The name of each enum inspect_table, in --table and in JSON output.  The list ends with NULL. */
extern const char *const inspect_table_names[];

/* Opens the log or the state for reading, and creates the output buffer inspect->out.  On failure,
 * it prints an error, sets *status to the exit status, and returns NULL. */
struct readonly *inspect_open(struct inspect *inspect, enum readonly_env which, int *status);

/* Copies the output buffer to standard output, and empties the buffer.  `arg` points to the struct
 * inspect.
 *
 * Do not call this while a read transaction is open.  Printing can block, and meanwhile the
 * transaction would keep a running node from reusing freed pages. */
void inspect_print(void *arg);

/* Closes `readonly`, prints the remaining output, and frees the output buffer.  Returns `status` if
 * `err` is OK.  Otherwise reports that the file cannot be read further, and returns 1. */
int inspect_close(struct inspect *inspect, struct readonly *readonly, enum err err, int status);

#endif
