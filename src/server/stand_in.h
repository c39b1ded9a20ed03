/* stand_in.h - shows that the process is alive while it has no running node: before it has found
 * its cluster, during a check of its files, and after its removal.
 *
 * These phases have no time limit, and a restart would not shorten them.  So a thread feeds
 * systemd's watchdog, and answers on the client port: /livez passes, and every other request gets
 * 503 with the reason. */
#ifndef SERVER_STAND_IN_H
#define SERVER_STAND_IN_H

#include <holdfast/options.h>
#include <holdfast/tls.h>

/* `why` is a statement about "this node", and is shown to anyone who can connect.  `client_tls` is
 * NULL for a plain port.  All three must stay valid until stand_in_stop. */
struct stand_in *stand_in_start(const struct options *options, struct tls *client_tls,
                                const char *why);
/* Frees the ports.  NULL is fine. */
void stand_in_stop(struct stand_in *stand_in);

#endif
