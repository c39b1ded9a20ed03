/* lease_store.c - stores the leases, and which keys are bound to each of them.
 *
 *   table              key          value
 *   TABLE_LEASES       <id>         time to live, owner, log index of the grant, number of keys,
 *                                   last renewal
 *   TABLE_LEASES       0            the clock for lease expiry (statemachine_lease_clock)
 *   TABLE_LEASE_KEYS   <id><key>    empty; the row says that the key is bound to the lease
 *
 * A key's own row in TABLE_KEYS also names its lease.  All leases are kept in memory as well.
 * Their keys are not, so a lease may have any number of keys.
 *
 * A put with a time to live creates a lease for that key alone, called a *single* lease.  When the
 * key is deleted or gets another lease, the single lease becomes *unused*.  An unused lease is
 * removed only after the whole log entry is applied, because rolling back the entry would need the
 * lease again. */
#include "lease_store.h"

#include "../auth/auth_store.h"
#include "../mvcc/mvcc.h"
#include "../mvcc/ranges.h"
#include "../mvcc/rows.h"
#include "../mvcc/tables.h"
#include "../mvcc/tombstones.h"
#include "../mvcc/work.h"
#include "../statemachine_private.h"

#include <holdfast/arithmetic.h>
#include <holdfast/blob.h>
#include <holdfast/budget.h>
#include <holdfast/cluster_version.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/lock_key.h>
#include <holdfast/permission_checks.h>
#include <holdfast/raft.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine_leases.h>
#include <holdfast/statemachine_members.h>

#include <stdlib.h>
#include <string.h>

struct stored_lease {
    /* This must be the first member, because statemachine_lease_due casts a pointer to it back to
     * this struct. */
    struct lease lease;
    RB_ENTRY(stored_lease) by_id, by_due, by_renewal, unused;
};
RB_HEAD(leases_by_id, stored_lease);
RB_HEAD(leases_by_due, stored_lease);
RB_HEAD(leases_by_renewal, stored_lease);
RB_HEAD(unused_leases, stored_lease);

struct leases {
    struct leases_by_id all;
    struct leases_by_due due;
    /* All leases, sorted by `lease.renewal` (statemachine_leases.h).  The leases with LEASE_TIMED
     * come first, and those with LEASE_NEW last.  The others are ordered by the last Raft term in
     * which they may have had a keepalive. */
    struct leases_by_renewal by_renewal;
    struct unused_leases unused;
    uint64_t clock_ms;
    uint32_t n, n_new;
    struct budget budget;
    uint64_t n_keys;
};

/* One COMMAND_LEASE_TIME updates at most this many leases, so that applying it takes little
 * time. */
enum { TIMED_PER_ENTRY = 4096 };

static int compare_ids(const struct stored_lease *a, const struct stored_lease *b)
{
    return (a->lease.info.id > b->lease.info.id) - (a->lease.info.id < b->lease.info.id);
}

static int compare_due(const struct stored_lease *a, const struct stored_lease *b)
{
    if (a->lease.term != b->lease.term)
        return a->lease.term > b->lease.term ? 1 : -1;
    int order = (a->lease.due_ms > b->lease.due_ms) - (a->lease.due_ms < b->lease.due_ms);
    return order != 0 ? order : compare_ids(a, b);
}

/* Orders leases by the field `renewal`.  Leases whose `renewal` is LEASE_TIMED are ordered among
 * themselves by their time to live, shortest first, and so are those with LEASE_NEW.  That lets
 * shortest_ttl_ms find the minimum of either group with one search. */
static int compare_renewals(const struct stored_lease *a, const struct stored_lease *b)
{
    uint64_t one = a->lease.renewal, other = b->lease.renewal;
    if (one == other && (one == LEASE_TIMED || one == LEASE_NEW)) {
        one = a->lease.info.ttl_ms;
        other = b->lease.info.ttl_ms;
    }
    return one != other ? (one > other) - (one < other) : compare_ids(a, b);
}

/* RB_GENERATE_STATIC does not compile with libbsd on Linux, so use RB_GENERATE_INTERNAL and pass it
 * these attributes. */
#define OWN static __attribute__((unused))
RB_GENERATE_INTERNAL(leases_by_id, stored_lease, by_id, compare_ids, OWN)
RB_GENERATE_INTERNAL(leases_by_due, stored_lease, by_due, compare_due, OWN)
RB_GENERATE_INTERNAL(leases_by_renewal, stored_lease, by_renewal, compare_renewals, OWN)
RB_GENERATE_INTERNAL(unused_leases, stored_lease, unused, compare_ids, OWN)

/* ---- rows */

/* Builds the key of a row in `out`, from a lease's id followed by `key`.  `out` must have room for
 * LEASE_ID_SIZE + key.size bytes. */
static struct slice row_key(uint64_t id, struct slice key, unsigned char *out)
{
    big_endian_put(out, id, LEASE_ID_SIZE);
    slice_copy(out + LEASE_ID_SIZE, key);
    return slice_of(out, LEASE_ID_SIZE + key.size);
}

static struct slice encode(const struct lease *lease, unsigned char out[LEASE_ROW_SIZE])
{
    if (lease == NULL)
        return NO_ROW;
    little_endian_put(out, lease->info.ttl_ms, 8);
    little_endian_put(out + 8, lease->info.owner, 8);
    little_endian_put(out + 16, lease->info.granted, 8);
    little_endian_put(out + 24, lease->n_keys, 8);
    little_endian_put(out + 32, lease->renewal, 8);
    little_endian_put(out + 40, lease->silent_since_ms, 8);
    out[48] = lease->info.single;
    return slice_of(out, LEASE_ROW_SIZE);
}

static bool decode(struct slice key, struct slice row, struct lease *out)
{
    const unsigned char *bytes = row.data;
    if (key.size != LEASE_ID_SIZE || row.size != LEASE_ROW_SIZE || bytes[48] > 1)
        return false;
    *out = (struct lease){ .info = { .id = big_endian_get(key.data, LEASE_ID_SIZE),
                                     .ttl_ms = little_endian_get(bytes, 8),
                                     .owner = little_endian_get(bytes + 8, 8),
                                     .granted = little_endian_get(bytes + 16, 8),
                                     .single = bytes[48] },
                           .n_keys = little_endian_get(bytes + 24, 8),
                           .renewal = little_endian_get(bytes + 32, 8),
                           .silent_since_ms = little_endian_get(bytes + 40, 8) };
    return out->info.id != 0 && out->info.ttl_ms >= LEASE_TTL_MIN_MS &&
           out->info.ttl_ms <= LEASE_TTL_MAX_MS;
}

/* Replaces a lease's row in TABLE_LEASES.  `before` is NULL for a new lease, and `after` is NULL to
 * delete the row. */
static void save(struct statemachine *sm, const struct lease *before, const struct lease *after)
{
    unsigned char key[LEASE_ID_SIZE], old[LEASE_ROW_SIZE], row[LEASE_ROW_SIZE];
    uint64_t id = (before != NULL ? before : after)->info.id;
    tables_replace(&sm->mvcc.tables, TABLE_LEASES, row_key(id, NO_ROW, key), encode(before, old),
                   encode(after, row));
}

/* ---- the leases in memory */

static struct stored_lease *find(const struct statemachine *sm, uint64_t id)
{
    struct stored_lease probe = { .lease.info.id = id };
    return RB_FIND(leases_by_id, &sm->leases->all, &probe);
}

static bool is_unused(const struct stored_lease *stored)
{
    return stored->lease.info.single && stored->lease.n_keys == 0;
}

/* Adds a copy of `lease` to the indexes in memory.  No lease with its id may be there yet. */
static void keep(struct leases *leases, const struct lease *lease)
{
    struct stored_lease *stored = memory_new(sizeof *stored);
    stored->lease = *lease;
    RB_INSERT(leases_by_id, &leases->all, stored);
    RB_INSERT(leases_by_due, &leases->due, stored);
    RB_INSERT(leases_by_renewal, &leases->by_renewal, stored);
    if (is_unused(stored))
        RB_INSERT(unused_leases, &leases->unused, stored);
    leases->n++;
    if (lease->renewal == LEASE_NEW)
        leases->n_new++;
    leases->n_keys += lease->n_keys;
    budget_add(&leases->budget, CLIENT_IDENTITY | lease->info.owner, 1);
}

static void forget(struct leases *leases, struct stored_lease *stored)
{
    leases->n--;
    if (stored->lease.renewal == LEASE_NEW)
        leases->n_new--;
    leases->n_keys -= stored->lease.n_keys;
    budget_add(&leases->budget, CLIENT_IDENTITY | stored->lease.info.owner, -1);
    RB_REMOVE(leases_by_id, &leases->all, stored);
    RB_REMOVE(leases_by_due, &leases->due, stored);
    RB_REMOVE(leases_by_renewal, &leases->by_renewal, stored);
    if (is_unused(stored))
        RB_REMOVE(unused_leases, &leases->unused, stored);
    free(stored);
}

/* ---- changing a lease both in memory and in its table */

/* Creates the lease that the current log entry grants.  Returns ERR_TOO_LARGE if the cluster has
 * reached LEASES_MAX leases, and the lease's owner already holds its fair share of them. */
static enum err create(struct statemachine *sm, const struct lease_info *info)
{
    struct lease lease = { .info = *info, .renewal = LEASE_NEW };
    lease.info.granted = sm->applied + 1;
    if (!budget_allows(&sm->leases->budget, CLIENT_IDENTITY | info->owner, 1))
        return ERR_TOO_LARGE;
    save(sm, NULL, &lease);
    keep(sm->leases, &lease);
    return OK;
}

void leases_drop(struct statemachine *sm, uint64_t id)
{
    struct stored_lease *stored = find(sm, id);
    if (stored == NULL)
        return;
    save(sm, &stored->lease, NULL);
    forget(sm->leases, stored);
}

/* Creates the lease with the id info->id, or overwrites it if it exists.  Keys that are bound to an
 * overwritten lease stay bound to it.  All its other fields are replaced. */
static void replace(struct statemachine *sm, const struct lease_info *info, uint64_t renewal)
{
    struct stored_lease *old = find(sm, info->id);
    const struct lease lease = { .info = *info,
                                 .n_keys = old != NULL ? old->lease.n_keys : 0,
                                 .renewal = renewal };
    save(sm, old != NULL ? &old->lease : NULL, &lease);
    if (old != NULL)
        forget(sm->leases, old);
    keep(sm->leases, &lease);
}

/* Creates or overwrites the lease `id` with a placeholder.  A key needs one if its lease's real
 * time to live is unknown, because the key is being imported or restored from the history.  The
 * placeholder is marked `single`, which means that it is removed together with its last key. */
static void set_placeholder(struct statemachine *sm, uint64_t id, raft_term term)
{
    const struct lease_info info = { .id = id, .ttl_ms = LEASE_TTL_UNKNOWN_MS, .single = true };
    replace(sm, &info, term);
}

/* Binds `key` to lease `id` if `change` is 1, or unbinds it if `change` is -1. */
static void bind_key(struct statemachine *sm, uint64_t id, struct slice key, int change)
{
    unsigned char buf[LEASE_ID_SIZE + KEY_SIZE_MAX];
    const struct slice empty = slice_of("", 0);
    struct stored_lease *stored = find(sm, id);
    /* A key can name a lease that does not exist only if the stored state was tampered with. */
    if (stored == NULL)
        return;
    const struct lease before = stored->lease;
    if (is_unused(stored))
        RB_REMOVE(unused_leases, &sm->leases->unused, stored);
    stored->lease.n_keys += (uint64_t)change;
    sm->leases->n_keys += (uint64_t)change;
    if (is_unused(stored))
        RB_INSERT(unused_leases, &sm->leases->unused, stored);
    save(sm, &before, &stored->lease);
    tables_replace(&sm->mvcc.tables, TABLE_LEASE_KEYS, row_key(id, key, buf),
                   change > 0 ? NO_ROW : empty, change > 0 ? empty : NO_ROW);
}

/* ---- permissions */

/* Finds the first key of lease `id` that is at or after *key.  Copies it to `buf`, and makes *key
 * point there.  Sets key->size to 0 if the lease has no such key. */
static enum err seek_key(struct statemachine *sm, uint64_t id, struct slice *key,
                         unsigned char buf[KEY_SIZE_MAX + 1], uint64_t *work)
{
    unsigned char lower[LEASE_ID_SIZE + KEY_SIZE_MAX + 1], upper[LEASE_ID_SIZE];
    struct walk_range range = { .lower = row_key(id, *key, lower), .keys_only = true };
    struct walk walk;
    /* The caller appends a byte to a key to mean "just after this key".  If the key already had the
     * maximum size, the result is too long to search for.  In that case, drop the extra byte and
     * start after the key instead. */
    if (key->size > KEY_SIZE_MAX) {
        range.after = slice_of(lower, LEASE_ID_SIZE + KEY_SIZE_MAX);
        range.lower = slice_of(lower, LEASE_ID_SIZE);
    }
    range.upper = slice_prefix_end(slice_of(lower, LEASE_ID_SIZE), upper);
    enum err err = walk_open(&walk, &sm->mvcc.tables, TABLE_LEASE_KEYS, &range);
    /* A check of permissions cannot pause, so the scan gets an unlimited time budget.  What it uses
     * is subtracted from `*work` afterwards. */
    uint64_t unlimited = UINT64_MAX;
    if (err == OK)
        err = mvcc_pass_tombstones(&sm->mvcc, &walk, &unlimited);
    work_spend(work, UINT64_MAX - unlimited);
    *key = slice_of(buf, 0);
    if (err == OK && !walk.ended) {
        key->size = walk.key.size - LEASE_ID_SIZE;
        if (walk.key.size <= LEASE_ID_SIZE || key->size > KEY_SIZE_MAX)
            err = ERR_CORRUPT;
        else
            memcpy(buf, (const char *)walk.key.data + LEASE_ID_SIZE, key->size);
    }
    walk_close(&walk);
    return err;
}

/* The loop does not check every key of the lease.  When it finds a key that the token may access,
 * it skips the whole permitted range around that key, and continues with the lease's next key after
 * the range.  So the cost depends on the number of the token's permissions, and not on the number
 * of keys. */
enum err leases_authorize(struct statemachine *sm, uint64_t id, uint64_t token,
                          enum auth_access access, uint64_t *work, int64_t *read_left)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice key = slice_of(buf, 0);
    struct auth_rights rights;
    if (token == 0)
        return OK;
    auth_store_rights(sm, token, &rights);
    do {
        uint64_t amount = WORK_LOOKUP + WORK_PERMISSION + key_extra_work(key);
        work_spend(work, amount);
        *read_left -= (int64_t)amount;
        if (*read_left < 0)
            return ERR_TOO_LARGE;
        enum err err = seek_key(sm, id, &key, buf, work);
        if (err != OK || key.size == 0)
            return err;
        if (!auth_allows_from(&rights, access, key, buf, &key))
            return ERR_FORBIDDEN;
    } while (key.size > 0);
    return OK;
}

/* ---- functions for transactions */

enum err leases_prepare(struct statemachine *sm, const struct kv_op *op, uint64_t as,
                        uint64_t *work, int64_t *read_left)
{
    const struct stored_lease *stored = find(sm, op->lease);
    if (op->ttl_ms == 0) {
        bool usable = stored != NULL && !stored->lease.info.single;
        return usable ? leases_authorize(sm, op->lease, as, ACCESS_WRITE, work, read_left)
                      : ERR_NO_LEASE;
    }
    /* A put with a time to live carries a new random lease id.  The id can exist already only if
     * the same command is in the log twice. */
    if (stored != NULL)
        return ERR_BAD_REQUEST;
    return create(sm, &(struct lease_info){
                          .id = op->lease, .ttl_ms = op->ttl_ms, .owner = as, .single = true });
}

void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to)
{
    if (from != to && from != 0)
        bind_key(sm, from, key, -1);
    if (from != to && to != 0)
        bind_key(sm, to, key, 1);
}

/* Called when a put of `key` is rolled back.  `had` is the key's lease before the rollback, and
 * `has` is its lease afterwards.  If the put created the lease `had` just for this key, and the
 * lease now has no key left, the lease is removed too. */
void leases_undo_move(void *arg, struct slice key, uint64_t had, uint64_t has)
{
    struct statemachine *sm = arg;
    leases_move(sm, key, had, has);
    const struct stored_lease *stored = had != 0 ? find(sm, had) : NULL;
    if (stored != NULL && is_unused(stored))
        leases_drop(sm, had);
}

/* Moves a key back to its previous lease, when a restore rolls back a committed change.  If that
 * lease has ended meanwhile, its time to live is no longer known, so the function creates a
 * placeholder lease with the same id.  A placeholder accepts no new keys, and is removed with its
 * last key. */
void leases_undo_past_move(void *arg, struct slice key, uint64_t had, uint64_t has)
{
    struct statemachine *sm = arg;
    if (has != 0 && find(sm, has) == NULL)
        set_placeholder(sm, has, sm->applied_term);
    leases_undo_move(sm, key, had, has);
}

/* Restarts the lease of each key that a KV_TOUCH in `command` has touched, as if the lease were
 * newly granted.
 *
 * The leader may already have proposed the lease's expiry.  That expiry command applies only to the
 * earlier grant, so it will fail and leave the lease alive. */
void leases_touch(struct statemachine *sm, const struct command *command,
                  const struct command_result *result)
{
    for (uint32_t i = 0; i < command->n; i++) {
        if (result->results[i].type != KV_TOUCH)
            continue;
        struct lease_info info = find(sm, result->results[i].touched_lease)->lease.info;
        info.ttl_ms = command->ops[i].ttl_ms;
        info.granted = sm->applied + 1;
        replace(sm, &info, LEASE_NEW);
    }
}

void leases_applied(struct statemachine *sm, uint64_t *work)
{
    /* A key that is put with a time to live gets a lease of its own.  Remove such leases if their
     * key is gone.  To bound the time for one log entry, remove at most `max`, the highest number
     * of operations in a batch.  The rest are removed after the following entries. */
    uint32_t max = version_rules(statemachine_version(sm))->steps_max - 1;
    for (uint32_t i = 0; i < max && !RB_EMPTY(&sm->leases->unused); i++) {
        leases_drop(sm, RB_MIN(unused_leases, &sm->leases->unused)->lease.info.id);
        work_spend(work, WORK_RECORD);
    }
}

static enum err list_walked(struct mvcc *mvcc, struct walk *walk, size_t bytes_max,
                            struct list_result *result, uint64_t *work)
{
    enum { WORK_LEASE_KEY = 2 };
    while (!walk->ended) {
        if (walk->key.size <= LEASE_ID_SIZE || walk->key.size > LEASE_ID_SIZE + KEY_SIZE_MAX)
            return ERR_CORRUPT;
        const struct kv_item item = { .key = slice_of((const char *)walk->key.data + LEASE_ID_SIZE,
                                                      walk->key.size - LEASE_ID_SIZE) };
        size_t size_with_item = result->items.size + KV_ITEM_OVERHEAD + item.key.size;
        bool is_full = result->n == PAGE_KEYS_MAX || size_with_item > bytes_max;
        if (!walk->is_tombstone && result->n > 0 && is_full) {
            list_result_end_with_more(result);
            return OK;
        }
        if (!walk->is_tombstone) {
            kv_page_add(&result->items, &item);
            result->n++;
        }
        enum err err = walk_next(walk);
        mvcc_spend(mvcc, work,
                   WORK_LEASE_KEY + key_extra_work(item.key) + item.key.size / WORK_READ_BYTES);
        if (err != OK || (*work == 0 && !walk->ended)) {
            list_result_set_last(result, item.key);
            return err;
        }
    }
    result->complete = true;
    return OK;
}

enum err leases_list_keys(struct statemachine *sm, uint64_t id, struct slice after,
                          size_t bytes_max, struct list_result *result, uint64_t *work)
{
    unsigned char lower[LEASE_ID_SIZE], upper[LEASE_ID_SIZE], cursor[LEASE_ID_SIZE + KEY_SIZE_MAX];
    struct walk_range range = {
        .lower = row_key(id, NO_ROW, lower),
        .after = row_key(id, result->last != NULL ? blob_slice(result->last) : after, cursor),
    };
    struct walk walk;
    range.upper = slice_prefix_end(range.lower, upper);
    work_spend(work, WORK_LOOKUP + key_extra_work(range.after));
    enum err err = walk_open(&walk, &sm->mvcc.tables, TABLE_LEASE_KEYS, &range);
    if (err == OK)
        err = list_walked(&sm->mvcc, &walk, bytes_max, result, work);
    walk_close(&walk);
    return err;
}

/* ---- commands */

void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result)
{
    struct lease_info info = command->lease;
    const struct stored_lease *stored = find(sm, info.id);
    info.owner = command->as;
    info.single = false;
    info.granted = result->index;
    if (stored == NULL)
        result->err = create(sm, &info);
    else if (stored->lease.info.owner != info.owner || stored->lease.info.ttl_ms != info.ttl_ms)
        result->err = ERR_BAD_REQUEST;
    if (result->err != OK)
        return;
    result->results[0] =
        (struct kv_result){ .type = KV_SET, .created = stored == NULL, .lease_id = info.id };
    result->n = 1;
}

raft_index lease_grant_index(const struct lease *lease)
{
    return max_u64(lease->info.granted, 1);
}

enum err leases_check_end(const struct statemachine *sm, const struct command *command)
{
    const struct stored_lease *stored = find(sm, command->lease.id);
    if (stored == NULL)
        return ERR_NO_LEASE;
    if (command->if_unused && stored->lease.n_keys > 0)
        return ERR_CONDITION_FAILED;
    raft_index granted = lease_grant_index(&stored->lease);
    return command->lease.granted == 0 || command->lease.granted == granted ? OK : ERR_NO_LEASE;
}

/* ---- imports */

void leases_move_imported(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to)
{
    if (to != 0 && find(sm, to) == NULL)
        set_placeholder(sm, to, sm->term);
    leases_move(sm, key, from, to);
}

void leases_set_imported(struct statemachine *sm, const struct lease_info *info)
{
    const struct lease_info own = { .id = info->id,
                                    .ttl_ms = info->ttl_ms,
                                    .granted = sm->applied + 1 };
    replace(sm, &own, sm->term);
}

void leases_reset_imported(struct statemachine *sm)
{
    struct stored_lease *stored, *next;
    RB_FOREACH_SAFE (stored, leases_by_id, &sm->leases->all, next)
        if (!stored->lease.info.single)
            set_placeholder(sm, stored->lease.info.id, sm->term);
}

/* ---- the lease clock, which measures how long leases have gone without a keepalive */

static void set_renewal(struct statemachine *sm, struct stored_lease *stored, uint64_t renewal,
                        uint64_t silent_since_ms)
{
    const struct lease before = stored->lease;
    RB_REMOVE(leases_by_renewal, &sm->leases->by_renewal, stored);
    if (before.renewal == LEASE_NEW)
        sm->leases->n_new--;
    stored->lease.renewal = renewal;
    stored->lease.silent_since_ms = silent_since_ms;
    RB_INSERT(leases_by_renewal, &sm->leases->by_renewal, stored);
    save(sm, &before, &stored->lease);
}

enum err leases_renew(struct statemachine *sm, uint64_t id)
{
    struct stored_lease *stored = find(sm, id);
    if (stored == NULL)
        return ERR_NO_LEASE;
    set_renewal(sm, stored, sm->term, 0);
    return OK;
}

void leases_forget_silence(struct statemachine *sm)
{
    struct stored_lease *stored;
    RB_FOREACH (stored, leases_by_id, &sm->leases->all) {
        set_renewal(sm, stored, sm->term, 0);
        statemachine_lease_due(sm, &stored->lease, 0, 0);
    }
}

/* Searches the leases in ascending order of `lease.renewal`, and returns the first whose value is
 * at least `renewal`.  Returns NULL if there is none. */
static struct stored_lease *first_renewed(const struct statemachine *sm, uint64_t renewal)
{
    struct stored_lease probe = { .lease.renewal = renewal };
    return RB_NFIND(leases_by_renewal, &sm->leases->by_renewal, &probe);
}

/* Returns a lease for which a leader before `term` may have answered keepalives, but no leader
 * since.  Returns NULL if there is none.  Leases marked LEASE_TIMED are skipped, because the
 * cluster is already measuring how long they have gone without a keepalive. */
static struct stored_lease *first_untimed(const struct statemachine *sm, raft_term term)
{
    struct stored_lease *stored = first_renewed(sm, LEASE_TIMED + 1);
    return stored != NULL && stored->lease.renewal < term ? stored : NULL;
}

static struct slice clock_row(uint64_t clock_ms, unsigned char out[8])
{
    little_endian_put(out, clock_ms, 8);
    return clock_ms != 0 ? slice_of(out, 8) : NO_ROW;
}

/* Advances the replicated lease clock by `command->elapsed_ms`, a period during which the current
 * leader was in office.
 *
 * Also records, on that clock, since when a lease has had no keepalive.  If the lease was last
 * renewed in an earlier term, it had no keepalive during the whole period, so its idle time counts
 * from the period's start.  A new lease may have been granted at any time during the period, so its
 * idle time counts from the period's end. */
void leases_advance_clock(struct statemachine *sm, const struct command *command, uint64_t *work)
{
    unsigned char key[LEASE_ID_SIZE], old[8], row[8];
    uint64_t clock_ms = sm->leases->clock_ms;
    struct stored_lease *next = first_renewed(sm, LEASE_NEW);
    int n = 0;
    for (; n < TIMED_PER_ENTRY; n++) {
        struct stored_lease *stored = first_untimed(sm, sm->term);
        if (stored == NULL)
            break;
        set_renewal(sm, stored, LEASE_TIMED, clock_ms);
    }
    sm->leases->clock_ms += command->elapsed_ms;
    for (; n < TIMED_PER_ENTRY && next != NULL; n++) {
        struct stored_lease *stored = next;
        next = RB_NEXT(leases_by_renewal, &sm->leases->by_renewal, stored);
        if (stored->lease.info.granted <= command->granted_up_to)
            set_renewal(sm, stored, LEASE_TIMED, sm->leases->clock_ms);
    }
    work_spend(work, WORK_RECORD * (uint64_t)n);
    tables_replace(&sm->mvcc.tables, TABLE_LEASES, row_key(0, NO_ROW, key),
                   clock_row(clock_ms, old), clock_row(sm->leases->clock_ms, row));
}

uint64_t statemachine_lease_clock(const struct statemachine *sm)
{
    return sm->leases->clock_ms;
}

static uint64_t shortest_ttl_ms(const struct statemachine *sm, uint64_t renewal)
{
    const struct stored_lease *first = first_renewed(sm, renewal);
    bool found = first != NULL && first->lease.renewal == renewal;
    return found ? first->lease.info.ttl_ms : UINT64_MAX;
}

uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm, raft_term term)
{
    if (sm->leases->n_new >= TIMED_PER_ENTRY || first_untimed(sm, term) != NULL)
        return 0;
    return min_u64(shortest_ttl_ms(sm, LEASE_TIMED), shortest_ttl_ms(sm, LEASE_NEW));
}

/* ---- queries for the node */

/* A lease that is ending stays stored until all its keys are deleted, but reads may already show
 * the keys as gone.  From that moment, report the lease as absent.  Otherwise a keepalive could
 * succeed for a lease whose keys are gone. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id)
{
    struct stored_lease *stored = find(sm, id);
    return stored != NULL && id != sm->mvcc.ending_lease ? &stored->lease : NULL;
}

bool leases_is_lock_key(const struct statemachine *sm, struct slice key)
{
    uint64_t id = lock_key_lease(key);
    return id != 0 && statemachine_lease(sm, id) != NULL;
}

struct key_lease statemachine_key_lease(const struct statemachine *sm, uint64_t id)
{
    const struct stored_lease *stored = id != 0 ? find(sm, id) : NULL;
    if (stored == NULL)
        return (struct key_lease){ id != 0 ? LEASE_TTL_UNKNOWN_MS : 0, false };
    return (struct key_lease){ stored->lease.info.ttl_ms, stored->lease.info.single };
}

uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys)
{
    *keys = sm->leases->n_keys;
    return sm->leases->n;
}

struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id)
{
    struct stored_lease probe = { .lease.info.id = id + 1 };
    struct stored_lease *stored =
        id < UINT64_MAX ? RB_NFIND(leases_by_id, &sm->leases->all, &probe) : NULL;
    return stored != NULL ? &stored->lease : NULL;
}

struct lease *statemachine_first_due(const struct statemachine *sm)
{
    struct stored_lease *stored = RB_MIN(leases_by_due, &sm->leases->due);
    return stored != NULL ? &stored->lease : NULL;
}

void statemachine_lease_due(struct statemachine *sm, struct lease *lease, raft_term term,
                            uint64_t due_ms)
{
    struct stored_lease *stored = (struct stored_lease *)lease;
    RB_REMOVE(leases_by_due, &sm->leases->due, stored);
    lease->term = term;
    lease->due_ms = due_ms;
    RB_INSERT(leases_by_due, &sm->leases->due, stored);
}

/* ---- loading and freeing */

static enum err load_one(void *arg, struct slice key, struct slice row)
{
    struct leases *leases = arg;
    struct lease lease;
    bool is_clock_key = key.size == LEASE_ID_SIZE && big_endian_get(key.data, LEASE_ID_SIZE) == 0;
    if (is_clock_key && row.size == sizeof leases->clock_ms) {
        leases->clock_ms = little_endian_get(row.data, 8);
        return OK;
    }
    if (!decode(key, row, &lease))
        return ERR_CORRUPT;
    keep(leases, &lease);
    return OK;
}

enum err leases_load(struct statemachine *sm)
{
    sm->leases = memory_new(sizeof *sm->leases);
    budget_init(&sm->leases->budget, LEASES_MAX);
    return tables_for_each(&sm->mvcc.tables, TABLE_LEASES, load_one, sm->leases);
}

void leases_fini(struct statemachine *sm)
{
    while (sm->leases != NULL && !RB_EMPTY(&sm->leases->all))
        forget(sm->leases, RB_ROOT(&sm->leases->all));
    free(sm->leases);
}
