/* operation.h - what the individual operations of a transaction, such as a put, a get or a range
 * delete, have in common.
 *
 * program.c calls dispatch.c, which calls the file of the operation: guard.c, get.c, put.c,
 * delete.c, append.c or pop.c.  Those files read keys with the functions here.
 *
 * An operation returns OK, the error with which the whole transaction fails, or an error of the
 * store.  An operation on a range may handle only part of its keys in one call.  It then leaves
 * program->is_range_unfinished set, and must be called again.
 *
 * Reading is charged to two separate budgets, both in work units (work.h):
 *
 *   ctx->work            Decides when to pause and return to the event loop.  The charges may
 *                        differ between nodes, depending on what each has flushed or compacted.
 *   program->read_left   Decides when the transaction fails for reading too much.  It must fail on
 *                        all nodes or on none, so only what is the same on all nodes is charged
 *                        (read_costs.h): existing keys and their values, but not deleted keys. */
#ifndef STATEMACHINE_TXN_OPERATION_H
#define STATEMACHINE_TXN_OPERATION_H

#include <base/err.h>
#include <base/pattern.h>
#include <base/slice.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/program_state.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

/* One operation, `op`, together with the transaction that it belongs to. */
struct operation_context {
    struct statemachine *sm;
    struct program_state *program;
    const struct command *command;
    const struct kv_op *op;
    /* Receives the operation's result.  When the operation begins, all fields of the result except
     * `type` are zero. */
    struct kv_result *result;
    uint64_t *work;
    /* The compiled op->match while a list is scanning its keys.  Otherwise NULL. */
    const struct pattern *pattern;
};

/* Returns the position in the history at which the transaction's operations read.  A read at this
 * position sees the changes that the transaction has made so far, and nothing later. */
static inline struct kv_position operation_view(const struct program_state *program)
{
    return (struct kv_position){ program->revision + 1, program->changes };
}

/* Subtracts `work` from the transaction's read limit.  Returns ERR_TOO_LARGE once that limit is
 * exceeded. */
static inline enum err operation_count_read(const struct operation_context *ctx, uint64_t work)
{
    ctx->program->read_left -= (int64_t)work;
    return ctx->program->read_left < 0 ? ERR_TOO_LARGE : OK;
}

static inline enum err operation_count_key(const struct operation_context *ctx, struct slice key)
{
    return operation_count_read(ctx, WORK_ROW + key_extra_work(key));
}

/* Reads the value of `version`, and counts it toward the transaction's read limit.  Does nothing if
 * `version` is NULL, which means that the key does not exist. */
MUST_CHECK enum err operation_read_value(const struct operation_context *ctx, struct slice key,
                                         struct version *version);

/* Fails with ERR_OVERDUE if the key of `version` should have expired.  That does not count toward
 * the read limit, because a node skips the lookup while it knows that no key is overdue. */
MUST_CHECK enum err operation_refuse_overdue(const struct operation_context *ctx,
                                             const struct version *version);

/* Lists the keys of `query` into program->page, passing each key through `filter`.  If the time
 * budget runs out before the page is complete, sets program->is_range_unfinished, which makes the
 * transaction continue this operation later. */
MUST_CHECK enum err operation_list(const struct operation_context *ctx, struct list_query query,
                                   list_filter_fn *filter);

/* Call after appending to `program->values`, whose size was `old_size` before.  Updates the size of
 * the operation's result.  Fails if the transaction's results have become too large to return, or
 * too large to store under the request's idempotency key. */
MUST_CHECK enum err operation_count_result(const struct operation_context *ctx, size_t old_size);

/* Stores the remaining time of `lease` in the operation's result, if `lease` is an own lease
 * (own_leases.h).  Does nothing for other leases. */
MUST_CHECK enum err operation_report_time_left(const struct operation_context *ctx, uint64_t lease);

/* Returns true if `key` is still stored, but counts as deleted by one of this transaction's range
 * deletes.  `revision` is the revision of the key's last change.
 *
 * This happens only in a trial.  To save time, a trial records a deleted range in
 * `program->hidden`, and leaves the range's old keys stored.
 *
 * `program->revision` is the revision at which the transaction began.  A newer key is never hidden:
 * the transaction wrote it, and even a trial really deletes such keys. */
bool operation_is_hidden(const struct operation_context *ctx, struct slice key, uint64_t revision);

/* A filter for mvcc_list that counts each key toward the transaction's read limit. */
MUST_CHECK enum err operation_on_listed_key(const void *arg, struct slice key,
                                            struct version *version, enum list_choice *choice);

/* A filter for mvcc_list that counts the keys of a range in program->range_keys, and lists none. */
MUST_CHECK enum err operation_on_counted_key(const void *arg, struct slice key,
                                             struct version *version, enum list_choice *choice);

/* Returns the first key of program->page, or an empty slice if the page is empty. */
struct slice operation_first_key(const struct program_state *program);

#endif
