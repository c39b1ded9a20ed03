/* stance.h - what a node tells its peers about the clients that it serves. */
#ifndef AUTH_STANCE_H
#define AUTH_STANCE_H

/* A stance is a set of these bits.  The first four form two pairs of opposites.  A node states
 * neither bit of a pair while --optional lets a running cluster change over, and a witness states
 * nothing, because it has no data.  Release 0.3.0 does not state the second pair. */
enum auth_stance {
    STANCE_LOGIN = 1 << 0, /* The node's flags require a token or a certificate of each client. */
    STANCE_OPEN = 1 << 1,
    STANCE_ROLES = 1 << 2, /* The node's flags limit each client to its roles. */
    STANCE_NO_ROLES = 1 << 3,
    /* `etcdctl auth enable` protects the node, whatever its flags. */
    STANCE_WAIVED = 1 << 4,
    /* The node's cluster comes from 0.3.0, and the upgrade is not finalized. */
    STANCE_UPGRADING = 1 << 5,
    /* Never sent: the peer has not connected since this node started. */
    STANCE_UNKNOWN = 1 << 6,

    STANCE_OF_FLAGS = STANCE_LOGIN | STANCE_OPEN | STANCE_ROLES | STANCE_NO_ROLES,
} __attribute__((flag_enum));

#endif
