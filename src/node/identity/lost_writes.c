/* lost_writes.c - detects that this node has lost log entries that it had acknowledged.  That
 * happens if its data directory was replaced by an old copy, or if its disk has lost flushed data.
 * Raft is unsafe if such a node keeps voting.
 *
 * The leader keeps each follower's latest receipt of the current term.  The leader sends the
 * receipt back when the follower restarts, or when the follower rejects an append below the
 * receipt's index.  A rejection alone does not prove a loss, because it may merely be a delayed
 * message.
 *
 * Within one term, a log never shrinks below an index that was acknowledged in that term, even if
 * messages are delayed, lost or duplicated.  So a node whose log ends before the index in its own
 * receipt has lost writes.  The node records the loss on disk, stops, and refuses to start
 * again. */
#include <node/identity/lost_writes.h>

#include <base/blob.h>
#include <base/encoding/hex.h>
#include <base/err.h>
#include <base/log.h>
#include <base/slice.h>
#include <node/identity/digest_check.h>
#include <node/log/log_writer.h>
#include <node/shared/peers.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <storage/meta_table.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <sha256.h>
#include <stdio.h>
#include <string.h>

static const char ROW[] = "lost_writes";

/* ---- receipts
 *
 * A receipt has the term, the index, and a proof: a SHA-256 hash of both numbers and a secret key.
 * That key exists only in this data directory. So no peer can forge a receipt to make this node
 * believe that it has lost writes. */

struct receipts {
    unsigned char key[DIRECTORY_KEY_SIZE];
    bool is_key_saved; /* True once `key` is on disk. No receipts are sent before that. */
    /* The index and term of the latest log entry that this process has acknowledged to a leader.
     * At startup, this is set to the last entry of the log. */
    struct raft_position highest;
    /* True once a receipt that the leader has sent back proves that this node has lost log entries.
     * The node is then about to stop. */
    bool has_lost_writes;
};

void lost_start(struct node *node)
{
    node->receipts = memory_new(sizeof *node->receipts);
    node->receipts->highest = raft_last_position(node->raft);
}

static uint64_t proof(const struct node *node, raft_term term, raft_index index)
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    uint64_t numbers[2] = { term, index }, out;
    SHA256_CTX sha256;
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, node->receipts->key, DIRECTORY_KEY_SIZE);
    SHA256_Update(&sha256, (const unsigned char *)numbers, sizeof numbers);
    SHA256_Final(digest, &sha256);
    memcpy(&out, digest, sizeof out);
    return out;
}

void receipt_send(struct node *node, const struct raft_msg *reply)
{
    if (!node->receipts->is_key_saved || !reply->append_reply.ok || reply->append_reply.match == 0)
        return;
    struct raft_position position = { reply->append_reply.match, reply->term };
    if (raft_is_before(node->receipts->highest, position))
        node->receipts->highest = position;
    struct frame frame = { .type = FRAME_ACKNOWLEDGED };
    frame.acknowledged.term = reply->term;
    frame.acknowledged.index = reply->append_reply.match;
    frame.proof = proof(node, reply->term, reply->append_reply.match);
    peers_send(node, reply->to, LANE_BULK, &frame);
}

/* Returns the highest log index that this node can have acknowledged in `term`, judging by what it
 * has stored.  An acknowledgement beyond the returned index shows that the node has lost writes. */
static raft_index highest_known_index(const struct node *node, raft_term term)
{
    if (!node_is_witness(node))
        return raft_last_index(node->raft);
    /* A witness saves and acknowledges only an index and a term, not entries.  Its disk may have
     * lost that index, but raft_last_position would hide the loss, because each heartbeat raises it
     * to the leader's commit index.  So use `highest`, which is read from disk at startup, and
     * rises only when this node sends an acknowledgement. */
    return node->receipts->highest.term == term ? node->receipts->highest.index : 0;
}

/* ---- detecting and recording a loss */

static void stop(struct node *node, const char *what)
{
    struct refusal refusal;
    refusal_set(
        &refusal, REFUSED_REPLACED,
        "%.512s: this is an old copy of the data directory, or the disk has lost writes; it "
        "must not vote again: move the directory aside, and replace the member",
        what);
    node->host.refused(node->host.arg, &refusal);
}

/* Loads the secret key with which this node signs its acknowledgements.  Creates the key if the
 * data directory has none yet. */
static void load_or_create_key(struct node *node)
{
    char text[META_TEXT_MAX];
    if (node->log->ops->meta_get(node->log, DIRECTORY_KEY_ROW, text) == OK &&
        hex_decode(slice_text(text), node->receipts->key, DIRECTORY_KEY_SIZE)) {
        node->receipts->is_key_saved = true;
        return;
    }
    /* There is no signing key yet.  `config.secret` holds random bytes, so save those as the key.
     * lost_saved() loads the key once it is on disk.
     *
     * Save the key at once, so that every copy of the data directory has it.  A node that restarts
     * from an old copy needs the key to detect that it has lost entries (lost_on_receipt). */
    hex_encode(slice_of(node->config.secret, DIRECTORY_KEY_SIZE), text);
    log_writer_save_row(node, DIRECTORY_KEY_ROW, text);
}

void lost_load(struct node *node)
{
    char text[META_TEXT_MAX];
    bool has_recorded_loss = node->log->ops->meta_get(node->log, ROW, text) == OK;
    if (has_recorded_loss)
        stop(node, text);
    load_or_create_key(node);
}

/* Handles a leader whose log contradicts an entry that is committed on this node.  A leader's log
 * has every entry that was committed before its election (§5.4.3), so one of the two nodes must
 * have lost acknowledged entries.  For example, a majority may have restarted with old copies of
 * their disks.
 *
 * If the leader has committed its conflicting entry, a majority follows that leader.  This node
 * then stops serving, so that clients do not see two histories.  It keeps its data, which may be
 * the only copy of the lost writes. */
void lost_on_contradiction(struct node *node, const struct raft_update *update)
{
    raft_index index = update->contradiction.index;
    struct peer *leader = peers_find(node, update->contradiction.leader);
    if (leader != NULL && peers_may_log(node, leader))
        log_recurring(
            LOG_LEVEL_ERROR,
            "a leader's log differs from what is committed here: acknowledged writes were "
            "lost there, or this node belongs to another history; keep a copy of this data "
            "directory before you replace it",
            "leader=%s index=%" PRIu64 " committed_there=%s", leader->raft_addr, index,
            update->contradiction.committed ? "yes" : "no");
    if (update->contradiction.committed)
        digest_contradicted(node, index);
}

/* On the leader, sends a follower the latest receipt that came from that follower.
 *
 * `known_index` is the index that the follower says its log reaches, or 0 if unknown.  Only a
 * receipt beyond that index is worth sending. */
static void return_receipt(struct node *node, raft_id to, raft_index known_index)
{
    const struct peer *peer = peers_find(node, to);
    if (node->role != RAFT_LEADER || peer == NULL || peer->receipt.term != node->term ||
        peer->receipt.index <= known_index)
        return;
    struct frame frame = { .type = FRAME_ACKNOWLEDGED, .proof = peer->receipt.proof };
    frame.acknowledged.term = peer->receipt.term;
    frame.acknowledged.index = peer->receipt.index;
    peers_send(node, to, LANE_CONTROL, &frame);
}

void lost_on_greeting(struct node *node, raft_id from)
{
    return_receipt(node, from, 0);
}

void lost_on_rejection(struct node *node, const struct raft_msg *msg)
{
    if (msg->term == node->term && !msg->append_reply.ok)
        return_receipt(node, msg->from, msg->append_reply.conflict);
}

static void keep_receipt(struct peer *peer, const struct frame *frame)
{
    if (peer->receipt.term == frame->acknowledged.term &&
        peer->receipt.index >= frame->acknowledged.index)
        return;
    peer->receipt.term = frame->acknowledged.term;
    peer->receipt.index = frame->acknowledged.index;
    peer->receipt.proof = frame->proof;
}

void lost_on_receipt(struct node *node, raft_id from, const struct frame *frame)
{
    raft_term term = frame->acknowledged.term;
    raft_index last = highest_known_index(node, term);
    raft_index index = frame->acknowledged.index;
    if (node->role == RAFT_LEADER && term == node->term) {
        keep_receipt(peers_find(node, from), frame);
        return;
    }
    /* The frame is a receipt that this node once signed and gave to the leader.  It says "in
     * `term`, my log reached `index`".  If the signature is genuine, this node has lost data in
     * either of two cases:
     *   - The node's term is now below `term`.
     *   - The node is still in `term`, but its log ends before `index`. */
    bool is_beyond_log = term > node->term || (term == node->term && index > last);
    if (!is_beyond_log || node->receipts->has_lost_writes)
        return;
    bool is_genuine = node->receipts->is_key_saved && frame->proof == proof(node, term, index);
    if (!is_genuine)
        return;
    node->receipts->has_lost_writes = true;
    char text[META_TEXT_MAX];
    snprintf(text, sizeof text,
             "the log ends at entry %" PRIu64 ", but entry %" PRIu64
             " was acknowledged here in term %" PRIu64,
             last, index, term);
    log_writer_save_row(node, ROW, text);
}

void lost_saved(struct node *node, const struct log_job *job)
{
    const char *text = log_writer_saved_row(job, ROW);
    if (text != NULL)
        stop(node, text);
    text = log_writer_saved_row(job, DIRECTORY_KEY_ROW);
    if (text != NULL)
        node->receipts->is_key_saved =
            hex_decode(slice_text(text), node->receipts->key, DIRECTORY_KEY_SIZE);
}
