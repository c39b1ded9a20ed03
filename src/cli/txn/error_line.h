/* error_line.h - finds the line of a file that has caused the failure of a batch or a transaction.
 *
 * Nodes and libholdfast know nothing of the file.  Their messages name a place in the request
 * instead, such as `"then", operation 2: ` or `at byte 56`. */
#ifndef CLI_TXN_ERROR_LINE_H
#define CLI_TXN_ERROR_LINE_H

#include <base/error_text.h>
#include <cli/txn/operations.h>

/* Begins the message `why` with `all->source` and the line, if it names a place.  `json` is the
 * text of a request in JSON, from which `all->lines` is filled, or NULL. */
void error_line_add(struct operations *all, const char *json, struct error_text *why);

#endif
