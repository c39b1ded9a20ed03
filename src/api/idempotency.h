/* idempotency.h - the headers Idempotency-Key and Idempotency-Done. */
#ifndef API_IDEMPOTENCY_H
#define API_IDEMPOTENCY_H

#include "call.h"

/* Fills call->once if the route takes these headers; the parameters have been read.  False: a
 * header is malformed. */
bool idempotency_read(struct call *call, struct problem *problem);

#endif
