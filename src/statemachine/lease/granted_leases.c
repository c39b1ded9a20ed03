/* granted_leases.c - stores the granted leases, both on disk and in memory.
 *
 * A lease is a row of TABLE_LEASES under its id.  The row has the time to live, the owner, the log
 * index of the grant, the number of keys and the last renewal.  A placeholder is stored like a
 * granted lease, with a flag. */
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/budget.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/lease/lease_keys.h>
#include <statemachine/lease/lease_private.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <storage/state_store.h>
#include <wire/cluster_version.h>
#include <wire/command/command_lease.h>

#include <stdlib.h>

struct stored_lease {
    /* This must be the first member, because a pointer to it is cast back to this struct. */
    struct lease lease;
    RB_ENTRY(stored_lease) by_id, by_due, by_renewal, unused;
};

/* One log entry restarts at most this many countdowns, and so is quick to apply.  All nodes must
 * use the same number, or their states would diverge. */
enum { COUNTDOWNS_PER_ENTRY = 4096 };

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

static int compare_renewals(const struct stored_lease *a, const struct stored_lease *b)
{
    uint64_t one = a->lease.renewal, other = b->lease.renewal;
    /* Order silent leases by time to live, so that statemachine_silent_ttl_ms finds the shortest
     * quickly.  The leader uses that to estimate how soon a lease may expire. */
    if (one == LEASE_SILENT && other == LEASE_SILENT) {
        one = a->lease.info.ttl_ms;
        other = b->lease.info.ttl_ms;
    }
    return one != other ? (one > other) - (one < other) : compare_ids(a, b);
}

RB_GENERATE_PRIVATE(leases_by_id, stored_lease, by_id, compare_ids)
RB_GENERATE_PRIVATE(leases_by_due, stored_lease, by_due, compare_due)
RB_GENERATE_PRIVATE(leases_by_renewal, stored_lease, by_renewal, compare_renewals)
RB_GENERATE_PRIVATE(unused_leases, stored_lease, unused, compare_ids)

/* ---- rows */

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
    out[48] = lease->info.is_implicit;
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
                                     .is_implicit = bytes[48] },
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
    big_endian_put(key, (before != NULL ? before : after)->info.id, LEASE_ID_SIZE);
    tables_replace(&sm->mvcc.tables, TABLE_LEASES, slice_of(key, sizeof key), encode(before, old),
                   encode(after, row));
}

/* ---- the leases in memory */

struct lease *granted_leases_find(const struct statemachine *sm, uint64_t id)
{
    struct stored_lease probe = { .lease.info.id = id };
    return (struct lease *)RB_FIND(leases_by_id, &sm->leases->by_id, &probe);
}

static bool is_empty_placeholder(const struct stored_lease *stored)
{
    return lease_is_placeholder(&stored->lease) && stored->lease.n_keys == 0;
}

/* Adds a copy of `lease` to the indexes in memory.  No lease with its id may be there yet. */
static void keep(struct leases *leases, const struct lease *lease)
{
    struct stored_lease *stored = memory_new(sizeof *stored);
    stored->lease = *lease;
    RB_INSERT(leases_by_id, &leases->by_id, stored);
    RB_INSERT(leases_by_due, &leases->by_due, stored);
    RB_INSERT(leases_by_renewal, &leases->by_renewal, stored);
    if (is_empty_placeholder(stored))
        RB_INSERT(unused_leases, &leases->unused, stored);
    leases->n++;
    leases->n_keys += lease->n_keys;
    budget_add(&leases->budget, CLIENT_AUTHENTICATED_BIT | lease->info.owner, 1);
}

static void forget(struct leases *leases, struct stored_lease *stored)
{
    leases->n--;
    leases->n_keys -= stored->lease.n_keys;
    budget_add(&leases->budget, CLIENT_AUTHENTICATED_BIT | stored->lease.info.owner, -1);
    RB_REMOVE(leases_by_id, &leases->by_id, stored);
    RB_REMOVE(leases_by_due, &leases->by_due, stored);
    RB_REMOVE(leases_by_renewal, &leases->by_renewal, stored);
    if (is_empty_placeholder(stored))
        RB_REMOVE(unused_leases, &leases->unused, stored);
    free(stored);
}

/* ---- changing a lease both in memory and in its table */

/* Granted leases expire by this clock (statemachine_election_ms). */
static uint64_t clock_without_elections_ms(const struct statemachine *sm)
{
    return sm->entry_clock_ms - sm->entry_election_ms;
}

enum err granted_leases_create(struct statemachine *sm, const struct lease_info *info)
{
    struct lease lease = { .info = *info,
                           .renewal = LEASE_SILENT,
                           .silent_since_ms = clock_without_elections_ms(sm) };
    lease.info.granted = sm->applied + 1;
    if (!budget_allows(&sm->leases->budget, CLIENT_AUTHENTICATED_BIT | info->owner, 1))
        return ERR_TOO_LARGE;
    save(sm, NULL, &lease);
    keep(sm->leases, &lease);
    return OK;
}

void leases_drop(struct statemachine *sm, uint64_t id)
{
    struct lease *lease = granted_leases_find(sm, id);
    if (lease == NULL)
        return;
    save(sm, lease, NULL);
    forget(sm->leases, (struct stored_lease *)lease);
}

void granted_leases_replace(struct statemachine *sm, const struct lease_info *info)
{
    struct lease *old = granted_leases_find(sm, info->id);
    const struct lease lease = { .info = *info,
                                 .n_keys = old != NULL ? old->n_keys : 0,
                                 .renewal = sm->term };
    save(sm, old, &lease);
    if (old != NULL)
        forget(sm->leases, (struct stored_lease *)old);
    keep(sm->leases, &lease);
}

bool granted_leases_bind_key(struct statemachine *sm, uint64_t id, struct slice key, int change)
{
    struct stored_lease *stored = (struct stored_lease *)granted_leases_find(sm, id);
    if (stored == NULL)
        return false;
    const struct lease before = stored->lease;
    if (is_empty_placeholder(stored))
        RB_REMOVE(unused_leases, &sm->leases->unused, stored);
    stored->lease.n_keys += (uint64_t)change;
    sm->leases->n_keys += (uint64_t)change;
    if (is_empty_placeholder(stored))
        RB_INSERT(unused_leases, &sm->leases->unused, stored);
    save(sm, &before, &stored->lease);
    lease_keys_save(&sm->mvcc, id, key, change);
    return true;
}

/* ---- keepalives, and the countdowns to expiry */

void granted_leases_set_renewal(struct statemachine *sm, struct lease *lease, uint64_t renewal,
                                uint64_t silent_since_ms)
{
    const struct lease before = *lease;
    RB_REMOVE(leases_by_renewal, &sm->leases->by_renewal, (struct stored_lease *)lease);
    lease->renewal = renewal;
    lease->silent_since_ms = silent_since_ms;
    RB_INSERT(leases_by_renewal, &sm->leases->by_renewal, (struct stored_lease *)lease);
    save(sm, &before, lease);
}

void leases_restart_granted(struct statemachine *sm)
{
    struct stored_lease *stored;
    RB_FOREACH (stored, leases_by_id, &sm->leases->by_id) {
        granted_leases_set_renewal(sm, &stored->lease, sm->term, 0);
        statemachine_set_lease_due(sm, &stored->lease, 0, 0);
    }
}

static struct stored_lease *first_renewed_since(const struct statemachine *sm, raft_term term)
{
    struct stored_lease probe = { .lease.renewal = term };
    return RB_NFIND(leases_by_renewal, &sm->leases->by_renewal, &probe);
}

/* Returns a lease whose last logged keepalive is from before `term`, or NULL. */
static struct stored_lease *first_inherited(const struct statemachine *sm, raft_term term)
{
    /* Skip the leases whose `renewal` is LEASE_SILENT (0), which is a marker and not a term. */
    struct stored_lease *stored = first_renewed_since(sm, LEASE_SILENT + 1);
    return stored != NULL && stored->lease.renewal < term ? stored : NULL;
}

/* The leader of an earlier term may have answered keepalives without logging them.  So the
 * countdowns of its leases start again.  If there are too many, later entries do the rest. */
static void start_inherited_countdowns(struct statemachine *sm, uint64_t *work)
{
    for (int n = 0; n < COUNTDOWNS_PER_ENTRY; n++) {
        struct stored_lease *stored = first_inherited(sm, sm->term);
        if (stored == NULL)
            return;
        /* A leader logs the first keepalive that it answers for a lease in its term.  This lease
         * has none logged in the current term, so its last keepalive was answered by an earlier
         * leader, before this entry.  Counting from this entry's time can thus delay the expiry,
         * but cannot make it early. */
        uint64_t silent_since_ms = clock_without_elections_ms(sm);
        granted_leases_set_renewal(sm, &stored->lease, LEASE_SILENT, silent_since_ms);
        work_spend(work, WORK_RECORD);
    }
}

void granted_leases_applied(struct statemachine *sm, uint64_t *work)
{
    /* Remove the empty placeholders.  The limit keeps this entry quick; later ones do the rest. */
    uint32_t removals_max = version_rules(statemachine_version(sm))->operations_max - 1;
    for (uint32_t i = 0; i < removals_max && !RB_EMPTY(&sm->leases->unused); i++) {
        leases_drop(sm, RB_MIN(unused_leases, &sm->leases->unused)->lease.info.id);
        work_spend(work, WORK_RECORD);
    }
    start_inherited_countdowns(sm, work);
}

/* ---- queries */

bool statemachine_leases_need_entry(const struct statemachine *sm)
{
    bool has_unused = sm->leases->own.totals.first_unused != 0;
    return has_unused || first_inherited(sm, sm->applied_term) != NULL;
}

uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm)
{
    const struct stored_lease *first = first_renewed_since(sm, LEASE_SILENT);
    bool found = first != NULL && first->lease.renewal == LEASE_SILENT;
    return found ? first->lease.info.ttl_ms : UINT64_MAX;
}

/* Treats `mvcc.ending_lease` as if it did not exist.  That lease has ended, but stays stored until
 * all its keys are deleted.  Reads already report those keys as gone, so callers must not find the
 * lease and accept a keepalive for it. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id)
{
    return id != sm->mvcc.ending_lease ? granted_leases_find(sm, id) : NULL;
}

bool leases_is_lock_key(const struct statemachine *sm, struct slice key)
{
    uint64_t id = lock_key_lease(key);
    return id != 0 && statemachine_lease(sm, id) != NULL;
}

uint64_t leases_owned_by(const struct statemachine *sm, uint64_t token)
{
    return budget_held(&sm->leases->budget, CLIENT_AUTHENTICATED_BIT | token);
}

raft_index lease_grant_index(const struct lease *lease)
{
    return max_u64(lease->info.granted, 1);
}

uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys)
{
    *keys = sm->leases->n_keys + sm->leases->own.totals.n_used;
    return sm->leases->n;
}

struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id)
{
    struct stored_lease probe = { .lease.info.id = id + 1 };
    return id < UINT64_MAX ? (struct lease *)RB_NFIND(leases_by_id, &sm->leases->by_id, &probe)
                           : NULL;
}

struct lease *statemachine_first_due(const struct statemachine *sm)
{
    return (struct lease *)RB_MIN(leases_by_due, &sm->leases->by_due);
}

void statemachine_set_lease_due(struct statemachine *sm, struct lease *lease, raft_term term,
                                uint64_t due_ms)
{
    struct stored_lease *stored = (struct stored_lease *)lease;
    RB_REMOVE(leases_by_due, &sm->leases->by_due, stored);
    lease->term = term;
    lease->due_ms = due_ms;
    RB_INSERT(leases_by_due, &sm->leases->by_due, stored);
}

/* ---- loading and freeing */

enum err granted_leases_load(struct statemachine *sm)
{
    /* The row keys of all own leases begin with the id 0, so start at the id 1. */
    const unsigned char lower[LEASE_ID_SIZE] = { [LEASE_ID_SIZE - 1] = 1 };
    const struct walk_range range = { .lower = slice_of(lower, sizeof lower) };
    struct walk walk;
    auth_store_init_budget(sm, &sm->leases->budget, LEASES_MAX);
    enum err err = walk_open(&walk, &sm->mvcc.tables, TABLE_LEASES, &range);
    while (err == OK && !walk.ended) {
        struct lease lease;
        err = decode(walk.key, walk.row, &lease) ? OK : ERR_CORRUPT;
        if (err == OK) {
            keep(sm->leases, &lease);
            err = walk_next(&walk);
        }
    }
    walk_close(&walk);
    return err;
}

void leases_fini(struct statemachine *sm)
{
    while (sm->leases != NULL && !RB_EMPTY(&sm->leases->by_id))
        forget(sm->leases, RB_ROOT(&sm->leases->by_id));
    free(sm->leases);
}
