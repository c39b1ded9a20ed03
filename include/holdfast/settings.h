/* settings.h - files of settings: `name = value`, a line each; # begins a comment. */
#ifndef HOLDFAST_SETTINGS_H
#define HOLDFAST_SETTINGS_H

#include <stdbool.h>

/* Receives one setting; the strings are valid during the call.  False with a message in `why`. */
typedef bool settings_set_fn(void *arg, const char *where, const char *name, const char *value,
                             char *why);

/* Reads the file at `path`; `where` is "path:line".  False, at the first mistake, with a message
 * in `why` (WHY_MAX bytes). */
bool settings_read(const char *path, settings_set_fn *set, void *arg, char *why);

#endif
