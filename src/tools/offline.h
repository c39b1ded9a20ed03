/* offline.h - helps `holdfast inspect` and `holdfast doctor` to read a node's files directly: it
 * finds the node's directory, and catches the crash that a damaged file can cause. */
#ifndef TOOLS_OFFLINE_H
#define TOOLS_OFFLINE_H

#include <server/options/options.h>

/* Finds the directory of the node named `id` in `data_dir`, and writes its path to `out`.  If `id`
 * is NULL, `data_dir` must either be a node's directory itself, or contain exactly one.  Prints an
 * error and returns false unless exactly one directory matches.
 *
 * If the process runs as root, it accesses files as the directory's owner after this call. */
bool offline_find_directory(const char *data_dir, const char *id, char out[OPTION_PATH_MAX]);

/* LMDB can crash on a file that is truncated or has damaged pages.  After this call, a SIGBUS,
 * SIGSEGV or SIGABRT prints `line` to standard output and exits with status 1.  Passing NULL
 * restores the default handlers.
 *
 * Use this only to show what is left of a damaged file.  To decide whether a state is intact, use
 * verify.h. */
void offline_catch_faults(const char *line);

#endif
