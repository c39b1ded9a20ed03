/* verify_state.c - reads the whole state, and checks that its parts agree with each other.
 *
 * The digest is kept up to date change by change, so it shows that nodes have applied the same
 * entries.  That the store still holds what was applied shows only here.
 *
 * Links are checked by a sum, without following them.  Each change adds a checksum of its key and
 * position, and each link or index row subtracts that of its target.  If nothing remains, every
 * change is the target of exactly one link.  Links only lead backward, and a key has one index row.
 * So the changes of a key form one chain, in order. */
#include "mvcc/mvcc.h"
#include "mvcc/rows.h"
#include "mvcc/tables.h"
#include "statemachine_private.h"

#include <holdfast/blob.h>
#include <holdfast/checksum.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>

struct check {
    struct statemachine *sm;
    enum state_table table;
    uint64_t sum, keys, data_bytes, prepaid;
    uint64_t offset;    /* that the next change must have */
    uint64_t time_ms;   /* that it must have at least */
    uint64_t links;     /* the sum described above */
    uint64_t shortcuts; /* the same for the rows of TABLE_VERSIONS */
    uint64_t leased_keys;
    uint64_t bindings; /* checksums of the expected rows of TABLE_LEASE_KEYS, minus those found */
};

bool statemachine_row_decodes(enum state_table table, struct slice key, struct slice row)
{
    switch (table) {
    case TABLE_KEYS:
        return key.size <= KEY_SIZE_MAX && index_row_decode(row, &(struct index_row){ 0 });
    case TABLE_DELETED:
        return key.size <= KEY_SIZE_MAX && position_decode(row, &(struct kv_position){ 0 });
    case TABLE_REVISIONS:
        return change_row_decode(key, row, &(struct change_row){ 0 });
    default:
        return true;
    }
}

/* A key and its binding change together, and a lease is dropped only after its last key.
 * False: the lease does not exist. */
static bool expect_binding(struct check *check, uint64_t lease, struct slice key)
{
    unsigned char buf[LEASE_ID_SIZE + KEY_SIZE_MAX];
    big_endian_put(buf, lease, LEASE_ID_SIZE);
    slice_copy(buf + LEASE_ID_SIZE, key);
    check->bindings +=
        row_checksum(TABLE_LEASE_KEYS, slice_of(buf, LEASE_ID_SIZE + key.size), slice_text(""));
    check->leased_keys++;
    return lease == check->sm->mvcc.ending_lease || statemachine_lease(check->sm, lease) != NULL;
}

/* No read looks at a tombstone before the horizon, and the sweep leaves links to them behind. */
static uint64_t target_checksum(const struct check *check, struct slice key, struct kv_position at,
                                bool is_put)
{
    unsigned char buf[POSITION_SIZE];
    bool counts = is_put || at.revision > check->sm->mvcc.horizon;
    return counts ? row_checksum(is_put, position_encode(at, buf), key) : 0;
}

static enum err check_key(struct check *check, struct slice key, struct slice bytes)
{
    struct index_row row;
    struct change_row change;
    uint64_t work = 0, waited_us = check->sm->mvcc.tables.store->waited_us;
    check->keys++;
    if (key.size > KEY_SIZE_MAX || !index_row_decode(bytes, &row) ||
        !kv_position_before(row.at, mvcc_end(&check->sm->mvcc)))
        return ERR_CORRUPT;
    if (row.lease != 0 && !expect_binding(check, row.lease, key))
        return ERR_CORRUPT;
    check->data_bytes += key_data_bytes(key.size, &row);
    check->links -= target_checksum(check, key, row.at, true);
    check->prepaid += delete_charge(key.size);
    enum err err = mvcc_read_change(&check->sm->mvcc, row.at, key, &change, &work);
    if (err != OK)
        return err;
    bool agree = change.create_revision == row.create_revision && change.version == row.version &&
                 change.lease == row.lease && change.value.size == row.value_size &&
                 checksum(0, change.value) == row.value_checksum;
    if (agree && check->sm->mvcc.tables.store->waited_us > waited_us)
        return mvcc_prefetch_values(&check->sm->mvcc, (struct walk_range){ 0 }, key, UINT64_MAX,
                                    &work);
    return agree ? OK : ERR_CORRUPT;
}

static enum err check_replicated(void *arg, struct slice key, struct slice row)
{
    struct check *check = arg;
    uint64_t sum = row_checksum(check->table, key, row);
    check->sum += sum;
    if (check->table == TABLE_LEASE_KEYS)
        check->bindings -= sum;
    return check->table == TABLE_KEYS ? check_key(check, key, row) : OK;
}

static enum err check_deleted(void *arg, struct slice key, struct slice row)
{
    struct check *check = arg;
    struct kv_position at;
    if (!position_decode(row, &at))
        return ERR_CORRUPT;
    check->links -= target_checksum(check, key, at, false);
    enum err err = tables_get(&check->sm->mvcc.tables, TABLE_KEYS, key, &row);
    return err == ERR_NOT_FOUND ? OK : err == OK ? ERR_CORRUPT : err;
}

static enum err check_shortcut(void *arg, struct slice key, struct slice row)
{
    struct check *check = arg;
    (void)row;
    if (key.size <= POSITION_SIZE)
        return ERR_CORRUPT;
    uint64_t revision =
        big_endian_get((const unsigned char *)key.data + key.size - POSITION_SIZE, 8);
    check->shortcuts -= revision > check->sm->mvcc.horizon ? checksum(0, key) : 0;
    return OK;
}

/* The sweep deletes the targets of the changes up to the horizon, but keeps their links. */
static enum err check_link(struct check *check, const struct change_row *change)
{
    unsigned char buf[VERSION_KEY_MAX];
    struct mvcc *mvcc = &check->sm->mvcc;
    uint64_t link = target_checksum(check, change->key, change->previous, change->replaces);
    struct slice row;
    check->links += target_checksum(check, change->key, change->at, change->version != 0);
    if (change->at.revision > mvcc->horizon) {
        check->links -= link;
        if (change_row_is_indexed(change))
            check->shortcuts += checksum(0, version_key(change->key, change->at, buf));
        return change->replaces == (change->version != 1) ? OK : ERR_CORRUPT;
    }
    if (!change->replaces || change->at.revision < mvcc->swept)
        return OK;
    enum err err =
        tables_get(&mvcc->tables, TABLE_REVISIONS, position_encode(change->previous, buf), &row);
    check->links -= err == OK ? link : 0;
    return err == ERR_NOT_FOUND ? OK : err;
}

/* The offsets of the changes after the compaction leave no gap if none is missing. */
static enum err check_change(void *arg, struct slice key, struct slice row)
{
    struct check *check = arg;
    struct mvcc *mvcc = &check->sm->mvcc;
    struct change_row change;
    if (!change_row_decode(key, row, &change) || !kv_position_before(change.at, mvcc_end(mvcc)))
        return ERR_CORRUPT;
    if (change.at.revision > mvcc->compacted) {
        if (change.offset != check->offset || change.time_ms < check->time_ms)
            return ERR_CORRUPT;
        check->offset += change_row_weight(&change);
        check->time_ms = change.time_ms;
    }
    return check_link(check, &change);
}

enum err statemachine_verify(struct statemachine *sm)
{
    struct mvcc *mvcc = &sm->mvcc;
    struct check check = { .sm = sm, .offset = mvcc->compacted_offset };
    enum err err = OK;
    auth_store_save_clock(sm);
    for (check.table = 0; err == OK && check.table < STATE_TABLES; check.table++)
        if (state_table_is_replicated(check.table))
            err = tables_for_each(&mvcc->tables, check.table, check_replicated, &check);
    if (err == OK)
        err = tables_for_each(&mvcc->tables, TABLE_DELETED, check_deleted, &check);
    if (err == OK)
        err = tables_for_each(&mvcc->tables, TABLE_VERSIONS, check_shortcut, &check);
    if (err == OK)
        err = tables_for_each(&mvcc->tables, TABLE_REVISIONS, check_change, &check);
    tables_end_read(&mvcc->tables);
    uint64_t leased_keys;
    statemachine_count_leases(sm, &leased_keys);
    bool agree = check.sum == mvcc->tables.sum && check.keys == mvcc->keys &&
                 check.data_bytes == mvcc->data_bytes && check.prepaid == mvcc->prepaid &&
                 check.offset == mvcc->offset && check.bindings == 0 &&
                 check.leased_keys == leased_keys && check.links == 0 && check.shortcuts == 0;
    return err != OK || agree ? err : ERR_CORRUPT;
}
