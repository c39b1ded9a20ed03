/* readonly_walk.h - scans a node's log or state in a series of short LMDB read transactions.
 *
 * A long read transaction would keep a running node from reusing freed pages, and the node's file
 * would grow.  Printing to a pipe can block for long, so callers buffer their output and print it
 * between two transactions. */
#ifndef TOOLS_READONLY_WALK_H
#define TOOLS_READONLY_WALK_H

#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/statemachine_leases.h>
#include <storage/readonly.h>
#include <storage/state_store.h>
#include <wire/kv.h>

struct walk {
    struct readonly *readonly;
    void *arg; /* This is passed to every callback of the scan. */
    /* If not NULL, this is called at the start of each read transaction. */
    void (*begin)(void *arg, struct readonly *readonly);
    /* If not NULL, this is called after each read transaction has ended.  Print only from this
     * callback: printing can block, and the other callbacks run while the transaction is open. */
    void (*after_txn)(void *arg);
};

/* Receives one log entry, and returns false to end the scan.  `entry->index` normally equals
 * `expected`.  If it is higher, the log has a gap before this entry.  `term` is the term of the
 * previous entry, or 0 if that is not known. */
typedef bool walk_entry_fn(void *arg, const struct readonly_entry *entry, raft_index expected,
                           raft_term term);
/* Calls `fn` for each log entry from index `first` on.  If the log has been compacted up to `first`
 * or further, the scan starts right after the last compacted entry. */
MUST_CHECK enum err walk_log(struct walk *walk, raft_index first, walk_entry_fn *fn);

/* Calls `fn` for each row of `table` whose key begins with `prefix`, in key order. */
MUST_CHECK enum err walk_state(struct walk *walk, enum state_table table, struct slice prefix,
                               readonly_item_fn *fn);

/* A callback that reads the next part of the state from `sm`, about PAGE_BYTES_MAX bytes.  The
 * callback must remember where its next call should continue, and set *done after the last part. */
typedef enum err walk_page_fn(void *arg, struct statemachine *sm, bool *done);
/* Calls `fn` once per read transaction until `fn` sets *done or fails.  Each call gets a state
 * machine that shows the state as of that transaction. */
MUST_CHECK enum err walk_statemachine(struct walk *walk, walk_page_fn *fn, void *arg);

/* Receives one key, and returns false to end the scan.  If `is_damaged` is true, the value could
 * not be read, and `item` has only the key and its metadata. */
typedef bool walk_key_fn(void *arg, const struct kv_item *item, struct key_lease lease,
                         bool is_damaged);
/* Calls `fn` for each existing key that begins with `prefix`, in key order.  `prefix` may have at
 * most KEY_SIZE_MAX bytes. */
MUST_CHECK enum err walk_keys(struct walk *walk, struct slice prefix, walk_key_fn *fn);

#endif
