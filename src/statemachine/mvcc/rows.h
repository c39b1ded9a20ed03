/* rows.h - the rows of the multi-version tables, to bytes and back
 * (docs/internals/STORAGE_FORMATS.md).  The store adds a checksum to each.  Decoders return false
 * for anything that is not such a row. */
#ifndef STATEMACHINE_MVCC_ROWS_H
#define STATEMACHINE_MVCC_ROWS_H

#include <holdfast/blob.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>

/* ---- positions, in a form that sorts bytewise: the key in TABLE_REVISIONS, and the row in
 * TABLE_DELETED */

enum { POSITION_SIZE = 12 };
struct slice position_encode(struct kv_position at, unsigned char out[POSITION_SIZE]);
bool position_decode(struct slice bytes, struct kv_position *out);

/* ---- TABLE_KEYS: all about a key's latest version except the value itself */

struct index_row {
    struct kv_position at;
    uint64_t create_revision, version, lease;
    uint32_t value_size;
    uint64_t value_checksum; /* so that the digest covers the value */
};

enum { INDEX_ROW_MAX = POSITION_SIZE + 36 };
struct slice index_row_encode(const struct index_row *row, unsigned char out[INDEX_ROW_MAX]);
bool index_row_decode(struct slice bytes, struct index_row *out);

/* ---- TABLE_REVISIONS: one change of one key */

struct change_row {
    struct kv_position at;
    struct slice key, value;
    uint64_t create_revision, version, lease; /* all 0: it is a delete, a tombstone */
    struct kv_position previous; /* the key's change before this; revision 0: none is known */
    bool replaces;               /* that change is not a tombstone */
    uint64_t time_ms;            /* of its revision (times.c) */
    uint64_t offset;             /* change_row_weight of all earlier changes */
};

size_t change_row_size(const struct change_row *change);
void change_row_encode(const struct change_row *change, unsigned char *out);
bool change_row_decode(struct slice key, struct slice row, struct change_row *out);
/* About the bytes that it takes in the store.  Unlike its size, this is equal on all nodes. */
uint64_t change_row_weight(const struct change_row *change);

/* ---- TABLE_VERSIONS: (size of the key, key, position), with an empty row */

enum { VERSION_KEY_MAX = 2 + KEY_SIZE_MAX + POSITION_SIZE };
struct slice version_key(struct slice key, struct kv_position at,
                         unsigned char out[VERSION_KEY_MAX]);
/* Whether the change has a row there.  From any change of a key, one that has a row or the key's
 * first one is at most VERSION_STRIDE steps back. */
enum { VERSION_STRIDE = 32 };
bool change_row_is_indexed(const struct change_row *change);

/* ---- charges: the most that a change adds to the file, over all tables.  They depend only on the
 * change, never on what a node has swept. */

enum { LEASE_ID_SIZE = 8, LEASE_ROW_SIZE = 49 };

/* Part of the charge of the put that creates the key. */
uint64_t delete_charge(size_t key_size);
uint64_t change_row_charge(const struct change_row *change);
/* For a put of mvcc_load, in addition: its row is inserted, which leaves pages half empty. */
uint64_t load_surcharge(size_t key_size, size_t value_size);
/* A key's bytes for the quota.  `row` is NULL for an absent key. */
uint64_t key_data_bytes(size_t key_size, const struct index_row *row);

struct growth { /* of changes that have not been made yet */
    uint64_t charge;
    int64_t data_bytes;
};
void growth_add_put(struct growth *growth, size_t key_size, const struct index_row *before,
                    size_t value_size, bool has_lease);

#endif
