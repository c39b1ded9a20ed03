/* import.h - the statuses and limits that all parts of `holdfast etcd-import` share.  import_main.c
 * has an overview of those parts. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_H
#define TOOLS_ETCD_IMPORT_IMPORT_H

#include <base/config/command_line.h>
#include <base/limits.h>

/* Functions in this folder that return an int return COMMAND_OK, another exit status of
 * command_line.h, or one of these values.  They print the reason for a failure themselves. */
enum {
    /* The import was refused.  For example, the destination is not empty, or does not require
     * authentication although the source does, or a key exceeds Holdfast's size limit. */
    IMPORT_REFUSED = 1,
    IMPORT_INCOMPLETE = COMMAND_UNKNOWN,
    /* The negative values are internal: a caller handles them, and they never become an exit
     * status.  IMPORT_TAKEN_OVER means that another run of etcd-import has taken over the
     * import. */
    IMPORT_TAKEN_OVER = -2,
    IMPORT_HISTORY_LOST = -3, /* etcd has compacted changes that were not copied yet. */
};

enum {
    IMPORT_RETRY_MS = 60 * 1000, /* A call to an unavailable server is retried for this long. */
    /* A message shows at most this many bytes of a key or a name. */
    IMPORT_SHOWN_MAX = IDENTITY_NAME_MAX,
};

#endif
