/* wait_condition.c - builds a condition, and finds the keys whose changes can make it true. */
#include <node/requests/waiting/wait_condition.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/panic.h>
#include <wire/checksum.h>
#include <wire/command/command_header.h>

/* ---- how the operations of a batch affect its pops */

/* Returns false only if `op` certainly touches no key that begins with `prefix`. */
static bool may_overlap(const struct kv_op *op, struct slice prefix)
{
    /* The API never puts a key range into a write with ?wait=.  Should a faulty peer send one, true
     * is the safe answer. */
    if (op->scope == SCOPE_RANGE)
        return true;
    return slice_has_prefix(op->key, prefix) ||
           (op->scope == SCOPE_PREFIX && slice_has_prefix(prefix, op->key));
}

static bool overlaps_claims_of(const struct kv_op *op, const struct kv_op *pop)
{
    return pop->to.size > 0 && may_overlap(op, pop->to);
}

/* Returns true if the operation `earlier` might make a job (a key in a queue) available to `pop`,
 * either by creating a key in the queue or by deleting a claim.
 *
 * A pop with `to` = "taken/" leaves the job "mail/1" in place, and creates the claim
 * "taken/mail/1".  So a pop, too, can create a key. */
static bool may_supply(const struct kv_op *earlier, const struct kv_op *pop)
{
    if (earlier->type == KV_POP && earlier->to.size > 0)
        return may_overlap(&(struct kv_op){ .scope = SCOPE_PREFIX, .key = earlier->to }, pop->key);
    if (earlier->type == KV_POP || earlier->type == KV_DELETE)
        return overlaps_claims_of(earlier, pop);
    return kv_op_writes(earlier) && may_overlap(earlier, pop->key);
}

/* `ops[index]` is a pop.  Returns a read-only copy of that pop.  The copy only tests whether the
 * queue has enough keys for this pop and for the earlier pops from the same queue.
 *
 * Sets *depends_on_write if an earlier write in `ops` can change which keys are available to this
 * pop.  Earlier pops do not set the flag. */
static struct kv_op test_for_pop(const struct kv_op *ops, uint32_t index, bool *depends_on_write)
{
    const struct kv_op *pop = &ops[index];
    uint64_t n_jobs = 1; /* One for this pop, plus one for each earlier pop from the same queue. */
    bool batch_may_supply_job = false;
    for (const struct kv_op *earlier = ops; earlier < pop; earlier++) {
        if (may_supply(earlier, pop))
            batch_may_supply_job = true;
        if (earlier->type == KV_POP)
            n_jobs += slice_equal(earlier->key, pop->key) && slice_equal(earlier->to, pop->to);
        else if (kv_op_writes(earlier) &&
                 (may_overlap(earlier, pop->key) || overlaps_claims_of(earlier, pop)))
            *depends_on_write = true;
    }
    /* The read-only test returned below passes if the queue has at least `min_jobs` jobs.  Use 0 if
     * an earlier operation may supply a job: "put jobs/1, then pop from jobs/" succeeds even on an
     * empty queue. */
    uint64_t min_jobs = batch_may_supply_job ? 0 : n_jobs;
    return (struct kv_op){ .type = KV_POP,
                           .scope = SCOPE_PREFIX,
                           .key = pop->key,
                           .to = pop->to,
                           .dry_run = true,
                           .number = min_jobs };
}

/* ---- conditions */

struct wait_condition wait_condition_of(const struct command *command, struct slice encoded)
{
    static struct kv_op tests[CONDITION_OPS_MAX];
    enum kv_op_type awaited = program_awaited_type(command->ops, command->n);
    bool depends_on_write = false;
    uint32_t n = 0;
    ASSERT(command->n <= CONDITION_OPS_MAX);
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

/* Returns the key range in which a change can make the comparison `guard` true. */
static struct wake_range range_of_guard(const struct kv_op *guard)
{
    bool counts = guard->aspect == ASPECT_COUNT;
    bool needs_fewer =
        counts && (guard->relation == RELATION_LT || guard->relation == RELATION_LTE);
    bool needs_more = counts && (guard->relation == RELATION_GT || guard->relation == RELATION_GTE);
    bool on_put = !needs_fewer;   /* A put cannot make "count < 3" true. */
    bool on_delete = !needs_more; /* A delete cannot make "count > 3" true. */
    struct wake_range range = range_of(guard, on_put, on_delete);
    range.relation = guard->relation;
    range.operand = (int64_t)guard->number;
    return range;
}

bool wait_condition_accepts_count(const struct wake_range *range, int64_t count)
{
    return kv_relation_holds(range->relation, (count > range->operand) - (count < range->operand));
}

/* Returns the key range that holds the claims on the jobs under the prefix `jobs`.  Deleting a
 * claim frees its job.
 *
 * For example, if `claim_prefix` is "taken/" and `jobs` is "mail/", the claim on the job "mail/1"
 * is the key "taken/mail/1", and the result covers the prefix "taken/mail/". */
static struct wake_range range_of_claims(struct slice claim_prefix, struct slice jobs)
{
    unsigned char buf[KEY_SIZE_MAX];
    jobs.size = min_u64(jobs.size, KEY_SIZE_MAX - claim_prefix.size);
    slice_copy(slice_copy(buf, claim_prefix), jobs);
    const struct kv_op claims = { .scope = SCOPE_PREFIX,
                                  .key = slice_of(buf, claim_prefix.size + jobs.size) };
    return range_of(&claims, false, true);
}

/* Returns the key range to watch for new jobs, on behalf of `pop`.  `pops` is the array of all pops
 * in the same request, and `pop` points into it. */
static struct wake_range range_of_new_jobs(const struct kv_op *pops, const struct kv_op *pop)
{
    /* A new key under an earlier pop's wider prefix can also unblock `pop`, so watch the widest
     * prefix.  For example, a request pops from "jobs/" and then from "jobs/mail/", and both pops
     * want the only key, "jobs/mail/1".  A new key "jobs/a" sorts first, so the first pop takes
     * that one and leaves "jobs/mail/1" for the second. */
    const struct kv_op *widest = pop;
    for (const struct kv_op *earlier = pops; earlier < pop; earlier++)
        if (slice_has_prefix(widest->key, earlier->key))
            widest = earlier;
    return range_of(widest, true, false);
}

/* Returns true if an earlier operation of the same request may provide a key for `pop` to take, as
 * in "put jobs/1, then pop from jobs/".  `pop` must come from test_for_pop, which has already
 * worked out the answer and encoded it in `pop->number`. */
static bool earlier_op_may_supply_job(const struct kv_op *pop)
{
    /* test_for_pop requires at least one job in the queue, except in this case. */
    uint64_t min_existing_jobs = pop->number;
    return min_existing_jobs == 0;
}

/* `pop` has found no job to take from its queue.  Fills `out` with the key ranges to watch until a
 * job becomes available, and returns their number.  `pops` is the array of all pops in the same
 * request, and `pop` points into it. */
static uint32_t ranges_of_pop(const struct kv_op *pops, const struct kv_op *pop,
                              struct wake_range out[WAKE_RANGES_MAX])
{
    out[0] = range_of_new_jobs(pops, pop);
    struct slice claim_prefix = pop->to;
    if (claim_prefix.size == 0)
        return 1;

    /* `pop` skips a job that has a claim.  Deleting the claim makes the job available again, so
     * watch the claims too. */
    struct slice job_prefix = out[0].lower;
    /* Watch the claims of all queues if an earlier operation of the request may free a job.  A
     * change to another queue's claim can then decide whether `pop` gets a job.
     *
     * For example, a request pops from "taken/", which removes the first claim, and then from
     * "mail/".  The claims are "taken/fax/1" and "taken/mail/1".  The first pop would remove
     * "taken/fax/1", so the second pop finds no free job, and the request waits.  Once another
     * client deletes "taken/fax/1", the first pop removes "taken/mail/1" instead, which frees the
     * job "mail/1". */
    if (earlier_op_may_supply_job(pop))
        job_prefix = slice_of(NULL, 0);
    out[1] = range_of_claims(claim_prefix, job_prefix);
    return 2;
}

uint32_t wait_condition_ranges(const struct wait_condition *condition, uint32_t failed_op,
                               struct wake_range out[WAKE_RANGES_MAX])
{
    static struct kv_op tests[CONDITION_OPS_MAX];
    struct command query;
    if (command_decode(blob_slice(condition->query), tests, &query) != OK)
        return 0;
    /* On a follower, `failed_op` can come from the leader's reply, so check its bounds. */
    if (failed_op >= query.n)
        return 0;
    const struct kv_op *failed = &tests[failed_op];
    if (failed->type == KV_GUARD) {
        out[0] = range_of_guard(failed);
        return 1;
    }
    return ranges_of_pop(tests, failed, out);
}
