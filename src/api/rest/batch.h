/* batch.h - the handlers of POST /batch and POST /txn, which apply several operations
 * atomically. */
#ifndef API_REST_BATCH_H
#define API_REST_BATCH_H

struct call;

void batch_post(struct call *call);
void txn_post(struct call *call);

#endif
