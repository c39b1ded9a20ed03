/* forwarded_requests.c - handles, on the leader, the requests that followers forward.  Each one
 * becomes a local request, whose result is sent back to the follower.
 *
 * The network may delay or repeat a message, and a write must never be applied twice.  So each
 * forwarded request has a unique id, and the leader remembers the ids that it has seen.
 *
 * A restart loses those ids, so the node could mistake a repeated request for a new one.  To
 * prevent that, each request names the term of the leader that it is meant for.  The node ignores a
 * request for a term that began before its last restart. */
#include <node/forwarded_requests.h>

#include <auth/auth.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <node/membership/change_requests.h>
#include <node/node.h>
#include <node/op.h>
#include <node/requests/reads/reads.h>
#include <node/requests/waiting/waiters.h>
#include <node/requests/writes/writes.h>
#include <node/shared/peers.h>
#include <peer/peer.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/configuration.h>
#include <wire/log_record.h>
#include <wire/member_change.h>

#include <string.h>

struct remote {
    /* This field must come first, because internal_op_done frees the whole struct through a pointer
     * to `op`. */
    struct op op;
    struct node *node;
    raft_id from;
    uint64_t request;
    struct member_change change;
    unsigned char trace[FORWARD_TRACE_SIZE];
    /* The request's arrival time.  Set only for writes that carry a tracing context. */
    uint64_t arrived_us;
    RB_ENTRY(remote) by_request;
};

static int compare_requests(const struct remote *a, const struct remote *b)
{
    if (a->from != b->from)
        return a->from < b->from ? -1 : 1;
    return (a->request > b->request) - (a->request < b->request);
}

RB_GENERATE_PRIVATE(open_keepalives, remote, by_request, compare_requests)

static struct remote *remote_new(struct node *node, raft_id from, uint64_t request,
                                 enum op_type type, void (*done)(struct op *op))
{
    struct remote *remote = memory_new(sizeof *remote);
    *remote = (struct remote){ .node = node, .from = from, .request = request };
    remote->op.type = type;
    /* The leader serves clients round-robin, and treats each forwarding follower as one client.
     * Other clients are identified by their token's id.  Invert the follower's id, so that follower
     * 5 is not mistaken for token 5. */
    remote->op.client = ~(uint64_t)from;
    remote->op.done = done;
    remote->op.user = remote;
    return remote;
}

static bool is_late_or_repeated(struct node *node, raft_id from, uint64_t request, raft_term term)
{
    return term > node->term || term <= node->boot_term ||
           peers_is_duplicate(peers_find(node, from), request);
}

static void refuse(struct node *node, struct op *op)
{
    op->outcome = OUTCOME_NOT_APPLIED;
    node_complete(node, op, ERR_NO_LEADER);
}

static bool is_keepalive(struct slice command)
{
    return command_has_type(command, COMMAND_KEEP_LEASE);
}

static void on_write_done(struct op *op)
{
    struct remote *remote = op->user;
    struct blob *result = op->write.result != NULL ? result_encode(op->write.result) : NULL;
    struct frame frame = { .type = FRAME_FORWARD_REPLY, .request = remote->request };
    /* An encoded result carries its own error code, so the frame's `err` is used only if there is
     * no result. */
    frame.forward_reply.err = result != NULL ? OK : op->err;
    frame.forward_reply.outcome = op->outcome;
    if (result != NULL)
        frame.forward_reply.result = blob_slice(result);
    peers_send(remote->node, remote->from, LANE_BULK, &frame);
    const struct node_host *host = &remote->node->host;
    if (op->write.trace.size > 0 && host->traced != NULL)
        host->traced(host->arg, op, node_now_us(remote->node) - remote->arrived_us);
    if (is_keepalive(blob_slice(op->write.command)))
        RB_REMOVE(open_keepalives, &remote->node->open_keepalives, remote);
    blob_unref(result);
    internal_op_done(op);
}

/* A follower repeats a keepalive, in case it or its reply was lost.  A copy of one that is still
 * open would only add to the load that has delayed the reply. */
static bool must_ignore_write(struct node *node, raft_id from, const struct frame *frame)
{
    if (!is_keepalive(frame->forward.command))
        return is_late_or_repeated(node, from, frame->request, frame->forward.term);
    struct remote wanted = { .from = from, .request = frame->request };
    return RB_FIND(open_keepalives, &node->open_keepalives, &wanted) != NULL;
}

void forwarded_on_write(struct node *node, raft_id from, const struct frame *frame)
{
    if (must_ignore_write(node, from, frame))
        return;
    struct remote *remote = remote_new(node, from, frame->request, OP_WRITE, on_write_done);
    remote->op.deadline_ms = node_now(node) + frame->forward.timeout_ms;
    remote->op.read.question =
        (struct raft_question){ from, frame->incarnation, frame->forward.term };
    remote->op.write.only_term = frame->forward.term;
    remote->op.write.origin = (struct origin){ from, frame->request };
    remote->op.write.command = blob_copy(frame->forward.command);
    if (frame->forward.trace.size > 0) {
        memcpy(remote->trace, frame->forward.trace.data, sizeof remote->trace);
        remote->op.write.trace = slice_of(remote->trace, sizeof remote->trace);
        remote->arrived_us = node_now_us(node);
    }
    if (is_keepalive(frame->forward.command))
        RB_INSERT(open_keepalives, &node->open_keepalives, remote);
    node->stats.forwarded_in++;
    if (frame->forward.term != node->term || node->role != RAFT_LEADER)
        refuse(node, &remote->op);
    else if (command_must_be_ready(frame->forward.command))
        waiters_submit_forwarded(node, &remote->op);
    else
        writes_submit(node, &remote->op);
}

static void on_change_done(struct op *op)
{
    struct remote *remote = op->user;
    struct blob *configuration = NULL;
    struct frame frame = { .type = FRAME_CHANGE_REPLY, .request = remote->request };
    frame.change_reply.err = op->err;
    frame.change_reply.outcome = op->outcome;
    frame.change_reply.member = op->err == OK ? op->change.leader : op->change.unhealthy;
    if (op->why != NULL)
        frame.change_reply.why = slice_text(op->why);
    /* configuration_encode asserts that its input is not a new cluster's initial (`bootstrapping`)
     * configuration.  That one should not occur here, because the first leader replaces it right
     * after the election. */
    if (op->change.configuration != NULL && !op->change.configuration->members.bootstrapping) {
        configuration = configuration_encode(op->change.configuration);
        frame.change_reply.configuration = blob_slice(configuration);
    }
    peers_send(remote->node, remote->from, LANE_BULK, &frame);
    blob_unref(configuration);
    internal_op_done(op);
}

void forwarded_on_change(struct node *node, raft_id from, const struct frame *frame)
{
    if (is_late_or_repeated(node, from, frame->request, frame->change.term))
        return;
    struct remote *remote = remote_new(node, from, frame->request, OP_CHANGE, on_change_done);
    remote->op.deadline_ms = node_now(node) + frame->change.timeout_ms;
    remote->op.change.request = &remote->change;
    remote->op.change.is_from_follower = true;
    remote->change = frame->change.change;
    remote->op.credential.kind =
        frame->change.is_unchecked ? CREDENTIAL_UNCHECKED : CREDENTIAL_NODE;
    if (frame->change.term == node->term && node->role == RAFT_LEADER)
        change_submit(node, &remote->op);
    else
        refuse(node, &remote->op);
}

static void on_read_index_done(struct op *op)
{
    struct remote *remote = op->user;
    struct frame frame = { .type = FRAME_READ_INDEX_REPLY, .request = remote->request };
    frame.read_index_reply.ok = op->err == OK;
    frame.read_index_reply.index = op->err == OK ? op->read.index : 0;
    peers_send(remote->node, remote->from, LANE_CONTROL, &frame);
    internal_op_done(op);
}

void forwarded_on_read_index(struct node *node, raft_id from, const struct frame *frame)
{
    struct remote *remote = remote_new(node, from, frame->request, OP_BARRIER, on_read_index_done);
    remote->op.deadline_ms = node_now(node) + raft_network_timeout(node->raft);
    remote->op.read.question =
        (struct raft_question){ from, frame->incarnation, frame->read_index.term };
    if (node->role == RAFT_LEADER)
        reads_submit_index_only(node, &remote->op);
    else
        refuse(node, &remote->op);
}
