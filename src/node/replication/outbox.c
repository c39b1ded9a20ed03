/* outbox.c - holds back the Raft core's messages until the log writes that they depend on are
 * durable, and then encodes and sends them.
 *
 * When the core produces an AppendEntries message, it gives only a range of log indexes.  This file
 * reads the entries in that range, and splits them into network frames of limited size.  If only
 * part of the range is sent, peer->resend_after records that, and the core sends the rest later. */
#include <node/replication/outbox.h>

#include <base/panic.h>
#include <base/slice.h>
#include <node/log/leader_promise.h>
#include <node/log/log_writer.h>
#include <node/shared/peers.h>
#include <peer/peer.h>
#include <wire/frame/frame.h>

#include <string.h>

enum {
    /* At most this many outgoing Raft messages are held back until a log write is durable.  Beyond
     * that, the oldest message is dropped. */
    HELD_MAX = 1024,
    /* The size limit of one append frame. A larger entry gets a frame of its own. */
    FRAME_BYTES_MAX = 1024 * 1024,
    /* The size limit of an append while the leader is still searching for the point where the
     * follower's log matches its own ("probing"). */
    PROBE_BYTES = 64 * 1024,
};

struct outbox {
    struct raft_msg held[HELD_MAX];
    uint32_t n_held;
    /* Messages from this node to itself that are ready to be delivered. */
    struct raft_msg loopback[HELD_MAX];
    uint32_t n_loopback;
};

void outbox_start(struct node *node)
{
    node->outbox = node_alloc(node, sizeof *node->outbox);
}

/* ---- sending the entries of an append message */

struct append {
    struct node *node;
    /* The frame that is being filled.  frame.raft.msg.append.n counts the records added so far. */
    struct frame frame;
    /* How many of the entries that the Raft core wants to send have not been added to a frame
     * yet. */
    uint32_t left;
    size_t frame_bytes;
    size_t bytes;
};

static void append_flush(struct append *append)
{
    struct raft_msg *msg = &append->frame.raft.msg;
    peers_send(append->node, msg->to, LANE_BULK, &append->frame);
    msg->append.prev += msg->append.n;
    msg->append.prev_term = raft_term_at(append->node->raft, msg->append.prev);
    msg->append.n = 0;
    append->frame_bytes = 0;
}

/* Returns true if the append is a probe and has reached PROBE_BYTES, so that the rest should not be
 * sent.
 *
 * A large append travels as several frames.  When the follower acknowledges the first frame of a
 * probe, the Raft core continues from the end of that frame.  Any further frames would thus be sent
 * twice, which wastes time on a slow link. */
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

/* Adds one record to the outgoing frame, and sends the frame when it is full.  Returns false to
 * stop reading records.
 *
 * Records come first from the disk, and then from the in-memory tail of the log.  The frame only
 * points to its records, and a pointer to a record from disk dangles once the disk read has ended.
 * So the frame is also sent when the last record from disk is added, before that read ends. */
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

/* Returns true if the send queue to the follower is so long that the append `msg` should be
 * postponed.  The Raft core limits the number of messages in flight, but not their size.  On a slow
 * link the queue would overflow and drop an append, which would make all later appends useless. */
static bool is_congested(const struct node *node, const struct raft_msg *msg)
{
    /* An append whose `prev` is 0 cannot be postponed, so report no congestion for it.  Postponing
     * stores `prev` in `peer->resend_after` as the point to resend from, and 0 there means "nothing
     * to resend". */
    if (msg->append.prev == 0)
        return false;
    return peers_link_status(node, msg->to).backlog_bytes >= APPEND_BYTES_MAX;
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
        return; /* The peer was removed while this message was waiting to be sent. */
    if (peer->resend_after != 0 && msg->append.prev >= peer->resend_after)
        return; /* The previous append was only partly sent, so this one would leave a gap. */
    if (msg->append.n == 0) {
        append_flush(&append);
        return;
    }
    if (msg->append.prev + 1 < raft_first_index(node->raft))
        return; /* The entries were compacted while this message waited to be sent. */
    if (!is_congested(node, msg))
        log_writer_read(node, msg->append.prev + 1, append_add, &append);
    /* If the message was truncated, for example because of congestion or a size limit, record the
     * index of the last entry that went out.  core_run passes that index to the Raft core, which
     * sends the remaining entries later. */
    if (append.left > 0) {
        peer->resend_after = msg->append.prev + msg->append.n - append.left;
        node_wake(node);
    }
}

/* ---- sending and holding messages of any type */

/* A restart erases the promise in a heartbeat reply, so a restarted node refuses to vote for a
 * fixed time that it saved on disk beforehand (promise_longest_ms).  A longer promise could be
 * broken, so cap `promise_ms` at that time. */
static void cap_promise(struct node *node, struct raft_msg *msg)
{
    if (msg->type == RAFT_HEARTBEAT_REPLY &&
        msg->heartbeat_reply.promise_ms > promise_longest_ms(node))
        msg->heartbeat_reply.promise_ms = promise_longest_ms(node);
}

/* Log replication uses the bulk connection.  So a commit follows its entries, and under load it
 * shares a body with the next append and with the replies to forwarded writes. */
static enum lane lane_of(enum raft_msg_type type)
{
    bool replicates = type == RAFT_APPEND_REPLY || type == RAFT_COMMIT || type == RAFT_MARK;
    return replicates ? LANE_BULK : LANE_CONTROL;
}

static void send_now(struct node *node, const struct raft_msg *msg)
{
    if (msg->to == node->config.identity.id) {
        struct outbox *box = node->outbox;
        ASSERT(box->n_loopback < HELD_MAX);
        box->loopback[box->n_loopback++] = *msg;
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
    peers_send(node, msg->to, lane_of(msg->type), &frame);
}

/* Returns true if the term has changed while `msg` was waiting to be sent, so that `msg` should be
 * dropped.  Dropping is safe for any message of an old term.  An old append must be dropped,
 * because its entries may have been replaced in the log.  Pre-vote messages never count as
 * outdated, because their `term` is not the sender's current term. */
static bool is_outdated(const struct node *node, const struct raft_msg *msg)
{
    bool pre = (msg->type == RAFT_VOTE && msg->vote.pre) ||
               (msg->type == RAFT_VOTE_REPLY && msg->vote_reply.pre);
    return !pre && msg->term != node->term;
}

/* Frees a slot in `held`, the messages that wait for a log write, by dropping the oldest one that
 * is addressed to another node.  Raft resends such messages if they are lost.  It does not resend
 * this node's messages to itself, such as a candidate's own vote, so those are kept. */
static void drop_one_held(struct node *node)
{
    struct outbox *box = node->outbox;
    uint32_t i = 0;
    while (i < box->n_held && box->held[i].to == node->config.identity.id)
        i++;
    /* The loop must have found a message for another node.  `held` is full, with HELD_MAX messages.
     * At most LOG_WRITES_MAX of them, one per pending log write, are addressed to this node itself,
     * and LOG_WRITES_MAX is less than HELD_MAX. */
    ASSERT(i < box->n_held);
    box->n_held--;
    memmove(box->held + i, box->held + i + 1, (box->n_held - i) * sizeof *box->held);
}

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

void outbox_release(struct node *node)
{
    struct outbox *box = node->outbox;
    uint32_t kept = 0;
    bool has_voted = false;
    for (uint32_t i = 0; i < box->n_held; i++) {
        const struct raft_msg *msg = &box->held[i];
        if (msg->after > node->durable_ticket) {
            box->held[kept++] = *msg;
            continue;
        }
        /* While our vote was waiting for the disk, the candidate may have timed out and asked for a
         * pre-vote.  Our vote can still win the current election for the candidate, but our
         * pre-vote could make the candidate abandon that election and start another.  So send only
         * the vote. */
        bool is_pre_vote_after_vote = has_voted && is_grant(msg, true);
        if (!is_outdated(node, msg) && !is_pre_vote_after_vote) {
            has_voted = has_voted || is_grant(msg, false);
            send_now(node, msg);
        }
    }
    box->n_held = kept;
}

bool outbox_take_loopback(struct node *node, struct raft_msg *msg)
{
    struct outbox *box = node->outbox;
    if (box->n_loopback == 0)
        return false;
    *msg = box->loopback[0];
    box->n_loopback--;
    memmove(box->loopback, box->loopback + 1, box->n_loopback * sizeof *box->loopback);
    return true;
}
