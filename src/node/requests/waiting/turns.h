/* turns.h - the order in which the leader serves the nodes whose clients wait for one condition.
 *
 * The leader learns first that a condition has come true, and the quickest follower learns it
 * second.  If the first write always won, the clients of the other nodes would starve.  So a node
 * whose writes found the condition false joins a *line*, and the leader serves that line first.
 *
 * A line only chooses among writes that may all be applied.  So nothing is wrong if a line is lost,
 * or names a node that no longer waits. */
#ifndef NODE_REQUESTS_WAITING_TURNS_H
#define NODE_REQUESTS_WAITING_TURNS_H

#include <raft/raft.h>

enum { TURNS_LINES_MAX = 4096 }; /* Beyond this, the line that was joined longest ago is dropped. */

struct turns;
struct turns *turns_new(void);
void turns_free(struct turns *turns);

/* In these functions, `condition` is a checksum of the condition. */

/* Puts `id` at the end of the line, unless it is in the line already. */
void turns_join(struct turns *turns, uint64_t condition, raft_id id);
/* Returns the node whose turn it is, or 0 if the line is empty. */
raft_id turns_first(struct turns *turns, uint64_t condition);
/* Takes the first node out of the line, if there is one. */
void turns_advance(struct turns *turns, uint64_t condition);

#endif
