/* registration.h - a thread that makes a key follow the health of a service.  It has all the
 * requests to the cluster, so that an outage delays neither a check nor a signal. */
#ifndef CLI_ANNOUNCE_REGISTRATION_H
#define CLI_ANNOUNCE_REGISTRATION_H

#include <cli/announce/health_check.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

struct registration;

/* Returns NULL if no thread can start.  The thread ends the process if the cluster refuses a
 * request before the key has been written once. */
struct registration *registration_start(struct session *session, struct holdfast_bytes key,
                                        struct holdfast_bytes value);
/* Makes the thread list the key if the status of `health` is 0, and otherwise remove it. */
void registration_update(struct registration *registration, const struct health_result *health);
/* Removes the key, unless another process has taken it over, and ends the process. */
[[noreturn]] void registration_exit(struct registration *registration);

#endif
