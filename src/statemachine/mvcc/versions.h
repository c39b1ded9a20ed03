/* versions.h - finds the version of a key at a given position in the history.
 *
 * The parameter `view` is that position.  A read at `view` sees all changes before it (kv.h). */
#ifndef STATEMACHINE_MVCC_VERSIONS_H
#define STATEMACHINE_MVCC_VERSIONS_H

#include "mvcc.h"
#include "rows.h"
#include "tables.h"

#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/slice.h>

/* One version of a key.  `row.value_checksum` is set only if this is the key's latest version. */
struct version {
    struct index_row row;
    /* `value.data` is NULL until the value has been read, as by mvcc_read_value. */
    struct slice value;
};

/* Finds the version of `key` that is current at `view`, a position in the history.  Returns
 * ERR_KEY_NOT_FOUND if the key does not exist at that position.  Call mvcc_read_value to get the
 * value. */
MUST_CHECK enum err mvcc_find(struct mvcc *mvcc, struct kv_position view, struct slice key,
                              struct version *out, uint64_t *work);
/* Like mvcc_find, but starts at the change of `key` at position `from`, and follows the key's
 * changes backward.  If the change at `from` is a put, `from` must not be earlier than `view`. */
MUST_CHECK enum err mvcc_find_before(struct mvcc *mvcc, struct kv_position view, struct slice key,
                                     struct kv_position from, struct version *out, uint64_t *work);
/* Refers to one change of a key, which is a put or a delete.  If `at.revision` is 0, no change is
 * known. */
struct change_link {
    struct kv_position at;
    bool is_put;
};
/* Finds the last change of `key` before the position `view`, even if that change is a delete.  If
 * it is a delete before mvcc->horizon, compaction may have removed its row.
 *
 * A large delete runs in steps.  mvcc_find already hides the keys that such a delete has not
 * reached yet, but this function does not. */
MUST_CHECK enum err mvcc_find_link(struct mvcc *mvcc, struct kv_position view, struct slice key,
                                   struct change_link *out, uint64_t *work);
/* Sets version->value, unless it is set already.  The value points into the store or the write
 * buffer, and is valid until the read ends (tables.h). */
MUST_CHECK enum err mvcc_read_value(struct mvcc *mvcc, struct slice key, struct version *version,
                                    uint64_t *work);
/* Asks the store to load, in the background, the values of up to `n` keys that follow `after` in
 * `range`.  A scan calls this when one value had to come from the disk, because the next values
 * probably will too.  Does nothing if the state fits into memory. */
MUST_CHECK enum err mvcc_prefetch_values(struct mvcc *mvcc, struct walk_range range,
                                         struct slice after, uint64_t n, uint64_t *work);
/* Reads the change at position `at`.  Returns ERR_CORRUPT if there is none, or if `key` is not
 * empty and the change belongs to another key. */
MUST_CHECK enum err mvcc_read_change(struct mvcc *mvcc, struct kv_position at, struct slice key,
                                     struct change_row *out, uint64_t *work);
struct version version_of(const struct change_row *change);
struct kv_item version_item(struct slice key, const struct version *version, bool with_value);

/* A large delete becomes visible before all of its keys are removed (mvcc_publish_range_delete and
 * mvcc_publish_lease_end).  These two functions return true if a read at the position `view` must
 * treat a key as deleted for that reason. */
bool mvcc_is_in_deleting_range(const struct mvcc *mvcc, struct kv_position view, struct slice key);
bool mvcc_has_ending_lease(const struct mvcc *mvcc, struct kv_position view,
                           const struct index_row *row);
/* Returns ERR_COMPACTED if this node may have deleted versions that a read at `view` needs. */
MUST_CHECK enum err mvcc_check_view(const struct mvcc *mvcc, struct kv_position view);

#endif
