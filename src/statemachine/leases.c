/* leases.c - leases, and which keys are bound to them.
 *
 * All are kept in memory and as rows in TABLE_AUTH:
 *
 *     l<id, 8 bytes, big-endian>          COMMAND_SET_LEASE, with its owner
 *     l<id, 8 bytes, big-endian><key>     nothing: this key is bound to it
 *
 * The key's own row names its lease, too.  A batch that sets and deletes keys notes what becomes of
 * their leases, and carries it out once it has succeeded as a whole. */
#include "fair_share.h"
#include "statemachine_private.h"

#include <stdlib.h>

struct bound_key {
    RB_ENTRY(bound_key) link;
    uint32_t size;
    unsigned char bytes[];
};
RB_HEAD(bound_keys, bound_key);

struct entry {
    struct lease lease; /* first: a lease that was passed on is its entry */
    RB_ENTRY(entry) by_id, by_due;
    struct bound_keys keys;
};
RB_HEAD(entries, entry);
RB_HEAD(due_entries, entry);

struct move {
    uint64_t from, to, ttl_ms;
    struct blob *key;
};

struct leases {
    struct entries all;
    struct due_entries due;
    uint32_t n;
    struct shares own_n;
    uint64_t n_keys;
    struct move *moves; /* of the batch that is being applied */
    size_t n_moves, capacity;
    uint32_t n_bound, n_new; /* by these */
};

enum { LEASE_KEY_SIZE = 9, ROW_KEY_MAX = LEASE_KEY_SIZE + KEY_SIZE_MAX };
_Static_assert(sizeof(char[ROW_KEY_MAX]) <= sizeof(char[STATE_KEY_MAX]),
               "the row of a bound key has a key of its own");

static int compare_keys(const struct bound_key *a, const struct bound_key *b)
{
    return slice_compare(slice_of(a->bytes, a->size), slice_of(b->bytes, b->size));
}

static int compare_ids(const struct entry *a, const struct entry *b)
{
    return (a->lease.info.id > b->lease.info.id) - (a->lease.info.id < b->lease.info.id);
}

static int compare_due(const struct entry *a, const struct entry *b)
{
    int order = (a->lease.due_ms > b->lease.due_ms) - (a->lease.due_ms < b->lease.due_ms);
    return order != 0 ? order : compare_ids(a, b);
}

#define OWN static __attribute__((unused)) /* see pending.c */
RB_GENERATE_INTERNAL(bound_keys, bound_key, link, compare_keys, OWN)
RB_GENERATE_INTERNAL(entries, entry, by_id, compare_ids, OWN)
RB_GENERATE_INTERNAL(due_entries, entry, by_due, compare_due, OWN)

/* ---- rows */

static struct slice row_key(uint64_t id, struct slice key, unsigned char out[ROW_KEY_MAX])
{
    out[0] = LEASE_ROW;
    big_endian_put(out + 1, id, 8);
    slice_copy(out + LEASE_KEY_SIZE, key);
    return slice_of(out, LEASE_KEY_SIZE + key.size);
}

static void put_row(struct statemachine *sm, struct slice key, struct slice value)
{
    sm->sum += digest_item(TABLE_AUTH, key, value);
    unsigned char *dest = pending_put(&sm->open, TABLE_AUTH, key, value.size);
    slice_copy(dest, value);
}

static void delete_row(struct statemachine *sm, struct slice key, struct slice value)
{
    sm->sum -= digest_item(TABLE_AUTH, key, value);
    pending_delete(&sm->open, TABLE_AUTH, key);
}

uint64_t leases_sum(const struct statemachine *sm)
{
    unsigned char buf[ROW_KEY_MAX];
    struct entry *entry;
    struct bound_key *key;
    uint64_t sum = 0;
    RB_FOREACH (entry, entries, &sm->leases->all) {
        uint64_t id = entry->lease.info.id;
        struct blob *row = command_encode_lease(&entry->lease.info);
        sum += digest_item(TABLE_AUTH, row_key(id, slice_of("", 0), buf), blob_slice(row));
        blob_unref(row);
        RB_FOREACH (key, bound_keys, &entry->keys)
        sum += digest_item(TABLE_AUTH, row_key(id, slice_of(key->bytes, key->size), buf),
                           slice_of("", 0));
    }
    return sum;
}

/* ---- in memory */

static struct entry *find(const struct statemachine *sm, uint64_t id)
{
    struct entry probe = { .lease.info.id = id };
    return RB_FIND(entries, &sm->leases->all, &probe);
}

/* It must not be there. */
static struct entry *keep(struct statemachine *sm, const struct lease_info *info)
{
    struct entry *entry = memory_new(sizeof *entry);
    entry->lease.info = *info;
    RB_INIT(&entry->keys);
    RB_INSERT(entries, &sm->leases->all, entry);
    RB_INSERT(due_entries, &sm->leases->due, entry);
    sm->leases->n++;
    shares_add(&sm->leases->own_n, info->owner, 1);
    return entry;
}

/* False: it is bound already. */
static bool bind_key(struct statemachine *sm, struct entry *entry, struct slice key)
{
    struct bound_key *bound = memory_new(sizeof *bound + key.size);
    bound->size = (uint32_t)key.size;
    memcpy(bound->bytes, key.data, key.size);
    if (RB_INSERT(bound_keys, &entry->keys, bound) != NULL) {
        free(bound);
        return false;
    }
    entry->lease.n_keys++;
    sm->leases->n_keys++;
    return true;
}

static void forget(struct statemachine *sm, struct entry *entry)
{
    struct bound_key *key, *next;
    for (key = RB_MIN(bound_keys, &entry->keys); key != NULL; key = next) {
        next = RB_NEXT(bound_keys, &entry->keys, key);
        RB_REMOVE(bound_keys, &entry->keys, key);
        free(key);
    }
    sm->leases->n_keys -= entry->lease.n_keys;
    sm->leases->n--;
    shares_add(&sm->leases->own_n, entry->lease.info.owner, -1);
    RB_REMOVE(entries, &sm->leases->all, entry);
    RB_REMOVE(due_entries, &sm->leases->due, entry);
    free(entry);
}

/* ---- with their rows.  A damaged or foreign snapshot may hold a key whose lease does not know it,
 * or the other way round: then each is taken as it is. */

static struct entry *create(struct statemachine *sm, const struct lease_info *info)
{
    unsigned char buf[ROW_KEY_MAX];
    struct blob *row = command_encode_lease(info);
    put_row(sm, row_key(info->id, slice_of("", 0), buf), blob_slice(row));
    blob_unref(row);
    return keep(sm, info);
}

void leases_drop(struct statemachine *sm, uint64_t id)
{
    unsigned char buf[ROW_KEY_MAX];
    struct entry *entry = find(sm, id);
    if (entry == NULL)
        return;
    struct bound_key *key;
    RB_FOREACH (key, bound_keys, &entry->keys)
        delete_row(sm, row_key(id, slice_of(key->bytes, key->size), buf), slice_of("", 0));
    struct blob *row = command_encode_lease(&entry->lease.info);
    delete_row(sm, row_key(id, slice_of("", 0), buf), blob_slice(row));
    blob_unref(row);
    forget(sm, entry);
}

static void release(struct statemachine *sm, uint64_t id, struct slice key)
{
    unsigned char buf[ROW_KEY_MAX];
    struct entry *entry = find(sm, id);
    struct bound_key *bound = entry != NULL ? RB_ROOT(&entry->keys) : NULL;
    while (bound != NULL) {
        int order = slice_compare(key, slice_of(bound->bytes, bound->size));
        if (order == 0)
            break;
        bound = order < 0 ? RB_LEFT(bound, link) : RB_RIGHT(bound, link);
    }
    if (bound == NULL)
        return;
    RB_REMOVE(bound_keys, &entry->keys, bound);
    free(bound);
    delete_row(sm, row_key(id, key, buf), slice_of("", 0));
    entry->lease.n_keys--;
    sm->leases->n_keys--;
    if (entry->lease.info.single && entry->lease.n_keys == 0)
        leases_drop(sm, id);
}

/* ---- what a batch does */

void leases_begin(struct statemachine *sm)
{
    struct leases *leases = sm->leases;
    while (leases->n_moves > 0)
        blob_unref(leases->moves[--leases->n_moves].key);
    leases->n_bound = leases->n_new = 0;
}

static bool is_full(struct leases *leases, uint64_t owner, uint32_t n_new)
{
    return leases->n + n_new + shares_get(&leases->own_n, owner) >= LEASES_MAX;
}

enum err leases_check(struct statemachine *sm, const struct kv_op *op, bool is_bound)
{
    const struct leases *leases = sm->leases;
    const struct entry *entry = find(sm, op->lease);
    if (!is_bound && leases->n_keys + leases->n_bound >= LEASED_KEYS_MAX)
        return ERR_TOO_LARGE;
    if (op->ttl_ms != 0) /* only a repeated entry can have this id */
        return entry != NULL ? ERR_BAD_REQUEST
               : is_full(sm->leases, sm->batch.as, leases->n_new) ? ERR_TOO_LARGE : OK;
    if (entry == NULL || entry->lease.info.single ||
        !statemachine_owns_lease(&entry->lease, sm->batch.as))
        return ERR_NO_LEASE;
    return !is_bound && entry->lease.n_keys + leases->n_bound >= LEASE_KEYS_MAX ? ERR_TOO_LARGE
                                                                                : OK;
}

void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to,
                 uint64_t ttl_ms)
{
    struct leases *leases = sm->leases;
    if (from == to)
        return;
    if (leases->n_moves == leases->capacity) {
        leases->capacity = leases->capacity > 0 ? 2 * leases->capacity : 16;
        leases->moves = memory_grow(leases->moves, leases->capacity, sizeof *leases->moves);
    }
    leases->moves[leases->n_moves++] = (struct move){ from, to, ttl_ms, blob_copy(key) };
    leases->n_bound += to != 0;
    leases->n_new += ttl_ms != 0;
}

void leases_commit(struct statemachine *sm)
{
    struct leases *leases = sm->leases;
    unsigned char buf[ROW_KEY_MAX];
    for (size_t i = 0; i < leases->n_moves; i++) {
        const struct move *move = &leases->moves[i];
        struct slice key = blob_slice(move->key);
        struct entry *to = move->to != 0 ? find(sm, move->to) : NULL;
        if (move->to != 0 && to == NULL)
            to = create(sm, &(struct lease_info){ move->to, move->ttl_ms, sm->batch.as, true, 0 });
        if (to != NULL && bind_key(sm, to, key))
            put_row(sm, row_key(move->to, key, buf), slice_of("", 0));
        if (move->from != 0)
            release(sm, move->from, key);
    }
    leases_begin(sm);
}

/* ---- commands */

void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result)
{
    struct lease_info info = command->lease;
    const struct entry *entry = find(sm, info.id);
    info.owner = command->as;
    info.single = false;
    info.granted = result->index;
    if (entry != NULL &&
        (entry->lease.info.owner != info.owner || entry->lease.info.ttl_ms != info.ttl_ms))
        result->err = ERR_BAD_REQUEST;
    else if (entry == NULL && is_full(sm->leases, info.owner, 0))
        result->err = ERR_TOO_LARGE;
    if (result->err != OK)
        return;
    if (entry == NULL)
        create(sm, &info);
    result->results[0] = (struct kv_result){ .type = KV_SET, .created = entry == NULL };
    result->results[0].revision = info.id; /* a repeated request has generated another id */
    result->n = 1;
}

enum err leases_end(struct statemachine *sm, struct command *command, uint64_t *id)
{
    struct entry *entry = find(sm, command->lease.id);
    struct bound_key *key;
    uint32_t n = 0;
    if (entry == NULL || !statemachine_owns_lease(&entry->lease, command->as))
        return ERR_NO_LEASE;
    if (command->if_unused && entry->lease.n_keys > 0)
        return ERR_CONDITION_FAILED;
    if (command->lease.granted != 0 && command->lease.granted != entry->lease.info.granted)
        return ERR_NO_LEASE;
    RB_FOREACH (key, bound_keys, &entry->keys) {
        ASSERT(n < BATCH_OPS_MAX);
        sm->ops[n++] = (struct kv_op){ .type = KV_DELETE, .key = slice_of(key->bytes, key->size) };
    }
    *id = entry->lease.info.id;
    *command = (struct command) {
        .type = COMMAND_BATCH, .as = command->as, .n = n, .n_then = n, .ops = sm->ops
    };
    return OK;
}

/* ---- for the node */

struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id)
{
    struct entry *entry = find(sm, id);
    return entry != NULL ? &entry->lease : NULL;
}

uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys)
{
    *keys = sm->leases->n_keys;
    return sm->leases->n;
}

struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id)
{
    struct entry probe = { .lease.info.id = id + 1 };
    struct entry *entry = id < UINT64_MAX ? RB_NFIND(entries, &sm->leases->all, &probe) : NULL;
    return entry != NULL ? &entry->lease : NULL;
}

struct lease *statemachine_first_due(const struct statemachine *sm)
{
    struct entry *entry = RB_MIN(due_entries, &sm->leases->due);
    return entry != NULL ? &entry->lease : NULL;
}

void statemachine_lease_due(struct statemachine *sm, struct lease *lease, uint64_t due_ms)
{
    struct entry *entry = (struct entry *)lease;
    RB_REMOVE(due_entries, &sm->leases->due, entry);
    lease->due_ms = due_ms;
    RB_INSERT(due_entries, &sm->leases->due, entry);
}

struct slice statemachine_lease_key(const struct lease *lease, struct slice after)
{
    const struct entry *entry = (const struct entry *)lease;
    struct bound_key *at = RB_ROOT(&entry->keys), *best = NULL;
    while (at != NULL) {
        bool behind = slice_compare(slice_of(at->bytes, at->size), after) > 0;
        best = behind ? at : best;
        at = behind ? RB_LEFT(at, link) : RB_RIGHT(at, link);
    }
    return best != NULL ? slice_of(best->bytes, best->size) : slice_of(NULL, 0);
}

bool statemachine_owns_lease(const struct lease *lease, uint64_t token)
{
    return token == 0 || lease->info.owner == 0 || lease->info.owner == token;
}

/* ---- load and free */

void leases_init(struct statemachine *sm)
{
    sm->leases = memory_new(sizeof *sm->leases);
    RB_INIT(&sm->leases->all);
    RB_INIT(&sm->leases->due);
}

/* In the order of the table: a lease comes before its keys. */
bool leases_load(struct statemachine *sm, struct slice key, struct slice value)
{
    const unsigned char *bytes = key.data;
    struct command command;
    if (key.size < LEASE_KEY_SIZE || key.size > ROW_KEY_MAX)
        return false;
    uint64_t id = big_endian_get(bytes + 1, 8);
    struct entry *entry = find(sm, id);
    if (key.size > LEASE_KEY_SIZE)
        return entry != NULL && value.size == 0 && entry->lease.n_keys < LEASE_KEYS_MAX &&
               bind_key(sm, entry, slice_of(bytes + LEASE_KEY_SIZE, key.size - LEASE_KEY_SIZE));
    if (entry != NULL || value.size == 0 ||
        *(const unsigned char *)value.data != COMMAND_SET_LEASE ||
        command_decode(value, NULL, &command) != OK || command.lease.id != id)
        return false;
    keep(sm, &command.lease);
    return true;
}

void leases_fini(struct statemachine *sm)
{
    if (sm->leases == NULL)
        return;
    leases_begin(sm);
    for (struct entry *entry; (entry = RB_ROOT(&sm->leases->all)) != NULL;)
        forget(sm, entry);
    free(sm->leases->moves);
    free(sm->leases);
}
