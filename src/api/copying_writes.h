/* copying_writes.h - counts the values that a write copies against the limits on bytes per second.
 *
 * A revert, or a put that keeps its value, writes far more than its request carries, and only its
 * result says how much.  So under such a limit, a client's copying writes run one at a time. */
#ifndef API_COPYING_WRITES_H
#define API_COPYING_WRITES_H

#include "call.h"

/* Whether call->op copies values under a limit on bytes.  Runs on the call's worker. */
bool copying_is_metered(const struct call *call);

/* The rest is for the node's thread.  A call waits until copying_next returns it. */
void copying_begin(struct call *call);
/* Charges the bytes that the call has copied, and schedules its client's next call. */
void copying_end(struct call *call, uint64_t now_ms);
struct call *copying_next(struct api *api); /* NULL: none is due */

#endif
