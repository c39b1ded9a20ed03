/* locks.h - the handlers of /locks/{lock}.  POST takes the lock, GET shows its holder and
 * waiters, and DELETE releases it. */
#ifndef API_REST_LOCKS_H
#define API_REST_LOCKS_H

struct call;

void lock_take(struct call *call);
void lock_get(struct call *call);
void lock_release(struct call *call);

#endif
