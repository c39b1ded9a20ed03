/* revert.h - the handler of POST /revert, which restores keys to their values at an earlier
 * revision. */
#ifndef API_REST_REVERT_H
#define API_REST_REVERT_H

struct call;

void revert_post(struct call *call);

#endif
