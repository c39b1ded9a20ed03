/* leases.h - the handlers of /leases.  A lease has a time to live, and the keys attached to it
 * are deleted when it ends. */
#ifndef API_REST_LEASES_H
#define API_REST_LEASES_H

struct call;

void lease_list(struct call *call);
void lease_get(struct call *call);
void lease_grant(struct call *call);
/* Handles POST /leases/{lease}/keepalive, which renews the lease. */
void lease_keepalive_post(struct call *call);
void lease_delete(struct call *call);

#endif
