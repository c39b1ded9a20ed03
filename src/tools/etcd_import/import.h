/* import.h - holdfast etcd-import.
 *
 *     import_main.c     flags, and what each mode does
 *     import_back.c     the way back, into an empty etcd
 *     import_copy.c     copies, follows, compares and cuts over
 *     import_target.c   sends the steps of the import (wire.h) to the cluster
 *     etcd_client.c     calls etcd, through etcd_channel.c
 *
 * Functions that return an int print why they have failed, and return the exit status. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_H
#define TOOLS_ETCD_IMPORT_IMPORT_H

#include "etcd_client.h"

#include <holdfast/connect.h>
#include <holdfast/wire.h>

enum {
    IMPORT_REFUSED = 1,
    IMPORT_INCOMPLETE = COMMAND_UNKNOWN,
    /* not exit statuses: */
    IMPORT_TAKEN_OVER = -2,   /* by another run of the command */
    IMPORT_HISTORY_LOST = -3, /* etcd has compacted changes that were not copied yet */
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

/* ---- import_copy.c */

int import_fail_etcd(const struct etcd *etcd);
int import_check(struct etcd *etcd); /* lists what exceeds a limit */
/* With `follow` it returns only if it fails or is taken over. */
int import_run(struct etcd *etcd, struct target *target, bool follow);

/* ---- import_back.c */

int import_back(struct etcd *cluster, struct etcd *etcd);

#endif
