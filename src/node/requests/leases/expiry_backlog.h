/* expiry_backlog.h - chooses the leader's next COMMAND_EXPIRE when there are too many expired keys
 * for one command.
 *
 * A key with a time to live is stored on disk in two places: as a key, and as a lease.  Keys are
 * sorted by name, but leases roughly by age.  Deleting rows out of order is slow, because it
 * rewrites many pages.  So the leader deletes the keys and the leases in separate passes:
 *
 *   1. It collects the expired keys, and sorts them in memory.
 *   2. It proposes commands that list those keys in ascending order.  These commands delete the
 *      keys, but leave their leases on disk.
 *   3. It proposes commands that list no keys, which remove those leases in the order of deadlines.
 *
 * Applying a command checks each key's deadline again.  So the leader may abandon these steps at
 * any time, and the next leader needs to know nothing about them. */
#ifndef NODE_REQUESTS_LEASES_EXPIRY_BACKLOG_H
#define NODE_REQUESTS_LEASES_EXPIRY_BACKLOG_H

#include <base/blob.h>
#include <node/shared/node_private.h>
#include <statemachine/statemachine_leases.h>

#include <bsd/sys/tree.h>

enum {
    /* The smallest backlog that is deleted in key order.  In a smaller one, few keys share a disk
     * page, so sorting would save few page writes. */
    EXPIRY_SORTED_KEYS_MIN = 8192,
};

/* The leader's progress in deleting a backlog of expired keys.  Initialise it with zeros.  The
 * fields are private to expiry_backlog.c. */
struct expiry_backlog {
    struct due_cursor cursor;
    bool has_collected; /* True once the expired keys are read into `lists`. */
    RB_HEAD(sorted_lists, sorted_list) lists;
    uint64_t n_keys, key_bytes; /* The number and total size of the collected keys. */
    uint64_t memory_bytes;      /* The memory that was allocated for `lists`. */
    /* The number of commands that remain to be proposed in the second pass, which removes the
     * leases. */
    uint64_t lease_commands_left;
};

/* Returns the next COMMAND_EXPIRE to propose.  The caller owns the command.  Returns NULL if the
 * expired keys are not all collected yet: call again in the next iteration of the event loop.
 *
 * The processor time used is deducted from the budget `node->work`. */
struct blob *expiry_backlog_next_command(struct node *node, struct expiry_backlog *backlog);
/* Returns true if the backlog must stop collecting expired keys.  That is the case once the keys'
 * memory, `memory_bytes`, reaches half of `write_buffer_bytes` (the option --write-buffer). */
bool expiry_backlog_is_full(uint64_t memory_bytes, uint64_t write_buffer_bytes);
/* Frees the collected keys, and resets `backlog` to its initial state. */
void expiry_backlog_clear(struct expiry_backlog *backlog);

#endif
