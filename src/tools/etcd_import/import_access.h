/* import_access.h - copies the users and roles from etcd to Holdfast, or back, and makes sure that
 * no client has more rights at the destination than at the source.  Functions that return an int
 * return COMMAND_OK, or print an error and return the exit status. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_ACCESS_H
#define TOOLS_ETCD_IMPORT_IMPORT_ACCESS_H

#include <tools/etcd_import/accounts.h>
#include <tools/etcd_import/etcd_client.h>

/* Describes one transfer of data, from etcd to the Holdfast cluster or in the opposite
 * direction. */
struct move {
    struct etcd *from, *to;
    bool allows_open, skips_users; /* These are set by --allow-open and --skip-users. */
    /* The users and roles of `from` and of `to`, as import_check_access has last read them. */
    struct accounts source, existing;
    bool has_checked_members, has_added_users;
};

/* Finds out whether clients of `etcd` must log in, and whether they need a TLS certificate.
 * Retries while `etcd` is unavailable. */
int import_read_protection(struct etcd *etcd, struct protection *out);
/* Checks that the destination's access control is at least as strict as the source's, and that the
 * users and roles can be copied.  Changes neither the source nor the destination. */
int import_check_access(struct move *move);
/* Calls import_check_access, and then copies the users and roles. */
int import_copy_access(struct move *move);
/* Prints the commands that set a new password for each copied user, because passwords cannot be
 * copied. */
void import_advise_passwords(const struct move *move);

#endif
