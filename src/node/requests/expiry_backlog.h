/* expiry_backlog.h - chooses the leader's next COMMAND_EXPIRE while more keys are due than one
 * command can delete.
 *
 * A flush rewrites every page of the state's file in which a row has changed.  An expiring key has
 * rows in two kinds of table: the indexes of keys are sorted by name, and the tables of leases are
 * sorted roughly by age.  If the names are random, no order suits both kinds.  In the order of
 * deadlines, each key costs two whole pages of the indexes.
 *
 * So the leader works off a backlog in rounds of three phases:
 *
 *   1. It reads the names of the keys that are due, and sorts them in memory.
 *   2. It proposes commands that name those keys in ascending order.  These commands delete the
 *      keys, and leave the rows of the leases as they are.
 *   3. It proposes commands without names, which remove those leases in the order of deadlines.
 *
 * The names are only a suggestion, because applying a command checks each key's deadline.  So the
 * leader may forget a round at any time, and the next leader needs to know nothing about it. */
#ifndef NODE_REQUESTS_EXPIRY_BACKLOG_H
#define NODE_REQUESTS_EXPIRY_BACKLOG_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/statemachine_leases.h>

#include <bsd/sys/tree.h>

enum {
    /* A round with fewer keys skips phase 2.  So few keys rarely share a page of a large index, and
     * one or two flushes can rewrite all pages of a small index anyway. */
    EXPIRY_SORTED_KEYS_MIN = 8192,
};

/* A zeroed struct is valid, and begins a round.  The fields are private to expiry_backlog.c. */
struct expiry_backlog {
    struct due_cursor cursor;
    bool has_collected; /* True once phase 1 has ended. */
    RB_HEAD(sorted_runs, sorted_run) runs;
    uint64_t n_keys, key_bytes;     /* The number and size of the names that phase 1 has read. */
    uint64_t memory_bytes;          /* The memory that phase 1 has allocated. */
    uint64_t unnamed_commands_left; /* The number of commands that phase 3 still has to propose. */
};

/* Returns the next command to propose, which the caller owns.  Returns NULL during phase 1, and
 * must then be called again in the next iteration of the event loop.  Spends from `node->work`. */
struct blob *expiry_backlog_next_command(struct node *node, struct expiry_backlog *backlog);
/* Returns true if phase 1 must end, because its names take `memory_bytes`. */
bool expiry_backlog_is_full(uint64_t memory_bytes, uint64_t write_buffer_bytes);
/* Frees the names, and forgets the current round. */
void expiry_backlog_clear(struct expiry_backlog *backlog);

#endif
