/* inspect_state.h - prints one table of a node's state file. */
#ifndef TOOLS_INSPECT_INSPECT_STATE_H
#define TOOLS_INSPECT_INSPECT_STATE_H

#include <storage/readonly.h>
#include <tools/inspect/inspect.h>
#include <tools/inspect/inspect_line.h>
#include <wire/command/command.h>

#include <stdio.h>

/* Runs `holdfast inspect state`.  It prints its own errors, and returns the exit status. */
int inspect_state(struct inspect *inspect);

/* Writes one row to `out`, as a line of text or JSON with its newline.  The row must come from one
 * of the tables `members`, `auth`, `idempotency` and `meta`.  A row that cannot be decoded is shown
 * as damaged. */
void inspect_write_item(FILE *out, bool json, const struct readonly_item *item);

void inspect_write_member(struct inspect_line *line, const struct member_info *member);

#endif
