/* op_errors.c - explains to the client why the node has failed its op: no leader, no space, a
 * timeout, or a fault of this node. */
#include <api/call.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/write_errors.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/shortage.h>
#include <node/node.h>
#include <node/obstacle.h>
#include <node/op.h>
#include <raft/raft.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

static bool only_deletes(const struct call *call)
{
    struct command command;
    if (!op_is_write(&call->op) ||
        command_decode(blob_slice(call->op.write.command), call->worker->ops, &command) != OK)
        return false;
    for (uint32_t i = 0; command.type == COMMAND_PROGRAM && i < command.n; i++) {
        enum kv_op_type type = command.ops[i].type;
        if (type != KV_DELETE && type != KV_GET && type != KV_GUARD && type != KV_SKIP)
            return false;
    }
    return command.type == COMMAND_PROGRAM || command.type == COMMAND_END_LEASE;
}

/* Returns true if the request has failed because it had to wait for this node to apply entries, as
 * any request with ?wait= does. */
static bool failed_for_own_space(const struct call *call)
{
    const struct obstacle *fault = obstacles_first_fault(&call->node_status.obstacles);
    bool waits = !op_is_write(&call->op) || op_waits_for_condition(&call->op);
    return waits && fault != NULL && fault->part == PART_DISK;
}

void call_explain_no_space(const struct call *call, struct problem *problem)
{
    const struct node_status *status = &call->node_status;
    if ((call->is_read && !call->is_write) || failed_for_own_space(call))
        problem_set(problem, ERR_NO_SPACE, "ask another node, or read with ?consistency=stale",
                    "no space left: this node cannot store the newest data");
    else if (status->role == RAFT_LEADER && status->pinned_by != 0)
        problem_set(problem, ERR_NO_SPACE, "terminate or resume that process; reads still work",
                    "process %ld on this node's machine is reading the data directory and "
                    "pinning its free pages: the storage is full",
                    status->pinned_by);
    else if (status->role == RAFT_LEADER && status->shortage != SHORTAGE_BLOCKS)
        problem_set(problem, ERR_NO_SPACE, shortage_advice(status->shortage),
                    "the storage is full: on this node, %s", shortage_cause(status->shortage));
    /* A refused delete needs its own hint, because the default hint for ERR_NO_SPACE says that
     * deletes still work. */
    else if (only_deletes(call))
        problem_set(problem, ERR_NO_SPACE,
                    "free disk space, or start the members that are down; to see which nodes lack "
                    "space: holdfast doctor",
                    "the storage is full: too few members have space in their logs, even for a "
                    "delete");
    else
        problem_set(problem, ERR_NO_SPACE, "",
                    "the storage is full: too few members have disk space for this write");
}

const char *call_error_text(struct call *call, enum err err)
{
    if (err == ERR_SHUTTING_DOWN && !call->submitted && call->op.err == err && call->op.why != NULL)
        return call->op.why;
    const struct obstacle *fault =
        obstacles_first_fault(&worker_node_status(call->worker)->obstacles);
    bool is_from_fault = err == ERR_SHUTTING_DOWN || err == ERR_NO_SPACE;
    return is_from_fault && fault != NULL ? fault->why : err_text(err);
}

void call_explain_error(struct call *call, enum err err, struct problem *problem)
{
    if (err == ERR_OVERLOADED && call->limit.text[0] != '\0')
        problem_set(problem, err, "", "too many requests: the limit is %s", call->limit.text);
    else if (err == ERR_OVERLOADED && call->hung_up)
        problem_set(problem, err,
                    "keep both directions of the connection open until the response arrives",
                    "the wait has ended, because the client has closed its sending side");
    else
        problem_set(problem, err, "", "%s", call_error_text(call, err_public(err)));
}

void call_fail_cancelled(struct call *call)
{
    struct problem problem;
    call_explain_error(call, call->op.err == ERR_NO_LEADER ? ERR_NO_LEADER : ERR_OVERLOADED,
                       &problem);
    call_fail(call, &problem);
}

void call_explain_unverified(enum err err, const char *why, struct problem *problem)
{
    problem_set(problem, err,
                "check the token for a typing error; if it is right, ask another node, or use a "
                "root token",
                "this token or client certificate is unknown here, but may be new: %s", why);
}

void call_fail_op(struct call *call)
{
    const struct op *op = &call->op;
    if (op->elsewhere) {
        call_redirect_to_leader(call);
        return;
    }
    if (op_write_result(op) != NULL) {
        write_errors_fail(call);
        return;
    }
    struct problem problem;
    struct failure failure = { .problem = &problem, .outcome = OUTCOME_NOT_APPLIED };

    if (op_is_write(op) || op->type == OP_CHANGE)
        failure.outcome = op->outcome;
    call_explain_error(call, op->err, &problem);
    if (op->err == ERR_TOO_LARGE && op_is_write(op))
        problem_set(&problem, op->err, "split the request",
                    "a write may take at most %d bytes in the log", COMMAND_SIZE_MAX);
    if (op->err == ERR_CORRUPT || op->err == ERR_IO)
        problem_set(&problem, op->err, "", "the stored data could not be read");
    const struct obstacle *fault = obstacles_first_fault(&call->node_status.obstacles);
    if (op->err == ERR_NO_SPACE)
        call_explain_no_space(call, &problem);
    /* Here ERR_IDEMPOTENCY_FULL means that there is no disk space to store the write's response for
     * retries.  Replace the error's default text, which blames the number of idempotency keys. */
    if (op->err == ERR_IDEMPOTENCY_FULL)
        problem_set(&problem, op->err,
                    "send the request without its Idempotency-Key, unless an earlier copy may "
                    "have been applied; or acknowledge earlier responses with Idempotency-Done",
                    "the storage is too full to keep the response for another idempotency key");
    if (op->err == ERR_NO_LEADER && call->node_status.refused_by_mark != 0)
        problem_set(
            &problem, op->err,
            "start or reconnect that node; if it is lost or damaged, see holdfast doctor",
            "there is no leader: this node waits for %s, which has writes that this node lacks",
            call->node_status.waits_for);
    bool is_always_local = call->route != NULL && call->route->needs == NEEDS_OPERATE &&
                           (call->route->parameters & (PARAM_REDIRECT | PARAM_CONSISTENCY)) == 0;
    if (op->err == ERR_NO_LEADER && op->type == OP_BARRIER &&
        (call->parameters.consistency == CONSISTENCY_STALE || is_always_local) &&
        op->credential.kind != CREDENTIAL_ROOT && call_auth_is_enabled(call))
        problem_set(&problem, op->err,
                    "use the root token; if there is none, restart this node with "
                    "--root-token-file=FILE",
                    "this node has no leader, and may be too far behind to verify this identity");
    if (op->is_unverified)
        call_explain_unverified(op->err, op->why, &problem);
    /* ERR_NO_LEADER can also mean that this node has a fault, such as a damaged state.  In that
     * case, name the fault in the error, so that the client does not assume an ordinary election.
     * A fault may need an operator, and it blocks even stale reads. */
    if (op->err == ERR_NO_LEADER && fault != NULL && fault->refusal == op->err)
        problem_set(&problem, op->err,
                    "ask another node; holdfast doctor and this node's log say what to do", "%s",
                    fault->why);
    /* A write ends with ERR_TIMEOUT either when its timeout has passed, or earlier if a snapshot
     * hides its outcome.  The time waited shows which of the two has happened.  Allow a margin,
     * because the clocks are rounded to milliseconds. */
    enum { CLOCK_ROUNDING_MS = 2 };
    uint64_t waited_ms = (call_now_us(call) - call->started_us) / 1000;
    bool ended_early = waited_ms + CLOCK_ROUNDING_MS < call->parameters.timeout_ms;
    if (op->err == ERR_TIMEOUT && op_is_write(op) && op->outcome == OUTCOME_UNKNOWN)
        problem_set(&problem, op->err, "",
                    ended_early
                        ? "this node has caught up from a snapshot, and cannot tell whether the "
                          "write was applied"
                        : "the write was not confirmed in %ums; it may still be applied",
                    call->parameters.timeout_ms);
    else if (op->err == ERR_TIMEOUT)
        problem_set(&problem, op->err, "", "the request timed out after %ums",
                    call->parameters.timeout_ms);
    call_fail_with(call, &failure);
}

bool call_op_failed(struct call *call)
{
    if (call->op.err == OK)
        return false;
    call_fail_op(call);
    return true;
}
