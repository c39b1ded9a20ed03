/* raft_core.h - the node's only way to pass an event to the Raft core (src/raft).
 *
 * The core does no I/O. It handles one event at a time, and returns an update that says what to
 * write and what to send. core_handle carries out that update. */
#ifndef NODE_REPLICATION_RAFT_CORE_H
#define NODE_REPLICATION_RAFT_CORE_H

#include <base/blob.h>
#include <base/slice.h>
#include <node/op_list.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/configuration.h>
#include <wire/log_record.h>

/* The payload that accompanies an event for the Raft core.  The core sees only indexes and terms,
 * so when it asks to store entries, their bytes come from this struct.  Only the fields that apply
 * to the event's type are set. */
struct source {
    const struct record *records; /* The decoded entries of a received append. */
    const struct slice *bytes;    /* The same entries in their encoded form, as they are stored. */
    struct blob *owner;           /* The buffer into which `records` and `bytes` point. */
    const struct op_list *ops;    /* The client writes that the leader proposes. */
    /* The proposed configuration of a membership change, or the configuration of a snapshot. */
    const struct configuration *configuration;
};

void core_start(struct node *node, const struct raft_config *config, struct raft_boot *boot);

/* Passes one event to the Raft core, starts the log write that the core asks for, and sends the
 * core's messages.  Sets event->now from the clock, because node->now_ms may be stale if the event
 * loop is slow.  `source` may be NULL.  Calls must not nest; core_is_handling returns whether one
 * is in progress. */
enum raft_status core_handle(struct node *node, struct raft_event *event,
                             const struct source *source);
bool core_is_handling(const struct node *node);
/* Fires the Raft core's timer if it is due, and delivers the messages that this node has sent to
 * itself.  Also reports to the core which followers are unreachable, and which append messages
 * outbox.c has cut short (because of congestion, for example). */
void core_run(struct node *node);
uint64_t core_deadline(const struct node *node);
/* Returns the sequence number of the log write that the Raft core's last event started, or 0 if
 * that event started none.  The write is durable once node->durable_ticket has reached this number.
 */
raft_ticket core_last_ticket(const struct node *node);
/* Copies the Raft core's replication state for the member `id` to `out`. Returns false if there is
 * no such member. */
bool core_progress(const struct node *node, raft_id id, struct raft_progress *out);

#endif
