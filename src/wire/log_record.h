/* log_record.h - the encoded form of a Raft log entry, called a record.
 *
 * The leader encodes a record once, with a checksum.  The same bytes then travel in append
 * messages and are stored in every log, so that checksum protects the entry on all networks and
 * disks.  docs/internals/STORAGE_FORMATS.md has the layout.
 *
 * Decoders accept hostile bytes and never read past the end.  The slices that they return point
 * into their input. */
#ifndef WIRE_LOG_RECORD_H
#define WIRE_LOG_RECORD_H

#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <raft/raft.h>

enum {
    RECORD_HEADER_SIZE = 32,
    RECORD_STEP_SIZE = 8, /* The header of a record with `stepped_from_ms` is this much longer. */
    RECORD_ORIGIN_SIZE = 16, /* The same for a record with an `origin`. */
    RECORD_SIZE_MAX = RECORD_HEADER_SIZE + RECORD_STEP_SIZE + RECORD_ORIGIN_SIZE + COMMAND_SIZE_MAX,
    /* A correction of the cluster's clock by more than this is a *step*. */
    CLOCK_STEP_MS = 1000,
};

#define RECORD_ELAPSED_MAX_MS ((UINT64_C(1) << 48) - 1)

/* How expensive a log entry is allowed to be when it is applied.  A write is first proposed as
 * NOT_EXPENSIVE.  A write that exceeds the limits of its class changes nothing, and the leader
 * proposes it again in a higher class: first MODERATELY_EXPENSIVE, then EXPENSIVE_READS or
 * EXPENSIVE_RESULTS.  The leader pauses between expensive entries, so that they do not hold up
 * other writes ("Expensive writes" in docs/internals/PROCESS.md). */
enum write_cost {
    EXPENSIVE_READS, /* The entry may read as much as any transaction is allowed to. */
    /* The entry may return a large result, but has the read limit of MODERATELY_EXPENSIVE. */
    EXPENSIVE_RESULTS,
    /* The entry has higher limits than NOT_EXPENSIVE on what it may read and return.  It is still
     * cheap enough for the leader to propose up to MODERATE_GROUP_MAX such entries at once, without
     * a pause between them. */
    MODERATELY_EXPENSIVE,
    NOT_EXPENSIVE,
};

/* Names a write that a follower has forwarded, so that the follower recognizes the write's entry
 * when it applies the log.  The state machine ignores it. */
struct origin {
    raft_id follower; /* 0 if the write was not forwarded. */
    uint64_t request; /* The id of the FRAME_FORWARD, which also identifies the sending process. */
};

struct record {
    /* The entry's log index.  It is not part of the encoded record, but the record's checksum
     * covers it. */
    raft_index index;
    raft_term term;
    enum raft_kind kind;
    uint64_t time_ms; /* The cluster's clock when the leader proposed the entry. */
    /* The payload is an encoded command for RAFT_DATA, an encoded configuration for RAFT_MEMBERS,
     * and empty for RAFT_NOOP. */
    struct slice payload;
    enum write_cost cost;
    /* True if an earlier entry of this write has failed with ERR_OVERDUE, and all keys that were
     * overdue then are deleted.  The write then accepts overdue keys.  Otherwise it might never
     * succeed among keys that expire all the time. */
    bool has_awaited_expiry;
    /* How long after the previous entry the leader appended this entry to its log.  The time is
     * measured by the leader's monotonic clock, and capped at RECORD_ELAPSED_MAX_MS.  In a term's
     * first entry it includes an outage, by the cluster's clock.  Every node
     * adds up these times to get the clock by which leases expire (statemachine_lease_clock). */
    uint64_t elapsed_ms;
    /* If not 0, the cluster's clock was set from this time to `time_ms` just before the entry.
     * Between such steps, time stamps do not go back, and a gap is time that has really passed. */
    uint64_t stepped_from_ms;
    struct origin origin;
};

static inline bool record_is_step(const struct record *record)
{
    return record->stepped_from_ms != 0;
}

/* Returns how far the clock was set forward (positive) or back just before the entry. */
static inline int64_t record_step_ms(const struct record *record)
{
    return record_is_step(record) ? (int64_t)(record->time_ms - record->stepped_from_ms) : 0;
}

static inline size_t origin_size(struct origin origin)
{
    return origin.follower != 0 ? RECORD_ORIGIN_SIZE : 0;
}

static inline size_t record_header_size(const struct record *record)
{
    size_t step_size = record_is_step(record) ? RECORD_STEP_SIZE : 0;
    return RECORD_HEADER_SIZE + step_size + origin_size(record->origin);
}

/* Writes only the record_header_size bytes that precede the payload.  They include a checksum of
 * the index, the rest of the header and the payload. */
void record_encode_header(const struct record *record, unsigned char *out);

/* Returns the header and the payload in a new blob, which the caller owns. */
struct blob *record_encode(const struct record *record);

/* Decodes a record.  Returns ERR_CORRUPT if the checksum or the size is wrong.  An intact record
 * may come from a newer release, so callers must also check it with record_unknown_part. */
MUST_CHECK enum err record_decode(raft_index index, struct slice bytes, struct record *out);
/* Decodes a record without verifying its checksum.  Use it only for bytes that record_decode has
 * accepted, or that this process has encoded. */
struct record record_parse(raft_index index, struct slice bytes);

/* Returns NULL if this program can apply the entry.  Otherwise returns a phrase for an error
 * message, such as "an unknown command".  A node must never store an entry that it cannot apply.
 * The function uses static buffers, so only one thread may call it. */
const char *record_unknown_part(const struct record *record);
/* Returns true if record->kind and record->cost have values that this program knows.  Does not
 * decode the payload. */
bool record_type_is_known(const struct record *record);

#endif
