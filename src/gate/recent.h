/* recent.h - a per-thread cache of recent tokens and their digests.  It removes most of the
 * per-request cost of authentication. */
#ifndef GATE_RECENT_H
#define GATE_RECENT_H

#include <holdfast/gate.h>

/* "Bearer " and a token of the cluster. */
enum { RECENT_HEADER_SIZE = 7 + TOKEN_TEXT_SIZE };

/* False, and nothing written, if the header was not seen. */
bool recent_find(struct slice authorization, struct credential *out);
void recent_keep(struct slice authorization, const struct credential *credential);

#endif
