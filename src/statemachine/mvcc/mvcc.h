/* mvcc.h - the keys and their history (docs/internals/MVCC.md).
 *
 * Every change is appended to TABLE_REVISIONS, with a link to the key's change before it.  Each key
 * that has changes there is in one of two indexes, which point at the latest one.  After
 *
 *     revision 2: put a=1, put b=1     revision 3: put a=2     revision 4: delete b
 *
 *     revisions   (2,0) a=1                      keys      a -> (3,0)
 *                 (2,1) b=1
 *                 (3,0) a=2, previous (2,0)      deleted   b -> (4,0)
 *                 (4,0) b deleted, previous (2,1)
 *
 * A read follows the links back until it reaches a change before its view.  So a writer never has
 * to hide what it does: readers of revision 3 get the same answers before, during and after
 * revision 4.  The same links let an unfinished revision be rolled back.
 *
 * Functions with a `work` argument charge what they do to it.  They leave the store's read open. */
#ifndef STATEMACHINE_MVCC_MVCC_H
#define STATEMACHINE_MVCC_MVCC_H

#include "rows.h"
#include "tables.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/pattern.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>
#include <holdfast/when.h>

/* A change that the sweep is going to delete. */
struct obsolete_change {
    uint64_t revision;
    uint32_t sub;
    uint32_t size : 31; /* of its row, about */
    uint32_t is_tombstone : 1;
};

struct sweep_queue { /* zeros: empty */
    struct obsolete_change *heap;
    size_t n, capacity;
};

struct mvcc {
    struct tables tables;

    /* Equal on all nodes.  Those before `revision` include the unfinished revision. */
    uint32_t unfinished_changes;          /* its changes so far */
    uint64_t keys, data_bytes;            /* live keys, and their key_data_bytes */
    uint64_t charged, prepaid;            /* see struct charges */
    uint64_t offset;                      /* change_row_weight of all changes ever made */
    uint64_t puts_sum;                    /* put_checksum of all puts ever made, for the digest */
    uint64_t time_ms;                     /* that its changes get: see mvcc_set_time */
    uint64_t revision;                    /* the last finished one */
    uint64_t compacted, compacted_offset; /* `offset` at the end of that revision */
    uint64_t revision_ms, compacted_ms;   /* the times of `revision` and of `compacted` */

    /* Local: no answer depends on these. */
    struct kv_position last_delete;               /* later views need not look at TABLE_DELETED */
    struct blob *deleting_lower, *deleting_upper; /* see mvcc_publish_range_delete; or NULL */
    uint64_t ending_lease;                        /* see mvcc_publish_lease_end; or 0 */
    uint64_t horizon, swept;     /* targets of the latest sweep, and of the last one to finish */
    struct kv_position sweep_at; /* the next change that it looks at */
    struct sweep_queue obsolete; /* changes that the sweep has yet to delete */
    uint64_t unswept_bytes;
    uint64_t wasted_work;      /* on tombstones of the write buffer, since the last flush */
    uint64_t rows_work;        /* all that mvcc_spend has charged, also beyond a budget */
    uint64_t store_work_spent; /* the part of store_work that a budget has paid for */
};

enum {
    WORK_ITEM = 3,                  /* to verify, decode and copy an index row */
    WORK_CHANGE = 4,                /* to step to a change and decode it */
    WORK_LOOKUP = 16,               /* one search in a table */
    WORK_PERMISSION = 8,            /* to find a key in the permissions of an identity */
    WORK_READ_BYTES = 256,          /* verified and copied in one unit */
    WORK_MATCH_STEPS = 16,          /* steps of pattern_matches in one unit */
    WORK_SEGMENT = 4 * WORK_LOOKUP, /* to enter one segment of a long key, and to leave it */
};

static inline uint64_t key_extra_segments(struct slice key)
{
    return key.size > KEY_SEGMENT_SIZE ? (key.size - 1) / KEY_SEGMENT_SIZE : 0;
}

/* The extra cost of finding or skipping this key, compared with a short key. */
static inline uint64_t key_extra_work(struct slice key)
{
    return WORK_SEGMENT * key_extra_segments(key);
}

static inline void work_spend(uint64_t *work, uint64_t amount)
{
    *work -= amount < *work ? amount : *work;
}

/* What all reads so far have cost beyond their predicted units, as the store has measured it. */
static inline uint64_t store_work(const struct state_store *store)
{
    return WORK_PER_US * store->waited_us + WORK_LOOKUP * store->verified_segments;
}

/* Must be called in every loop that reads rows.  Also charges the new part of store_work. */
static inline void mvcc_spend(struct mvcc *mvcc, uint64_t *work, uint64_t amount)
{
    uint64_t total = store_work(mvcc->tables.store);
    amount += total - mvcc->store_work_spent;
    mvcc->store_work_spent = total;
    mvcc->rows_work += amount;
    work_spend(work, amount);
}

/* Returns `buf`, or NULL if there is no pattern. */
static inline const struct pattern *mvcc_compile(struct slice match, struct pattern *buf,
                                                 uint64_t *work)
{
    if (match.size == 0)
        return NULL;
    pattern_compile(buf, match);
    work_spend(work, WORK_LOOKUP * buf->words);
    return buf;
}

static inline void mvcc_spend_step(struct mvcc *mvcc, const struct walk *walk, uint64_t *work)
{
    uint64_t amount = 1 + key_extra_work(walk->key);
    mvcc->wasted_work += walk->is_tombstone ? amount : 0;
    mvcc_spend(mvcc, work, amount);
}

/* The view with all changes so far, and the position of the next one. */
static inline struct kv_position mvcc_end(const struct mvcc *mvcc)
{
    return (struct kv_position){ mvcc->revision + 1, mvcc->unfinished_changes };
}

static inline uint64_t mvcc_readable_revision(const struct mvcc *mvcc)
{
    return mvcc->revision + (mvcc->deleting_lower != NULL || mvcc->ending_lease != 0);
}

/* ---- versions.c: one key */

/* A key in some view.  Only the latest version has its `row.value_checksum`. */
struct version {
    struct index_row row;
    struct slice value; /* data NULL: not read yet */
};

/* ERR_KEY_NOT_FOUND. */
MUST_CHECK enum err mvcc_find(struct mvcc *mvcc, struct kv_position view, struct slice key,
                              struct version *out, uint64_t *work);
/* The same, from a change of the key that the view does not include. */
MUST_CHECK enum err mvcc_find_before(struct mvcc *mvcc, struct kv_position view, struct slice key,
                                     struct kv_position from, struct version *out, uint64_t *work);
/* The key's last change in the view, be it a put or a delete; revision 0: none is known.  A delete
 * before the horizon may have been swept.  Ignores what is doomed. */
struct change_link {
    struct kv_position at;
    bool is_put;
};
MUST_CHECK enum err mvcc_find_link(struct mvcc *mvcc, struct kv_position view, struct slice key,
                                   struct change_link *out, uint64_t *work);
MUST_CHECK enum err mvcc_read_value(struct mvcc *mvcc, struct slice key, struct version *version,
                                    uint64_t *work);
/* After a value had to wait for the disk: requests those of at most `n` keys after it. */
MUST_CHECK enum err mvcc_prefetch_values(struct mvcc *mvcc, struct walk_range range,
                                         struct slice after, uint64_t n, uint64_t *work);
/* Reads a change that must exist, and must belong to `key` unless `key` is empty. */
MUST_CHECK enum err mvcc_read_change(struct mvcc *mvcc, struct kv_position at, struct slice key,
                                     struct change_row *out, uint64_t *work);
struct version version_of(const struct change_row *change);
struct kv_item version_item(struct slice key, const struct version *version, bool with_value);

bool mvcc_is_in_deleting_range(const struct mvcc *mvcc, struct kv_position view, struct slice key);
bool mvcc_has_ending_lease(const struct mvcc *mvcc, struct kv_position view,
                           const struct index_row *row);
/* ERR_COMPACTED if the view is before the horizon. */
MUST_CHECK enum err mvcc_check_view(const struct mvcc *mvcc, struct kv_position view);

/* ---- tombstones.c */

/* Moves a forward walk of TABLE_KEYS or TABLE_LEASE_KEYS to its next row that exists.  If the work
 * runs out first, the walk stays on a tombstone. */
MUST_CHECK enum err mvcc_pass_tombstones(struct mvcc *mvcc, struct walk *walk, uint64_t *work);

/* ---- ranges.c, changes.c: see statemachine_list and statemachine_changes */

MUST_CHECK enum err mvcc_list(struct mvcc *mvcc, struct kv_position view,
                              const struct list_query *query, struct list_result *result,
                              uint64_t *work);
/* Drops the items so far.  The next call then continues after them, even if it was `complete`. */
void list_result_continue(struct list_result *result);
void list_result_set_last(struct list_result *result, struct slice key);
/* Completes a page that is full. */
void list_result_end_with_more(struct list_result *result);

MUST_CHECK enum err mvcc_changes(struct mvcc *mvcc, const struct changes_query *query,
                                 struct kv_position *at, struct kv_page *out, uint64_t *work);

/* ---- history.c, times.c: see the functions of these names in statemachine.h */

MUST_CHECK enum err mvcc_history(struct mvcc *mvcc, const struct history_query *query,
                                 struct history_result *result, uint64_t *work);
struct moment mvcc_oldest(const struct mvcc *mvcc);
MUST_CHECK enum err mvcc_revision_time(struct mvcc *mvcc, uint64_t revision, uint64_t *time_ms);
MUST_CHECK enum err mvcc_resolve(struct mvcc *mvcc, struct when when, uint64_t now_ms,
                                 struct moment *out);
/* Must be called before an entry changes keys. */
void mvcc_set_time(struct mvcc *mvcc, uint64_t entry_ms);

/* ---- updates.c: the unfinished revision.  `before` is the key's latest version, or NULL. */

/* `value` may point into the tables. */
MUST_CHECK enum err mvcc_put(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                             struct slice value, uint64_t lease, struct index_row *after,
                             uint64_t *work);
void mvcc_delete(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                 uint64_t *work);
/* Takes back its last change.  `fn` learns which lease the key had, and which it has again. */
typedef void lease_undo_fn(void *arg, struct slice key, uint64_t had, uint64_t has);
MUST_CHECK enum err mvcc_undo(struct mvcc *mvcc, lease_undo_fn *fn, void *arg, uint64_t *work);
/* Declares that the rest of the unfinished revision only deletes this range.  Reads can then see
 * the revision, by skipping the range. */
void mvcc_publish_range_delete(struct mvcc *mvcc, struct slice lower, struct slice upper);
void mvcc_publish_lease_end(struct mvcc *mvcc,
                            uint64_t lease); /* the same for the keys of a lease */
void mvcc_commit(struct mvcc *mvcc);         /* without a change, there is no new revision */
/* For imports, when the latest revision is compacted: these put and delete a key without a new
 * revision.  The key to load is absent, and has a revision up to the latest.  `sub` must be above
 * that of every change so far. */
MUST_CHECK enum err mvcc_load(struct mvcc *mvcc, const struct kv_item *item, uint32_t sub,
                              struct index_row *after, uint64_t *work);
void mvcc_unload(struct mvcc *mvcc, struct slice key, const struct index_row *before, uint32_t sub,
                 uint64_t *work);
void mvcc_fini(struct mvcc *mvcc);

/* ---- compaction.c */

/* ERR_COMPACTED: already compacted; ERR_OUT_OF_RANGE: a future revision; or the store's error. */
MUST_CHECK enum err mvcc_compact(struct mvcc *mvcc, uint64_t revision);
MUST_CHECK enum err mvcc_find_compaction(struct mvcc *mvcc, uint64_t bytes, uint64_t time_ms,
                                         uint64_t *revision);
/* Makes this revision the latest, and all before it unreadable, also for reads under way. */
void mvcc_jump(struct mvcc *mvcc, uint64_t revision, uint64_t time_ms);
/* The last change of the latest revision.  ERR_NOT_FOUND: it has none. */
MUST_CHECK enum err mvcc_latest_change(struct mvcc *mvcc, struct change_row *out);
void mvcc_begin_sweep(struct mvcc *mvcc, uint64_t revision);
/* A change was added after all others of the horizon's revision.  Sweeps for it without waiting
 * for a later compaction, which a full store may never get. */
void mvcc_extend_sweep(struct mvcc *mvcc, struct kv_position added);
MUST_CHECK enum err mvcc_sweep(struct mvcc *mvcc, uint64_t *work);

#endif
