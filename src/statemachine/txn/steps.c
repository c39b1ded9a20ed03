/* steps.c - runs the individual operations of a transaction, on a key or a range: set, add, delete,
 * get, guard, touch, append and pop.
 *
 * Reading is charged to two separate budgets, both in work units (work.h):
 *
 *   step->work       Decides when to pause and return to the event loop.  The charges may differ
 *                    between nodes, depending on what each has flushed or compacted.
 *   run->read_left   Decides when the transaction fails for reading too much.  It must fail on all
 *                    nodes or on none, so only what is the same on all nodes is charged: existing
 *                    keys and their values, but not deleted keys.
 *
 * For a range, mvcc_list passes each key to a filter function in this file.  The filter counts the
 * key against `run->read_left`, and can end the scan.  So no key is read without being counted. */
#include <statemachine/txn/steps.h>

#include <auth/auth.h>
#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/slice.h>
#include <statemachine/charges.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/claim_cache.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>
#include <wire/log_record.h>

#include <inttypes.h>
#include <stdio.h>

enum {
    INTEGER_TEXT_MAX = 20,
    PADDING_CHARACTER_MAX = 4, /* The most bytes that padding_character returns. */
    /* How many iterations of simulate_range_delete's loop over the operations take about 50 ns,
     * which is one unit of the time budget (work.h). */
    OPS_PER_WORK_UNIT = 2,
    /* A put with `keep_value` copies the key's stored value into the new version of the key.
     * Copying this many bytes, and later writing them to disk, costs one unit of work. */
    WORK_COPY_BYTES = 16,
};

/* ---- integers and comparisons */

/* Parses a signed 64-bit decimal integer.  Accepts only the canonical form: an optional minus sign,
 * and then digits without leading zeros. */
static bool read_integer(struct slice text, int64_t *out)
{
    uint64_t number;
    const char *digits = text.data;
    bool negative = text.size > 0 && digits[0] == '-';
    if (negative) {
        digits++;
        text = slice_of(digits, text.size - 1);
    }
    if (!slice_number(text, &number))
        return false;
    bool has_leading_zero = digits[0] == '0' && (negative || text.size > 1);
    uint64_t magnitude_max = negative ? (uint64_t)INT64_MAX + 1 : (uint64_t)INT64_MAX;
    if (has_leading_zero || number > magnitude_max)
        return false;
    *out = negative ? (int64_t)(0 - number) : (int64_t)number;
    return true;
}

/* Parses `value` as a decimal integer, adds `add->number`, and writes the sum to `out` as text.
 * `value` is NULL for an absent key, which counts as 0. */
static enum err integer_add(const struct slice *value, const struct kv_op *add,
                            char out[INTEGER_TEXT_MAX + 1])
{
    int64_t number = 0;
    if (value != NULL && !read_integer(*value, &number))
        return ERR_NO_INTEGER;
    if (__builtin_add_overflow(number, (int64_t)add->number, &number) ||
        (add->has_min && number < add->min) || (add->has_max && number > add->max))
        return ERR_OUT_OF_RANGE;
    snprintf(out, INTEGER_TEXT_MAX + 1, "%" PRId64, number);
    return OK;
}

static uint64_t number_of(const struct kv_item *item, enum kv_aspect aspect)
{
    switch (aspect) {
    case ASPECT_REVISION:
        return item->revision;
    case ASPECT_CREATE_REVISION:
        return item->create_revision;
    case ASPECT_VERSION:
        return item->version;
    case ASPECT_LEASE:
        return item->lease;
    default:
        return 1; /* For ASPECT_EXISTS, an existing key has the value 1. */
    }
}

static bool guard_reads_value(const struct kv_op *guard)
{
    return guard->aspect == ASPECT_VALUE || guard->aspect == ASPECT_NUMBER;
}

static bool guard_holds_for_number(const struct kv_op *guard, int64_t number)
{
    int64_t operand = (int64_t)guard->number;
    return kv_relation_holds(guard->relation, (number > operand) - (number < operand));
}

/* Evaluates the comparison `guard` for one key, and stores the outcome in *holds.  `item` is NULL
 * if the key does not exist. */
static enum err guard_test(const struct kv_op *guard, const struct kv_item *item, bool *holds)
{
    int64_t number = item != NULL ? (int64_t)number_of(item, guard->aspect) : 0;
    if (guard->aspect == ASPECT_NUMBER && item != NULL && !read_integer(item->value, &number))
        return ERR_NO_INTEGER;
    if (guard->aspect != ASPECT_VALUE)
        *holds = guard_holds_for_number(guard, number);
    else
        *holds = item != NULL &&
                 kv_relation_holds(guard->relation, slice_compare(item->value, guard->value));
    return OK;
}

/* ---- reading */

/* Returns the position in the history at which the transaction's operations read.  A read at this
 * position sees the changes that the transaction has made so far, and nothing later. */
static struct kv_position current_view(const struct program_run *run)
{
    return (struct kv_position){ run->revision + 1, run->changes };
}

/* Subtracts `work` from the transaction's read limit.  Returns ERR_TOO_LARGE once that limit is
 * exceeded. */
static enum err count_read(const struct step *step, uint64_t work)
{
    step->run->read_left -= (int64_t)work;
    return step->run->read_left < 0 ? ERR_TOO_LARGE : OK;
}

static enum err count_key(const struct step *step, struct slice key)
{
    return count_read(step, 1 + WORK_ITEM + key_extra_work(key));
}

/* Reads the value of `version`, and counts it toward the transaction's read limit.  Does nothing if
 * `version` is NULL, which means that the key does not exist. */
static enum err read_value(const struct step *step, struct slice key, struct version *version)
{
    if (version == NULL)
        return OK;
    enum err err = count_key(step, key);
    if (err == OK)
        err = count_read(step, WORK_LOOKUP + version->row.value_size / WORK_READ_BYTES);
    return err == OK ? mvcc_read_value(&step->sm->mvcc, key, version, step->work) : err;
}

/* Fails with ERR_OVERDUE if the key of `version` should have expired.  That does not count toward
 * the read limit, because a node skips the lookup while it knows that no key is overdue. */
static enum err refuse_overdue(const struct step *step, const struct version *version)
{
    struct program_run *run = step->run;
    run->overdue_lease = version->row.lease;
    return leases_refuse_overdue(step->sm, version->row.lease, run->overdue_ms, step->work);
}

/* Lists the keys of `query` into run->page, passing each key through `filter`.  If the time budget
 * runs out before the page is complete, sets run->is_range_unfinished, which makes the transaction
 * continue this operation later. */
static enum err list_filtered(const struct step *step, struct list_query query,
                              list_filter_fn *filter)
{
    struct program_run *run = step->run;
    query.filter = filter;
    query.arg = step;
    enum err err = mvcc_list(&step->sm->mvcc, current_view(run), &query, &run->page, step->work);
    run->is_range_unfinished = !run->page.complete;
    return err;
}

/* Call after appending to `run->values`, whose size was `old_size` before.  Updates the size of the
 * operation's result.  Fails if the transaction's results have become too large to return, or too
 * large to store under the request's idempotency key. */
static enum err count_result_bytes(const struct step *step, size_t old_size)
{
    const struct program_run *run = step->run;
    size_t appended = run->values.size - old_size;
    step->result->value.size += appended;
    work_spend(step->work, appended / WORK_READ_BYTES);
    if (run->values.size > BATCH_RESULT_MAX)
        return ERR_TOO_LARGE;
    bool is_logged = run == step->sm->run;
    return is_logged ? charges_check_result(step->sm, run->outcome.n, run->values.size) : OK;
}

/* Stores the remaining time of `lease` in the operation's result, if `lease` is an own lease
 * (own_leases.h).  Does nothing for other leases. */
static enum err report_time_left(const struct step *step, uint64_t lease)
{
    return leases_report_time_left(step->sm, lease, step->run->lease_clock_ms, step->result,
                                   step->work);
}

/* ---- writes
 *
 * In these functions, `before` is the key's current version, or NULL if the key does not exist. */

static enum err put(const struct step *step, struct slice key, const struct version *before,
                    struct slice value, uint64_t lease)
{
    struct index_row row;
    const struct index_row *old = before != NULL ? &before->row : NULL;
    struct growth growth = { 0 };
    growth_add_put(&growth, key.size, old, value.size, lease != 0);
    /* A trial run leaves the keys of deleted ranges stored.  Those keys still count toward the
     * quota, which could refuse a put that fits in the real run.  So in a trial, let the put use no
     * quota. */
    if (step->run->is_trial)
        growth.data_bytes = 0;
    bool is_claim = step->op->type == KV_POP;
    enum err err =
        is_claim ? charges_check_claim(step->sm, growth) : charges_check(step->sm, growth);
    if (err == OK)
        err = mvcc_put(&step->sm->mvcc, key, old, value, lease, &row, step->work);
    if (err != OK)
        return err;
    leases_move(step->sm, key, before != NULL ? before->row.lease : 0, lease);
    step->run->changes++;
    step->result->created = before == NULL;
    step->result->revision = row.at.revision;
    step->result->create_revision = row.create_revision;
    step->result->version = row.version;
    return report_time_left(step, lease);
}

/* To attach a key to a lease, the client needs write access to all keys of that lease.  Returns
 * true if an earlier put in this transaction has already passed that check for the same lease.  The
 * check need not be repeated then: any key that the lease has gained since was written by this same
 * client. */
static bool lease_is_authorized(const struct step *step)
{
    /* Search only this many earlier operations, so that a long transaction does not take quadratic
     * time.
     *
     * All nodes must use the same number.  If the search finds nothing, the lease's keys are read
     * again, which counts against the transaction's read limit.  With different numbers, a
     * transaction could thus fail on one node and succeed on another. */
    enum { SEARCHED = 1024 };
    const struct program_run *run = step->run;
    uint32_t first = run->next > SEARCHED ? run->next - SEARCHED : 0;
    for (uint32_t i = run->next; i-- > first;) {
        const struct kv_result *result = &run->outcome.results[i];
        if (step->command->ops[i].lease == step->op->lease &&
            (result->type == KV_SET || result->type == KV_APPEND || result->created))
            return true;
    }
    work_spend(step->work, first > 0 ? SEARCHED / WORK_LOOKUP : 0);
    return false;
}

/* Writes `value` to `key`, and attaches the key to the lease op->lease unless that is 0.  With
 * op->keep_value or op->keep_lease, the key keeps the value or the lease of its current version,
 * `before`. */
static enum err set(const struct step *step, struct slice key, struct version *before,
                    struct slice value)
{
    const struct kv_op *op = step->op;
    uint64_t as = step->command->as;
    if (as != 0 && op->lease != 0 && op->ttl_ms == 0 && lease_is_authorized(step))
        as = 0;
    uint64_t current = before != NULL ? before->row.lease : 0;
    bool keeps_value = op->keep_value || op->type == KV_TOUCH;
    enum err err = op->lease != 0 ? leases_prepare(step->sm, op, current, as, step->work,
                                                   &step->run->read_left)
                                  : OK;
    if (err != OK)
        return err;
    /* A touch, or a put with `keep_value`, writes the key's stored value again.  So a tiny request
     * can make the node spend processor time on copying a value of any size, even if the
     * transaction later fails.  To bound that time, count the copy toward the transaction's read
     * limit. */
    if (keeps_value)
        err = count_read(step, before->row.value_size / WORK_COPY_BYTES);
    if (err == OK && keeps_value)
        err = read_value(step, key, before);
    step->result->copied_bytes = keeps_value ? before->value.size : 0;
    if (keeps_value)
        value = before->value;
    uint64_t lease = op->keep_lease ? current : op->lease;
    if (err == OK)
        err = put(step, key, before, value, lease);
    /* The put has failed, but leases_prepare has already created a lease for the key's time to
     * live.  A rollback would miss that lease, because it finds leases only through the keys that
     * were changed.  So drop the lease here. */
    if (err != OK && op->ttl_ms > 0)
        leases_discard(step->sm, op->lease);
    return err;
}

/* Fails a KV_ADD whose sum is out of range.  The error reports how long the key has left to live,
 * so that a client that uses the key as a rate limiter knows when to try again. */
static enum err fail_out_of_range(const struct step *step, const struct version *version)
{
    enum err err = report_time_left(step, version->row.lease);
    step->run->outcome.failed_left_ms = step->result->left_ms;
    return err == OK ? ERR_OUT_OF_RANGE : err;
}

/* Runs a KV_ADD, which increments the integer in a key and returns the sum.
 *
 * A new key gets the operation's lease or time to live.  An existing key keeps its lease.  If an
 * existing key has no lease, it gets the operation's time to live, if there is one.
 *
 * That last rule is for counters that must expire, as in a rate limiter.  Suppose that the counter
 * has just expired, and a client then adds -1 without a time to live.  That recreates the counter
 * without a lease.  If later adds could not give it a time to live, it would never expire again. */
static enum err add(const struct step *step, struct version *before)
{
    char text[INTEGER_TEXT_MAX + 1];
    size_t size = step->run->values.size;
    enum err err = read_value(step, step->op->key, before);
    if (err == OK)
        err = integer_add(before != NULL ? &before->value : NULL, step->op, text);
    if (err == ERR_OUT_OF_RANGE && before != NULL)
        return fail_out_of_range(step, before);
    if (err != OK)
        return err;
    encoded_items_append(&step->run->values, slice_text(text));
    err = count_result_bytes(step, size);
    if (err != OK)
        return err;
    bool takes_lease = before == NULL || (before->row.lease == 0 && step->op->ttl_ms != 0);
    return takes_lease ? set(step, step->op->key, before, slice_text(text))
                       : put(step, step->op->key, before, slice_text(text), before->row.lease);
}

/* Runs a KV_TOUCH, which restarts a key's time to live.  There are three cases:
 *   - The key was put with a time to live, and so has a lease for itself alone.  Restarting that
 *     lease cannot be rolled back, so this function only notes it in the result.  leases_touch
 *     restarts it after the whole transaction has succeeded.
 *   - The key has no lease, and the operation supplies one.  The key is put again with that lease.
 *   - Otherwise the operation fails with ERR_BAD_REQUEST. */
static enum err touch(const struct step *step, struct version *version)
{
    if (version == NULL)
        return ERR_KEY_NOT_FOUND;
    if (version->row.lease == 0 && step->op->lease != 0)
        return set(step, step->op->key, version, NO_ROW);
    work_spend(step->work, 2 * WORK_LOOKUP + 3 * WORK_ROW_MIN);
    step->result->revision = version->row.at.revision;
    step->result->create_revision = version->row.create_revision;
    step->result->version = version->row.version;
    enum err err = report_time_left(step, version->row.lease);
    return err == OK && step->result->own_lease == 0 ? ERR_BAD_REQUEST : err;
}

static bool is_lease_expiry(const struct command *command)
{
    /* When the leader expires a lease, it puts the log index of the grant in `lease.granted`.  When
     * a client revokes a lease, that field is 0. */
    return command->type == COMMAND_END_LEASE && command->lease.granted != 0;
}

static void delete_key(const struct step *step, struct slice key, const struct version *before)
{
    if (is_lease_expiry(step->command))
        mvcc_expire(&step->sm->mvcc, key, &before->row, step->work);
    else
        mvcc_delete(&step->sm->mvcc, key, &before->row, step->work);
    leases_move(step->sm, key, before->row.lease, 0);
    step->run->changes++;
    step->result->deleted++;
}

/* Deletes the keys in `run->page`.  `of_lease` is true if they are the keys of a lease, which may
 * lie far apart, and false if they are consecutive keys of a range. */
static enum err delete_page(const struct step *step, bool of_lease)
{
    struct mvcc *mvcc = &step->sm->mvcc;
    struct kv_item item;
    struct version before;
    enum err err = OK;
    mvcc->tables.open.writes_adjacent_keys = !of_lease;
    for (size_t at = 0; err == OK && encoded_items_next(&step->run->page.items, &at, &item);) {
        err = mvcc_find(mvcc, mvcc_end(mvcc), item.key, &before, step->work);
        if (err == OK)
            delete_key(step, item.key, &before);
    }
    mvcc->tables.open.writes_adjacent_keys = false;
    return err == ERR_KEY_NOT_FOUND ? ERR_CORRUPT : err;
}

static enum err delete_range(const struct step *step)
{
    struct program_run *run = step->run;
    struct list_query query = list_query_of(step->op);
    query.keys_only = true;
    query.bytes_max = STEP_LIST_BYTES;
    list_result_continue(&run->page);
    enum err err = list_filtered(step, query, NULL);
    if (run->page.more)
        run->is_range_unfinished = true;
    return err == OK ? delete_page(step, false) : err;
}

static bool covers(const struct kv_op *range, struct slice key)
{
    return range->scope == SCOPE_PREFIX ? slice_has_prefix(key, range->key)
                                        : kv_range_contains(range->key, range->end, key);
}

/* Returns true if `key` is still stored, but counts as deleted by one of this transaction's range
 * deletes.  `revision` is the revision of the key's last change.
 *
 * This happens only in a trial run.  To save time, a trial run records a deleted range in
 * `run->hidden`, and leaves the range's old keys stored.
 *
 * `run->revision` is the revision at which the transaction began.  A newer key is never hidden: the
 * transaction wrote it, and even a trial run really deletes such keys. */
static bool is_hidden(const struct step *step, struct slice key, uint64_t revision)
{
    const struct program_run *run = step->run;
    for (uint32_t i = 0; i < run->n_hidden; i++)
        if (revision <= run->revision && covers(&step->command->ops[run->hidden[i]], key))
            return true;
    return false;
}

static enum err delete_if_in_range(const struct step *step, struct slice key)
{
    struct mvcc *mvcc = &step->sm->mvcc;
    struct version before;
    if (!covers(step->op, key))
        return OK;
    if (count_read(step, WORK_LOOKUP + key_extra_work(key)) != OK)
        return ERR_TOO_LARGE;
    enum err err = mvcc_find(mvcc, mvcc_end(mvcc), key, &before, step->work);
    if (err == OK)
        delete_key(step, key, &before);
    return err == ERR_KEY_NOT_FOUND ? OK : err;
}

/* Simulates a range delete in a trial run.  The keys in the range are treated in two ways:
 *   - Keys that the transaction looks up directly, or has written, are really deleted.  The
 *     rollback at the end of the trial restores them.
 *   - All other keys stay stored, and are only hidden.  The delete joins the list `run->hidden`,
 *     and later scans skip the keys that a listed delete covers (is_hidden).
 *
 * Hiding is not enough for the first group, because it affects only scans, and only keys that
 * predate the transaction. */
static enum err simulate_range_delete(const struct step *step)
{
    struct program_run *run = step->run;
    size_t at = 0;
    uint64_t search_work = step->command->n / OPS_PER_WORK_UNIT;
    enum err err = count_read(step, search_work);
    work_spend(step->work, search_work);
    uint32_t this_op_index = run->next;
    run->hidden[run->n_hidden] = this_op_index;
    run->n_hidden++;
    for (uint32_t i = 0; err == OK && i < step->command->n; i++) {
        const struct kv_op *op = &step->command->ops[i];
        size_t size = i < this_op_index ? run->outcome.results[i].value.size : 0;
        struct kv_item item;
        /* `op` is any operation of the transaction, earlier or later than the range delete.  If
         * `op` names a key in the deleted range, really delete that key.  `run->hidden` would not
         * hide it from a direct lookup, nor from a scan if `op` has written it. */
        bool names_a_key = op->type != KV_SKIP && op->scope == SCOPE_KEY;
        if (names_a_key)
            err = delete_if_in_range(step, op->key);
        /* An earlier append may have created a queue item, and an earlier pop a claim.  Their
         * results list those keys.  `run->hidden` hides only keys that predate the transaction, so
         * really delete the new keys that are in the range. */
        bool may_have_created_key = (op->type == KV_APPEND || op->type == KV_POP) && size > 0;
        if (may_have_created_key)
            for (struct slice items = slice_of(run->values.bytes + at, size);
                 err == OK && kv_items_next(&items, &item);)
                err = delete_if_in_range(step, item.key);
        at += size;
    }
    return err;
}

enum err operation_end_lease(const struct step *step, uint64_t lease)
{
    struct list_result *page = &step->run->page;
    enum err err = step->run->is_range_unfinished
                       ? OK
                       : leases_authorize(step->sm, lease, step->command->as, ACCESS_WRITE,
                                          step->work, &step->run->read_left);
    if (err != OK)
        return err;
    list_result_continue(page);
    err = leases_list_keys(step->sm, lease, NO_ROW, STEP_LIST_BYTES, page, step->work);
    step->run->is_range_unfinished = !page->complete || page->more;
    return err == OK ? delete_page(step, true) : err;
}

/* ---- gets */

/* Defers a get: its result holds only the position in the history at which to read, and no data.
 * The node that serves the client reads the data at that position later.  That way a large read
 * does not delay applying the log. */
static enum err defer(const struct step *step)
{
    uint64_t as_of = step->op->as_of;
    if (as_of > step->run->revision)
        return ERR_OUT_OF_RANGE;
    if (as_of != 0 && as_of < step->sm->mvcc.compacted)
        return ERR_COMPACTED;
    step->result->deferred = true;
    step->result->view = as_of != 0 ? kv_view_at(as_of) : current_view(step->run);
    return OK;
}

static enum err get(const struct step *step, struct slice key, struct version *version)
{
    size_t size = step->run->values.size;
    size_t total = size + key.size + version->row.value_size;
    if (total > INLINE_BYTES_MAX && step->op->deferrable)
        return defer(step);
    if (exceeds_result_limit(step->run->cost, total))
        return ERR_TOO_LARGE;
    enum err err = mvcc_read_value(&step->sm->mvcc, key, version, step->work);
    if (err == OK && step->op->type == KV_GET)
        err = report_time_left(step, version->row.lease);
    if (err != OK)
        return err;
    const struct kv_item item = version_item(key, version, true);
    encoded_items_add(&step->run->values, &item);
    return count_result_bytes(step, size);
}

/* A filter for mvcc_list that counts each key toward the transaction's read limit. */
static enum err on_listed_key(const void *arg, struct slice key, struct version *version,
                              enum list_choice *choice)
{
    const struct step *step = arg;
    const struct program_run *run = step->run;
    /* Skip a key that counts as deleted but is still stored.  Such keys exist in a trial run, which
     * merely simulates range deletes. */
    if (is_hidden(step, key, version->row.at.revision))
        *choice = LIST_SKIP;
    /* A get reads a key's value only while its result has fewer keys than the limit, op->number.
     * After that, the scan visits one more key just to learn whether the range has more keys. */
    bool reads_value =
        *choice == LIST_ADD && step->op->type == KV_GET && run->page.n < step->op->number;
    work_spend(step->work, run->n_hidden);
    enum err err = count_key(step, key);
    if (err == OK && *choice == LIST_ADD && step->op->type == KV_GET)
        err = refuse_overdue(step, version);
    uint64_t value_work = reads_value ? WORK_LOOKUP : 0;
    return err == OK ? count_read(step, run->n_hidden + value_work) : err;
}

/* The mvcc_list filter for a listing with a pattern or a delimiter.  Keys are tested against the
 * pattern here, not in mvcc_list, because even the keys that do not match must count toward the
 * transaction's read limit. */
static enum err on_searched_key(const void *arg, struct slice key, struct version *version,
                                enum list_choice *choice)
{
    const struct step *step = arg;
    uint64_t match_work = 0, delimiter_work = 0;
    if (step->pattern != NULL && !mvcc_matches(step->pattern, key, &match_work))
        *choice = LIST_SKIP;
    work_spend(step->work, match_work);
    /* Each folder costs a search for the delimiter, and a seek past the other keys with that
     * prefix. */
    if (*choice == LIST_ADD && step->op->delimiter.size > 0)
        delimiter_work = delimiter_search_work(step->op->delimiter, key.size) + WORK_LOOKUP +
                         key_extra_work(key);
    enum err err = count_read(step, match_work + delimiter_work);
    return err == OK ? on_listed_key(arg, key, version, choice) : err;
}

/* Lists the keys in the range of `query` that match the pattern op->match.  If op->delimiter is
 * set, keys are grouped into folders.  The result goes to step->run->page.  Sets
 * step->run->is_range_unfinished if the time budget runs out first. */
static enum err list_searched(const struct step *step, struct list_query query)
{
    const struct kv_op *op = step->op;
    unsigned char bounds[PATTERN_BOUNDS_SIZE];
    struct pattern pattern;
    struct step searching = *step;
    searching.pattern = mvcc_compile(op->match, &pattern, step->work);
    if (searching.pattern != NULL)
        pattern_narrow(op->match, bounds, &query.start, &query.end);
    query.delimiter = op->delimiter;
    /* Count the compilation toward the transaction's read limit only once, and not again when a
     * paused search resumes (`is_range_unfinished`).  Nodes pause at different points, but must all
     * agree on whether the transaction exceeds the limit. */
    bool counts_compilation = searching.pattern != NULL && !step->run->is_range_unfinished;
    enum err err = counts_compilation ? count_read(step, pattern_compile_work(&pattern)) : OK;
    return err == OK ? list_filtered(&searching, query, on_searched_key) : err;
}

static enum err get_range(const struct step *step)
{
    struct program_run *run = step->run;
    const struct kv_op *op = step->op;
    struct list_query query = list_query_of(op);
    size_t size = run->values.size;
    query.limit = (uint32_t)op->number;
    query.value_max = returned_bytes_max(run->cost);
    bool searches = kv_op_is_list(op) && (op->match.size > 0 || op->delimiter.size > 0);
    enum err err =
        searches ? list_searched(step, query) : list_filtered(step, query, on_listed_key);
    if (err != OK || run->is_range_unfinished)
        return err;
    if (exceeds_result_limit(run->cost, size + run->page.items.size))
        return ERR_TOO_LARGE;
    step->result->more = run->page.more;
    encoded_items_append(&run->values, encoded_items_slice(&run->page.items));
    return count_result_bytes(step, size);
}

/* ---- queues */

/* A filter for mvcc_list that puts the first key into run->page, and ends the listing there. */
static enum err on_first_key(const void *arg, struct slice key, struct version *version,
                             enum list_choice *choice)
{
    const struct step *step = arg;
    enum err err = on_listed_key(step, key, version, choice);
    if (*choice == LIST_ADD) {
        encoded_items_add(&step->run->page.items, &(struct kv_item){ .key = key });
        *choice = LIST_STOP;
    }
    return err;
}

/* Returns an empty slice if the page is empty. */
static struct slice first_key_of_page(const struct program_run *run)
{
    struct kv_item item = { 0 };
    encoded_items_next(&run->page.items, &(size_t){ 0 }, &item);
    return item.key;
}

/* Makes sure that no old row of `key` is stored.  Call this before creating `key`.
 *
 * An old row can exist in a trial run, where a range delete only hides the keys from scans. */
static enum err delete_if_hidden(const struct step *step, struct slice key)
{
    struct version hidden;
    if (step->run->n_hidden == 0)
        return OK;
    enum err err = mvcc_find(&step->sm->mvcc, current_view(step->run), key, &hidden, step->work);
    if (err == OK)
        delete_key(step, key, &hidden);
    return err == ERR_KEY_NOT_FOUND ? OK : err;
}

/* Replaces the operation's result with a list that holds only the newly created `key`. */
static enum err report_created_key(const struct step *step, struct slice key)
{
    struct program_run *run = step->run;
    *step->result = (struct kv_result){ .type = step->op->type };
    size_t before = run->values.size;
    encoded_items_add(&run->values, &(struct kv_item){ .key = key,
                                                       .revision = run->revision + 1,
                                                       .create_revision = run->revision + 1,
                                                       .version = 1,
                                                       .lease = step->op->lease });
    return count_result_bytes(step, before);
}

/* Creates `key` with the operation's value.  The caller has checked that the key is new. */
static enum err create(const struct step *step, struct slice key)
{
    enum err err = delete_if_hidden(step, key);
    if (err == OK)
        err = set(step, key, NULL, step->op->value);
    return err == OK ? report_created_key(step, key) : err;
}

/* Returns the key for a new queue item.  The key is stored in `buf`, and has this form:
 *
 *     <queue prefix><padding><transaction's revision>-<index of the operation>
 *
 * The two numbers make the key unique.  `padding` is usually empty.  It serves to make the new item
 * sort last in its queue: "q/0042" would sort before a client's key "q/zebra", but with the padding
 * "~", "q/~0042" sorts after it. */
static struct slice appended_key(const struct step *step, struct slice padding, char *buf)
{
    char *suffix = slice_copy(slice_copy(buf, step->op->key), padding);
    snprintf(suffix, APPEND_SUFFIX_SIZE + 1, "%020" PRIu64 "-%05u", step->run->revision + 1,
             (uint16_t)step->run->next);
    return slice_of(buf, (size_t)(suffix - buf) + APPEND_SUFFIX_SIZE);
}

/* Returns the character to insert after a queue's prefix, so that a new key sorts after an existing
 * key (see appended_key).  `text` is the end of that existing key, such as "zebra" in "q/zebra".
 *
 * The result is the first of these that is >= the first character of `text`:
 *   - "~", which keeps the key ASCII.
 *   - U+10FFFF, which keeps the key valid UTF-8.
 *   - The byte 0xff. */
static struct slice padding_character(struct slice text)
{
    const struct slice tilde = slice_text("~"), last_of_utf8 = slice_text("\xf4\x8f\xbf\xbf");
    if (slice_has_prefix(text, tilde) || slice_compare(text, tilde) < 0)
        return tilde;
    if (slice_has_prefix(text, last_of_utf8) || slice_compare(text, last_of_utf8) < 0)
        return last_of_utf8;
    return slice_text("\xff");
}

/* Returns the padding characters (see padding_character) at the start of `text`, which is a queue
 * item's key without the queue's prefix.  For "~~0042", that is "~~". */
static struct slice leading_padding(struct slice text)
{
    size_t size = 0;
    for (;;) {
        const struct slice rest = slice_of((const char *)text.data + size, text.size - size);
        const struct slice character = padding_character(rest);
        if (!slice_has_prefix(rest, character))
            return slice_of(text.data, size);
        size += character.size;
    }
}

/* Returns a key for a new queue item that sorts after `last`, the queue's highest key.  The key is
 * stored in `buf`. */
static struct slice appended_key_after(const struct step *step, struct slice last, char *buf)
{
    const char *name = (const char *)last.data + step->op->key.size;
    size_t name_size = last.size - step->op->key.size;
    /* If `last` is itself padded, like "q/~~zebra", the new key needs at least the same padding
     * "~~" to sort after it.  Copy only that padding.  Copying "zebra" too would leak the name to
     * the client, which gets the new key but may lack permission to see `last`. */
    const struct slice old_padding = leading_padding(slice_of(name, name_size));
    struct slice key = appended_key(step, old_padding, buf);
    if (slice_compare(key, last) > 0)
        return key;

    char longer_padding[KEY_SIZE_MAX + PADDING_CHARACTER_MAX];
    const struct slice unpadded = slice_of(name + old_padding.size, name_size - old_padding.size);
    const struct slice extra = padding_character(unpadded);
    slice_copy(slice_copy(longer_padding, old_padding), extra);
    return appended_key(step, slice_of(longer_padding, old_padding.size + extra.size), buf);
}

/* Runs a KV_APPEND, which creates a key that sorts after all other keys of a queue.
 *
 * The new key is the queue's prefix followed by the transaction's revision.  Revisions only grow,
 * so that key normally sorts last.  But a key that was named by hand, or imported from a cluster
 * with higher revisions, may sort later still.  If the queue has such a key, the new key gets
 * padding such as "~" after the prefix, so that it sorts last anyway. */
static enum err append(const struct step *step)
{
    char buf[KEY_SIZE_MAX + PADDING_CHARACTER_MAX + APPEND_SUFFIX_SIZE + 1];
    struct slice key = appended_key(step, slice_of(NULL, 0), buf);
    const struct list_query later = { .prefix = step->op->key, .start = key, .descending = true };
    enum err err =
        step->run->is_range_unfinished ? OK : count_read(step, WORK_LOOKUP + key_extra_work(key));
    if (err == OK)
        err = list_filtered(step, later, on_first_key);
    if (err != OK || step->run->is_range_unfinished)
        return err;
    struct slice last = first_key_of_page(step->run);
    if (last.size > 0)
        key = appended_key_after(step, last, buf);
    return key.size <= KEY_SIZE_MAX ? create(step, key) : ERR_TOO_LARGE;
}

/* Builds the name of the claim on the queue item `job`.  Returns the name, which is stored in
 * `buf`, or an empty slice if it would be too long.
 *
 * The name is the prefix op->to followed by `job`, such as "taken/" + "jobs/mail/7".  The queue's
 * prefix is not stripped from `job`, so that pops from "jobs/" and from "jobs/mail/" build the same
 * name. */
static struct slice claim_key(const struct kv_op *op, struct slice job,
                              unsigned char buf[KEY_SIZE_MAX])
{
    if (op->to.size + job.size > KEY_SIZE_MAX)
        return slice_of(NULL, 0);
    slice_copy(slice_copy(buf, op->to), job);
    return slice_of(buf, op->to.size + job.size);
}

/* Sets *is_free to true if the queue item `job` can be claimed.  The item is free if its claim
 * (claim_key) does not exist. */
static enum err check_claim(const struct step *step, struct slice job, bool *is_free)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct slice claim = claim_key(step->op, job, buf);
    struct version version;
    *is_free = false;
    if (claim.size == 0)
        return OK; /* The claim's name would be too long, so this item cannot be claimed. */
    enum err err = count_read(step, WORK_LOOKUP + key_extra_work(claim));
    if (err == OK)
        err = mvcc_find(&step->sm->mvcc, current_view(step->run), claim, &version, step->work);
    if (err != OK && err != ERR_KEY_NOT_FOUND)
        return err;
    *is_free = err == ERR_KEY_NOT_FOUND || is_hidden(step, claim, version.row.at.revision);
    return OK;
}

/* Returns true if `key` stands for a client that holds or awaits a lock.  The lock "jobs" keeps
 * such keys under "jobs/", but they are not jobs. */
static bool belongs_to_lock(const struct step *step, struct slice key,
                            const struct version *version)
{
    return leases_is_lock_key(step->sm, key) &&
           (version->row.lease == lock_key_lease(key) || lock_key_is_unambiguous(key));
}

/* Handles a key of the queue that has no claim.  A pop ends its scan there.  With `dry_run`, it
 * only counts the job, and ends the scan at op->number jobs. */
static enum err on_unclaimed_key(const struct step *step, struct slice key,
                                 const struct version *version, enum list_choice *choice)
{
    struct program_run *run = step->run;
    /* The cache records ranges in which every key is claimed, so it must not go past this one. */
    run->uses_claim_cache = false;
    *choice = LIST_SKIP;
    if (belongs_to_lock(step, key, version))
        return OK;
    if (step->op->dry_run)
        run->available_jobs++;
    else
        encoded_items_add(&run->page.items, &(struct kv_item){ .key = key });
    if (!step->op->dry_run || run->available_jobs >= step->op->number)
        *choice = LIST_STOP;
    return step->op->dry_run ? OK : refuse_overdue(step, version);
}

/* The filter with which a pop searches its queue for a job that no worker has claimed. */
static enum err on_queue_key(const void *arg, struct slice job, struct version *version,
                             enum list_choice *choice)
{
    const struct step *step = arg;
    struct program_run *run = step->run;
    bool uses_cache = run->uses_claim_cache;
    uint64_t counted = 0;
    /* `job` is a key in a queue.  The claim cache (claim_cache.h) may know that all keys from `job`
     * up to `run->jump_to` are already taken by workers.  If so, stop the listing, and let the
     * caller restart it after `run->jump_to`.  `counted` is what reading the skipped keys would
     * have cost. */
    if (uses_cache)
        run->jump_to = claim_scan_jump(&run->claim_scan, job, &counted);
    if (run->jump_to.size > 0) {
        *choice = LIST_STOP;
        return count_read(step, counted);
    }
    int64_t read_left_before = run->read_left;
    enum err err = on_listed_key(step, job, version, choice);
    bool is_free = *choice == LIST_ADD;
    if (err == OK && is_free && step->op->to.size > 0)
        err = check_claim(step, job, &is_free);
    if (err == OK && is_free)
        return on_unclaimed_key(step, job, version, choice);
    *choice = LIST_SKIP;
    if (err == OK && uses_cache)
        claim_scan_record(&step->sm->mvcc.claims, &run->claim_scan, step->op->key, step->op->to,
                          job, (uint64_t)(read_left_before - run->read_left));
    return err;
}

/* Takes the queue item with the key `job`, and adds it to the result of a KV_POP.  If op->to is
 * empty, the item is deleted.  Otherwise the item stays in the queue, and the pop creates a claim
 * with the prefix op->to. */
static enum err take(const struct step *step, struct slice job)
{
    const struct kv_op *op = step->op;
    struct mvcc *mvcc = &step->sm->mvcc;
    unsigned char buf[KEY_SIZE_MAX];
    struct version version;
    enum err err = op->to.size > 0 ? create(step, claim_key(op, job, buf)) : OK;
    if (err == OK)
        err = mvcc_find(mvcc, mvcc_end(mvcc), job, &version, step->work);
    if (err == OK)
        err = get(step, job, &version);
    if (err == OK && op->to.size == 0)
        delete_key(step, job, &version);
    /* delete_key increments this count, but the result of a KV_POP must not report deletions. */
    step->result->deleted = 0;
    return err == ERR_KEY_NOT_FOUND ? ERR_CORRUPT : err;
}

/* Returns true if this operation reads the latest state of every key.  Only then may it use the
 * claim cache (claim_cache.h), which records which jobs are claimed in the latest state. */
static bool sees_latest_keys(const struct step *step)
{
    const struct statemachine *sm = step->sm;
    bool has_simulated_deletes = step->run->n_hidden > 0;
    if (has_simulated_deletes)
        return false;
    bool is_log_entry = step->run == sm->run;
    if (is_log_entry)
        return true;
    bool reads_latest_revision = step->run->revision == sm->mvcc.revision;
    bool is_entry_half_applied = sm->run->revision != 0 || sm->mvcc.unfinished_changes > 0;
    return reads_latest_revision && !is_entry_half_applied;
}

/* Runs a KV_POP, which takes the first available job (a key) from a queue, and by default deletes
 * it.
 *
 * If the pop has a key prefix in op->to, it instead creates a claim under that prefix.  For such a
 * pop, a job that already has a claim is not available.
 *
 * With `dry_run`, the pop takes nothing.  It sets run->available_jobs to the number of available
 * jobs, but stops counting at op->number. */
static enum err pop(const struct step *step)
{
    const struct kv_op *op = step->op;
    struct program_run *run = step->run;
    bool claims = op->to.size > 0;
    if (op->dry_run && op->number == 0)
        return OK;
    if (!run->is_range_unfinished)
        run->uses_claim_cache = claims && sees_latest_keys(step);
    if (!run->is_range_unfinished && run->uses_claim_cache)
        run->claim_scan = claim_scan_begin(&step->sm->mvcc.claims, op->key, op->to);
    run->jump_to = slice_of(NULL, 0);
    enum err err = list_filtered(step, list_query_of(op), on_queue_key);
    if (err == OK && run->jump_to.size > 0) {
        list_result_set_last(&run->page, run->jump_to);
        list_result_continue(&run->page);
        run->is_range_unfinished = true;
    }
    if (err != OK || run->is_range_unfinished)
        return err;
    struct slice job = first_key_of_page(run);
    return job.size > 0 ? take(step, job) : OK;
}

/* ---- guards, the conditions of a transaction */

/* Evaluates the operation's comparison for one key, and stores the outcome in result->holds.
 * `version` is NULL if the key does not exist. */
static enum err guard(const struct step *step, struct slice key, struct version *version)
{
    bool with_value = guard_reads_value(step->op);
    enum err err = with_value ? read_value(step, key, version) : OK;
    if (err != OK)
        return err;
    if (version == NULL)
        return guard_test(step->op, NULL, &step->result->holds);
    const struct kv_item item = version_item(key, version, with_value);
    return guard_test(step->op, &item, &step->result->holds);
}

/* The filter that mvcc_list calls for each key when a condition must hold for a whole range.  Ends
 * the scan at the first key for which the condition is false. */
static enum err on_compared_key(const void *arg, struct slice key, struct version *version,
                                enum list_choice *choice)
{
    const struct step *step = arg;
    enum err err = guard_reads_value(step->op) ? OK : count_key(step, key);
    if (err == OK)
        err = refuse_overdue(step, version);
    if (err == OK)
        err = guard(step, key, version);
    step->run->range_keys++;
    *choice = step->result->holds ? LIST_SKIP : LIST_STOP;
    return err;
}

/* A filter for mvcc_list that counts the keys of a range in run->range_keys, and lists none. */
static enum err on_counted_key(const void *arg, struct slice key, struct version *version,
                               enum list_choice *choice)
{
    const struct step *step = arg;
    step->run->range_keys++;
    bool exceeds_operand = (int64_t)step->run->range_keys > (int64_t)step->op->number;
    bool is_comparison_decided = step->op->type == KV_GUARD && exceeds_operand;
    *choice = is_comparison_decided ? LIST_STOP : LIST_SKIP;
    enum err err = count_key(step, key);
    return err == OK && step->op->type == KV_GUARD ? refuse_overdue(step, version) : err;
}

static enum err guard_range(const struct step *step)
{
    const struct kv_op *op = step->op;
    bool counts = op->aspect == ASPECT_COUNT;
    enum err err =
        list_filtered(step, list_query_of(op), counts ? on_counted_key : on_compared_key);
    if (err != OK || step->run->is_range_unfinished)
        return err;
    if (counts)
        step->result->holds = guard_holds_for_number(op, (int64_t)step->run->range_keys);
    else if (step->run->range_keys == 0 && op->holds_if_empty)
        step->result->holds = true;
    else if (step->run->range_keys == 0)
        return guard_test(op, NULL, &step->result->holds);
    return OK;
}

/* ---- dispatching an operation */

static enum err check_condition(const struct step *step, const struct version *version)
{
    const struct kv_op *op = step->op;
    uint64_t revision = version != NULL ? version->row.at.revision : 0;
    bool holds = op->condition == CONDITION_EXISTS ? version != NULL : op->revision == revision;
    if (op->condition == CONDITION_NONE || holds)
        return OK;
    step->run->outcome.failed_revision = revision;
    return ERR_CONDITION_FAILED;
}

static enum err run_on_key(const struct step *step)
{
    const struct kv_op *op = step->op;
    struct kv_position view = current_view(step->run);
    struct version found;
    enum err err = mvcc_find(&step->sm->mvcc, view, op->key, &found, step->work);
    struct version *version = err == OK ? &found : NULL;
    if (err == OK)
        err = refuse_overdue(step, version);
    if (err == OK || err == ERR_KEY_NOT_FOUND)
        err = check_condition(step, version);
    if (err != OK)
        return err;
    switch (op->type) {
    case KV_SET:
        return set(step, op->key, version, op->value);
    case KV_ADD:
        return add(step, version);
    case KV_TOUCH:
        return touch(step, version);
    case KV_GUARD:
        return guard(step, op->key, version);
    case KV_GET:
        return version != NULL ? get(step, op->key, version) : OK;
    case KV_DELETE:
        if (version != NULL)
            delete_key(step, op->key, version);
        return OK;
    case KV_SKIP:
    case KV_REVERT:
    case KV_IMPORT:
    case KV_APPEND:
    case KV_POP:
        break;
    }
    ASSERT(false); /* These run elsewhere, or do not decode with a single key. */
}

enum err operation_run(const struct step *step)
{
    const struct kv_op *op = step->op;
    if (op->deferrable && (op->scope != SCOPE_KEY || op->as_of != 0))
        return defer(step);
    if (op->scope == SCOPE_KEY)
        return run_on_key(step);
    if (op->type == KV_APPEND)
        return append(step);
    if (!step->run->is_range_unfinished) {
        step->run->ranges++;
        if (step->run->ranges > PROGRAM_RANGES_MAX || count_read(step, WORK_LOOKUP) != OK)
            return ERR_TOO_LARGE;
    }
    if (op->type == KV_GUARD)
        return guard_range(step);
    if (op->type == KV_GET)
        return get_range(step);
    if (op->type == KV_POP)
        return pop(step);
    ASSERT(op->type == KV_DELETE);
    return step->run->is_trial ? simulate_range_delete(step) : delete_range(step);
}

/* Counts the time for deleting `n` keys toward the transaction's read limit, `run->read_left`.
 * Despite its name, that limit bounds the processor time of large deletes as well as of reads. */
static enum err count_deletes(const struct step *step, uint64_t n)
{
    enum { WORK_DELETE = 4 * WORK_LOOKUP };
    /* The lowest cost class, NOT_EXPENSIVE, has a read limit so small that merely finding about
     * 1,000 keys uses it up.  Deleting so few keys is fast, so count nothing extra. */
    return step->run->cost == NOT_EXPENSIVE ? OK : count_read(step, WORK_DELETE * n);
}

static enum err on_key_to_delete(const void *arg, struct slice key, struct version *version,
                                 enum list_choice *choice)
{
    enum err err = on_counted_key(arg, key, version, choice);
    return err == OK ? count_deletes(arg, 1) : err;
}

enum err operation_plan(const struct step *step)
{
    const struct kv_op *op = step->op;
    if (op->type == KV_GUARD)
        return operation_run(step);
    if (op->type != KV_DELETE || op->scope == SCOPE_KEY || step->run->cost == EXPENSIVE_READS)
        return OK;
    if (step->command->type == COMMAND_PROGRAM)
        return list_filtered(step, list_query_of(op), on_key_to_delete);
    /* The command is a COMMAND_END_LEASE, which deletes all keys of the lease. */
    const struct lease *lease = statemachine_lease(step->sm, step->command->lease.id);
    /* statemachine_lease does not find own leases (own_leases.h), so count 1 for NULL. */
    uint64_t n_keys = lease != NULL ? lease->n_keys : 1;
    enum err err = count_read(step, (1 + WORK_ITEM) * n_keys);
    return err == OK ? count_deletes(step, n_keys) : err;
}
