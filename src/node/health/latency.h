/* latency.h - how slow the cluster's disks and links are, and what follows from that: the timeouts,
 * and whether this node's disk has stalled. */
#ifndef NODE_HEALTH_LATENCY_H
#define NODE_HEALTH_LATENCY_H

#include "../node_private.h"

void latency_start(struct node *node);

/* Once per loop iteration, before the Raft core's timers are checked.  Sets
 * node->modes.disk_stalled, node->modes.disk_hangs and node->request_timeout_ms. */
void latency_run(struct node *node);

/* What a majority's latest log writes took. */
uint32_t latency_majority_write_ms(const struct node *node);
/* A write of this duration is at least halfway to a stall. */
bool latency_is_near_stall(const struct node *node, uint64_t write_ms);

/* For how long this node may fall silent, because its files are not in memory; usually 0. */
uint32_t latency_pause_ms(const struct node *node);

/* How long all reads of the log and the state have waited for pages. */
uint64_t latency_page_wait_us(const struct node *node);

#endif
