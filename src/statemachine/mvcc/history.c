/* history.c - reads the past changes of a key or a prefix, newest first.
 *
 * If the store is compacted up to revision 10, the history consists of each key's value as of
 * revision 10, and all later changes.  Other rows are left out even if this node has not deleted
 * them yet, so all nodes give the same answer.
 *
 * Each change links to the previous change of its key, so a read for one key follows those links.
 * A read for a prefix must scan the changes of all keys backward.  That scan examines a limited
 * number of bytes for each page of results, even if few changes match. */
#include <statemachine/mvcc/history.h>

#include <base/blob.h>
#include <base/limits.h>
#include <base/pattern.h>
#include <base/slice.h>
#include <statemachine/mvcc/authors.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/times.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <storage/state_store.h>
#include <wire/kv.h>

#include <stdlib.h>

struct reading {
    struct mvcc *mvcc;
    const struct history_query *query;
    struct history_result *result;
    uint64_t *work;
    const struct pattern *pattern; /* The compiled query->match, or NULL if that is empty. */
    struct known_author author;
};

void history_result_clear(struct history_result *result)
{
    encoded_items_clear(&result->changes);
    free(result->times_ms);
    *result = (struct history_result){ 0 };
}

/* Appends the change in `row` to the page of results.  If the page is already full, sets
 * result->complete (this page is finished) and result->more (another page follows) instead. */
static enum err add_change(struct reading *reading, const struct change_row *row)
{
    const struct history_query *query = reading->query;
    struct history_result *result = reading->result;
    const struct version version = version_of(row);
    struct kv_change change = { .item = version_item(row->key, &version, !query->keys_only),
                                .deleted = row->version == 0,
                                .expired = row->expired };
    enum err err =
        authors_read(reading->mvcc, row, &reading->author, &change.author, reading->work);
    if (err != OK)
        return err;
    size_t size =
        KV_ITEM_OVERHEAD + change.item.key.size + change.item.value.size + change.author.size;
    if (result->n == query->limit ||
        (result->n > 0 && result->changes.size + size > PAGE_BYTES_MAX)) {
        result->complete = result->more = true;
        return OK;
    }
    if (result->times_ms == NULL)
        result->times_ms = memory_new_array(query->limit, sizeof *result->times_ms);
    encoded_items_add_change(&result->changes, &change);
    work_spend(reading->work, size / WORK_READ_BYTES);
    result->times_ms[result->n] = row->time_ms;
    result->n++;
    result->before = row->at;
    return OK;
}

/* ---- the history of one key */

static enum err follow_links(struct reading *reading)
{
    struct mvcc *mvcc = reading->mvcc;
    struct history_result *result = reading->result;
    struct kv_position oldest = kv_view_at(mvcc->compacted);
    struct kv_position view = kv_position_before(result->before, oldest) ? oldest : result->before;
    struct change_link link;
    enum err err = mvcc_find_link(mvcc, view, reading->query->key, &link, reading->work);
    while (err == OK && (link.is_put || link.at.revision > mvcc->compacted) &&
           kv_position_before(link.at, result->before)) {
        struct change_row row;
        err = mvcc_read_change(mvcc, link.at, reading->query->key, &row, reading->work);
        if (err == OK)
            err = add_change(reading, &row);
        if (err != OK)
            return err;
        if (row.at.revision <= mvcc->compacted || result->complete)
            break;
        if (*reading->work == 0)
            return OK;
        link = (struct change_link){ row.previous, row.replaces };
    }
    result->complete = true;
    return err;
}

/* ---- the history of a prefix */

static bool is_selected(struct reading *reading, struct slice key)
{
    const struct history_query *query = reading->query;
    return slice_has_prefix(key, query->prefix) &&
           kv_range_contains(query->start, query->end, key) &&
           mvcc_selects(reading->pattern, key, reading->work);
}

static enum err visit(struct reading *reading, const struct walk *walk)
{
    struct mvcc *mvcc = reading->mvcc;
    struct change_row row;
    struct version current;
    if (!change_row_decode(walk->key, walk->row, &row))
        return ERR_CORRUPT;
    work_spend(reading->work, WORK_CHANGE + walk->row.size / WORK_READ_BYTES);
    reading->result->examined_bytes += change_row_weight(&row);
    if (!is_selected(reading, row.key))
        return OK;
    /* Of a key's rows up to the revision `mvcc->compacted`, compaction keeps only the one that was
     * current at that revision.  The rest are deleted in the background, so skip any that
     * remain. */
    if (row.at.revision <= mvcc->compacted) {
        enum err err =
            mvcc_find(mvcc, kv_view_at(mvcc->compacted), row.key, &current, reading->work);
        if (err != OK)
            return err == ERR_KEY_NOT_FOUND ? OK : err;
        /* Compare the positions for equality, because after an import from etcd even a row newer
         * than `current` can be obsolete.  An import replaces a key by recording a delete in this
         * store's latest revision, say 9.  The new value keeps the revision that it had in etcd,
         * say 7.  So `current` is at 7, and the delete at 9 must be skipped. */
        bool is_current =
            row.at.revision == current.row.at.revision && row.at.sub == current.row.at.sub;
        if (!is_current)
            return OK;
    }
    return add_change(reading, &row);
}

static enum err read_walked(struct reading *reading, struct walk *walk)
{
    struct history_result *result = reading->result;
    while (!walk->ended) {
        if (result->examined_bytes >= reading->query->examined_max) {
            result->complete = result->more = true;
            return OK;
        }
        mvcc_spend(reading->mvcc, reading->work, 1);
        enum err err = walk->is_tombstone ? OK : visit(reading, walk);
        if (err != OK || result->complete)
            return err;
        if (!position_decode(walk->key, &result->before))
            return ERR_CORRUPT;
        if (*reading->work == 0)
            return OK;
        err = walk_next(walk);
        if (err != OK)
            return err;
    }
    result->complete = true;
    return OK;
}

static enum err scan(struct reading *reading)
{
    unsigned char upper[POSITION_SIZE];
    const struct walk_range range = { .upper = position_encode(reading->result->before, upper),
                                      .backward = true };
    struct walk walk;
    work_spend(reading->work, WORK_LOOKUP);
    enum err err = walk_open(&walk, &reading->mvcc->tables, TABLE_REVISIONS, &range);
    if (err == OK)
        err = read_walked(reading, &walk);
    walk_close(&walk);
    return err;
}

enum err mvcc_history(struct mvcc *mvcc, const struct history_query *query,
                      struct history_result *result, uint64_t *work)
{
    struct pattern buf;
    struct reading reading = { .mvcc = mvcc,
                               .query = query,
                               .result = result,
                               .work = work,
                               .pattern = mvcc_compile(query->match, &buf, work) };
    struct kv_position end = kv_view_at(mvcc->revision);
    if (result->before.revision == 0) {
        bool continues = query->before.revision != 0 && kv_position_before(query->before, end);
        result->before = continues ? query->before : end;
    }
    result->oldest = mvcc_oldest(mvcc);
    return query->key.size > 0 ? follow_links(&reading) : scan(&reading);
}
