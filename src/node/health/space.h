/* space.h - this node's disk space: measures it, allocates ahead, and says what the node can
 * promise (docs/internals/STORAGE.md, "Space").  charge_limit.c combines the members' promises. */
#ifndef NODE_HEALTH_SPACE_H
#define NODE_HEALTH_SPACE_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/node.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

/* The result of the last measurement. */
struct space_sample {
    uint64_t at_ms;
    struct space_report report;
    uint32_t changes; /* counts the reports that other members need at once */

    struct log_stats log;
    struct state_stats state; /* `used_bytes` leaves out a flush that is in flight */
    uint64_t reserve_bytes;   /* that the state must own beyond its pages, for deletes */
    uint64_t log_free_bytes;  /* that the log may use for old entries */
    uint64_t step_bytes;      /* a smaller change of the charge limit is not worth a message */
    bool is_log_short;        /* it should keep no old entries */
    bool is_tight;            /* a sweep should free at once whatever it can */
};

void space_start(struct node *node); /* again after a snapshot was installed */
void space_run(struct node *node);
uint64_t space_deadline(const struct node *node);
void space_on_storage(struct node *node); /* after the stores' completions */
void space_on_applied(struct node *node, const struct command_result *result);

/* Measures again for a status request, because some file systems free a removed file late. */
void space_refresh(struct node *node);
const struct space_sample *space_last_sample(const struct node *node);
const struct space_sample *space_sample_now(struct node *node);

/* A write with this charge waits for the charge limit to grow. */
void space_want(struct node *node, uint64_t charge);
void space_note_refusal(struct node *node); /* raises the alarm for a while */

/* ---- the state */

/* How much of this work still fits into the file once it is flushed.  `entry_bytes`: of the entry
 * to apply; 0 for a sweep. */
uint64_t space_limit_work(const struct node *node, uint64_t work, uint64_t entry_bytes);
/* Only a flush shows how much of the charges was really needed, and frees what was swept. */
bool space_wants_flush(const struct node *node);
/* This node cannot store or apply committed entries.  It is in a minority, or a reader pins its
 * pages. */
bool space_is_stalled(const struct node *node);
/* That has lasted, and a snapshot may help. */
bool space_needs_snapshot(const struct node *node);

/* ---- the log */

/* Takes space for entries.  False: there is none yet; the node wakes when that may have changed. */
bool space_take_for_log(struct node *node, uint64_t bytes);
/* The same on a follower. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n);

void space_status(const struct node *node, struct node_status *out);

#endif
