/* cluster_clock.h - keeps the *cluster's clock*, with which log entries are stamped.
 *
 * On each node it runs with the monotonic clock.  The leader corrects it to the wall clock on which
 * a majority of the voters agrees (clock_majority.h), and records a step in an entry.  The other
 * nodes follow the leader.
 * Times are milliseconds since 1970. */
#ifndef NODE_REPLICATION_CLUSTER_CLOCK_H
#define NODE_REPLICATION_CLUSTER_CLOCK_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <storage/log_store.h>
#include <wire/frame/frame.h>
#include <wire/log_record.h>

void cluster_clock_start(struct node *node);
void cluster_clock_stop(struct node *node);
/* Call when a snapshot has replaced the state. */
void cluster_clock_on_new_state(struct node *node);
/* Compares the cluster's clock with this node's wall clock and the latest probes. */
void cluster_clock_check(struct node *node);

/* Returns true if a peer may have a newer reading of the clock, so that a probe should not wait. */
bool cluster_clock_wants_reading(const struct node *node);
/* Returns this node's reading, for the reply to a probe. */
struct clock_reading cluster_clock_read(const struct node *node);
/* Takes the reply to a probe that was sent at the monotonic time `sent_ms`. */
void cluster_clock_on_reply(struct node *node, raft_id from, const struct frame *reply,
                            uint64_t sent_ms);

/* Sets `time_ms` and `stepped_from_ms` of an entry that this node appends as the leader.
 *
 * For the first entry of a term, returns the time that has certainly passed since the previous
 * entry of the log, even if every node was down meanwhile.  Returns 0 for any other entry. */
uint64_t cluster_clock_stamp(struct node *node, struct record *record);
/* Call for each entry that this node appends as a follower. */
void cluster_clock_on_received(struct node *node, const struct record *record);
/* Call when this node's log gets a snapshot as its base. */
void cluster_clock_on_base(struct node *node);
/* Adds to `job` what a restarted node must know about the stamps that `job` writes. */
void cluster_clock_save(struct node *node, struct log_job *job);

uint64_t cluster_clock_now(const struct node *node);
/* Returns false while the clock cannot be compared with the state's times, as after a start. */
bool cluster_clock_fits_state(const struct node *node);
/* Returns the time with exactly the steps that the state has.  Compare the state's times with this,
 * and only on the leader or if cluster_clock_fits_state. */
uint64_t cluster_clock_applied(const struct node *node);
/* Returns false while this node's time is only a guess. */
bool cluster_clock_is_known(const struct node *node);
/* Returns true if the next entry that this node stamps would be a step. */
bool cluster_clock_wants_step(const struct node *node);

#endif
