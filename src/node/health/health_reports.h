/* health_reports.h - the status report that each member sends to every other member, at least once
 * a second.
 *
 * A report has the sender's health, its free space, and the latencies of its disk and links. The
 * reply lets the sender measure the round trip and the difference between the clocks. So every node
 * knows the state of all links, and can tell whether it is much slower than the others
 * (diagnosis.h). Only availability depends on these reports, not safety. */
#ifndef NODE_HEALTH_HEALTH_REPORTS_H
#define NODE_HEALTH_HEALTH_REPORTS_H

#include <node/node.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

void reports_start(struct node *node);
/* Measures this node's latencies, and sends its status report to the other members.  This work is
 * periodic, and is skipped until the time that reports_deadline returns. */
void reports_run(struct node *node);
/* Sends this node's status report to the other members at once if one of two things has changed:
 * the node's health, or its estimate of how long it may block on disk reads.  Call this at the end
 * of each event loop iteration, after all reads from disk. */
void reports_report_changes(struct node *node);
uint64_t reports_deadline(const struct node *node);
void reports_on_report(struct node *node, raft_id from, const struct frame *frame);
void reports_on_reply(struct node *node, raft_id from, const struct frame *frame);
/* Call when the control connection to the peer has failed. */
void reports_peer_lost(struct node *node, raft_id id);
/* Notifies `successor` that an operator has chosen it as the leader for the next term.  During that
 * term, `successor` will not hand the leadership on to a member with a higher --leader-priority. */
void reports_notify_chosen_leader(struct node *node, raft_id successor);

/* Returns the round-trip time within which the member `id` reaches a majority of the voters, or
 * UINT32_MAX if that is unknown. */
uint32_t reports_majority_us(const struct node *node, raft_id id);

/* Fills in the fields of `out` that say whether this node is degraded, how long its round trip to a
 * majority takes, and how far its clock is off. */
void reports_status(const struct node *node, struct node_status *out);
/* Fills in the latest latencies and clock offset of the member `member->id`. */
void reports_member(const struct node *node, struct node_member *member);
/* A candidate that does not know the time probes each voter that it asks.  A vote waits for the
 * disk and a probe does not, so the voters' clocks are measured before the first entry.  In the
 * same way, a voter's revision floor reaches the candidate before the vote. */
void reports_accompany_votes(struct node *node, const struct raft_update *update);

#endif
