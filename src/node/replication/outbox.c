/* outbox.c - sends the core's messages: now, or when the write that they wait for is durable.
 * An append is turned into frames here: its entries are fetched, split by number and size. */
#include "outbox.h"

#include "../membership/lost_writes.h"
#include "../peers.h"
#include "follower_pacing.h"
#include "leader_promise.h"
#include "log_writer.h"

#include <holdfast/blob.h>
#include <holdfast/panic.h>
#include <holdfast/peer.h>
#include <holdfast/wire.h>

#include <string.h>

enum {
    HELD_MAX = 1024, /* messages that wait for their ticket; beyond, the oldest is dropped */
    FRAME_BYTES_MAX = 1024 * 1024, /* of one append frame, but at least one entry */
    PROBE_BYTES = 64 * 1024,       /* a probe stops adding frames at this size */
};

struct outbox {
    struct raft_msg held[HELD_MAX];
    uint32_t n_held;
    struct raft_msg own[HELD_MAX]; /* from this node to itself */
    uint32_t n_own;
};

void outbox_start(struct node *node)
{
    node->outbox = memory_new(sizeof *node->outbox);
}

static bool is_reply(enum raft_msg_type type)
{
    return type == RAFT_VOTE_REPLY || type == RAFT_APPEND_REPLY || type == RAFT_HEARTBEAT_REPLY;
}

/* ---- appends */

struct append {
    struct node *node;
    struct frame frame; /* the one being filled; msg.append.n counts its records */
    uint32_t left;      /* entries still asked for */
    size_t frame_bytes;
    size_t bytes;
};

static void append_flush(struct append *append)
{
    struct raft_msg *msg = &append->frame.raft.msg;
    peers_send(append->node, msg->to, LANE_BULK, false, &append->frame);
    msg->append.prev += msg->append.n;
    msg->append.prev_term = raft_term_at(append->node->raft, msg->append.prev);
    msg->append.n = 0;
    append->frame_bytes = 0;
}

/* The core resumes after the first frame of a probe that is acknowledged, and sends the rest again.
 * On a slow link that matters, so a probe ends early. */
static bool is_large_probe(const struct append *append)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    if (append->bytes < PROBE_BYTES)
        return false;
    uint32_t n = raft_progress(append->node->raft, members);
    for (uint32_t i = 0; i < n; i++)
        if (members[i].id == append->frame.raft.msg.to)
            return members[i].probing;
    return false;
}

/* A record that comes from the log lives only while the log is being read, so a frame never mixes
 * entries of the log with those of the tail, and is sent before the read ends. */
static bool append_add(void *arg, raft_index index, struct slice record)
{
    struct append *append = arg;
    struct raft_msg *msg = &append->frame.raft.msg;
    bool frame_full = msg->append.n == append->node->config.batch_entries ||
                      (msg->append.n > 0 && append->frame_bytes + record.size > FRAME_BYTES_MAX);
    bool is_enough = append->bytes + record.size > APPEND_BYTES_MAX ||
                     log_writer_should_yield(append->node, index);
    if ((append->bytes > 0 && is_enough) || (frame_full && is_large_probe(append))) {
        if (msg->append.n > 0)
            append_flush(append);
        return false;
    }
    if (frame_full)
        append_flush(append);
    append->frame.raft.record_bytes[msg->append.n++] = record;
    append->frame_bytes += record.size;
    append->bytes += record.size;
    append->left--;
    if (append->left == 0 || index + 1 == log_writer_memory_first(append->node))
        append_flush(append);
    return append->left > 0;
}

/* The core's max_inflight counts messages, not bytes.  On a slow link the queue would overflow, and
 * all that follows a dropped frame would be sent in vain.  So entries wait in the log until the
 * link has caught up.  (truncated_at cannot hold back the first entry.) */
static bool is_congested(const struct node *node, const struct raft_msg *msg)
{
    return msg->append.prev > 0 &&
           peers_link_status(node, msg->to).backlog_bytes >= APPEND_BYTES_MAX;
}

static void send_append(struct node *node, const struct raft_msg *msg)
{
    static struct slice records[RAFT_BATCH_MAX];
    struct append append = { .node = node, .left = msg->append.n };
    append.frame.type = FRAME_RAFT;
    append.frame.raft.msg = *msg;
    append.frame.raft.record_bytes = records;
    append.frame.raft.msg.append.n = 0;
    struct peer *peer = peers_find(node, msg->to);
    if (peer == NULL)
        return; /* forgotten since this message was held */
    if (peer->truncated_at != 0 && msg->append.prev >= peer->truncated_at)
        return; /* the previous append was cut short */
    if (msg->append.n == 0) {
        append_flush(&append);
        return;
    }
    if (msg->append.prev + 1 < raft_first_index(node->raft))
        return; /* it waited while its entries were dropped; the core knows of that */
    if (!is_congested(node, msg)) {
        log_writer_read(node, msg->append.prev + 1, append_add, &append);
        pacing_sent(node, peer, msg->append.prev + msg->append.n - append.left);
    }
    if (append.left > 0) { /* after this step, RAFT_SENT makes the core resend the rest */
        peer->truncated_at = msg->append.prev + msg->append.n - append.left;
        node_wake(node);
    }
}

/* ---- any message */

/* Caps a promise at the stored duration, which a restart would honor. */
static void cap_promise(struct node *node, struct raft_msg *msg)
{
    if (msg->type == RAFT_HEARTBEAT_REPLY &&
        msg->heartbeat_reply.promise_ms > promise_longest_ms(node))
        msg->heartbeat_reply.promise_ms = promise_longest_ms(node);
}

static void send_now(struct node *node, const struct raft_msg *msg)
{
    if (msg->to == node->config.identity.id) {
        struct outbox *box = node->outbox;
        ASSERT(box->n_own < HELD_MAX);
        box->own[box->n_own++] = *msg;
        node_wake(node);
        return;
    }
    node->stats.msgs_out[msg->type]++;
    if (msg->type == RAFT_APPEND) {
        send_append(node, msg);
        return;
    }
    struct frame frame = { .type = FRAME_RAFT, .raft.msg = *msg };
    cap_promise(node, &frame.raft.msg);
    /* A reply uses its request's lane, and releases the request that waits there. */
    enum lane lane =
        msg->type == RAFT_APPEND_REPLY || msg->type == RAFT_MARK ? LANE_BULK : LANE_CONTROL;
    peers_send(node, msg->to, lane, is_reply(msg->type), &frame);
    if (msg->type == RAFT_APPEND_REPLY)
        receipt_send(node, msg);
}

/* A message of an earlier term may be dropped, and an append must be: its entries may have been
 * replaced since.  A pre-vote's term is not the sender's, so it is left alone. */
static bool outdated(const struct node *node, const struct raft_msg *msg)
{
    bool pre = (msg->type == RAFT_VOTE && msg->vote.pre) ||
               (msg->type == RAFT_VOTE_REPLY && msg->vote_reply.pre);
    return !pre && msg->term != node->term;
}

/* Drops the oldest message to another node: Raft repeats what is lost between servers, but a
 * candidate's own vote comes only once. */
static void drop_one_held(struct node *node)
{
    struct outbox *box = node->outbox;
    uint32_t i = 0;
    while (i < box->n_held && box->held[i].to == node->config.identity.id)
        i++;
    ASSERT(i < box->n_held); /* at most one message to itself per unfinished write */
    box->n_held--;
    memmove(box->held + i, box->held + i + 1, (box->n_held - i) * sizeof *box->held);
}

/* A message waits for its ticket. */
void outbox_send(struct node *node, const struct raft_msg *msg)
{
    struct outbox *box = node->outbox;
    if (msg->after <= node->durable_ticket) {
        send_now(node, msg);
        return;
    }
    if (box->n_held == HELD_MAX)
        drop_one_held(node);
    box->held[box->n_held++] = *msg;
}

static bool is_grant(const struct raft_msg *msg, bool pre)
{
    return msg->type == RAFT_VOTE_REPLY && msg->vote_reply.granted && msg->vote_reply.pre == pre;
}

/* Pre-votes that have waited behind this node's vote are dropped.  They were requested because the
 * vote was slow, and would depose the leader that it is about to elect. */
void outbox_release(struct node *node)
{
    struct outbox *box = node->outbox;
    uint32_t kept = 0;
    bool has_voted = false;
    for (uint32_t i = 0; i < box->n_held; i++) {
        const struct raft_msg *msg = &box->held[i];
        if (msg->after > node->durable_ticket) {
            box->held[kept++] = *msg;
        } else if (!outdated(node, msg) && !(has_voted && is_grant(msg, true))) {
            has_voted = has_voted || is_grant(msg, false);
            send_now(node, msg);
        }
    }
    box->n_held = kept;
}

bool outbox_take_loopback(struct node *node, struct raft_msg *msg)
{
    struct outbox *box = node->outbox;
    if (box->n_own == 0)
        return false;
    *msg = box->own[0];
    box->n_own--;
    memmove(box->own, box->own + 1, box->n_own * sizeof *box->own);
    return true;
}
