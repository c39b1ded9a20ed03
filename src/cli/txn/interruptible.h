/* interruptible.h - sends a batch or a transaction so that a signal loses no job, and leaves no
 * claim and no large stored response in the cluster. */
#ifndef CLI_TXN_INTERRUPTIBLE_H
#define CLI_TXN_INTERRUPTIBLE_H

#include <cli/session/session.h>

/* From now on a signal cancels `session->call`.  A later signal ends the process at once. */
void interruptible_begin(struct session *session);
/* Call this after the request.  Cleans up, and lets signals end the process again. */
void interruptible_end(struct session *session);
/* Call this after printing the result.  Ends the process if a signal has arrived meanwhile. */
void interruptible_exit_if_signalled(void);

#endif
