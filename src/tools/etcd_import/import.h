/* import.h - holdfast etcd-import.
 *
 *     import_main.c     flags, and what each mode does
 *     import_dry_run.c  lists what would not arrive
 *     import_back.c     the way back, into an empty etcd
 *     import_copy.c     copies, follows, compares and cuts over
 *     import_access.c   refuses an open destination, and copies users and roles
 *     accounts.c        reads, checks and adds users and roles
 *     import_survey.c   reads all keys, and checks their limits
 *     import_target.c   sends the steps of the import (command_import.h) to the cluster
 *     etcd_client.c     calls etcd, through etcd_channel.c
 *
 * Functions that return an int print why they have failed, and return the exit status. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_H
#define TOOLS_ETCD_IMPORT_IMPORT_H

#include "etcd_client.h"

#include <holdfast/blob.h>
#include <holdfast/client.h>
#include <holdfast/command_import.h>
#include <holdfast/command_line.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>

#include <src/api/etcd/etcd.pb-c.h>

enum {
    IMPORT_REFUSED = 1,
    IMPORT_INCOMPLETE = COMMAND_UNKNOWN,
    /* not exit statuses: */
    IMPORT_TAKEN_OVER = -2,   /* by another run of the command */
    IMPORT_HISTORY_LOST = -3, /* etcd has compacted changes that were not copied yet */
};

enum {
    IMPORT_RETRY_MS = 60 * 1000,
    IMPORT_SHOWN_MAX = IDENTITY_NAME_MAX, /* bytes of a key or name in a message */
};

/* ---- import_target.c */

struct target {
    struct holdfast *db;
    uint32_t timeout_ms;
    uint64_t session; /* 0: the cluster is not locked by this run */
    /* after the last step: */
    uint64_t revision, digest, contents;
    bool is_exact;
};

int target_begin(struct target *target, uint64_t source, uint64_t revision);
int target_step(struct target *target, enum import_action action, uint64_t revision,
                struct slice items);
int target_clear(struct target *target);

/* ---- import_survey.c */

bool import_is_progress_due(void);
void import_show_progress(const char *verb, const struct etcd_scan *scan);
int import_fail_etcd(const struct etcd *etcd);

/* These two print what exceeds its limit.  `key` may be empty. */
bool import_is_within(const char *subject, struct slice key, uint64_t n, const char *unit,
                      uint64_t max);
bool import_item_fits(const struct kv_item *item);
int import_refuse_data(void);

struct survey {
    void (*visit)(const struct kv_item *item); /* may be NULL */
    struct etcd_scan scan;
    struct lease_ids leases; /* the caller frees `at` */
    uint64_t digest;
    bool exceeds_limit;
};
bool import_survey(struct etcd *etcd, struct survey *out);

/* ---- accounts.c */

struct accounts { /* zeros: none */
    size_t n_users, n_roles;
    struct account_user {
        char *name;
        Etcd__RolesResponse *granted;
    } *users;
    struct account_role {
        char *name;
        Etcd__RoleResponse *granted; /* each range once, and none that is empty */
    } *roles;
};

int accounts_read(struct etcd *etcd, struct accounts *out); /* replaces *out */
void accounts_clear(struct accounts *accounts);
const struct account_user *accounts_find_user(const struct accounts *accounts, const char *name);
/* These two print each user and role that makes them false. */
bool accounts_fit(const struct accounts *accounts); /* Holdfast's limits */
/* No user or role of `source` has further rights in `existing`. */
bool accounts_agree(const struct accounts *source, const struct accounts *existing);
/* Only adds, so it can be repeated.  New users cannot log in with a password. */
int accounts_add(struct etcd *to, const struct accounts *source);

/* ---- import_access.c */

/* From etcd to the cluster, or back. */
struct move {
    struct etcd *from, *to;
    bool allows_open, skips_users;
    struct accounts source, existing; /* of `from` and `to`, at the last check */
    bool has_checked_members, has_added_users;
};

int import_read_protection(struct etcd *etcd, struct protection *out);
int import_check_access(struct move *move); /* changes neither side */
int import_copy_access(struct move *move);  /* checks first */
void import_advise_passwords(const struct move *move);

/* ---- import_copy.c, import_back.c, import_dry_run.c */

/* With `follow`, returns only after a failure or when another import takes over. */
int import_run(struct move *move, struct target *target, bool follow);
int import_back(struct move *move);
int import_dry_run(struct etcd *etcd, bool skips_users);

#endif
