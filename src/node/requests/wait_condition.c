/* wait_condition.c - builds the read-only program that tests whether a waiting write is ready, and
 * finds the keys whose changes can make that program succeed. */
#include "wait_condition.h"

#include <holdfast/arithmetic.h>
#include <holdfast/checksum.h>
#include <holdfast/command_header.h>
#include <holdfast/command_program.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/panic.h>

/* ---- how the operations of a batch affect its pops */

/* Returns true if `op` may name a key that begins with `prefix`.  Only hostile peers send a waiting
 * write with SCOPE_RANGE, so a range need not be judged exactly. */
static bool may_overlap(const struct kv_op *op, struct slice prefix)
{
    return op->scope == SCOPE_RANGE || slice_has_prefix(op->key, prefix) ||
           (op->scope == SCOPE_PREFIX && slice_has_prefix(prefix, op->key));
}

static bool overlaps_claims_of(const struct kv_op *op, const struct kv_op *pop)
{
    return pop->to.size > 0 && may_overlap(op, pop->to);
}

/* Returns true if the operation `earlier` can give `pop` a job, by creating a key in the queue or
 * by deleting a claim. */
static bool may_supply(const struct kv_op *earlier, const struct kv_op *pop)
{
    if (earlier->type == KV_POP && earlier->to.size > 0)
        return may_overlap(&(struct kv_op){ .scope = SCOPE_PREFIX, .key = earlier->to }, pop->key);
    if (earlier->type == KV_POP || earlier->type == KV_DELETE)
        return overlaps_claims_of(earlier, pop);
    return kv_op_writes(earlier) && may_overlap(earlier, pop->key);
}

/* Returns the read-only test for the pop at `index` of `ops`.  Sets *depends_on_write if an earlier
 * operation that is not a pop can change what the pop finds. */
static struct kv_op test_for_pop(const struct kv_op *ops, uint32_t index, bool *depends_on_write)
{
    const struct kv_op *pop = &ops[index];
    uint64_t n_jobs = 1;
    bool is_supplied = false;
    for (const struct kv_op *earlier = ops; earlier < pop; earlier++) {
        if (may_supply(earlier, pop))
            is_supplied = true;
        if (earlier->type == KV_POP)
            n_jobs += slice_equal(earlier->key, pop->key) && slice_equal(earlier->to, pop->to);
        else if (kv_op_writes(earlier) &&
                 (may_overlap(earlier, pop->key) || overlaps_claims_of(earlier, pop)))
            *depends_on_write = true;
    }
    /* If the batch itself may supply the job, only applying the batch shows whether the pop finds
     * one.  A test for 0 jobs always holds. */
    return (struct kv_op){ .type = KV_POP,
                           .scope = SCOPE_PREFIX,
                           .key = pop->key,
                           .to = pop->to,
                           .dry_run = true,
                           .number = is_supplied ? 0 : n_jobs };
}

/* ---- conditions */

struct wait_condition wait_condition_of(const struct command *command, struct slice encoded)
{
    static struct kv_op tests[WAITING_OPS_MAX + 1];
    enum kv_op_type awaited = program_awaited_type(command->ops, command->n);
    bool depends_on_write = false;
    uint32_t n = 0;
    ASSERT(command->n <= WAITING_OPS_MAX + 1);
    for (uint32_t i = 0; i < command->n; i++) {
        if (command->ops[i].type != awaited)
            continue;
        tests[n] =
            awaited == KV_POP ? test_for_pop(command->ops, i, &depends_on_write) : command->ops[i];
        tests[n].skip = 0;
        n++;
    }
    struct blob *program = command_encode_program(tests, n);
    ASSERT(program != NULL);
    struct blob *flagged = command_encode_must_be_ready(blob_slice(program), true);
    struct wait_condition condition = {
        .query = command_encode_as_user(0, 0, blob_slice(flagged)),
        .write_checksum = depends_on_write ? checksum(0, command_body(encoded)) : 0,
    };
    blob_unref(flagged);
    blob_unref(program);
    return condition;
}

int wait_condition_compare(const struct wait_condition *a, const struct wait_condition *b)
{
    if (a->write_checksum != b->write_checksum)
        return a->write_checksum < b->write_checksum ? -1 : 1;
    return slice_compare(blob_slice(a->query), blob_slice(b->query));
}

/* ---- the changes that can make a condition hold */

static struct wake_range range_of(const struct kv_op *op, bool on_put, bool on_delete)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice upper = op->end;
    if (op->scope == SCOPE_PREFIX) {
        upper = slice_prefix_end(op->key, buf);
    } else if (op->scope == SCOPE_KEY) {
        *(unsigned char *)slice_copy(buf, op->key) = 0;
        upper = slice_of(buf, op->key.size + 1);
    }
    struct blob *bytes = blob_new(op->key.size + upper.size);
    slice_copy(slice_copy(bytes->data, op->key), upper);
    return (struct wake_range){ .lower = slice_of(bytes->data, op->key.size),
                                .upper = slice_of(bytes->data + op->key.size, upper.size),
                                .on_put = on_put,
                                .on_delete = on_delete,
                                .bytes = bytes };
}

/* Returns the range for a guard that does not hold.  Only a delete can lower a count, and only a
 * put can raise a count.  So the holders of a semaphore wake no waiter by renewing their keys. */
static struct wake_range range_of_guard(const struct kv_op *guard)
{
    bool counts = guard->aspect == ASPECT_COUNT;
    bool needs_fewer =
        counts && (guard->relation == RELATION_LT || guard->relation == RELATION_LTE);
    bool needs_more = counts && (guard->relation == RELATION_GT || guard->relation == RELATION_GTE);
    return range_of(guard, !needs_fewer, !needs_more);
}

/* Returns the range of the claims under `to` on the jobs that begin with `jobs`.  Many queues may
 * share one `to`, and the end of a claim must wake only the waiters of its own queue. */
static struct wake_range range_of_claims(struct slice to, struct slice jobs)
{
    unsigned char buf[KEY_SIZE_MAX];
    jobs.size = min_u64(jobs.size, KEY_SIZE_MAX - to.size);
    slice_copy(slice_copy(buf, to), jobs);
    const struct kv_op claims = { .scope = SCOPE_PREFIX,
                                  .key = slice_of(buf, to.size + jobs.size) };
    return range_of(&claims, false, true);
}

uint32_t wait_condition_ranges(const struct wait_condition *condition, uint32_t failed_op,
                               struct wake_range out[WAKE_RANGES_MAX])
{
    /* The query has no more operations than the write from which it was made. */
    static struct kv_op tests[WAITING_OPS_MAX + 1];
    struct command query;
    /* `failed_op` may come from a faulty leader. */
    if (command_decode(blob_slice(condition->query), tests, &query) != OK || failed_op >= query.n)
        return 0;
    const struct kv_op *failed = &tests[failed_op];
    if (failed->type == KV_GUARD) {
        out[0] = range_of_guard(failed);
        return 1;
    }
    /* An earlier pop of a shorter prefix may have taken the failed pop's job.  A new key anywhere
     * under that shorter prefix can give the earlier pop another job. */
    const struct kv_op *widest = failed;
    for (const struct kv_op *earlier = tests; earlier < failed; earlier++)
        if (slice_has_prefix(widest->key, earlier->key))
            widest = earlier;
    out[0] = range_of(widest, true, false);
    if (failed->to.size == 0)
        return 1;
    /* A test for 0 jobs belongs to a batch that may itself delete claims (see test_for_pop).  Which
     * claim such a batch deletes can depend on the claims of other queues. */
    out[1] = range_of_claims(failed->to, failed->number > 0 ? widest->key : slice_of(NULL, 0));
    return 2;
}
