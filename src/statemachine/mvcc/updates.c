/* updates.c - writes the changes of the next revision, and rolls them back if their transaction
 * fails.
 *
 * A put appends a row with the new value to TABLE_REVISIONS.  It then stores the position of that
 * row in TABLE_KEYS, the index of the keys.  The old value is neither read nor copied.
 *
 * A rollback removes the appended row, and rebuilds the key's row in TABLE_KEYS from the key's
 * previous change. */
#include <statemachine/mvcc/updates.h>

#include <base/blob.h>
#include <base/panic.h>
#include <statemachine/mvcc/authors.h>
#include <statemachine/mvcc/claim_cache.h>
#include <statemachine/mvcc/compaction.h>
#include <statemachine/mvcc/count_cache.h>
#include <statemachine/mvcc/quota_table.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/mvcc/write_buffer.h>
#include <statemachine/statemachine.h>
#include <storage/state_store.h>
#include <wire/checksum.h>

#include <stdlib.h>

/* Subtracts the time for writing one change from the budget `*work`.  The time is estimated from
 * the number of bytes that the change adds to the write buffer. */
static void spend_work(const struct change_row *change, uint64_t *work)
{
    /* A change writes rows in up to four tables, and each of those rows contains the key. */
    enum { ROWS = 4, ROW_OVERHEAD = 160 };
    uint64_t buffered_bytes = ROWS * (ROW_OVERHEAD + change->key.size) + change->value.size;
    work_spend(work, buffered_bytes / WORK_BUFFER_BYTES);
}

/* ---- the indexes TABLE_KEYS and TABLE_DELETED */

/* Changes the row of `key` in TABLE_KEYS, the index of live (existing) keys, from `before` to
 * `after`.  A NULL row means that the key does not exist.  Also updates the totals in `mvcc`, such
 * as the number of keys. */
static void set_live(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                     const struct index_row *after)
{
    unsigned char old[INDEX_ROW_MAX], row[INDEX_ROW_MAX];
    if (before == NULL && after != NULL) {
        mvcc->keys++;
        mvcc->prepaid += delete_charge(key.size);
    } else if (before != NULL && after == NULL) {
        mvcc->keys--;
        mvcc->prepaid -= delete_charge(key.size);
    }
    if (before == NULL || after == NULL)
        claim_cache_invalidate(&mvcc->claims, key);
    const struct quota_use change = quota_use_change(key.size, before, after);
    mvcc->data_bytes += (uint64_t)change.bytes;
    quota_table_note(&mvcc->quotas, key, change);
    tables_replace(&mvcc->tables, TABLE_KEYS, key,
                   before != NULL ? index_row_encode(before, old) : NO_ROW,
                   after != NULL ? index_row_encode(after, row) : NO_ROW);
}

static void add_deleted(struct mvcc *mvcc, struct slice key, struct kv_position tombstone)
{
    position_encode(tombstone,
                    buffer_put(&mvcc->tables.open, TABLE_DELETED, key, POSITION_SIZE, true));
}

/* If `key` is in TABLE_DELETED, removes it from there, and sets *tombstone to the position in the
 * history at which the key was deleted.  Otherwise leaves *tombstone as it is. */
static enum err take_deleted(struct mvcc *mvcc, struct slice key, struct kv_position *tombstone)
{
    struct slice row;
    enum err err = tables_get(&mvcc->tables, TABLE_DELETED, key, &row);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    if (!position_decode(row, tombstone))
        return ERR_CORRUPT;
    buffer_delete(&mvcc->tables.open, TABLE_DELETED, key);
    return OK;
}

static struct index_row index_row_of(const struct change_row *change)
{
    struct index_row row = version_of(change).row;
    row.value_checksum = checksum(0, change->value);
    return row;
}

/* ---- puts and deletes */

/* Returns a checksum of one put.  `mvcc->puts_sum` adds up these checksums for all puts ever
 * made. */
static uint64_t put_checksum(struct slice key, const struct index_row *row)
{
    return checksum(row->value_checksum + row->at.revision + row->lease, key);
}

static void append(struct mvcc *mvcc, struct change_row *change, uint64_t *work)
{
    unsigned char buf[VERSION_KEY_MAX];
    struct write_buffer *open = &mvcc->tables.open;
    change->at = mvcc_end(mvcc);
    change->time_ms = mvcc->time_ms;
    authors_add(mvcc, change);
    change->offset = mvcc->offset;
    change_row_encode(change, buffer_put(open, TABLE_REVISIONS, position_encode(change->at, buf),
                                         change_row_size(change), true));
    if (change_row_is_indexed(change))
        buffer_put(open, TABLE_VERSIONS, version_key(change->key, change->at, buf), 0, true);
    mvcc->offset += change_row_weight(change);
    mvcc->charged += change_row_charge(change);
    mvcc->unfinished_changes++;
    spend_work(change, work);
}

enum err mvcc_put(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                  struct slice value, uint64_t lease, struct index_row *after, uint64_t *work)
{
    struct change_row change = { .key = key,
                                 .value = value,
                                 .lease = lease,
                                 .create_revision = mvcc->revision + 1,
                                 .version = 1 };
    if (before != NULL) {
        change.create_revision = before->create_revision;
        change.version = before->version + 1;
        change.previous = before->at;
        change.replaces = true;
    }
    enum err err = before == NULL ? take_deleted(mvcc, key, &change.previous) : OK;
    if (err != OK)
        return err;
    append(mvcc, &change, work);
    *after = index_row_of(&change);
    set_live(mvcc, key, before, after);
    mvcc->puts_sum += put_checksum(key, after);
    return OK;
}

void mvcc_delete(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                 enum delete_cause cause, uint64_t *work)
{
    struct change_row change = {
        .key = key, .previous = before->at, .replaces = true, .expired = cause == DELETE_EXPIRED
    };
    append(mvcc, &change, work);
    set_live(mvcc, key, before, NULL);
    add_deleted(mvcc, key, change.at);
    mvcc->last_delete = change.at;
}

/* ---- changes that an import from etcd inserts into old, compacted revisions
 *
 * TABLE_VERSIONS and TABLE_DELETED serve only reads of older revisions, and those revisions are
 * compacted.  So these changes need no rows there.  Their time is unknown, and is stored as 0. */

static void insert(struct mvcc *mvcc, struct change_row *change, uint64_t *work)
{
    unsigned char buf[POSITION_SIZE];
    struct write_buffer *open = &mvcc->tables.open;
    ASSERT(mvcc->unfinished_changes == 0 && mvcc->horizon == mvcc->revision);
    /* Inserting into an old revision invalidates the cached numbers of keys per range. */
    count_cache_clear(&mvcc->counts);
    change->offset = mvcc->offset;
    open->inserts_old_changes = true;
    change_row_encode(change, buffer_put(open, TABLE_REVISIONS, position_encode(change->at, buf),
                                         change_row_size(change), true));
    open->inserts_old_changes = false;
    mvcc->charged += change_row_charge(change);
    mvcc->offset += change_row_weight(change);
    mvcc->compacted_offset = mvcc->offset;
    spend_work(change, work);
}

enum err mvcc_import_put(struct mvcc *mvcc, const struct kv_item *item, uint32_t sub,
                         struct index_row *after, uint64_t *work)
{
    struct change_row change = { .at = { item->revision, sub },
                                 .key = item->key,
                                 .value = item->value,
                                 .create_revision = item->create_revision,
                                 .version = item->version,
                                 .lease = item->lease };
    enum err err = take_deleted(mvcc, item->key, &(struct kv_position){ 0 });
    if (err != OK)
        return err;
    insert(mvcc, &change, work);
    mvcc->charged += import_extra_charge(item->key.size, item->value.size);
    *after = index_row_of(&change);
    set_live(mvcc, item->key, NULL, after);
    return OK;
}

void mvcc_import_delete(struct mvcc *mvcc, struct slice key, const struct index_row *before,
                        uint32_t sub, uint64_t *work)
{
    struct change_row change = {
        .at = { mvcc->revision, sub }, .key = key, .previous = before->at, .replaces = true
    };
    /* Record the delete in the history.  Compaction frees an old value only when it finds the
     * change that replaced or deleted that value. */
    insert(mvcc, &change, work);
    set_live(mvcc, key, before, NULL);
    /* The import has already compacted up to `mvcc->revision`, so the sweep that frees old values
     * may have finished.  Make the sweep visit this delete too.  Leaving the value to a later
     * compaction could deadlock: that compaction needs a new revision, and a full store refuses the
     * puts that would create one. */
    mvcc_extend_sweep(mvcc, change.at);
}

/* ---- rolling back */

/* TABLE_DELETED is the index of deleted keys, and a put that recreates a key removes the key from
 * it.  If `change` is such a put, this function undoes that removal. */
static enum err restore_deleted(struct mvcc *mvcc, const struct change_row *change)
{
    unsigned char buf[POSITION_SIZE];
    struct slice row;
    /* Nothing was removed if the key existed before `change`, or if it has no earlier change. */
    if (change->replaces || change->previous.revision == 0)
        return OK;
    /* `change->previous` is the change that deleted the key.  Put the key back into TABLE_DELETED
     * only if compaction has not removed that change meanwhile. */
    enum err err =
        tables_get(&mvcc->tables, TABLE_REVISIONS, position_encode(change->previous, buf), &row);
    if (err == OK)
        add_deleted(mvcc, change->key, change->previous);
    return err == ERR_NOT_FOUND ? OK : err;
}

enum err mvcc_undo(struct mvcc *mvcc, lease_undo_fn *fn, void *arg, uint64_t *work)
{
    unsigned char buf[VERSION_KEY_MAX];
    struct write_buffer *open = &mvcc->tables.open;
    struct change_row change, previous = { 0 };
    ASSERT(mvcc->unfinished_changes > 0 && mvcc_readable_revision(mvcc) == mvcc->revision);
    mvcc->unfinished_changes--;
    enum err err = mvcc_read_change(mvcc, mvcc_end(mvcc), NO_ROW, &change, work);
    if (err == OK && change.replaces)
        err = mvcc_read_change(mvcc, change.previous, change.key, &previous, work);
    if (err == OK)
        err = restore_deleted(mvcc, &change);
    if (err != OK)
        return err;

    const struct index_row undone = index_row_of(&change), restored = index_row_of(&previous);
    set_live(mvcc, change.key, change.version != 0 ? &undone : NULL,
             change.replaces ? &restored : NULL);
    if (change.version == 0)
        buffer_delete(open, TABLE_DELETED, change.key);
    else
        mvcc->puts_sum -= put_checksum(change.key, &undone);
    if (change_row_is_indexed(&change))
        buffer_delete(open, TABLE_VERSIONS, version_key(change.key, change.at, buf));
    authors_undo(mvcc, &change);
    fn(arg, change.key, change.lease, previous.lease);
    mvcc->offset = change.offset;
    mvcc->charged -= change_row_charge(&change);
    spend_work(&change, work);
    /* Delete the change's own row last, because `change.key` and `change.value` point into it. */
    buffer_delete(open, TABLE_REVISIONS, position_encode(change.at, buf));
    return OK;
}

/* ---- making the revision readable */

static void forget_deleting_range(struct mvcc *mvcc)
{
    blob_unref(mvcc->deleting_lower);
    blob_unref(mvcc->deleting_upper);
    mvcc->deleting_lower = mvcc->deleting_upper = NULL;
}

void mvcc_publish_range_delete(struct mvcc *mvcc, struct slice lower, struct slice upper)
{
    ASSERT(mvcc->unfinished_changes > 0);
    forget_deleting_range(mvcc);
    mvcc->deleting_lower = blob_copy(lower);
    mvcc->deleting_upper = blob_copy(upper);
}

void mvcc_publish_lease_end(struct mvcc *mvcc, uint64_t lease)
{
    ASSERT(mvcc->unfinished_changes > 0);
    mvcc->ending_lease = lease;
}

void mvcc_commit(struct mvcc *mvcc)
{
    if (mvcc->unfinished_changes > 0) {
        mvcc->revision++;
        mvcc->revision_ms = mvcc->time_ms;
    }
    mvcc->unfinished_changes = 0;
    mvcc->ending_lease = 0;
    if (mvcc->deleting_lower != NULL)
        forget_deleting_range(mvcc);
}

void mvcc_fini(struct mvcc *mvcc)
{
    forget_deleting_range(mvcc);
    free(mvcc->obsolete.heap);
    claim_cache_clear(&mvcc->claims);
    count_cache_clear(&mvcc->counts);
    quota_table_fini(&mvcc->quotas);
    tables_forget_gaps(&mvcc->tables);
    buffer_clear(&mvcc->tables.open);
    buffer_clear(&mvcc->tables.sealed);
}
