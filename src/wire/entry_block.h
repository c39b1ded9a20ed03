/* entry_block.h - encodes and decodes a block of committed log entries, the unit of a continuous
 * backup (docs/reference/backup-format.md).
 *
 * A node answers GET /snapshot/entries with one block, and `holdfast backup --follow` appends the
 * same bytes to a file.  Each block says which cluster it comes from and which entry it follows, so
 * a reader detects a missing, repeated or foreign block.
 *
 * The decoder is safe on untrusted input.  The slices that it returns point into that input. */
#ifndef WIRE_ENTRY_BLOCK_H
#define WIRE_ENTRY_BLOCK_H

#include <base/blob.h>
#include <base/config/when.h>
#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/log_record.h>

#define ENTRY_BLOCK_MAGIC "HOLDFLOG"

/* In a block, each record is preceded by its size, which takes this many bytes. */
enum { ENTRY_SIZE_BYTES = 4 };

/* A place in the log of one cluster, directly after the entry `index`. */
struct log_place {
    uint64_t cluster;
    /* A checksum of the cluster's first log entry, which contains random ids.  It tells apart two
     * clusters that were created separately but have the same `cluster` id. */
    uint64_t timeline;
    raft_index index;
    /* The entry_fingerprint of the log entry at `index`.  0 means unknown, because the entry was
     * already compacted out of the log.
     *
     * Two clusters that were restored from one backup can have the same `cluster` and `timeline`,
     * and then log different entries.  The fingerprint tells their logs apart. */
    uint64_t fingerprint;
};

static inline bool log_place_same_cluster(struct log_place a, struct log_place b)
{
    return a.cluster == b.cluster && a.timeline == b.timeline;
}

struct entry_block {
    struct log_place begin; /* The block's first entry has the index begin.index + 1. */
    uint64_t n;             /* The number of entries, which may be 0. */
    struct slice records;   /* The `n` entries, as written by entry_block_put. */

    /* The following fields describe the node at the moment when it made the block.  The node may
     * have applied more entries than fit into the block. */
    uint64_t time_ms; /* The cluster's clock. */
    raft_index applied;
    struct moment latest; /* The revision at the index `applied`, and that revision's time. */
    /* The state's digest at the index `applied`.  It is 0 if the node was in the middle of applying
     * the next entry, and so had no digest for `applied`. */
    uint64_t digest;
    uint64_t cluster_version;
    uint64_t protections; /* The node's security settings, as bits of enum recorded_protection. */

    /* The position in the log directly after the block's last entry, where the next block begins.
     * The decoder computes this field, and the encoder ignores it. */
    struct log_place end;
};

/* Returns a checksum, never 0, by which two encoded records with the same index can be compared. */
uint64_t entry_fingerprint(struct slice record);

/* Writes `record` to `out`, which must have space for ENTRY_SIZE_BYTES + record.size bytes. */
void entry_block_put(unsigned char *out, struct slice record);
/* Returns the encoded block in a new blob, which the caller owns. */
struct blob *entry_block_encode(const struct entry_block *block);

/* Decodes the block at the start of *bytes, verifies its checksum and those of its entries, and
 * removes the block from *bytes.  Returns ERR_FOREIGN if the block has the format of a later
 * release, and ERR_CORRUPT if it is damaged or cut off.  After an error, *bytes is unchanged. */
MUST_CHECK enum err entry_block_decode(struct slice *bytes, struct entry_block *out);
/* Removes the first entry from the decoded block `rest`, and stores that entry in *out.  Returns
 * false if no entry is left. */
bool entry_block_next(struct entry_block *rest, struct record *out);

/* Returns true if `block` begins exactly at `place`, in the same log. */
bool entry_block_continues(const struct entry_block *block, struct log_place place);
/* Returns true if the block ends with the last entry that the node had applied when it made the
 * block.  The block's revision (`latest`) and `digest` then describe the state after that entry. */
static inline bool entry_block_is_complete(const struct entry_block *block)
{
    return block->end.index == block->applied;
}

#endif
