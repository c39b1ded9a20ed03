/* stand_in.h - shows that the process is alive while it has no running node.
 *
 * The process has no running node before it has found its cluster, during a check or a recovery of
 * its files, and after its removal from the cluster.  These phases have no time limit, and a
 * restart would not shorten them.  But systemd and Kubernetes restart a process that seems dead.
 *
 * So during these phases a *stand-in* thread feeds systemd's watchdog and answers on the client
 * port.  /livez succeeds, and every other request gets 503 with the reason. */
#ifndef SERVER_STAND_IN_H
#define SERVER_STAND_IN_H

#include <server/options/options.h>
#include <tls/tls.h>

enum stand_in_phase {
    PHASE_NONE,
    PHASE_JOINING,
    PHASE_CHECKING,
    PHASE_HANDED_OVER, /* `holdfast recover` or `restore` works on the data directory. */
    PHASE_REMOVED,
    PHASES
};

/* Returns the phase that the member "phase" of an error names.  `name` may be NULL. */
enum stand_in_phase stand_in_phase_of(const char *name);

/* Starts the thread.  `client_tls` is NULL if the client port has no TLS.  It and `options` must
 * stay valid until stand_in_stop. */
struct stand_in *stand_in_start(const struct options *options, struct tls *client_tls,
                                enum stand_in_phase phase);
/* Ends the thread, closes its ports so that the node can listen on them, and frees `stand_in`.
 * Does nothing if `stand_in` is NULL. */
void stand_in_stop(struct stand_in *stand_in);

#endif
