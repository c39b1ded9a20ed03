/* space_budget.h - the second step of space management: pure functions from one node's measured
 * facts to named figures.  docs/internals/SPACE.md has a worked example, and the list of margins.
 *
 * A node promises the cluster only disk blocks that its files already own, because another program
 * can take any other block at any time.  The state's file and the disk are divided like this:
 *
 *     |<--------------------- allocated to the file ---------------------->|<---- free disk ---->|
 *     | in use | pinned | reserve_bytes | charged, not flushed | unused    | growth | 16 MiB for |
 *     |<------- occupied_bytes -------->|<-- promised by charge_limit ---->|        | the log    |
 *                                       |<-------------- free_bytes --------------->|
 *
 * A *charge* is the most that a write can add to the state's file.  Pinned pages are free pages
 * that LMDB cannot reuse, because an old read transaction can still see them. */
#ifndef NODE_SPACE_SPACE_BUDGET_H
#define NODE_SPACE_SPACE_BUDGET_H

#include "space_facts.h"

#include <holdfast/state_store.h>
#include <holdfast/storage.h>

#include <stdbool.h>
#include <stdint.h>

enum {
    /* The log never takes the last 4 MiB of the disk.  They are left for commits that free space,
     * and for small files. */
    LOG_LEAVES_DISK_BYTES = DISK_RESERVE_BYTES / 4,
};

/* Returns the *step*, the smallest amount of space that is worth acting on: 64 pages, usually
 * 256 KiB.  A node with less than one step of free space counts as full. */
uint64_t space_budget_step(const struct store_space *file);

struct log_budget {
    /* The size of the entries that may be appended now, into blocks that the file already owns. */
    uint64_t appendable_bytes;
    /* The largest entry that the log could take after growing and dropping its old entries. */
    uint64_t entry_bytes;
    uint64_t free_bytes; /* How much more the log may use to keep old entries for followers. */
    bool is_short;       /* True if the log should drop every entry that the state has. */
    bool is_full;        /* True if `entry_bytes` is so small that the log is useless. */
    /* The size to which the file should grow; 0 if it need not or cannot. */
    uint64_t allocate_bytes;
};

struct log_budget space_budget_log(const struct log_facts *facts);

struct state_budget {
    /* Unused space that the file must own, so that every key can be deleted on a full disk. */
    uint64_t reserve_bytes;
    /* The sum of `reserve_bytes`, the pages in use, and the free pages that readers keep from being
     * reused. */
    uint64_t occupied_bytes;
    uint64_t capacity_bytes; /* The size that the file could reach on this disk. */
    /* This node's promise to the leader.  Each write is charged the most that it can add to the
     * file.  The file has blocks for all writes until the running total of those charges reaches
     * this number. */
    uint64_t charge_limit;
    /* The space for new data since the last flush, if the file grew to `capacity_bytes`. */
    uint64_t free_bytes;
    /* The most that flushes can get, including `reserve_bytes` and half of the disk's last 16 MiB.
     * It exceeds `free_bytes`, because a node must also apply writes that only other members had
     * space for. */
    uint64_t flushable_bytes;
    bool is_tight; /* True if so little is free that space should be reclaimed at once. */
    /* The size to which the file should grow; 0 if it need not or cannot. */
    uint64_t allocate_bytes;
};

struct state_budget space_budget_state(const struct state_facts *facts);

/* Returns how many more rows may be changed in the write buffer, such that its flush is certain to
 * fit into `flushable_bytes` (see struct state_budget).  `entry_bytes` is the size of the log entry
 * that changes the rows.  It is 0 if the rows are compacted history that is being deleted. */
uint64_t space_budget_rows(const struct state_stats *state, uint64_t flushable_bytes,
                           const struct buffer_facts *buffer, uint64_t entry_bytes);

/* Returns the most that any single write could add to a state of `stored_bytes`. */
uint64_t space_budget_largest_charge(uint64_t stored_bytes);

#endif
