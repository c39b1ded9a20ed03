/* push_limits.h - foresees whether the nodes will accept a push.  A preview may lack the permission
 * to write, and a push in parts must know it before the first part, so neither can just try. */
#ifndef CLI_FOLDER_PUSH_LIMITS_H
#define CLI_FOLDER_PUSH_LIMITS_H

#include <base/limits.h>
#include <cli/folder/comparison.h>
#include <cli/session/session.h>

enum { PUSH_GUARDS = 2, PUSH_PART_KEYS_MAX = BATCH_OPS_MAX - PUSH_GUARDS };

/* Returns the bytes of the keys and values that the push sends. */
size_t push_limits_size(const struct comparison *comparison);
/* Returns true if the difference adds to the use of a quota. */
bool push_limits_grows(const struct difference *difference);

/* Both print why they return false.  They pass over a quota that the client may not list, or if
 * the request for it fails.  Parts must send the differences that grow after all others. */
bool push_limits_allow_preview(const struct session *session, const struct comparison *comparison);
bool push_limits_allow_parts(const struct session *session, const struct comparison *comparison);

#endif
