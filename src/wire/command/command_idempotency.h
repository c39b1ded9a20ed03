/* command_idempotency.h - idempotency keys, which make it safe to retry a write.
 *
 * A client sends a key of its choice with a write, and the state machine stores the write's
 * result under that key.  A retry with the same key gets the stored result, and is not applied
 * again.  This header also has the encoding of those stored results. */
#ifndef WIRE_COMMAND_COMMAND_IDEMPOTENCY_H
#define WIRE_COMMAND_COMMAND_IDEMPOTENCY_H

#include <base/blob.h>
#include <base/limits.h>
#include <base/slice.h>
#include <raft/raft.h>

struct idempotency {
    /* The client's idempotency key for this write.  It may be empty if the client only wants to
     * report finished writes in `done`. */
    struct slice key;
    /* Idempotency keys of earlier writes, separated by spaces.  The client will not retry these
     * writes, so the cluster may drop the results that it has stored for them. */
    struct slice done;
    /* A hash of the request.  It detects a client that uses one idempotency key for two different
     * requests. */
    uint64_t fingerprint;
    uint32_t window_ms; /* How long the cluster keeps the result for retries. */
};

static inline bool idempotency_is_given(const struct idempotency *idempotency)
{
    return idempotency->key.size > 0 || idempotency->done.size > 0;
}
bool idempotency_key_valid(struct slice key);
bool idempotency_done_valid(struct slice done);
/* Removes the first key from the space-separated list `done`.  Returns false if the list is
 * empty. */
bool idempotency_next_done(struct slice *done, struct slice *key);

/* The state has one row for each stored result of a write with an idempotency key.  The row is
 * stored under:
 *
 *     IDEMPOTENCY_ROW (1 byte), the id of the client's token (8 bytes), the idempotency key
 *
 * One more row, stored under the byte IDEMPOTENCY_ROW alone, holds struct idempotency_clock. */
enum {
    IDEMPOTENCY_ROW = 'i',
    IDEMPOTENCY_ROW_KEY_MAX = 9 + IDEMPOTENCY_KEY_MAX,
    IDEMPOTENCY_CLOCK_SIZE = 24
};
struct idempotency_row {
    /* The id of the access token with which the client sent the write, or 0 if it used none. */
    uint64_t owner;
    struct slice key;
    uint64_t fingerprint;
    /* The time at which the result was stored, measured by struct idempotency_clock. */
    uint64_t since_ms;
    uint32_t window_ms;
    /* Only a cluster of version 4 sets the next two fields.  `team` is the owner's team at the time
     * of the write (statemachine_team), or 0 if the result is for the owner alone. */
    uint64_t team;
    bool is_shared;      /* Another identity has repeated the write, and may do so again. */
    struct slice result; /* The encoded result of the write, for result_decode. */
};

/* The clock by which the stored results of idempotent writes expire.  It advances by the difference
 * between the time stamps of log entries, but only within one term.  So a new leader with a
 * different wall clock cannot expire results early. */
struct idempotency_clock {
    /* These fields describe the log entry that last updated the clock.  `elapsed_ms` is the clock's
     * value at that entry, `term` is the entry's term, and `stamp_ms` is its wall-clock time. */
    uint64_t elapsed_ms;
    raft_term term;
    uint64_t stamp_ms;
};

struct slice idempotency_row_key(uint64_t owner, struct slice key,
                                 unsigned char out[IDEMPOTENCY_ROW_KEY_MAX]);
/* Encodes only the value of the row.  idempotency_row_key makes its key. */
struct blob *idempotency_row_encode(const struct idempotency_row *row);
bool idempotency_row_decode(struct slice key, struct slice value, struct idempotency_row *out);
void idempotency_clock_encode(const struct idempotency_clock *clock,
                              unsigned char out[IDEMPOTENCY_CLOCK_SIZE]);
bool idempotency_clock_decode(struct slice value, struct idempotency_clock *out);

#endif
