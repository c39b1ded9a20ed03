/* idempotency.c - stores the result of each command that has an idempotency key, and returns that
 * result if the client retries the command.
 *
 * All results are kept in memory, and as rows of TABLE_IDEMPOTENCY.  Each command says how long its
 * result must be kept; this time is its *window*.  A result is dropped when its window has passed
 * or its client acknowledges it.  A result is never evicted to free memory.  New commands are
 * refused instead.
 *
 * A result belongs to the identity that has made the write.  From cluster version 4, the rest of
 * its team can repeat a write to keys too, as a second worker or a rotated token does.  The row
 * records the team, because the first token may be gone by then.
 *
 * Large results have a memory budget of their own, so that they cannot crowd out the small ones.
 *
 * Windows are measured by a clock that is part of the replicated state.  The clock advances by the
 * difference between the time stamps of log entries, but only between entries of the same term, and
 * without the steps of the cluster's clock.  So setting clocks makes no result expire early.
 *
 * TABLE_IDEMPOTENCY is changed only once a log entry is fully applied.  The reason is that a
 * half-applied entry can reach the disk, and crash recovery can roll back only user data, not this
 * table. */
#include <statemachine/idempotency.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/budget.h>
#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <storage/row_charge.h>
#include <storage/state_store.h>
#include <wire/cluster_version.h>
#include <wire/command/command_header.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_program.h>

#include <stdlib.h>

enum { TICK_MS = 1000, EXPIRED_PER_ENTRY = 64, EXPIRED_PER_COMPACTION = 8192 };

struct saved_result {
    RB_ENTRY(saved_result) by_key, by_end;
    uint64_t owner, team, fingerprint, end_ms;
    struct blob *row;
    /* True if the `value` fields in the saved result total more than IDEMPOTENCY_SMALL_DATA_MAX
     * bytes (see is_large()). */
    bool is_large;
    bool is_refusal; /* A lack of permission says nothing about what another identity may do. */
    uint8_t key_size;
    unsigned char key[IDEMPOTENCY_ROW_KEY_MAX];
};
RB_HEAD(results_by_key, saved_result);
RB_HEAD(results_by_end, saved_result);

struct saved_results {
    struct results_by_key by_key;
    struct results_by_end by_end;
    uint64_t n;
    /* The total size of the rows that store the saved results, including the rows' keys. */
    uint64_t stored_bytes;
    struct budget keys, bytes, data_bytes;
    bool has_clock;
    struct idempotency_clock clock;
};

static const unsigned char clock_key = IDEMPOTENCY_ROW;

static struct slice key_of(const struct saved_result *saved_result)
{
    return slice_of(saved_result->key, saved_result->key_size);
}

static int compare_keys(const struct saved_result *a, const struct saved_result *b)
{
    return slice_compare(key_of(a), key_of(b));
}

static struct slice chosen_key_of(const struct saved_result *saved_result)
{
    enum { OWNER_END = IDEMPOTENCY_ROW_KEY_MAX - IDEMPOTENCY_KEY_MAX };
    return slice_of(saved_result->key + OWNER_END, saved_result->key_size - OWNER_END);
}

/* Keeps the results of all identities for one idempotency key together. */
static int compare_chosen_keys(const struct saved_result *a, const struct saved_result *b)
{
    int order = slice_compare(chosen_key_of(a), chosen_key_of(b));
    return order != 0 ? order : compare_keys(a, b);
}

static int compare_ends(const struct saved_result *a, const struct saved_result *b)
{
    if (a->end_ms != b->end_ms)
        return a->end_ms > b->end_ms ? 1 : -1;
    return compare_keys(a, b);
}

RB_GENERATE_PRIVATE(results_by_key, saved_result, by_key, compare_chosen_keys)
RB_GENERATE_PRIVATE(results_by_end, saved_result, by_end, compare_ends)

/* ---- the clock by which stored results expire */

static uint64_t expiry_clock_at(const struct saved_results *all, const struct record *entry)
{
    const struct idempotency_clock *clock = &all->clock;
    /* Add the time since the clock's last update, but only within one term.  Time stamps from
     * different terms may come from different leaders' clocks, and cannot be subtracted.  Skipping
     * the interval between two terms only makes results expire a little later. */
    uint64_t time_ms = record_is_step(entry) ? entry->stepped_from_ms : entry->time_ms;
    bool runs = entry->term == clock->term && time_ms > clock->stamp_ms;
    return clock->elapsed_ms + (runs ? time_ms - clock->stamp_ms : 0);
}

static struct slice clock_row(const struct saved_results *all,
                              unsigned char out[IDEMPOTENCY_CLOCK_SIZE])
{
    idempotency_clock_encode(&all->clock, out);
    return all->has_clock ? slice_of(out, IDEMPOTENCY_CLOCK_SIZE) : NO_ROW;
}

/* Advances the clock by which the stored results of commands expire.  `now_ms` is the value of
 * expiry_clock_at for `entry`.  The clock is replicated, so that all nodes drop an expired result
 * while applying the same log entry. */
static void advance_expiry_clock(struct statemachine *sm, const struct record *entry,
                                 uint64_t now_ms)
{
    struct saved_results *all = sm->saved_results;
    /* To save writes, update the clock at most once per TICK_MS within a term. */
    if (entry->term == all->clock.term && now_ms - all->clock.elapsed_ms < TICK_MS &&
        !record_is_step(entry))
        return;
    unsigned char before[IDEMPOTENCY_CLOCK_SIZE], after[IDEMPOTENCY_CLOCK_SIZE];
    struct slice old = clock_row(all, before);
    all->clock = (struct idempotency_clock){ now_ms, entry->term, entry->time_ms };
    all->has_clock = true;
    tables_replace(&sm->mvcc.tables, TABLE_IDEMPOTENCY, slice_of(&clock_key, 1), old,
                   clock_row(all, after));
}

/* ---- the results in memory */

static struct saved_result *find(struct saved_results *all, uint64_t owner, struct slice key)
{
    struct saved_result probe;
    probe.key_size = (uint8_t)idempotency_row_key(owner, key, probe.key).size;
    return RB_FIND(results_by_key, &all->by_key, &probe);
}

static struct idempotency_row row_of(const struct saved_result *saved_result)
{
    struct idempotency_row row;
    bool valid = idempotency_row_decode(key_of(saved_result), blob_slice(saved_result->row), &row);
    ASSERT(valid);
    return row;
}

static bool is_large(const struct command_result *result)
{
    size_t bytes = 0;
    /* Do not count the `value` in a KV_REVERT's result.  It only lists the reverted keys, and is
     * capped at about REVERT_LISTED_BYTES.  If it counted, other clients could block a revert by
     * using up the budget for large results. */
    for (uint32_t i = 0; i < result->n; i++)
        bytes += result->results[i].type != KV_REVERT ? result->results[i].value.size : 0;
    return bytes > IDEMPOTENCY_SMALL_DATA_MAX;
}

static struct budget *budget_of(struct saved_results *all, const struct saved_result *saved_result)
{
    return saved_result->is_large ? &all->data_bytes : &all->bytes;
}

/* `result` is the decoded form of row->result. */
static struct saved_result *saved_result_new(const struct idempotency_row *row,
                                             const struct command_result *result)
{
    struct saved_result *saved_result = memory_new(sizeof *saved_result);
    saved_result->is_large = is_large(result);
    saved_result->is_refusal = result->err == ERR_FORBIDDEN;
    saved_result->key_size =
        (uint8_t)idempotency_row_key(row->owner, row->key, saved_result->key).size;
    saved_result->owner = row->owner;
    saved_result->team = row->team;
    saved_result->fingerprint = row->fingerprint;
    saved_result->end_ms = row->since_ms + row->window_ms;
    saved_result->row = idempotency_row_encode(row);
    return saved_result;
}

static void keep(struct saved_results *all, struct saved_result *saved_result)
{
    RB_INSERT(results_by_key, &all->by_key, saved_result);
    RB_INSERT(results_by_end, &all->by_end, saved_result);
    budget_add(&all->keys, CLIENT_AUTHENTICATED_BIT | saved_result->owner, 1);
    budget_add(budget_of(all, saved_result), CLIENT_AUTHENTICATED_BIT | saved_result->owner,
               (int64_t)saved_result->row->size);
    all->n++;
    all->stored_bytes += saved_result->key_size + saved_result->row->size;
}

static void forget(struct saved_results *all, struct saved_result *saved_result)
{
    RB_REMOVE(results_by_key, &all->by_key, saved_result);
    RB_REMOVE(results_by_end, &all->by_end, saved_result);
    budget_add(&all->keys, CLIENT_AUTHENTICATED_BIT | saved_result->owner, -1);
    budget_add(budget_of(all, saved_result), CLIENT_AUTHENTICATED_BIT | saved_result->owner,
               -(int64_t)saved_result->row->size);
    all->n--;
    all->stored_bytes -= saved_result->key_size + saved_result->row->size;
    blob_unref(saved_result->row);
    free(saved_result);
}

/* ---- changing a result both in memory and in its table */

static void store(struct statemachine *sm, struct saved_result *saved_result)
{
    tables_replace(&sm->mvcc.tables, TABLE_IDEMPOTENCY, key_of(saved_result), NO_ROW,
                   blob_slice(saved_result->row));
    keep(sm->saved_results, saved_result);
}

/* Deletes a stored result from the state and from memory.  This usually costs no disk write,
 * because most results are deleted while their row is still in the write buffer. */
static void drop(struct statemachine *sm, struct saved_result *saved_result)
{
    tables_replace(&sm->mvcc.tables, TABLE_IDEMPOTENCY, key_of(saved_result),
                   blob_slice(saved_result->row), NO_ROW);
    forget(sm->saved_results, saved_result);
}

/* ---- which stored result a write repeats */

/* Recognizes the transaction of DELETE /locks/{lock}: "if the key exists, delete it". */
static bool releases_lock(const struct command *command)
{
    const struct kv_op *ops = command->ops;
    return command->n == 3 && ops[0].type == KV_GUARD && ops[0].aspect == ASPECT_EXISTS &&
           ops[1].type == KV_DELETE && slice_equal(ops[0].key, ops[1].key) &&
           lock_key_has_record(ops[1].key);
}

/* Two workers that got one result would both hold its job, lease or lock.  A request for a lock
 * has its idempotency key in the grant of its lease. */
static bool is_for_team(const struct command *command)
{
    for (uint32_t i = 0; i < command->n; i++)
        if (command->ops[i].type == KV_POP)
            return false;
    return command->type == COMMAND_PROGRAM && command->as != 0 && !releases_lock(command);
}

struct write_name statemachine_write_name(const struct command *command)
{
    const struct idempotency *idempotency = &command->idempotency;
    return (struct write_name){ command->as, idempotency->fingerprint, idempotency->key,
                                idempotency->key.size > 0 && is_for_team(command) };
}

static uint64_t present_team_of(const struct statemachine *sm, uint64_t token)
{
    return statemachine_token(sm, token) != NULL ? statemachine_team(sm, token) : 0;
}

/* Returns the team that shares the write's result, or 0.  An identity without roles has none. */
static uint64_t team_of_write(const struct statemachine *sm, struct write_name name)
{
    bool shares =
        name.is_for_team && version_rules(statemachine_version(sm))->teams_share_idempotency_keys;
    return shares ? present_team_of(sm, name.token) : 0;
}

/* The owner's present team counts too, for rows from before cluster version 4, and for identities
 * that have all been given another role.  Only the fingerprint shows that such a row is from a
 * write that a team can repeat.  If an old row's owner is gone, its team is unknown, and the same
 * request under the same key is taken for a repeat. */
static bool is_repeated_by(const struct statemachine *sm, const struct saved_result *other,
                           struct write_name name, uint64_t team)
{
    if (other->team == team)
        return true;
    bool is_orphan =
        other->team == 0 && other->owner != 0 && statemachine_token(sm, other->owner) == NULL;
    return other->fingerprint == name.fingerprint &&
           (is_orphan || present_team_of(sm, other->owner) == team);
}

/* Returns the result of another identity of `team` that the write repeats, or NULL. */
static struct saved_result *find_in_team(const struct statemachine *sm, struct write_name name,
                                         uint64_t team, uint64_t now_ms)
{
    struct results_by_key *tree = &sm->saved_results->by_key;
    struct saved_result first;
    if (team == 0)
        return NULL;
    first.key_size = (uint8_t)idempotency_row_key(0, name.key, first.key).size;
    for (struct saved_result *other = RB_NFIND(results_by_key, tree, &first);
         other != NULL && slice_equal(chosen_key_of(other), name.key);
         other = RB_NEXT(results_by_key, tree, other)) {
        if (other->end_ms >= now_ms && !other->is_refusal && is_repeated_by(sm, other, name, team))
            return other;
    }
    return NULL;
}

bool statemachine_has_result(const struct statemachine *sm, struct write_name name)
{
    return name.key.size > 0 && (find(sm->saved_results, name.token, name.key) != NULL ||
                                 find_in_team(sm, name, team_of_write(sm, name), 0) != NULL);
}

/* ---- before a command */

static bool is_too_large_for(enum write_cost cost, const struct command *command,
                             struct slice stored_result)
{
    size_t headers = (1 + (size_t)command->n) * RESULT_HEAD_BYTES;
    size_t returned_bytes = saturating_sub(stored_result.size, headers);
    return exceeds_result_limit(cost, returned_bytes);
}

static void replay(struct statemachine *sm, struct saved_result *saved_result,
                   const struct record *entry, const struct command *command,
                   struct command_result *result)
{
    struct idempotency_row row = row_of(saved_result);
    struct command_result first;
    bool is_same_request = row.fingerprint == command->idempotency.fingerprint;
    /* A retry must return the saved result of the first attempt.  But the leader has proposed the
     * retry with a cost class, `entry->cost`, and each class has a maximum result size.  If the
     * saved result exceeds that size, fail and name a class that is large enough.  The leader then
     * proposes the command again with that class. */
    if (is_same_request && is_too_large_for(entry->cost, command, row.result)) {
        bool is_moderate = !is_too_large_for(MODERATELY_EXPENSIVE, command, row.result);
        result->err = ERR_OVERLOADED;
        result->cost = is_moderate ? MODERATELY_EXPENSIVE : EXPENSIVE_RESULTS;
    } else if (!is_same_request || result_decode(row.result, sm->results, &first) != OK) {
        result->err = ERR_KEY_REUSED;
    } else {
        sm->replayed = blob_ref(saved_result->row);
        sm->replayed_owner = saved_result->owner;
        *result = first;
        result->replayed = true;
    }
}

uint64_t idempotency_stored_bytes(const struct statemachine *sm)
{
    return sm->saved_results->stored_bytes;
}

bool idempotency_find(struct statemachine *sm, const struct record *entry,
                      const struct command *command, struct command_result *result)
{
    struct saved_results *all = sm->saved_results;
    sm->idempotency = command->idempotency;
    sm->idempotency_owner = command->as;
    if (command->idempotency.key.size == 0)
        return false;
    const struct write_name name = statemachine_write_name(command);
    uint64_t now_ms = expiry_clock_at(all, entry);
    uint32_t failed_op;
    sm->idempotency_team = team_of_write(sm, name);
    struct saved_result *saved_result = find(all, name.token, name.key);
    if (saved_result == NULL || saved_result->end_ms < now_ms) {
        saved_result = find_in_team(sm, name, sm->idempotency_team, now_ms);
        if (saved_result != NULL &&
            auth_store_authorize(sm, entry->time_ms, command, &failed_op) != OK)
            saved_result = NULL;
    }
    if (saved_result != NULL) {
        replay(sm, saved_result, entry, command, result);
        return true;
    }
    if (!budget_allows(&all->keys, CLIENT_AUTHENTICATED_BIT | command->as, 1) ||
        !budget_allows(&all->bytes, CLIENT_AUTHENTICATED_BIT | command->as, 1))
        result->err = ERR_IDEMPOTENCY_FULL;
    return result->err != OK;
}

bool idempotency_can_store(struct statemachine *sm, size_t data_bytes)
{
    return sm->idempotency.key.size == 0 || data_bytes <= IDEMPOTENCY_SMALL_DATA_MAX ||
           budget_allows(&sm->saved_results->data_bytes,
                         CLIENT_AUTHENTICATED_BIT | sm->idempotency_owner, 1);
}

/* ---- after each entry */

/* Returns the stored result. */
static struct saved_result *remember(struct statemachine *sm, const struct command_result *result,
                                     uint64_t now_ms)
{
    const struct idempotency *idempotency = &sm->idempotency;
    uint64_t owner = result->replayed ? sm->replayed_owner : sm->idempotency_owner;
    struct saved_result *old = find(sm->saved_results, owner, idempotency->key);
    struct saved_result *new;
    /* A replayed write is a retry whose result is already stored.  Store the result again only if
     * the retry asks to keep it for longer, or is the first from another identity. */
    if (result->replayed) {
        struct idempotency_row row = row_of(old);
        bool is_shared = row.is_shared || owner != sm->idempotency_owner;
        if (row.window_ms >= idempotency->window_ms && row.is_shared == is_shared)
            return old;
        row.window_ms = (uint32_t)max_u64(row.window_ms, idempotency->window_ms);
        row.is_shared = is_shared;
        new = saved_result_new(&row, result);
    } else {
        struct blob *bytes = result_encode(result);
        const struct idempotency_row row = { .owner = owner,
                                             .key = idempotency->key,
                                             .fingerprint = idempotency->fingerprint,
                                             .since_ms = now_ms,
                                             .window_ms = idempotency->window_ms,
                                             .team = sm->idempotency_team,
                                             .result = blob_slice(bytes) };
        new = saved_result_new(&row, result);
        sm->mvcc.charged += state_row_charge(TABLE_IDEMPOTENCY, new->key_size, new->row->size);
        blob_unref(bytes);
    }
    if (old != NULL)
        drop(sm, old);
    store(sm, new);
    return new;
}

/* Returns how many expired results of idempotent writes may be dropped while `entry` is applied.  A
 * compaction is meant to leave no trace of old values, but an expired result may still contain a
 * copy of one.  So a compaction entry may drop many more results. */
static int expired_limit(const struct record *entry)
{
    bool compacts = entry->kind == RAFT_DATA && command_has_type(entry->payload, COMMAND_COMPACT);
    return compacts ? EXPIRED_PER_COMPACTION : EXPIRED_PER_ENTRY;
}

bool idempotency_stores(enum err err)
{
    return err != ERR_UNAUTHENTICATED && err != ERR_KEY_REUSED && err != ERR_IDEMPOTENCY_FULL &&
           err != ERR_IMPORTING && err != ERR_NO_SPACE && err != ERR_OVERLOADED &&
           err != ERR_NOT_READY && err != ERR_OVERDUE && err != ERR_QUOTA_EXCEEDED &&
           err != ERR_CLUSTER_QUOTA;
}

void idempotency_applied(struct statemachine *sm, const struct record *entry,
                         const struct command_result *result, uint64_t *work)
{
    struct saved_results *all = sm->saved_results;
    struct saved_result *saved_result;
    if (all->n == 0 && !idempotency_is_given(&sm->idempotency) && !record_is_step(entry))
        return;
    uint64_t now_ms = expiry_clock_at(all, entry);
    advance_expiry_clock(sm, entry, now_ms);
    if (sm->idempotency.key.size > 0 && idempotency_stores(result->err)) {
        saved_result = remember(sm, result, now_ms);
        work_spend(work, WORK_RECORD + saved_result->row->size / WORK_BUFFER_BYTES);
    }
    for (struct slice key; idempotency_next_done(&sm->idempotency.done, &key);) {
        if (slice_equal(key, sm->idempotency.key))
            continue;
        saved_result = find(all, sm->idempotency_owner, key);
        /* The owner cannot know whether the other identities have received a shared result. */
        if (saved_result != NULL && !row_of(saved_result).is_shared)
            drop(sm, saved_result);
    }
    sm->idempotency = (struct idempotency){ 0 };
    for (int left = expired_limit(entry); left > 0; left--) {
        saved_result = RB_MIN(results_by_end, &all->by_end);
        if (saved_result == NULL || saved_result->end_ms >= now_ms)
            break;
        work_spend(work, WORK_RECORD + saved_result->row->size / WORK_READ_BYTES);
        drop(sm, saved_result);
    }
}

/* ---- loading and freeing */

uint64_t statemachine_idempotency_keys(const struct statemachine *sm)
{
    return sm->saved_results->n;
}

static enum err load_one(void *arg, struct slice key, struct slice value)
{
    struct statemachine *sm = arg;
    struct saved_results *all = sm->saved_results;
    struct idempotency_row row;
    struct command_result result;
    if (slice_equal(key, slice_of(&clock_key, 1))) {
        all->has_clock = true;
        return idempotency_clock_decode(value, &all->clock) ? OK : ERR_CORRUPT;
    }
    if (!idempotency_row_decode(key, value, &row) || find(all, row.owner, row.key) != NULL)
        return ERR_CORRUPT;
    /* Keep the row even if its result cannot be decoded.  A retry with this idempotency key then
     * fails with ERR_KEY_REUSED, instead of running the write a second time. */
    if (result_decode(row.result, sm->results, &result) != OK)
        result = (struct command_result){ 0 };
    keep(all, saved_result_new(&row, &result));
    return OK;
}

enum err idempotency_load(struct statemachine *sm)
{
    sm->saved_results = memory_new(sizeof *sm->saved_results);
    auth_store_init_budget(sm, &sm->saved_results->keys, IDEMPOTENCY_KEYS_MAX);
    auth_store_init_budget(sm, &sm->saved_results->bytes, IDEMPOTENCY_BYTES_MAX);
    auth_store_init_budget(sm, &sm->saved_results->data_bytes, IDEMPOTENCY_BYTES_MAX);
    return tables_for_each(&sm->mvcc.tables, TABLE_IDEMPOTENCY, load_one, sm);
}

void idempotency_fini(struct statemachine *sm)
{
    while (sm->saved_results != NULL && !RB_EMPTY(&sm->saved_results->by_key))
        forget(sm->saved_results, RB_ROOT(&sm->saved_results->by_key));
    free(sm->saved_results);
}
