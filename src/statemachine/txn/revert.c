/* revert.c - runs KV_REVERT, which gives keys the values that they had at an earlier revision.
 *
 * mvcc_list finds the keys that have changed since the target revision.  Each key is looked up at
 * that revision (`then`) and at the latest revision (`now`).  If the two differ, the key gets an
 * ordinary put or delete.
 *
 * An undo takes its keys from the changes of one revision instead, and each change links to the
 * version that it replaced.  So its cost depends neither on the number of keys in the store nor on
 * the later history.
 *
 * A dry run, which clients use as a preview, only counts the differences.  A real revert also makes
 * a counting pass before it writes anything.  Any failure shows up in that pass, so a revert never
 * needs a rollback.
 *
 * The old versions cannot disappear while a revert is being applied.  Only a compaction could
 * delete them, and that would be a later log entry. */
#include <statemachine/txn/revert.h>

#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/charges.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/quota_table.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/mvcc/write_buffer.h>
#include <statemachine/quotas.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/program_state.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

enum {
    /* The estimated time to revert one key, in units of work.  It is high because the key's old
     * version may have to be read from disk. */
    WORK_OLD_VERSION = 160,
};

/* Finds the version that `key` had at `revision`.  If the key did not exist, zeroes *out and
 * returns OK. */
static enum err find_at(const struct operation_context *ctx, uint64_t revision, struct slice key,
                        struct version *out)
{
    enum err err = mvcc_find(&ctx->sm->mvcc, kv_view_at(revision), key, out, ctx->work);
    if (err == ERR_KEY_NOT_FOUND)
        *out = (struct version){ 0 };
    return err == ERR_KEY_NOT_FOUND ? OK : err;
}

static bool exists(const struct version *version)
{
    return version->row.version != 0;
}

static bool is_same_change(const struct version *a, const struct version *b)
{
    return a->row.at.revision == b->row.at.revision && a->row.at.sub == b->row.at.sub;
}

/* Returns true if a revert must skip the key.  `then` is the key at the revision to restore, and
 * `now` is the current key.  A key that has a lease in either version is skipped, because it
 * belongs to a running client.  A key that exists in neither version is skipped as well. */
static bool must_skip(const struct version *then, const struct version *now)
{
    return then->row.lease != 0 || now->row.lease != 0 || (!exists(then) && !exists(now));
}

/* A client can preview a revert, and then ask for the revert only if nothing has changed since the
 * preview.  op->revision is the revision of that preview.  Returns ERR_CONDITION_FAILED if `key`
 * has changed since then.  Keys that the revert skips anyway, such as locks and other keys with a
 * lease, are allowed to change. */
static enum err check_unchanged(const struct operation_context *ctx, struct slice key,
                                const struct version *then, const struct version *now)
{
    struct version previewed;
    enum err err = find_at(ctx, ctx->op->revision, key, &previewed);
    if (err != OK || is_same_change(&previewed, now) ||
        (must_skip(then, &previewed) && must_skip(then, now)))
        return err;
    ctx->program->outcome.failed_revision = now->row.at.revision;
    return ERR_CONDITION_FAILED;
}

static enum err compare(const struct operation_context *ctx, struct slice key, struct version *then,
                        struct version *now, bool *differs)
{
    *differs = !is_same_change(then, now);
    if (!*differs || exists(then) != exists(now) || then->row.lease != now->row.lease ||
        then->row.value_size != now->row.value_size)
        return OK;
    enum err err = mvcc_read_value(&ctx->sm->mvcc, key, then, ctx->work);
    if (err == OK)
        err = mvcc_read_value(&ctx->sm->mvcc, key, now, ctx->work);
    *differs = err == OK && !slice_equal(then->value, now->value);
    return err;
}

static void report(const struct operation_context *ctx, struct slice key, enum revert_action action)
{
    struct kv_result *result = ctx->result;
    uint64_t *count = &result->skipped;
    if (action == REVERT_PUT)
        count = &result->put;
    else if (action == REVERT_DELETE)
        count = &result->deleted;
    *count += 1;
    if (*count > REVERT_LISTED_MAX || result->value.size >= REVERT_LISTED_BYTES)
        return;
    revert_add_key(&ctx->program->values, key, action);
    result->value.size = ctx->program->values.size;
}

static enum err write_change(const struct operation_context *ctx, struct slice key,
                             struct version *then, const struct version *now)
{
    struct mvcc *mvcc = &ctx->sm->mvcc;
    struct index_row row;
    ctx->program->changes++;
    if (!exists(then)) {
        mvcc_delete(mvcc, key, &now->row, DELETE_REQUESTED, ctx->work);
        return OK;
    }
    enum err err = mvcc_read_value(mvcc, key, then, ctx->work);
    if (err != OK)
        return err;
    const struct index_row *before = exists(now) ? &now->row : NULL;
    return mvcc_put(mvcc, key, before, then->value, 0, &row, ctx->work);
}

/* Returns true if `key` is the key of a held distributed lock, and a put has overwritten it.  A
 * lock's key is named NAME/LEASE.  The lock is held as long as that key and the lease in its name
 * both exist, whatever the key's value.
 *
 * A revert deletes the keys that were created after its target revision, but must never delete a
 * held lock.  Skipping keys that are attached to a lease protects most locks.  But a put without a
 * lease detaches the key, so an overwritten key needs this check. */
static bool is_overwritten_held_lock(const struct operation_context *ctx, struct slice key,
                                     const struct version *now)
{
    bool is_overwritten = now->row.version > 1;
    /* Recognize the lock by its name, which ends in "/" and the id of an existing lease. */
    return is_overwritten && lock_key_is_unambiguous(key) && leases_is_lock_key(ctx->sm, key);
}

static bool only_counts(const struct operation_context *ctx)
{
    return ctx->op->dry_run || ctx->program->is_trial;
}

/* Gives `key` the version `then` in place of `now`, or reports the key as skipped.  If
 * `may_change` is false, the key is skipped unless it has that value already. */
static enum err restore(const struct operation_context *ctx, struct slice key, struct version *then,
                        struct version *now, bool may_change)
{
    bool differs;
    enum err err = compare(ctx, key, then, now, &differs);
    if (err != OK || !differs)
        return err;
    bool would_delete = !exists(then);
    bool breaks_lock = would_delete && is_overwritten_held_lock(ctx, key, now);
    if (!may_change || must_skip(then, now) || breaks_lock) {
        report(ctx, key, REVERT_SKIP);
        return OK;
    }
    report(ctx, key, exists(then) ? REVERT_PUT : REVERT_DELETE);
    ctx->result->copied_bytes += key_data_bytes(key.size, exists(then) ? &then->row : NULL);
    if (exists(then))
        growth_add_put(&ctx->program->growth, key.size, exists(now) ? &now->row : NULL,
                       then->row.value_size, false);
    else
        ctx->program->growth.data_bytes -= (int64_t)key_data_bytes(key.size, &now->row);
    struct quota_use change = quota_use_change(key.size, exists(now) ? &now->row : NULL,
                                               exists(then) ? &then->row : NULL);
    if (ctx->program->is_trial)
        quota_table_plan(&ctx->sm->mvcc.quotas, key, change);
    else if (ctx->program->previews_quotas)
        quotas_add_to_preview(ctx->sm, &ctx->program->quota_preview, key, change);
    return only_counts(ctx) ? OK : write_change(ctx, key, then, now);
}

static enum err revert_key(const struct operation_context *ctx, struct slice key)
{
    const struct kv_op *op = ctx->op;
    struct version then, now;
    work_spend(ctx->work, WORK_OLD_VERSION);
    enum err err = find_at(ctx, op->as_of, key, &then);
    if (err == OK)
        err = find_at(ctx, ctx->program->revision, key, &now);
    if (err == OK && only_counts(ctx) && op->revision != 0)
        err = check_unchanged(ctx, key, &then, &now);
    return err == OK ? restore(ctx, key, &then, &now, true) : err;
}

/* Reverts the keys of a range to their values at the revision op->as_of.  The changed keys are
 * listed one batch at a time, into `program->page`.  The values of one batch may total gigabytes,
 * so the function may run out of time and return in the middle of a batch.  The next call resumes
 * at the offset `program->page_at`. */
static enum err revert_range(const struct operation_context *ctx)
{
    struct program_state *program = ctx->program;
    struct kv_item item;
    enum err err = OK;
    if (!program->is_range_unfinished || program->page_at == program->page.items.size) {
        struct list_query query = list_query_of(ctx->op);
        query.keys_only = query.changed_only = true;
        query.bytes_max = OPERATION_PAGE_BYTES;
        list_result_continue(&program->page);
        program->page_at = 0;
        err = mvcc_list(&ctx->sm->mvcc, kv_view_at(program->oldest), &query, &program->page,
                        ctx->work);
    }
    struct write_buffer *open = &ctx->sm->mvcc.tables.open;
    while (err == OK && *ctx->work > 0 &&
           encoded_items_next(&program->page.items, &program->page_at, &item)) {
        uint32_t changes = program->changes;
        err = revert_key(ctx, item.key);
        bool most_keys_changed = program->page.unchanged <= program->page.n;
        open->writes_adjacent_keys = program->changes > changes && most_keys_changed;
    }
    open->writes_adjacent_keys = false;
    program->is_range_unfinished = program->page_at < program->page.items.size ||
                                   !program->page.complete || program->page.more;
    return err;
}

/* Undoes what one revision did to a key.  `change` is the key's first change in that revision. */
static enum err undo_key(const struct operation_context *ctx, const struct change_row *change)
{
    struct mvcc *mvcc = &ctx->sm->mvcc;
    struct change_row previous = { 0 };
    struct version now;
    work_spend(ctx->work, WORK_OLD_VERSION);
    enum err err = find_at(ctx, ctx->program->revision, change->key, &now);
    if (err != OK)
        return err;
    struct change_link last = { now.row.at, true };
    if (!exists(&now))
        err =
            mvcc_find_link(mvcc, kv_view_at(ctx->program->revision), change->key, &last, ctx->work);
    if (err == OK && change->replaces)
        err = mvcc_read_change(mvcc, change->previous, change->key, &previous, ctx->work);
    if (err != OK)
        return err;
    struct version then = version_of(&previous);
    /* A preview can run during a large delete.  A key that the delete has not reached yet is gone
     * already, although its last change is still a put. */
    bool is_unchanged = last.at.revision == change->at.revision && last.is_put == exists(&now);
    return restore(ctx, change->key, &then, &now, is_unchanged);
}

/* Undoes the revision after op->as_of.  If the time runs out, the next call resumes at
 * `program->next_change`. */
static enum err undo_revision(const struct operation_context *ctx)
{
    struct program_state *program = ctx->program;
    const struct kv_op *op = ctx->op;
    enum err err = OK;
    if (!program->is_range_unfinished)
        program->next_change = 0;
    program->is_range_unfinished = true;
    while (err == OK && *ctx->work > 0) {
        const struct kv_position at = { op->as_of + 1, program->next_change };
        struct change_row change;
        err = mvcc_find_change(&ctx->sm->mvcc, at, &change, ctx->work);
        if (err != OK) {
            program->is_range_unfinished = false;
            return err == ERR_NOT_FOUND ? OK : err;
        }
        program->next_change++;
        bool is_first_change_of_key = change.previous.revision < at.revision;
        if (kv_op_covers(op, change.key) && is_first_change_of_key)
            err = undo_key(ctx, &change);
    }
    return err;
}

static enum err check_revisions(const struct operation_context *ctx)
{
    const struct kv_op *op = ctx->op;
    uint64_t oldest = op->revision != 0 && op->revision < op->as_of ? op->revision : op->as_of;
    uint64_t as_of_max = op->undo ? ctx->program->revision - 1 : ctx->program->revision;
    if (op->as_of > as_of_max || op->revision > ctx->program->revision)
        return ERR_OUT_OF_RANGE;
    if (oldest < ctx->sm->mvcc.compacted)
        return ERR_COMPACTED;
    ctx->program->oldest = oldest;
    ctx->result->reverted_to = op->as_of;
    return OK;
}

/* Call at the end of the counting pass. */
static enum err check_space(struct statemachine *sm, struct program_state *program)
{
    enum err err = charges_check(sm, program->growth);
    if (err == OK && quotas_apply(sm))
        err = quotas_check(sm, program->growth.data_bytes, ALLOWANCE_NONE, &program->outcome);
    quota_table_forget_plan(&sm->mvcc.quotas);
    return err;
}

enum err revert_run(const struct operation_context *ctx)
{
    enum err err = ctx->program->is_range_unfinished ? OK : check_revisions(ctx);
    if (err == OK && ctx->op->undo)
        err = undo_revision(ctx);
    else if (err == OK)
        err = ctx->op->scope == SCOPE_KEY ? revert_key(ctx, ctx->op->key) : revert_range(ctx);
    struct program_state *program = ctx->program;
    if (err != OK || program->is_range_unfinished)
        return err;
    if (program->previews_quotas)
        return quotas_check_preview(ctx->sm, &program->quota_preview, program->growth.data_bytes,
                                    &program->outcome);
    return program->is_trial ? check_space(ctx->sm, program) : OK;
}
