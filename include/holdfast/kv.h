/* kv.h - keys with their values, the changes made to them, and pages of both.
 *
 * Every change has a position: its revision, and its number within that revision.  A position also
 * names a *view*, the state that all changes before it have produced.  If revision 8 sets "a" and
 * then deletes "b":
 *
 *     view (8, 0)    the state at revision 7
 *     view (8, 1)    the same with the new "a"; only reads inside that transaction see it
 *     view (9, 0)    the state at revision 8 */
#ifndef HOLDFAST_KV_H
#define HOLDFAST_KV_H

#include <holdfast/blob.h>

struct kv_position {
    uint64_t revision;
    uint32_t sub; /* from 0 */
};

static inline bool kv_position_before(struct kv_position a, struct kv_position b)
{
    return a.revision < b.revision || (a.revision == b.revision && a.sub < b.sub);
}

static inline struct kv_position kv_view_at(uint64_t revision)
{
    return (struct kv_position){ revision + 1, 0 };
}

/* One version of a key. */
struct kv_item {
    struct slice key;
    struct slice value; /* empty if only keys were asked for */
    uint64_t revision, create_revision, version;
    uint64_t lease;      /* 0: none */
    uint32_t value_size; /* also if the value was left out */
};

struct kv_change {
    struct kv_item item; /* of a delete: only key and revision */
    bool deleted;
    bool has_previous;       /* requested, and the previous version exists and is not compacted */
    struct kv_item previous; /* the version that this change replaced */
};

/* From `lower` up to `upper`, excluded.  Size 0: no bound. */
static inline bool kv_range_contains(struct slice lower, struct slice upper, struct slice key)
{
    return slice_compare(key, lower) >= 0 && (upper.size == 0 || slice_compare(key, upper) < 0);
}

/* ---- pages: items, or changes, encoded back to back (docs/internals/PROTOCOL.md) */

struct kv_page { /* zeros: empty */
    unsigned char *bytes;
    size_t size, capacity;
};

enum { KV_ITEM_OVERHEAD = 40 }; /* bytes of an encoded item besides its key and value */

/* These copy.  A value that is not empty determines `value_size`. */
void kv_page_add(struct kv_page *page, const struct kv_item *item);
void kv_page_add_change(struct kv_page *page, const struct kv_change *change);
void kv_page_append(struct kv_page *page, struct slice encoded);
void kv_page_clear(struct kv_page *page); /* frees its memory */

static inline struct slice kv_page_slice(const struct kv_page *page)
{
    return slice_of(page->bytes, page->size);
}

/* Takes the first item off *items and borrows from it.  False at the end, or if *items is corrupt;
 * in that case it is left non-empty. */
bool kv_items_next(struct slice *items, struct kv_item *out);
/* These return the borrowed element at *at (initially 0), and advance *at.  False at the end. */
bool kv_page_next(const struct kv_page *page, size_t *at, struct kv_item *out);
bool kv_page_next_change(const struct kv_page *page, size_t *at, struct kv_change *out);

#endif
