/* offline.h - what inspect and doctor share: finding a node's directory, and what happens
 * when a file is too damaged to be read. */
#ifndef TOOLS_OFFLINE_H
#define TOOLS_OFFLINE_H

#include <holdfast/options.h>

/* Finds the directory of node `id` in `data_dir`.  Without an id, that is `data_dir` itself or its
 * only node.  False after an error message, unless exactly one directory matches. */
bool offline_find_directory(const char *data_dir, const char *id, char out[OPTION_PATH_MAX]);

/* From here on a SIGBUS or SIGSEGV, as LMDB gets from a file that is truncated or whose pages are
 * damaged, prints `line` to standard output and exits with status 1.  NULL: as before.  This is
 * for showing what is left of a damaged file; verify.h decides whether a state is sound. */
void offline_guard(const char *line);

#endif
