/* inspect_meta.h - prints the metadata of a node's log and state, such as its identity and its
 * term. */
#ifndef TOOLS_INSPECT_INSPECT_META_H
#define TOOLS_INSPECT_INSPECT_META_H

#include <tools/inspect/inspect.h>

/* Runs `holdfast inspect meta`.  It prints its own errors, and returns the exit status. */
int inspect_meta(struct inspect *inspect);

#endif
