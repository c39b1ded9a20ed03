/* latency.h - adapts the timeouts to the measured speed of the cluster's disks and links, and
 * detects that this node's disk has stalled. */
#ifndef NODE_HEALTH_LATENCY_H
#define NODE_HEALTH_LATENCY_H

#include "../node_private.h"

void latency_start(struct node *node);

/* Passes the latest latencies to the Raft core. Also sets node->request_timeout_ms, and the modes
 * `disk_stalled` and `disk_hangs`. Call in each iteration, before the core's timers are checked. */
void latency_run(struct node *node);

/* Returns the time within which a majority of the voters has finished its latest log write. */
uint32_t latency_majority_write_ms(const struct node *node);
/* Whether a log write of `write_ms` takes at least half as long as one that would count as a
 * stalled disk. */
bool latency_is_near_stall(const struct node *node, uint64_t write_ms);

/* Returns for how long this node's event loop may block on reading its files from disk. Peers add
 * that time to their timeouts. It is 0 as long as the files are in the page cache. */
uint32_t latency_pause_ms(const struct node *node);

/* Returns the total time that the event loop has waited for pages of the log and of the state. */
uint64_t latency_page_wait_us(const struct node *node);

#endif
