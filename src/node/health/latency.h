/* latency.h - adapts the timeouts to the measured speed of the cluster's disks and links, and
 * detects that this node's disk has stalled. */
#ifndef NODE_HEALTH_LATENCY_H
#define NODE_HEALTH_LATENCY_H

#include <node/shared/node_private.h>

void latency_start(struct node *node);

/* Passes the latest latency measurements to the Raft core.  Also updates
 * `node->request_timeout_ms`, and the flags `disk_stalled` and `disk_stall_warning` in
 * `node->modes`.  Call in each iteration of the event loop, before the core's timers are checked.
 */
void latency_run(struct node *node);

/* Returns how long a majority of the voters has recently needed for a log write. */
uint32_t latency_majority_write_ms(const struct node *node);
/* Returns true if a log write of `write_ms` has taken at least half of the timeout after which the
 * disk counts as stalled. */
bool latency_is_near_stall(const struct node *node, uint64_t write_ms);

/* Returns the longest time for which this node expects its event loop to block on disk reads.
 * Peers add that time to their timeouts.  It is 0 as long as the node's files are in the page
 * cache. */
uint32_t latency_pause_ms(const struct node *node);

/* Returns the total time that the event loop has waited for pages of the log and of the state. */
uint64_t latency_page_wait_us(const struct node *node);

#endif
