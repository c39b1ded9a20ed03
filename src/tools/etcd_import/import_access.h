/* import_access.h - makes sure that a copy between etcd and Holdfast gives no client more access
 * than it had, and copies the users and roles.  Functions that return an int return COMMAND_OK, or
 * print an error and return the exit status. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_ACCESS_H
#define TOOLS_ETCD_IMPORT_IMPORT_ACCESS_H

#include "accounts.h"
#include "etcd_client.h"

/* Describes one copy, from etcd to the Holdfast cluster or back. */
struct move {
    struct etcd *from, *to;
    bool allows_open, skips_users; /* These are set by --allow-open and --skip-users. */
    /* The users and roles of `from` and of `to`, as import_check_access has last read them. */
    struct accounts source, existing;
    bool has_checked_members, has_added_users;
};

/* Finds out whether the server requires users or client certificates, and retries while the server
 * is unavailable. */
int import_read_protection(struct etcd *etcd, struct protection *out);
/* Checks that the destination is protected as well as the source, and that the users and roles can
 * be copied.  It changes neither side. */
int import_check_access(struct move *move);
/* Calls import_check_access, and then copies the users and roles. */
int import_copy_access(struct move *move);
/* Passwords cannot be copied, so this prints the commands that give each copied user a new one. */
void import_advise_passwords(const struct move *move);

#endif
