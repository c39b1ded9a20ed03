/* changes.h - what an applied entry has changed, in order, as bytes.
 *
 * Everything that follows the data reads this one list: watches, the history, leases.  The same
 * bytes are kept in memory for recent revisions and in the state's history.  An entry that changes
 * nothing has no revision of its own, and no list.  A key may be changed several times within a
 * revision; then each change starts from the result of the previous one.
 *
 * A list is cut into *parts* of about CHANGES_PART_BYTES, so that no revision is too large to be
 * passed on.  A part is written once and then shared by reference.
 *
 * Example: a batch that sets the new key "a" and deletes "b" at revision 8 gives one part, (8, 0),
 * with two changes: { "a", !existed, exists, after } and { "b", existed, !exists, before }. */
#ifndef HOLDFAST_CHANGES_H
#define HOLDFAST_CHANGES_H

#include <holdfast/blob.h>

enum {
    CHANGES_PART_BYTES = 64 * 1024,          /* a part is longer only if a single change is */
    CHANGES_OLD_BYTES_MAX = 8 * 1024 * 1024, /* replaced values per revision; the rest is omitted */
};

/* One version of a key. */
struct kv_version {
    uint64_t create_revision, revision, version;
    struct slice value;
    uint64_t lease; /* 0: none */
};

struct kv_change {
    struct slice key;
    bool existed, exists; /* before and after: it is created, replaced or deleted */
    bool old_omitted;     /* it existed, but `before.value` was left out */
    bool old_elsewhere;   /* the same, because the history has it, in the single-part list of
                           * `before.revision` */
    struct kv_version before, after;
};

/* ---- writing */

struct change_list {
    uint64_t revision, time_ms;
    uint64_t position;   /* bytes of all earlier lists; kept across lists, as is `segment` */
    uint64_t segment;    /* the oldest revision that `old_elsewhere` may refer to */
    struct blob **parts; /* n of them */
    uint32_t n, capacity;
    unsigned char *buf; /* the part that is being written */
    size_t size, buf_size;
    size_t bytes, old_bytes; /* of the closed parts; of replaced values */
};

/* Empties the list, drops its references, and begins with this revision. */
void changes_begin(struct change_list *list, uint64_t revision, uint64_t time_ms);
/* Copies the change.  Uses only the value and lease of `after`; its numbers are derived. */
void changes_add(struct change_list *list, const struct kv_change *change);
/* The list is complete: `parts` may be read and referenced.  Without a change there are none. */
void changes_end(struct change_list *list);
void changes_free(struct change_list *list); /* all that it holds */

/* ---- reading */

/* A part's position in the order of all changes. */
struct change_position {
    uint64_t revision;
    uint32_t part; /* from 0 */
};
static inline bool change_is_before(struct change_position a, struct change_position b)
{
    return a.revision < b.revision || (a.revision == b.revision && a.part < b.part);
}
/* The first bytes of a part: its position, encoded to sort bytewise. */
enum { CHANGES_KEY_SIZE = 12 };
void changes_write_key(struct change_position at, unsigned char out[CHANGES_KEY_SIZE]);

struct changes_head {
    struct change_position at;
    uint64_t position; /* bytes of all parts before it */
    uint64_t segment;  /* it needs no revision before this one */
    uint64_t time_ms;  /* when the leader proposed the entry, by its wall clock */
    bool last;         /* the revision ends with this part */
};
/* False: the bytes are not a valid part. */
bool changes_read_head(struct slice part, struct changes_head *out);
/* Returns a new reference to the part, with the `old_elsewhere` values that `find` supplies. */
typedef bool changes_find_fn(void *arg, const struct kv_change *change, struct slice *value);
struct blob *changes_complete(struct blob *part, changes_find_fn *find, void *arg);
/* Returns the change at *at (initially 0) and advances *at.  Slices borrow from the part.  False at
 * the end. */
bool changes_next(struct slice part, size_t *at, struct kv_change *out);
/* The key's last value in this part.  False: none. */
bool changes_find_value(struct slice part, struct slice key, struct slice *value);

#endif
