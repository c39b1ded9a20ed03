/* cluster_clock.h - keeps the *cluster's clock*, with which log entries are stamped.
 *
 * On each node it runs with the monotonic clock, and is corrected to the wall clock on which a
 * majority of the voters agrees (clock_majority.h).  Each node makes small corrections itself.
 * Only the leader makes a step, and records it in an entry.  So all nodes tell the time of the log.
 * Times are milliseconds since 1970. */
#ifndef NODE_REPLICATION_CLUSTER_CLOCK_H
#define NODE_REPLICATION_CLUSTER_CLOCK_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>
#include <wire/log_record.h>

void cluster_clock_start(struct node *node);
/* Call when a snapshot has replaced the state. */
void cluster_clock_on_snapshot(struct node *node);
/* Compares the cluster's clock with this node's wall clock and the latest probes. */
void cluster_clock_check(struct node *node);
/* Takes the reply to a probe that was sent at the monotonic time `sent_ms`. */
void cluster_clock_on_reply(struct node *node, raft_id from, const struct frame *reply,
                            uint64_t sent_ms);

/* Sets `time_ms` and `stepped_from_ms` of an entry that this node appends as the leader. */
void cluster_clock_stamp(struct node *node, struct record *record);
/* Call for each entry that this node appends as a follower. */
void cluster_clock_on_received(struct node *node, const struct record *record);

uint64_t cluster_clock_now(const struct node *node);
/* Returns the time without a step that is not applied yet.  Compare the state's times with this. */
uint64_t cluster_clock_applied(const struct node *node);
/* Returns the cluster's clock minus the monotonic clock. */
int64_t cluster_clock_offset_ms(const struct node *node);
/* Returns false while this node's time is provisional, as after a start. */
bool cluster_clock_is_known(const struct node *node);
/* Returns true if the next entry that this node stamps would be a step. */
bool cluster_clock_wants_step(const struct node *node);

#endif
