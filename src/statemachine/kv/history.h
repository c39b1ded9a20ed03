/* history.h - the changes of the latest revisions: those that the store does not have yet, and the
 * last few as well, in memory; older ones in TABLE_HISTORY, as far as age and size allow.
 *
 * A replaced value is not written twice: it is found in the revision that set it, if that is in the
 * same *segment*, a sixteenth of the history.  So only whole segments are forgotten.
 *
 * Retention is local to each node: the history is not part of the digest.
 *
 * Example: with revisions 2 to 9 in the store and 8 to 12 in memory, a read from revision 5 gets 5
 * to 7 from the store, then 8 to 12 from memory.  The next batch stores 10 to 12. */
#ifndef STATEMACHINE_KV_HISTORY_H
#define STATEMACHINE_KV_HISTORY_H

#include <holdfast/kv.h>
#include <holdfast/storage.h>

struct history_part {
    struct change_position at;
    bool last; /* of its revision */
    struct blob *bytes;
};

struct history {
    uint64_t bytes_max, age_max_ms; /* bytes_max 0: nothing goes to the store */
    uint64_t first;                 /* changes from this revision on are stored or awaiting a
                                     * flush */
    uint64_t segment_position, segment_ms; /* where and when the current segment begins */
    bool excess;                    /* a batch is due, to trim the excess */
    uint64_t trimmed, trimming;     /* the store is trimmed up to here; the same after the batch */
    struct history_part *parts;     /* a ring with `capacity` slots, a power of two */
    uint32_t begin, n, capacity;
    uint32_t n_open, n_sealed;      /* the last n_open wait for a batch, the n_sealed before them
                                     * are in one */
    struct blob **sealed;           /* the batch's own references: the ring may drop its parts */
    size_t bytes, open_bytes, sealed_bytes;
    unsigned char trim_key[CHANGES_KEY_SIZE];
};

void history_fini(struct history *history);
void history_add(struct history *history, struct change_list *list);
/* The index of the first in-memory part at or after the position; n if there is none. */
uint32_t history_seek(const struct history *history, struct change_position at);
/* Appends the open parts to a batch's changes, which must have capacity for them, and says what may
 * be deleted. */
void history_seal(struct history *history, struct state_job *job);
void history_flushed(struct history *history, const struct state_job *job);

static inline const struct history_part *history_get(const struct history *history, uint32_t number)
{
    return &history->parts[(history->begin + number) & (history->capacity - 1)];
}

#endif
