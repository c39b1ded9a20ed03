/* pop.c - searches a queue for a job that has no claim, and deletes or claims it. */
#include <statemachine/txn/pop.h>

#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/claim_cache.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/delete.h>
#include <statemachine/txn/get.h>
#include <statemachine/txn/program_state.h>
#include <statemachine/txn/put.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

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
static enum err check_claim(const struct operation_context *ctx, struct slice job, bool *is_free)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct slice claim = claim_key(ctx->op, job, buf);
    struct version version;
    *is_free = false;
    if (claim.size == 0)
        return OK; /* The claim's name would be too long, so this item cannot be claimed. */
    enum err err = operation_count_read(ctx, WORK_LOOKUP + key_extra_work(claim));
    if (err == OK)
        err = mvcc_find(&ctx->sm->mvcc, operation_view(ctx->program), claim, &version, ctx->work);
    if (err != OK && err != ERR_KEY_NOT_FOUND)
        return err;
    *is_free = err == ERR_KEY_NOT_FOUND || operation_is_hidden(ctx, claim, version.row.at.revision);
    return OK;
}

/* Returns true if `key` stands for a client that holds or awaits a lock.  The lock "jobs" keeps
 * such keys under "jobs/", but they are not jobs. */
static bool belongs_to_lock(const struct operation_context *ctx, struct slice key,
                            const struct version *version)
{
    return leases_is_lock_key(ctx->sm, key) &&
           (version->row.lease == lock_key_lease(key) || lock_key_is_unambiguous(key));
}

/* Handles a key of the queue that has no claim.  A pop ends its scan there.  With `dry_run`, it
 * only counts the job, and ends the scan at op->number jobs. */
static enum err on_unclaimed_key(const struct operation_context *ctx, struct slice key,
                                 const struct version *version, enum list_choice *choice)
{
    struct program_state *program = ctx->program;
    /* The cache records ranges in which every key is claimed, so it must not go past this one. */
    program->uses_claim_cache = false;
    *choice = LIST_SKIP;
    if (belongs_to_lock(ctx, key, version))
        return OK;
    if (ctx->op->dry_run)
        program->available_jobs++;
    else
        encoded_items_add(&program->page.items, &(struct kv_item){ .key = key });
    if (!ctx->op->dry_run || program->available_jobs >= ctx->op->number)
        *choice = LIST_STOP;
    return ctx->op->dry_run ? OK : operation_refuse_overdue(ctx, version);
}

/* The filter with which a pop searches its queue for a job that no worker has claimed. */
static enum err on_queue_key(const void *arg, struct slice job, struct version *version,
                             enum list_choice *choice)
{
    const struct operation_context *ctx = arg;
    struct program_state *program = ctx->program;
    bool uses_cache = program->uses_claim_cache;
    uint64_t counted = 0;
    /* `job` is a key in a queue.  The claim cache (claim_cache.h) may know that all keys from `job`
     * up to `program->jump_to` are already taken by workers.  If so, stop the listing, and let the
     * caller restart it after `program->jump_to`.  `counted` is what reading the skipped keys would
     * have cost. */
    if (uses_cache)
        program->jump_to = claim_scan_jump(&program->claim_scan, job, &counted);
    if (program->jump_to.size > 0) {
        *choice = LIST_STOP;
        return operation_count_read(ctx, counted);
    }
    int64_t read_left_before = program->read_left;
    enum err err = operation_on_listed_key(ctx, job, version, choice);
    bool is_free = *choice == LIST_ADD;
    if (err == OK && is_free && ctx->op->to.size > 0)
        err = check_claim(ctx, job, &is_free);
    if (err == OK && is_free)
        return on_unclaimed_key(ctx, job, version, choice);
    *choice = LIST_SKIP;
    if (err == OK && uses_cache)
        claim_scan_record(&ctx->sm->mvcc.claims, &program->claim_scan, ctx->op->key, ctx->op->to,
                          job, (uint64_t)(read_left_before - program->read_left));
    return err;
}

/* Takes the queue item with the key `job`, and adds it to the result of a KV_POP.  If op->to is
 * empty, the item is deleted.  Otherwise the item stays in the queue, and the pop creates a claim
 * with the prefix op->to. */
static enum err take(const struct operation_context *ctx, struct slice job)
{
    const struct kv_op *op = ctx->op;
    struct mvcc *mvcc = &ctx->sm->mvcc;
    unsigned char buf[KEY_SIZE_MAX];
    struct version version;
    enum err err = op->to.size > 0 ? put_create(ctx, claim_key(op, job, buf)) : OK;
    if (err == OK)
        err = mvcc_find(mvcc, mvcc_end(mvcc), job, &version, ctx->work);
    if (err == OK)
        err = get_key(ctx, job, &version);
    if (err == OK && op->to.size == 0)
        delete_key(ctx, job, &version);
    /* delete_key increments this count, but the result of a KV_POP must not report deletions. */
    ctx->result->deleted = 0;
    return err == ERR_KEY_NOT_FOUND ? ERR_CORRUPT : err;
}

/* Returns true if this operation reads the latest state of every key.  Only then may it use the
 * claim cache (claim_cache.h), which records which jobs are claimed in the latest state. */
static bool sees_latest_keys(const struct operation_context *ctx)
{
    const struct statemachine *sm = ctx->sm;
    bool has_simulated_deletes = ctx->program->n_hidden > 0;
    if (has_simulated_deletes)
        return false;
    bool is_log_entry = ctx->program == sm->program;
    if (is_log_entry)
        return true;
    bool reads_latest_revision = ctx->program->revision == sm->mvcc.revision;
    bool is_entry_half_applied = sm->program->revision != 0 || sm->mvcc.unfinished_changes > 0;
    return reads_latest_revision && !is_entry_half_applied;
}

enum err pop_run(const struct operation_context *ctx)
{
    const struct kv_op *op = ctx->op;
    struct program_state *program = ctx->program;
    bool claims = op->to.size > 0;
    if (op->dry_run && op->number == 0)
        return OK;
    if (!program->is_range_unfinished)
        program->uses_claim_cache = claims && sees_latest_keys(ctx);
    if (!program->is_range_unfinished && program->uses_claim_cache)
        program->claim_scan = claim_scan_begin(&ctx->sm->mvcc.claims, op->key, op->to);
    program->jump_to = slice_of(NULL, 0);
    enum err err = operation_list(ctx, list_query_of(op), on_queue_key);
    if (err == OK && program->jump_to.size > 0) {
        list_result_set_last(&program->page, program->jump_to);
        list_result_continue(&program->page);
        program->is_range_unfinished = true;
    }
    if (err != OK || program->is_range_unfinished)
        return err;
    struct slice job = operation_first_key(program);
    return job.size > 0 ? take(ctx, job) : OK;
}
