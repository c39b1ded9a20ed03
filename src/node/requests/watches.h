/* watches.h - clients that wait for changes of a key or of a range of keys (OP_WATCH).
 *
 * A watch that has seen everything waits in an index of ranges, and costs nothing until a key in
 * its range changes.  One that is behind catches up from its position, with bounded work in each
 * loop iteration.
 *
 * Example: at revision 7, three watches on [a,b) wait in one topic.  Revision 8 sets "ab", which
 * moves the topic from the index to the ready list.  watches_run completes each of the three with
 * that change, and leaves its cursor at revision 9. */
#ifndef NODE_REQUESTS_WATCHES_H
#define NODE_REQUESTS_WATCHES_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/op.h>

void watches_start(struct node *node);
void watches_fini(struct node *node);
void watches_submit(struct node *node, struct op *op);
void watches_on_snapshot(struct node *node); /* a snapshot has replaced the state */
void watches_run(struct node *node);
void watches_scan(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void watches_scan_soon(struct node *node);             /* brings the next scan forward */
void watches_refuse_all(struct node *node, enum err err);
uint32_t watches_count(const struct node *node);
uint64_t watches_deadline(const struct node *node);

#endif
