/* changes.c - reads the changes of a range of keys in the order in which they were made, for
 * watches.
 *
 * TABLE_REVISIONS is sorted by revision.  So a watch needs no queue of events: it only remembers
 * its position in that table, and scans forward from there. */
#include <statemachine/mvcc/changes.h>

#include <base/arithmetic.h>
#include <base/pattern.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <storage/state_store.h>

/* Appends the change `row` to `out`.  If the query asks for the version that the change replaced,
 * also reads that version, and adds its size to *examined. */
static enum err add_change(struct mvcc *mvcc, const struct changes_query *query,
                           const struct change_row *row, struct encoded_items *out,
                           uint64_t *examined, uint64_t *work)
{
    struct version version = version_of(row);
    uint64_t revision = row->at.revision;
    struct kv_change change = {
        .item = version_item(row->key, &version, !query->keys_only),
        .deleted = row->version == 0,
        .expired = row->expired,
        .has_previous = row->replaces && query->previous_from != 0 &&
                        revision >= query->previous_from && revision > mvcc->horizon,
    };
    if (change.has_previous) {
        struct change_row previous;
        enum err err = mvcc_read_change(mvcc, row->previous, row->key, &previous, work);
        if (err != OK)
            return err;
        *examined += change_row_weight(&previous);
        version = version_of(&previous);
        change.previous = version_item(row->key, &version, !query->keys_only);
    }
    encoded_items_add_change(out, &change);
    return OK;
}

static enum err read_walked(struct mvcc *mvcc, struct walk *walk, const struct changes_query *query,
                            struct kv_position *at, struct encoded_items *out, uint64_t *work)
{
    /* `revision` is the revision of the previous row, and `examined` counts the bytes read so far
     * in that revision. */
    uint64_t revision = 0, examined = 0;
    uint64_t next_offset = 0;
    uint64_t work_reserved = query->work_max > 0 ? saturating_sub(*work, query->work_max) : 0;
    struct pattern buf;
    const struct pattern *pattern = mvcc_compile(query->match, &buf, work);
    enum err err = walk_skip_tombstones(walk);
    while (err == OK && !walk->ended) {
        struct change_row row;
        if (!change_row_decode(walk->key, walk->row, &row))
            return ERR_CORRUPT;
        /* Check for a gap in the history.  `row.offset` is the change's byte position, and
         * `next_offset` is where the previous change ended.  Compaction leaves gaps only up to
         * `mvcc->horizon`, the oldest readable revision.  So if the previous change is newer than
         * that, a gap means that the store is damaged. */
        if (revision > mvcc->horizon && row.offset != next_offset)
            return ERR_CORRUPT;
        next_offset = row.offset + change_row_weight(&row);
        bool has_enough = false;
        if (row.at.revision == revision)
            has_enough = examined >= query->revision_bytes_max;
        else if (revision != 0)
            has_enough = *work <= work_reserved || out->size >= query->bytes_max;
        if (has_enough) {
            *at = row.at;
            return OK;
        }
        if (row.at.revision != revision)
            examined = 0;
        revision = row.at.revision;
        uint64_t match_words = 0;
        bool is_wanted = kv_range_contains(query->lower, query->upper, row.key) &&
                         (pattern == NULL || pattern_matches(pattern, row.key, &match_words));
        examined += change_row_weight(&row);
        /* Within one revision, the only limit on this loop is that `examined`, a number of bytes,
         * reaches query->revision_bytes_max.  Matching a complex pattern can be slow even on a few
         * bytes, so count each word of the match as one more byte. */
        examined += match_words;
        mvcc_spend(mvcc, work,
                   WORK_CHANGE + walk->row.size / WORK_READ_BYTES + match_words / WORK_MATCH_WORDS);
        if (is_wanted)
            err = add_change(mvcc, query, &row, out, &examined, work);
        if (err == OK)
            err = walk_next(walk);
        if (err == OK)
            err = walk_skip_tombstones(walk);
    }
    if (err == OK)
        *at = kv_view_at(mvcc->revision);
    return err;
}

enum err mvcc_changes(struct mvcc *mvcc, const struct changes_query *query, struct kv_position *at,
                      struct encoded_items *out, uint64_t *work)
{
    unsigned char lower[POSITION_SIZE], upper[POSITION_SIZE];
    const struct walk_range range = { .lower = position_encode(*at, lower),
                                      .upper = position_encode(kv_view_at(mvcc->revision), upper) };
    struct walk walk;
    if (at->revision < mvcc->horizon)
        return ERR_COMPACTED;
    if (at->revision > mvcc->revision)
        return OK;
    work_spend(work, WORK_LOOKUP);
    enum err err = walk_open(&walk, &mvcc->tables, TABLE_REVISIONS, &range);
    if (err == OK)
        err = read_walked(mvcc, &walk, query, at, out, work);
    walk_close(&walk);
    return err;
}
