/* events.h - passes on the events that concern several modules, such as a new leader.
 *
 * A module may call only the modules below it (node_private.h), so these events go through here. */
#ifndef NODE_EVENTS_H
#define NODE_EVENTS_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

/* Fails the pending reads, writes and parked requests if this node may no longer answer them, for
 * example because its data has diverged.  health/serving.c lists those conditions. */
void events_end_refused_requests(struct node *node);
/* Notes that this node was removed from the cluster, if the applied state says so. */
void events_check_removed(struct node *node);
void events_on_update(struct node *node, const struct raft_update *update, bool new_leader);
void events_on_applied(struct node *node, const struct record *record,
                       const struct command_result *result);
/* Call when a snapshot has replaced the state's file.  Every module that remembers something about
 * the old state starts afresh.  `arg` is the node. */
void events_on_installed(void *arg);

#endif
