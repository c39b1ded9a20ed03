/* inspect_log.h - prints the entries of a node's Raft log. */
#ifndef TOOLS_INSPECT_INSPECT_LOG_H
#define TOOLS_INSPECT_INSPECT_LOG_H

#include <storage/readonly.h>
#include <tools/inspect/inspect.h>
#include <wire/command/command_program.h>

#include <stdio.h>

/* Runs `holdfast inspect log`.  It prints its own errors, and returns the exit status. */
int inspect_log(struct inspect *inspect);

/* Writes one log entry to `out` as a line of text or JSON, with its newline.  `ops` is scratch
 * space for PROGRAM_OPS_MAX operations. */
void inspect_write_entry(FILE *out, bool json, const struct readonly_entry *entry,
                         struct kv_op *ops);

#endif
