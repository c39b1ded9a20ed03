/* own_leases.c - stores the leases that belong to one key each, and their deadlines.
 *
 * One log entry can delete millions of keys, so a list of the unused leases might not fit in
 * memory.  They form a stack on disk instead, linked by `next_unused`.  A rollback undoes the
 * newest change first, so it pops the leases that it needs from the top.
 *
 * The rows are in TABLE_LEASES.  Each row key begins with the id 0, which no lease has, and a
 * letter that selects a *section* of the table:
 *
 *   key                     value
 *   0 'd' <deadline> <id>   empty; these rows sort the leases by deadline
 *   0 'o' <id>              the lease (struct own_lease)
 *   0 't'                   the totals (struct own_totals) */
#include <statemachine/lease/own_leases.h>

#include <base/arithmetic.h>
#include <base/limits.h>
#include <statemachine/lease/lease_keys.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/tombstones.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/mvcc/write_buffer.h>
#include <statemachine/statemachine.h>
#include <storage/state_store.h>
#include <wire/checksum.h>

enum {
    SECTION_DEADLINES = 'd',
    SECTION_LEASES = 'o',
    SECTION_TOTALS = 't',
    SECTION_SIZE = LEASE_ID_SIZE + 1,
    TOTALS_SIZE = 32,
    TOTALS_SIZE_WITHOUT_ORPHANS = 24,
};

/* ---- rows */

static struct slice section_key(char section, unsigned char *out)
{
    big_endian_put(out, 0, LEASE_ID_SIZE);
    out[LEASE_ID_SIZE] = (unsigned char)section;
    return slice_of(out, SECTION_SIZE);
}

static struct slice lease_key(uint64_t id, unsigned char out[OWN_LEASE_KEY_SIZE])
{
    big_endian_put(out + section_key(SECTION_LEASES, out).size, id, LEASE_ID_SIZE);
    return slice_of(out, OWN_LEASE_KEY_SIZE);
}

static uint64_t stored_deadline_ms(const struct own_lease *lease)
{
    return lease->started_ms + lease_ttl_with_drift_ms(lease->ttl_ms);
}

static struct slice deadline_key_at(uint64_t deadline_ms, uint64_t id,
                                    unsigned char out[DEADLINE_KEY_SIZE])
{
    big_endian_put(out + section_key(SECTION_DEADLINES, out).size, deadline_ms, 8);
    big_endian_put(out + SECTION_SIZE + 8, id, LEASE_ID_SIZE);
    return slice_of(out, DEADLINE_KEY_SIZE);
}

static struct slice deadline_key(const struct own_lease *lease,
                                 unsigned char out[DEADLINE_KEY_SIZE])
{
    return deadline_key_at(stored_deadline_ms(lease), lease->id, out);
}

static struct slice encode(const struct own_lease *lease, unsigned char out[OWN_LEASE_ROW_SIZE])
{
    if (lease == NULL)
        return NO_ROW;
    little_endian_put(out, lease->ttl_ms, 8);
    little_endian_put(out + 8, lease->started_ms, 8);
    /* `next_unused` links the leases that await removal, and is 0 while a lease is in use.  Store
     * the field anyway, so that setting it later does not enlarge the row, and works on a full
     * disk. */
    little_endian_put(out + 16, lease->next_unused, 8);
    out[24] = lease->is_unused;
    return slice_of(out, OWN_LEASE_ROW_SIZE);
}

static enum err decode(struct slice key, struct slice row, struct own_lease *out)
{
    const unsigned char *bytes = row.data;
    if (key.size != OWN_LEASE_KEY_SIZE || row.size != OWN_LEASE_ROW_SIZE || bytes[24] > 1)
        return ERR_CORRUPT;
    *out = (struct own_lease){
        .id = big_endian_get((const unsigned char *)key.data + SECTION_SIZE, LEASE_ID_SIZE),
        .ttl_ms = little_endian_get(bytes, 8),
        .started_ms = little_endian_get(bytes + 8, 8),
        .next_unused = little_endian_get(bytes + 16, 8),
        .is_unused = bytes[24],
    };
    bool is_ttl_valid = out->ttl_ms >= LEASE_TTL_MIN_MS && out->ttl_ms <= LEASE_TTL_MAX_MS;
    return out->id != 0 && is_ttl_valid ? OK : ERR_CORRUPT;
}

/* Encodes `totals` as a table row in `out`.  The last field, `n_orphaned`, is left out if it is 0.
 * If all fields are 0, returns NO_ROW, so that nothing is stored. */
static struct slice encode_totals(const struct own_totals *totals, unsigned char out[TOTALS_SIZE])
{
    little_endian_put(out, totals->n_used, 8);
    little_endian_put(out + 8, totals->first_unused, 8);
    little_endian_put(out + 16, totals->all_restarted_ms, 8);
    little_endian_put(out + 24, totals->n_orphaned, 8);
    if (totals->n_orphaned != 0)
        return slice_of(out, TOTALS_SIZE);
    bool is_zero =
        totals->n_used == 0 && totals->first_unused == 0 && totals->all_restarted_ms == 0;
    return is_zero ? NO_ROW : slice_of(out, TOTALS_SIZE_WITHOUT_ORPHANS);
}

static void save_totals(struct own_leases *all, struct own_totals totals)
{
    unsigned char key[SECTION_SIZE], old[TOTALS_SIZE], row[TOTALS_SIZE];
    tables_replace(&all->mvcc->tables, TABLE_LEASES, section_key(SECTION_TOTALS, key),
                   encode_totals(&all->totals, old), encode_totals(&totals, row));
    all->totals = totals;
}

/* Returns true if the sequence number in `id` (own_lease_id) is close to that of the lease that was
 * written last.  Rows are sorted by id, so the rows of both leases probably share an LMDB page. The
 * write buffer takes that as a hint when it estimates how many pages its flush will rewrite. */
static bool is_near_last(const struct own_leases *all, uint64_t id)
{
    enum { NEIGHBOUR_DISTANCE = 2 };
    uint64_t one = id >> OWN_LEASE_RANDOM_BITS,
             other = all->last_written_id >> OWN_LEASE_RANDOM_BITS;
    return max_u64(one, other) - min_u64(one, other) <= NEIGHBOUR_DISTANCE;
}

void own_leases_save_binding(struct own_leases *all, uint64_t id, struct slice key, int change)
{
    struct write_buffer *open = &all->mvcc->tables.open;
    bool wrote_adjacent_keys = open->writes_adjacent_keys;
    open->writes_adjacent_keys = is_near_last(all, id);
    lease_keys_save(all->mvcc, id, key, change);
    open->writes_adjacent_keys = wrote_adjacent_keys;
}

/* Replaces the rows of a lease.  `before` is NULL for a new lease, and `after` is NULL to remove
 * the lease. */
static void save(struct own_leases *all, const struct own_lease *before,
                 const struct own_lease *after)
{
    unsigned char key[DEADLINE_KEY_SIZE], old[OWN_LEASE_ROW_SIZE], row[OWN_LEASE_ROW_SIZE];
    const struct slice empty = slice_of("", 0);
    struct tables *tables = &all->mvcc->tables;
    uint64_t id = (before != NULL ? before : after)->id;
    bool keeps_deadline =
        before != NULL && after != NULL && stored_deadline_ms(before) == stored_deadline_ms(after);
    bool wrote_adjacent_keys = tables->open.writes_adjacent_keys;
    tables->open.writes_adjacent_keys = is_near_last(all, id);
    tables_replace(tables, TABLE_LEASES, lease_key(id, key), encode(before, old),
                   encode(after, row));
    if (before != NULL && !keeps_deadline)
        tables_replace(tables, TABLE_LEASES, deadline_key(before, key), empty, NO_ROW);
    if (after != NULL && !keeps_deadline) {
        tables_replace(tables, TABLE_LEASES, deadline_key(after, key), NO_ROW, empty);
        all->earliest_ms = min_u64(all->earliest_ms, stored_deadline_ms(after));
    }
    tables->open.writes_adjacent_keys = wrote_adjacent_keys;
    all->last_written_id = id;
}

/* ---- reading */

enum err own_leases_get(struct own_leases *all, uint64_t id, struct own_lease *out)
{
    unsigned char buf[OWN_LEASE_KEY_SIZE];
    struct slice key = lease_key(id, buf), row;
    if (own_leases_is_empty(all))
        return ERR_NOT_FOUND;
    enum err err = tables_get(&all->mvcc->tables, TABLE_LEASES, key, &row);
    return err == OK ? decode(key, row, out) : err;
}

bool own_leases_is_empty(const struct own_leases *all)
{
    return all->totals.n_used == 0 && all->totals.first_unused == 0 && all->totals.n_orphaned == 0;
}

uint64_t own_leases_start_ms(const struct own_leases *all, const struct own_lease *lease)
{
    return max_u64(lease->started_ms, all->totals.all_restarted_ms);
}

/* An iterator over one kind of row in TABLE_LEASES, such as the deadlines (SECTION_DEADLINES). */
struct section_walk {
    struct walk walk;
    unsigned char lower[SECTION_SIZE], upper[SECTION_SIZE];
};

/* Advances `walk` past the tombstones of deleted rows in the write buffer. */
static enum err skip_deleted(struct own_leases *all, struct walk *walk, uint64_t *work)
{
    /* Use an unlimited time budget, so that all nodes reach the same row and expire the same
     * leases.  With a limit, nodes would stop at different rows: each node flushes at its own pace,
     * and so has a different number of tombstones. */
    uint64_t unlimited = UINT64_MAX;
    enum err err = mvcc_skip_tombstones(all->mvcc, walk, &unlimited);
    mvcc_spend(all->mvcc, work, 1 + UINT64_MAX - unlimited);
    return err;
}

/* Opens `rows`, an iterator over one kind of row in TABLE_LEASES.  `section` is SECTION_LEASES or
 * SECTION_DEADLINES.  The iterator starts at the first row whose key is greater than `after`.
 * `after` is a whole row key, or NO_ROW to start at the beginning.
 *
 * The caller must call walk_close on `rows->walk`, even after an error. */
static enum err section_open(struct own_leases *all, struct section_walk *rows, char section,
                             struct slice after, uint64_t *work)
{
    const struct walk_range range = { .lower = section_key(section, rows->lower),
                                      .upper = section_key((char)(section + 1), rows->upper),
                                      .after = after };
    work_spend(work, WORK_LOOKUP);
    enum err err = walk_open(&rows->walk, &all->mvcc->tables, TABLE_LEASES, &range);
    return err == OK ? skip_deleted(all, &rows->walk, work) : err;
}

enum err own_leases_next(struct own_leases *all, uint64_t id, struct own_lease *out)
{
    unsigned char after[OWN_LEASE_KEY_SIZE];
    struct section_walk rows;
    enum err err = section_open(all, &rows, SECTION_LEASES, lease_key(id, after), &(uint64_t){ 0 });
    if (err == OK)
        err = rows.walk.ended ? ERR_NOT_FOUND : decode(rows.walk.key, rows.walk.row, out);
    walk_close(&rows.walk);
    return err;
}

/* Decodes the current row of `walk`, an iterator over the deadlines.  Sets *deadline_ms to
 * UINT64_MAX if the iterator has reached the end. */
static enum err read_deadline(const struct walk *walk, uint64_t *deadline_ms, uint64_t *id)
{
    const unsigned char *key = walk->key.data;
    *deadline_ms = UINT64_MAX;
    if (walk->ended)
        return OK;
    if (walk->key.size != DEADLINE_KEY_SIZE)
        return ERR_CORRUPT;
    *deadline_ms = big_endian_get(key + SECTION_SIZE, 8);
    *id = big_endian_get(key + SECTION_SIZE + 8, LEASE_ID_SIZE);
    return OK;
}

enum err own_leases_list_due(struct own_leases *all, uint64_t now_ms, struct due_cursor *cursor,
                             uint64_t *ids, uint32_t max, uint32_t *n, uint64_t *work)
{
    unsigned char buf[DEADLINE_KEY_SIZE];
    struct slice after = deadline_key_at(cursor->deadline_ms, cursor->id, buf);
    struct section_walk rows;
    enum err err = section_open(all, &rows, SECTION_DEADLINES, after, work);
    for (*n = 0; err == OK && *n < max && !rows.walk.ended; *n += 1) {
        uint64_t deadline_ms;
        err = read_deadline(&rows.walk, &deadline_ms, &ids[*n]);
        if (err != OK || deadline_ms > now_ms)
            break;
        cursor->deadline_ms = deadline_ms;
        cursor->id = ids[*n];
        err = walk_next(&rows.walk);
        if (err == OK)
            err = skip_deleted(all, &rows.walk, work);
    }
    cursor->n_leases += *n;
    cursor->has_ended = *n < max;
    walk_close(&rows.walk);
    return err;
}

enum err own_leases_find_earliest(struct own_leases *all, uint64_t *work)
{
    struct section_walk rows;
    uint64_t deadline_ms;
    enum err err = section_open(all, &rows, SECTION_DEADLINES, NO_ROW, work);
    if (err == OK)
        err = read_deadline(&rows.walk, &deadline_ms, &(uint64_t){ 0 });
    if (err == OK)
        all->earliest_ms = deadline_ms;
    walk_close(&rows.walk);
    return err;
}

/* ---- creating, restarting and removing */

void own_leases_create(struct own_leases *all, uint64_t id, uint64_t ttl_ms, uint64_t now_ms)
{
    struct own_totals totals = all->totals;
    totals.n_used++;
    save(all, NULL, &(struct own_lease){ .id = id, .ttl_ms = ttl_ms, .started_ms = now_ms });
    save_totals(all, totals);
}

void own_leases_remove(struct own_leases *all, const struct own_lease *lease)
{
    struct own_totals totals = all->totals;
    totals.n_used--;
    save(all, lease, NULL);
    save_totals(all, totals);
}

void own_leases_count_orphan(struct own_leases *all)
{
    struct own_totals totals = all->totals;
    totals.n_used--;
    totals.n_orphaned++;
    save_totals(all, totals);
}

void own_leases_remove_orphan(struct own_leases *all, const struct own_lease *lease,
                              struct slice key)
{
    struct own_totals totals = all->totals;
    totals.n_orphaned--;
    own_leases_save_binding(all, lease->id, key, -1);
    save(all, lease, NULL);
    save_totals(all, totals);
}

void own_leases_restart(struct own_leases *all, const struct own_lease *lease, uint64_t ttl_ms,
                        uint64_t start_ms)
{
    struct own_lease restarted = *lease;
    restarted.ttl_ms = ttl_ms;
    restarted.started_ms = start_ms;
    save(all, lease, &restarted);
    /* Moving the deadline deletes one row and inserts another of the same size.  The insert may
     * split a page, so count it toward the charge limit.  But do not check the limit here:
     * the data does not grow, and a client must be able to keep its key alive while the disk is
     * full. */
    all->mvcc->charged += deadline_charge();
}

/* There may be millions of leases, too many to rewrite here.  So this just stores `now_ms` for
 * own_leases_start_ms.  A lease's stored deadline is corrected when the expiry code reaches it. */
void own_leases_restart_all(struct own_leases *all, uint64_t now_ms)
{
    struct own_totals totals = all->totals;
    totals.all_restarted_ms = now_ms;
    if (totals.n_used > 0)
        save_totals(all, totals);
}

/* ---- the stack of unused leases */

void own_leases_release(struct own_leases *all, const struct own_lease *lease)
{
    struct own_totals totals = all->totals;
    struct own_lease unused = *lease;
    unused.is_unused = true;
    unused.next_unused = totals.first_unused;
    totals.first_unused = lease->id;
    totals.n_used--;
    save(all, lease, &unused);
    save_totals(all, totals);
}

enum err own_leases_undo_release(struct own_leases *all, const struct own_lease *lease)
{
    struct own_totals totals = all->totals;
    struct own_lease used = *lease;
    if (totals.first_unused != lease->id)
        return ERR_CORRUPT;
    used.is_unused = false;
    used.next_unused = 0;
    totals.first_unused = lease->next_unused;
    totals.n_used++;
    save(all, lease, &used);
    save_totals(all, totals);
    return OK;
}

static enum err get_unused(struct own_leases *all, uint64_t id, struct own_lease *out)
{
    enum err err = own_leases_get(all, id, out);
    return err == ERR_NOT_FOUND || (err == OK && !out->is_unused) ? ERR_CORRUPT : err;
}

enum err own_leases_remove_unused(struct own_leases *all, uint32_t max, uint64_t *work)
{
    struct own_totals totals = all->totals;
    if (totals.first_unused == 0)
        return OK;
    for (uint32_t i = 0; i < max && totals.first_unused != 0; i++) {
        struct own_lease lease;
        enum err err = get_unused(all, totals.first_unused, &lease);
        if (err != OK)
            return err;
        save(all, &lease, NULL);
        totals.first_unused = lease.next_unused;
        mvcc_spend(all->mvcc, work, WORK_LOOKUP + 2 * WORK_ROW_MIN);
    }
    save_totals(all, totals);
    return OK;
}

/* ---- loading and verifying */

enum err own_leases_load(struct own_leases *all, struct mvcc *mvcc)
{
    unsigned char key[SECTION_SIZE];
    struct slice row;
    *all = (struct own_leases){ .mvcc = mvcc, .earliest_ms = UINT64_MAX };
    enum err err = tables_get(&mvcc->tables, TABLE_LEASES, section_key(SECTION_TOTALS, key), &row);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    if (row.size != TOTALS_SIZE && row.size != TOTALS_SIZE_WITHOUT_ORPHANS)
        return ERR_CORRUPT;
    const unsigned char *bytes = row.data;
    all->totals = (struct own_totals){ .n_used = little_endian_get(bytes, 8),
                                       .first_unused = little_endian_get(bytes + 8, 8),
                                       .all_restarted_ms = little_endian_get(bytes + 16, 8) };
    if (row.size == TOTALS_SIZE)
        all->totals.n_orphaned = little_endian_get(bytes + 24, 8);
    return own_leases_find_earliest(all, &(uint64_t){ 0 });
}

struct census {
    uint64_t n_used_or_orphaned, n_unused;
    /* Checks that each lease has exactly one row in the index of deadlines.  Each lease adds the
     * checksum of the row that it should have there, and each row found there subtracts its own
     * checksum.  The total must end at 0. */
    uint64_t deadlines;
};

static enum err count_row(void *arg, struct slice key, struct slice row)
{
    unsigned char buf[DEADLINE_KEY_SIZE];
    struct census *census = arg;
    struct own_lease lease;
    if (key.size == LEASE_ID_SIZE || slice_equal(key, section_key(SECTION_TOTALS, buf)))
        return OK;
    if (slice_has_prefix(key, section_key(SECTION_DEADLINES, buf))) {
        census->deadlines -= row_checksum(TABLE_LEASES, key, row);
        return OK;
    }
    if (!slice_has_prefix(key, section_key(SECTION_LEASES, buf)) || decode(key, row, &lease) != OK)
        return ERR_CORRUPT;
    census->deadlines += row_checksum(TABLE_LEASES, deadline_key(&lease, buf), slice_of("", 0));
    *(lease.is_unused ? &census->n_unused : &census->n_used_or_orphaned) += 1;
    return OK;
}

enum err own_leases_verify(struct own_leases *all)
{
    struct census census = { 0 };
    struct own_lease unused = { .next_unused = all->totals.first_unused };
    enum err err = tables_for_each(&all->mvcc->tables, TABLE_LEASES, count_row, &census);
    for (uint64_t i = 0; err == OK && i < census.n_unused; i++)
        err = get_unused(all, unused.next_unused, &unused);
    if (err != OK)
        return err;
    bool agree = census.n_used_or_orphaned == all->totals.n_used + all->totals.n_orphaned &&
                 census.deadlines == 0 && unused.next_unused == 0;
    return agree ? OK : ERR_CORRUPT;
}
