/* wait_monitor.h - follows one condition (wait_condition.h) in this node's state, for the writes
 * that wait for the condition.
 *
 * A monitor tests its condition with a read, usually a stale one.  If the condition does not hold,
 * the monitor watches the keys that must change first, and costs no processor time until one of
 * them does:
 *
 *              wait_monitor_test          +--> READY
 *     UNKNOWN -------------------> TESTING
 *        ^                                +--> NOT_READY
 *        |       a key has changed                 |  wait_monitor_watch
 *        +-------------------------- WATCHING <----+
 *
 * The monitor never leaves READY, NOT_READY, UNKNOWN or FAILED by itself.  It only reports that it
 * has reached one of these states, and its owner decides on the next step. */
#ifndef NODE_REQUESTS_WAITING_WAIT_MONITOR_H
#define NODE_REQUESTS_WAITING_WAIT_MONITOR_H

#include <base/err.h>
#include <node/op.h>
#include <node/requests/waiting/wait_condition.h>
#include <node/shared/node_private.h>
#include <wire/command/command_result.h>

enum monitor_state {
    MONITOR_UNKNOWN,
    MONITOR_TESTING,
    /* The write that is waiting for `condition` should now be submitted.  Either the condition was
     * true, or testing it failed with an error.  Such an error is ignored, because the condition is
     * tested again when the write runs, and the client gets that outcome. */
    MONITOR_READY,
    MONITOR_NOT_READY,
    MONITOR_WATCHING,
    /* The node cannot watch, for example because it is stopping or has long had no leader. */
    MONITOR_FAILED,
};

struct wait_monitor {
    /* The code that creates the monitor (its owner) zeroes the struct, and then sets `node`,
     * `condition` and `on_change`. */
    struct node *node;
    struct wait_condition condition; /* wait_monitor_fini releases the condition. */
    /* Called when the monitor changes `state` by itself.  The call comes from inside the completion
     * of a read or a watch.  So the callback must only record the change, and leave the real work
     * for later. */
    void (*on_change)(struct wait_monitor *monitor);

    /* The owner may read the following fields. */
    enum monitor_state state;
    /* These two fields are valid in MONITOR_NOT_READY.  The condition was false at `revision`.  A
     * condition is a list of operations, and `failed_op` is the index of the one that failed. */
    uint64_t revision;
    uint32_t failed_op;
    enum err err; /* In MONITOR_FAILED, the error for the waiting clients. */

    /* The remaining fields are private to wait_monitor.c. */
    struct op test;
    /* True if `count` is valid.  Only a condition such as "count(slots/) < 3" can have a count. */
    bool has_count;
    /* The number of keys in the condition's range, such as "slots/".  The monitor's watch adds 1
     * for each created key and subtracts 1 for each deleted key, so the range need not be counted
     * again after every change. */
    int64_t count;
    struct monitor_watch {
        struct wait_monitor *monitor;
        struct wake_range range;
        struct watch_cursor cursor;
        struct op op;
        bool is_pending;
    } watches[WAKE_RANGES_MAX];
};

/* Starts a read that tests whether `monitor->condition` holds, at `min_revision` or later.  When
 * the read ends, the monitor updates `state` and calls `on_change`.  The read counts as a request
 * of `client` for fair scheduling.  Do not call while `state` is MONITOR_TESTING. */
void wait_monitor_test(struct wait_monitor *monitor, uint64_t min_revision, uint64_t client);
/* Cancels the read that wait_monitor_test started.  If the read still finishes and finds the
 * condition false, the monitor enters MONITOR_NOT_READY.  In every other case it soon enters
 * MONITOR_UNKNOWN.  Call in MONITOR_TESTING. */
void wait_monitor_cancel_test(struct wait_monitor *monitor);
/* Begins to watch for a change after monitor->revision.  Call in MONITOR_NOT_READY. */
void wait_monitor_watch(struct wait_monitor *monitor);
/* Goes from MONITOR_READY back to MONITOR_UNKNOWN.  Call before submitting a write that has waited
 * for the condition.  That write may make the condition false again, for example by taking the last
 * job from a queue. */
void wait_monitor_forget(struct wait_monitor *monitor);
/* Enters MONITOR_NOT_READY.  Call when a write that waited for `monitor->condition` was submitted,
 * but failed with ERR_NOT_READY.  The write's `result` shows which part of the condition was false,
 * and at which revision. */
void wait_monitor_set_not_ready(struct wait_monitor *monitor, const struct command_result *result);
/* Ends the watches, and frees what the monitor owns.  Call in any state except MONITOR_TESTING. */
void wait_monitor_fini(struct wait_monitor *monitor);

#endif
