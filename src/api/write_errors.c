/* write_errors.c - explains a write that the state machine has refused. */
#include <api/write_errors.h>

#include <api/http_worker.h>
#include <api/respond.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_quota.h>
#include <wire/command/command_result.h>

#include <inttypes.h>
#include <stdio.h>

/* ---- Quotas */

static void add_need(const struct command_result *result, struct problem *problem)
{
    char need[64];
    uint64_t n = result->failed_quota.needed;
    snprintf(need, sizeof need, "it needs room for %s",
             COUNTED(n, result->has_too_many_keys ? "more key" : "more byte"));
    if (n > 0)
        text_append(problem->message, sizeof problem->message, "; ", need);
}

void write_errors_explain_cluster_quota(const struct call *call, struct problem *problem)
{
    problem_set(problem, ERR_CLUSTER_QUOTA,
                "delete keys, or raise --quota on all nodes; reads and deletes still work; "
                "to see what takes the space: holdfast usage",
                "the data would exceed its quota of %" PRIu64 " bytes", call->node_status.quota);
    add_need(call->op.write.result, problem);
}

/* `result` has no quota if the client may not know that quota. */
static void explain_prefix_quota(const struct command_result *result, struct problem *problem)
{
    const struct quota_info *quota = &result->failed_quota;
    const char *hint = "delete keys under that prefix (see holdfast usage), or ask an operator to "
                       "raise the limit with holdfast quota set";
    bool is_keys = result->has_too_many_keys;
    if (quota->prefix.size == 0)
        problem_set(problem, ERR_QUOTA_EXCEEDED,
                    "delete keys, or ask an operator, who sees the limits with holdfast quota list",
                    "%s", err_text(ERR_QUOTA_EXCEEDED));
    else
        problem_set(problem, ERR_QUOTA_EXCEEDED, hint,
                    "the write would exceed the quota of %s, which uses %" PRIu64 " of %" PRIu64
                    " %s",
                    problem_quote(quota->prefix).text, is_keys ? quota->keys : quota->bytes,
                    is_keys ? quota->max_keys : quota->max_bytes, is_keys ? "keys" : "bytes");
    add_need(result, problem);
}

/* ---- Limits, which are inferred from the refused command
 *
 * A result holds only the error and the failed operation: its encoding is stored, and read by
 * members of other releases.  Where that leaves several limits possible, the message names each. */

/* A short key costs four units of work (WORK_ROW in read_costs.h). */
enum { KEYS_EXAMINED_MAX = PROGRAM_READ_MAX / 4 };

/* As dispatch_run counts them. */
static bool counts_as_range(const struct kv_op *op)
{
    return op->scope != SCOPE_KEY && !op->deferrable && op->type != KV_APPEND &&
           op->type != KV_SKIP;
}

static void explain_program(const struct command *command, uint32_t failed_op, const char *where,
                            struct problem *problem)
{
    const struct kv_op *op = &command->ops[failed_op];
    uint32_t ranges = 0;
    bool has_branches = false;
    for (uint32_t i = 0; i <= failed_op; i++) {
        ranges += counts_as_range(&command->ops[i]) ? 1 : 0;
        has_branches = has_branches || command->ops[i].type == KV_SKIP;
    }
    struct error_text limits = { "" };
    if (counts_as_range(op) && ranges > PROGRAM_RANGES_MAX) {
        error_text_set(&limits, "use at most %d prefixes or ranges", PROGRAM_RANGES_MAX);
        /* The count is exact unless it includes a branch that was not taken. */
        if (!has_branches) {
            problem_set(problem, ERR_TOO_LARGE, "split the request", "%sa request may %s", where,
                        limits.text);
            return;
        }
        error_text_append(&limits, ", and ");
    }
    if (op->type == KV_APPEND)
        error_text_append(&limits, "append a key of at most %d bytes, and ", KEY_SIZE_MAX);
    if (op->type == KV_GET || op->type == KV_POP || op->type == KV_APPEND || op->type == KV_ADD)
        error_text_append(&limits, "return at most %d bytes, and ", BATCH_RESULT_MAX);
    problem_set(problem, ERR_TOO_LARGE, "split the request; holdfast-api(7) explains the limits",
                "%sa request may %sexamine at most %d keys, or fewer if keys or values are large",
                where, limits.text, KEYS_EXAMINED_MAX);
}

/* `command` has failed with ERR_TOO_LARGE, a transaction at its operation `failed_op`.  The message
 * starts with `where`.  Does nothing for a command that clients cannot send. */
static void explain_limit(const struct command *command, uint32_t failed_op, const char *where,
                          struct problem *problem)
{
    if (command->type == COMMAND_PROGRAM && failed_op < command->n)
        explain_program(command, failed_op, where, problem);
    else if (command->type == COMMAND_SET_LEASE)
        problem_set(problem, ERR_TOO_LARGE,
                    "revoke leases that are no longer needed, or put keys with ?ttl=, which need "
                    "no lease; to see the leases: holdfast lease list",
                    "the cluster has reached its limit of %d leases", LEASES_MAX);
    else if (command->type == COMMAND_SET_ROLE)
        problem_set(problem, ERR_TOO_LARGE, "delete a role; to see them: holdfast role list",
                    "the cluster has reached its limit of %d roles", ROLES_MAX);
    else if (command->type == COMMAND_SET_TOKEN)
        problem_set(problem, ERR_TOO_LARGE, "delete a token; to see them: holdfast token list",
                    "the cluster has reached its limit of %d tokens", TOKENS_MAX);
    else if (command->type == COMMAND_EDIT_AUTH)
        problem_set(problem, ERR_TOO_LARGE, "",
                    "the limits are %d users with %d roles each, and %d roles with %d permissions "
                    "each",
                    TOKENS_MAX, TOKEN_ROLES_MAX, ROLES_MAX, ROLE_PERMISSIONS_MAX);
}

/* ---- The failed operation */

enum { WHERE_SIZE = 40 };

/* Records in `failure` which operation of a batch or transaction failed.  `index` is the
 * operation's index in `command`.  Also fills `where` with a prefix for the error message, such as
 * `"then", operation 2: `. */
static void find_operation(const struct call *call, const struct command *command, uint32_t index,
                           struct failure *failure, char where[WHERE_SIZE])
{
    /* A transaction's operations are encoded in this order: the comparisons, the "then" branch, a
     * jump over the "else" branch, and the "else" branch. */
    uint32_t else_index = call->is_txn ? call->n_if + call->n_then + 1 : command->n;
    failure->key = command->ops[index].key;
    /* Report no operation number for a comparison, because one comparison in the client's JSON may
     * have become several operations in `command`. */
    failure->has_operation = index >= call->n_if;
    failure->operation = index < else_index ? index - call->n_if : index - else_index;
    if (call->is_txn && index < call->n_if)
        failure->branch = "if";
    else if (call->is_txn)
        failure->branch = index < else_index ? "then" : "else";
    if (!failure->has_operation)
        snprintf(where, WHERE_SIZE, "\"if\": ");
    else if (failure->branch != NULL)
        snprintf(where, WHERE_SIZE, "\"%s\", operation %u: ", failure->branch, failure->operation);
    else
        snprintf(where, WHERE_SIZE, "operation %u: ", failure->operation);
}

void write_errors_fail(struct call *call)
{
    const struct command_result *result = call->op.write.result;
    struct problem problem;
    struct failure failure = { .problem = &problem, .outcome = OUTCOME_NOT_APPLIED };
    struct command command;
    const struct kv_op *op = NULL;
    char where[WHERE_SIZE] = "";

    bool concerns_whole_write =
        result->err == ERR_KEY_REUSED || result->err == ERR_IDEMPOTENCY_FULL ||
        result->err == ERR_QUOTA_EXCEEDED || result->err == ERR_CLUSTER_QUOTA;
    bool is_decoded =
        command_decode(blob_slice(call->op.write.command), call->worker->ops, &command) == OK;
    if (is_decoded && !concerns_whole_write && result->failed_op < command.n &&
        command.ops[result->failed_op].type != KV_SKIP)
        op = &command.ops[result->failed_op];
    if (call->route->class == CLASS_BATCH && op != NULL)
        find_operation(call, &command, result->failed_op, &failure, where);
    problem_set(&problem, result->err, "", "%s%s", where, err_text(err_public(result->err)));
    failure.ttl_ms = result->failed_left_ms;
    if (result->err == ERR_TOO_LARGE && is_decoded) {
        explain_limit(&command, result->failed_op, where, &problem);
    } else if (result->err == ERR_QUOTA_EXCEEDED) {
        explain_prefix_quota(result, &problem);
    } else if (result->err == ERR_CLUSTER_QUOTA) {
        write_errors_explain_cluster_quota(call, &problem);
    } else if (result->err == ERR_IDEMPOTENCY_FULL) {
        problem_set(&problem, result->err, "",
                    "%s: the cluster keeps at most %d, with %d bytes of responses, as far as its "
                    "disks allow",
                    err_text(result->err), IDEMPOTENCY_KEYS_MAX, IDEMPOTENCY_BYTES_MAX);
    } else if (result->err == ERR_OUT_OF_RANGE && op != NULL && (op->has_min || op->has_max)) {
        char min[32] = "", max[32] = "";
        if (op->has_min)
            snprintf(min, sizeof min, " min=%" PRId64, op->min);
        if (op->has_max)
            snprintf(max, sizeof max, " max=%" PRId64, op->max);
        problem_set(&problem, result->err,
                    "nothing was changed; try again when the key has another value",
                    "%sadding %" PRId64 " would take key %s out of range:%s%s", where,
                    (int64_t)op->number, problem_quote(op->key).text, min, max);
        if (failure.ttl_ms > 0)
            snprintf(problem.hint, sizeof problem.hint,
                     "nothing was changed; the key expires in %" PRIu64 " ms", failure.ttl_ms);
    } else if (result->err == ERR_KEY_NOT_FOUND && op != NULL) {
        problem_set(&problem, result->err, "it may have expired; put it again, with a ttl",
                    "%sthere is no key %s", where, problem_quote(op->key).text);
    } else if (result->err == ERR_BAD_REQUEST && op != NULL && op->type == KV_TOUCH) {
        problem_set(&problem, result->err,
                    "renew that lease with a keepalive, or put the key again with a ttl",
                    "%skey %s is bound to a shared lease, and has no time to live of its own",
                    where, problem_quote(op->key).text);
    } else if (result->err == ERR_CONDITION_FAILED && op != NULL) {
        struct problem_quote quote = problem_quote(op->key);
        unsigned long long now = result->failed_revision;
        failure.has_revision = true;
        failure.revision = result->failed_revision;
        call->etag = call->route->class == CLASS_BATCH ? 0 : result->failed_revision;
        if (now == 0)
            problem_set(&problem, result->err,
                        op->keep_lease ? "it may have expired; put it again, with a ttl" : "",
                        "%skey %s does not exist", where, quote.text);
        else if (op->condition == CONDITION_REVISION && op->revision == 0)
            problem_set(&problem, result->err, "", "%skey %s exists, with revision %llu", where,
                        quote.text, now);
        else
            problem_set(&problem, result->err, "", "%skey %s has revision %llu, not %llu", where,
                        quote.text, now, (unsigned long long)op->revision);
    }
    call_fail_with(call, &failure);
}
