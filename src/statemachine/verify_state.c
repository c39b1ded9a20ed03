/* verify_state.c - reads the whole state, and checks that its tables and counters agree.
 *
 * Nodes also compare digests (checksums) of their states.  But a digest is updated as entries are
 * applied, so it does not notice later damage to the store.  Reading the store does.
 *
 * The changes (puts and deletes) of each key must form one chain of links, which starts at the
 * key's row in TABLE_KEYS or TABLE_DELETED:
 *
 *     the key's row -> latest change -> previous change -> ...
 *
 * Following the links would read the file in random order.  So the check instead verifies that
 * exactly one link points to each change.  It computes a checksum of each change's key and position
 * in the history.  It adds that checksum to a sum when it reads the change, and subtracts it when
 * it reads a link to the change.  The sum must end at 0. */
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/lease/lease_keys.h>
#include <statemachine/lease/lease_private.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/lease/own_leases.h>
#include <statemachine/mvcc/authors.h>
#include <statemachine/mvcc/clock_steps.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/quota_table.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <storage/state_store.h>
#include <wire/checksum.h>
#include <wire/kv.h>

struct check {
    struct statemachine *sm;
    enum state_table table;
    uint64_t sum, keys, data_bytes, prepaid;
    /* The `offset` that the next change in the history must have: the total size of all changes
     * before it.  A mismatch means that a change is missing. */
    uint64_t expected_offset;
    uint64_t time_ms; /* The time of the previous change. */
    /* The sum that ends at 0 if exactly one link points to each change (see change_checksum).  A
     * change links to the previous change of its key.  The link to a key's newest change is in
     * TABLE_KEYS if the key exists, and in TABLE_DELETED otherwise. */
    uint64_t link_balance;
    /* A sum that ends at 0 if TABLE_VERSIONS, an index of the history, has the right rows.  Each
     * change that should be indexed (change_row_is_indexed) adds the checksum of its expected row.
     * Each row found in the table subtracts its checksum. */
    uint64_t versions_balance;
    /* Verifies TABLE_LEASE_KEYS in the same way. */
    uint64_t lease_keys_balance;
    uint64_t leased_keys;
    struct known_author author;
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

/* Records in `lease_keys_balance` that TABLE_LEASE_KEYS should have a row that binds `key` to
 * `lease`.  Returns ERR_CORRUPT if the lease is missing or claims to have no keys. */
static enum err expect_binding(struct check *check, uint64_t lease, struct slice key)
{
    check->lease_keys_balance += lease_keys_checksum(lease, key);
    check->leased_keys++;
    struct lease found;
    enum err err = leases_read(check->sm, lease, &found);
    return err == ERR_NO_LEASE || (err == OK && found.n_keys == 0) ? ERR_CORRUPT : err;
}

/* An expired key leaves its row in TABLE_LEASE_KEYS behind, until its orphaned lease is removed
 * (own_leases.h).  Such rows are not damage, so this adds their checksums to the balance too. */
static enum err expect_orphaned_bindings(struct check *check)
{
    struct statemachine *sm = check->sm;
    struct own_lease own = { 0 };
    enum err err = OK;
    while (err == OK && sm->leases->own.totals.n_orphaned > 0) {
        size_t n_copies = tables_copy_count(&sm->mvcc.tables);
        struct bound_key key = { .is_gone = false };
        err = own_leases_next(&sm->leases->own, own.id, &own);
        if (err == OK && !own.is_unused)
            err = key_expiry_find_key(sm, own.id, &key, &(uint64_t){ UINT64_MAX });
        if (err == OK && key.is_gone)
            check->lease_keys_balance += lease_keys_checksum(own.id, key.name);
        tables_free_copies_since(&sm->mvcc.tables, n_copies);
    }
    return err == ERR_NOT_FOUND ? OK : err;
}

/* Returns a checksum that identifies one change in the history: the put or delete of `key` at the
 * position `at`. */
static uint64_t change_checksum(const struct check *check, struct slice key, struct kv_position at,
                                bool is_put)
{
    unsigned char buf[POSITION_SIZE];
    /* Compaction may remove a delete to which the key's next put still links.  So return 0 for a
     * compacted delete, to keep `link_balance` at 0. */
    bool is_compacted_delete = !is_put && at.revision <= check->sm->mvcc.horizon;
    return is_compacted_delete ? 0 : row_checksum(is_put, position_encode(at, buf), key);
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
    enum err err = row.lease != 0 ? expect_binding(check, row.lease, key) : OK;
    if (err != OK)
        return err;
    check->data_bytes += key_data_bytes(key.size, &row);
    check->link_balance -= change_checksum(check, key, row.at, true);
    check->prepaid += delete_charge(key.size);
    err = mvcc_read_change(&check->sm->mvcc, row.at, key, &change, &work);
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
        check->lease_keys_balance -= sum;
    return check->table == TABLE_KEYS ? check_key(check, key, row) : OK;
}

static enum err check_deleted(void *arg, struct slice key, struct slice row)
{
    struct check *check = arg;
    struct kv_position at;
    if (!position_decode(row, &at))
        return ERR_CORRUPT;
    check->link_balance -= change_checksum(check, key, at, false);
    enum err err = tables_get(&check->sm->mvcc.tables, TABLE_KEYS, key, &row);
    if (err == OK) /* A key must not be listed both as deleted and as existing. */
        return ERR_CORRUPT;
    return err == ERR_NOT_FOUND ? OK : err;
}

static enum err check_version_row(void *arg, struct slice key, struct slice row)
{
    struct check *check = arg;
    (void)row;
    if (authors_own_key(key))
        return authors_verify(&check->sm->mvcc, key);
    if (key.size <= POSITION_SIZE)
        return ERR_CORRUPT;
    uint64_t revision =
        big_endian_get((const unsigned char *)key.data + key.size - POSITION_SIZE, 8);
    check->versions_balance -= revision > check->sm->mvcc.horizon ? checksum(0, key) : 0;
    return OK;
}

/* Records `change`, and its link to the key's previous change, in `link_balance`.
 *
 * The link to a key's newest change is subtracted elsewhere, by check_key or check_deleted. */
static enum err check_link(struct check *check, const struct change_row *change)
{
    unsigned char buf[VERSION_KEY_MAX];
    struct mvcc *mvcc = &check->sm->mvcc;
    uint64_t previous_checksum =
        change_checksum(check, change->key, change->previous, change->replaces);
    struct slice row;
    check->link_balance += change_checksum(check, change->key, change->at, change->version != 0);
    if (change->at.revision > mvcc->horizon) {
        check->link_balance -= previous_checksum;
        if (change_row_is_indexed(change))
            check->versions_balance += checksum(0, version_key(change->key, change->at, buf));
        /* Only the put that creates a key has version 1, and only that put replaces no value. */
        return change->replaces == (change->version != 1) ? OK : ERR_CORRUPT;
    }
    /* `change` is in the compacted part of the history, so the key's previous change may be gone.
     * The previous change has added `previous_checksum` to `link_balance` only if it is a put that
     * is still stored.  So subtract the checksum only in that case.  Compaction has finished
     * removing the predecessors of all changes below `mvcc->swept`. */
    bool previous_is_put = change->replaces;
    bool previous_was_removed = change->at.revision < mvcc->swept;
    if (!previous_is_put || previous_was_removed)
        return OK;
    /* Compaction removes old puts gradually, so look up whether the previous put is still
     * stored. */
    enum err err =
        tables_get(&mvcc->tables, TABLE_REVISIONS, position_encode(change->previous, buf), &row);
    if (err == OK)
        check->link_balance -= previous_checksum;
    return err == ERR_NOT_FOUND ? OK : err;
}

/* The step of a half-applied entry is not stored yet. */
static bool may_follow_step(const struct mvcc *mvcc, uint64_t revision)
{
    uint32_t span = clock_steps_span_of(&mvcc->steps, revision);
    return span != clock_steps_span_of(&mvcc->steps, revision - 1) ||
           !clock_steps_is_ordered(&mvcc->steps, span) || revision > mvcc->revision;
}

/* Checks one row of TABLE_REVISIONS.  In the history that is not compacted yet, a gap in the
 * offsets means that a change is missing. */
static enum err check_change(void *arg, struct slice key, struct slice row)
{
    struct check *check = arg;
    struct mvcc *mvcc = &check->sm->mvcc;
    struct change_row change;
    if (!change_row_decode(key, row, &change) || !kv_position_before(change.at, mvcc_end(mvcc)))
        return ERR_CORRUPT;
    if (change.at.revision > mvcc->compacted) {
        bool is_in_order =
            change.time_ms >= check->time_ms || may_follow_step(mvcc, change.at.revision);
        if (change.offset != check->expected_offset || !is_in_order)
            return ERR_CORRUPT;
        check->expected_offset += change_row_weight(&change);
        check->time_ms = change.time_ms;
    }
    enum err err = authors_read(mvcc, &change, &check->author, &change.author, &(uint64_t){ 0 });
    return err == OK ? check_link(check, &change) : err;
}

enum err statemachine_verify(struct statemachine *sm)
{
    struct mvcc *mvcc = &sm->mvcc;
    struct check check = { .sm = sm, .expected_offset = mvcc->compacted_offset };
    enum err err = OK;
    auth_store_save_clock(sm);
    for (check.table = 0; err == OK && check.table < STATE_TABLES; check.table++)
        if (state_table_is_replicated(check.table))
            err = tables_for_each(&mvcc->tables, check.table, check_replicated, &check);
    if (err == OK)
        err = tables_for_each(&mvcc->tables, TABLE_DELETED, check_deleted, &check);
    if (err == OK)
        err = tables_for_each(&mvcc->tables, TABLE_VERSIONS, check_version_row, &check);
    if (err == OK)
        err = tables_for_each(&mvcc->tables, TABLE_REVISIONS, check_change, &check);
    if (err == OK)
        err = own_leases_verify(&sm->leases->own);
    if (err == OK)
        err = expect_orphaned_bindings(&check);
    if (err == OK)
        err = quota_table_verify(&mvcc->quotas, &mvcc->tables);
    tables_end_read(&mvcc->tables);
    uint64_t leased_keys;
    statemachine_count_leases(sm, &leased_keys);
    bool totals_agree = check.sum == mvcc->tables.sum && check.keys == mvcc->keys &&
                        check.data_bytes == mvcc->data_bytes && check.prepaid == mvcc->prepaid;
    bool leases_agree = check.lease_keys_balance == 0 && check.leased_keys == leased_keys;
    bool history_is_intact = check.expected_offset == mvcc->offset && check.link_balance == 0 &&
                             check.versions_balance == 0;
    if (err != OK)
        return err;
    return totals_agree && leases_agree && history_is_intact ? OK : ERR_CORRUPT;
}
