/* idempotency.c - the results of commands with an idempotency key, kept for their repetitions.
 *
 * All are in memory besides their rows in TABLE_AUTH (wire.h).  An answer is dropped when its
 * client acknowledges it or its window has passed, never to make room.
 *
 * Windows are measured by a clock of their own, which adds up the time between entries of the same
 * term.  So a new leader whose wall clock is an hour ahead ends no window.
 *
 * The state may be flushed while an entry is half applied.  So answers_find changes nothing; all
 * changes are made by answers_applied, once the entry is complete. */
#include "fair_share.h"
#include "statemachine_private.h"

#include <stdlib.h>

enum { TICK_MS = 1000, EXPIRED_PER_ENTRY = 64 };

struct answer {
    RB_ENTRY(answer) by_key, by_end;
    uint64_t owner, end_ms;
    raft_index unsaved_since; /* until this entry is sealed, deleting needs no tombstone; or 0 */
    struct blob *row;
    uint8_t key_size;
    unsigned char key[IDEMPOTENCY_ROW_KEY_MAX];
};
RB_HEAD(answer_keys, answer);
RB_HEAD(answer_ends, answer);

struct answers {
    struct answer_keys by_key;
    struct answer_ends by_end;
    uint64_t n, bytes;
    struct shares own_n, own_bytes;
    bool has_clock;
    struct idempotency_clock clock;
};

static const unsigned char clock_key = IDEMPOTENCY_ROW;

static struct slice key_of(const struct answer *answer)
{
    return slice_of(answer->key, answer->key_size);
}

static int compare_keys(const struct answer *a, const struct answer *b)
{
    return slice_compare(key_of(a), key_of(b));
}

static int compare_ends(const struct answer *a, const struct answer *b)
{
    return a->end_ms != b->end_ms ? (a->end_ms > b->end_ms ? 1 : -1) : compare_keys(a, b);
}

#define OWN static __attribute__((unused)) /* see pending.c */
RB_GENERATE_INTERNAL(answer_keys, answer, by_key, compare_keys, OWN)
RB_GENERATE_INTERNAL(answer_ends, answer, by_end, compare_ends, OWN)

/* ---- the clock */

static uint64_t time_at(const struct answers *all, const struct record *entry)
{
    const struct idempotency_clock *clock = &all->clock;
    bool runs = entry->term == clock->term && entry->time_ms > clock->stamp_ms;
    return clock->elapsed_ms + (runs ? entry->time_ms - clock->stamp_ms : 0);
}

static uint64_t clock_item(const struct answers *all)
{
    unsigned char value[IDEMPOTENCY_CLOCK_SIZE];
    if (!all->has_clock)
        return 0;
    idempotency_clock_encode(&all->clock, value);
    return digest_item(TABLE_AUTH, slice_of(&clock_key, 1), slice_of(value, sizeof value));
}

/* Once a second is enough: what a change of the term loses only makes windows longer. */
static void tick(struct statemachine *sm, const struct record *entry, uint64_t now_ms)
{
    struct answers *all = sm->answers;
    if (entry->term == all->clock.term && now_ms - all->clock.elapsed_ms < TICK_MS)
        return;
    sm->sum -= clock_item(all);
    all->clock = (struct idempotency_clock){ now_ms, entry->term, entry->time_ms };
    all->has_clock = true;
    sm->sum += clock_item(all);
    idempotency_clock_encode(
        &all->clock,
        pending_put(&sm->open, TABLE_AUTH, slice_of(&clock_key, 1), IDEMPOTENCY_CLOCK_SIZE));
}

/* ---- in memory */

static struct answer *find(struct answers *all, uint64_t owner, struct slice key)
{
    struct answer probe;
    probe.key_size = (uint8_t)idempotency_row_key(owner, key, probe.key).size;
    return RB_FIND(answer_keys, &all->by_key, &probe);
}

static struct idempotency_row row_of(const struct answer *answer)
{
    struct idempotency_row row;
    bool valid = idempotency_row_decode(key_of(answer), blob_slice(answer->row), &row);
    ASSERT(valid);
    return row;
}

static struct answer *answer_new(const struct idempotency_row *row)
{
    struct answer *answer = memory_new(sizeof *answer);
    answer->key_size = (uint8_t)idempotency_row_key(row->owner, row->key, answer->key).size;
    answer->owner = row->owner;
    answer->end_ms = row->since_ms + row->window_ms;
    answer->row = idempotency_row_encode(row);
    return answer;
}

static void keep(struct answers *all, struct answer *answer)
{
    RB_INSERT(answer_keys, &all->by_key, answer);
    RB_INSERT(answer_ends, &all->by_end, answer);
    shares_add(&all->own_n, answer->owner, 1);
    shares_add(&all->own_bytes, answer->owner, (int64_t)answer->row->size);
    all->n++;
    all->bytes += answer->row->size;
}

static void forget(struct answers *all, struct answer *answer)
{
    RB_REMOVE(answer_keys, &all->by_key, answer);
    RB_REMOVE(answer_ends, &all->by_end, answer);
    shares_add(&all->own_n, answer->owner, -1);
    shares_add(&all->own_bytes, answer->owner, -(int64_t)answer->row->size);
    all->n--;
    all->bytes -= answer->row->size;
    blob_unref(answer->row);
    free(answer);
}

/* ---- with their rows */

static void store(struct statemachine *sm, struct answer *answer)
{
    struct slice row = blob_slice(answer->row);
    struct pending_node probe = pending_probe(TABLE_AUTH, key_of(answer));
    struct pending_node *tombstone = pending_find(&sm->open, &probe);
    answer->unsaved_since = tombstone == NULL ? sm->applied : 0;
    memcpy(pending_put_found(&sm->open, &probe, tombstone, row.size), row.data, row.size);
    sm->sum += digest_item(TABLE_AUTH, key_of(answer), row);
    keep(sm->answers, answer);
}

/* Most answers are acknowledged before the next flush, and never reach the store. */
static void drop(struct statemachine *sm, struct answer *answer)
{
    struct pending_node probe = pending_probe(TABLE_AUTH, key_of(answer));
    if (answer->unsaved_since > sm->sealed_applied)
        pending_remove(&sm->open, pending_find(&sm->open, &probe));
    else
        pending_delete(&sm->open, TABLE_AUTH, key_of(answer));
    sm->sum -= digest_item(TABLE_AUTH, key_of(answer), blob_slice(answer->row));
    forget(sm->answers, answer);
}

/* ---- before a command */

static void replay(struct statemachine *sm, struct answer *answer, const struct command *command,
                   struct command_result *result)
{
    struct idempotency_row row = row_of(answer);
    struct command_result first;
    if (row.fingerprint != command->idempotency.fingerprint ||
        result_decode(row.result, sm->results, &first) != OK) {
        result->err = ERR_KEY_REUSED;
    } else {
        sm->held[sm->n_held++] = blob_ref(answer->row);
        *result = first;
        result->replayed = true;
    }
}

bool answers_find(struct statemachine *sm, const struct record *entry,
                  const struct command *command, struct command_result *result)
{
    struct answers *all = sm->answers;
    sm->idempotency = command->idempotency;
    sm->once_owner = command->as;
    if (command->idempotency.key.size == 0 || sm->batch.paused)
        return false;
    struct answer *answer = find(all, command->as, command->idempotency.key);
    if (answer != NULL && answer->end_ms >= time_at(all, entry)) {
        replay(sm, answer, command, result);
        return true;
    }
    if (all->n + shares_get(&all->own_n, command->as) >= IDEMPOTENCY_KEYS_MAX ||
        all->bytes + shares_get(&all->own_bytes, command->as) >= IDEMPOTENCY_BYTES_MAX)
        result->err = ERR_KEYS_FULL;
    return result->err != OK;
}

/* ---- after each entry */

static void remember(struct statemachine *sm, const struct command_result *result, uint64_t now_ms)
{
    const struct idempotency *idempotency = &sm->idempotency;
    struct answer *old = find(sm->answers, sm->once_owner, idempotency->key), *new;
    if (result->replayed) { /* a repetition may ask for a longer window */
        struct idempotency_row row = row_of(old);
        if (row.window_ms >= idempotency->window_ms)
            return;
        row.window_ms = idempotency->window_ms;
        new = answer_new(&row);
    } else {
        struct blob *bytes = result_encode(result);
        new = answer_new(&(struct idempotency_row) { sm->once_owner, idempotency->key,
                                                     idempotency->fingerprint, now_ms,
                                                     idempotency->window_ms, blob_slice(bytes) });
        blob_unref(bytes);
    }
    if (old != NULL)
        drop(sm, old);
    store(sm, new);
}

void answers_applied(struct statemachine *sm, const struct record *entry,
                     const struct command_result *result)
{
    struct answers *all = sm->answers;
    struct answer *answer;
    if (all->n == 0 && !idempotency_is_given(&sm->idempotency))
        return;
    uint64_t now_ms = time_at(all, entry);
    tick(sm, entry, now_ms);
    if (sm->idempotency.key.size > 0 && result->err != ERR_UNAUTHENTICATED &&
        result->err != ERR_KEY_REUSED && result->err != ERR_KEYS_FULL)
        remember(sm, result, now_ms);
    for (struct slice key; idempotency_next_done(&sm->idempotency.done, &key);)
        if (!slice_equal(key, sm->idempotency.key) &&
            (answer = find(all, sm->once_owner, key)) != NULL)
            drop(sm, answer);
    sm->idempotency = (struct idempotency){ 0 };
    for (int i = 0; i < EXPIRED_PER_ENTRY; i++) {
        answer = RB_MIN(answer_ends, &all->by_end);
        if (answer == NULL || answer->end_ms >= now_ms)
            break;
        drop(sm, answer);
    }
}

/* ---- life */

uint64_t statemachine_idempotency_keys(const struct statemachine *sm)
{
    return sm->answers->n;
}

uint64_t answers_sum(const struct statemachine *sm)
{
    struct answer *answer;
    uint64_t sum = clock_item(sm->answers);
    RB_FOREACH (answer, answer_keys, &sm->answers->by_key)
        sum += digest_item(TABLE_AUTH, key_of(answer), blob_slice(answer->row));
    return sum;
}

void answers_init(struct statemachine *sm)
{
    sm->answers = memory_new(sizeof *sm->answers);
    RB_INIT(&sm->answers->by_key);
    RB_INIT(&sm->answers->by_end);
}

bool answers_load(struct statemachine *sm, struct slice key, struct slice value)
{
    struct answers *all = sm->answers;
    struct idempotency_row row;
    if (key.size == 1) {
        all->has_clock = true;
        return idempotency_clock_decode(value, &all->clock);
    }
    if (!idempotency_row_decode(key, value, &row) || find(all, row.owner, row.key) != NULL)
        return false;
    keep(all, answer_new(&row));
    return true;
}

void answers_fini(struct statemachine *sm)
{
    for (struct answer *answer; (answer = RB_ROOT(&sm->answers->by_key)) != NULL;)
        forget(sm->answers, answer);
    free(sm->answers);
}
