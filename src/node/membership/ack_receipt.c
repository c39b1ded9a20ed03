/* ack_receipt.c - issues and verifies receipts for acknowledged entries.  The proof is a SHA-256
 * hash of term and index with a secret key, which is stored in the log's meta rows. */
#include "ack_receipt.h"

#include "../peers.h"
#include "../replication/log_writer.h"

#include <holdfast/hex.h>

#include <sha256.h>

static const char ROW[] = "receipt_key";

struct receipts {
    unsigned char key[RECEIPT_KEY_SIZE];
    bool ready;                   /* the key is durable */
    struct raft_position highest; /* stored at the start, or acknowledged since */
};

void receipt_start(struct node *node)
{
    node->receipts = memory_new(sizeof *node->receipts);
    node->receipts->highest = raft_last_position(node->raft);
}

/* The key is stored before the first receipt is sent, so a copy of the directory includes it. */
void receipt_load(struct node *node)
{
    char text[META_TEXT_MAX];
    if (node->log->ops->meta_get(node->log, ROW, text) == OK &&
        hex_decode(slice_text(text), node->receipts->key, RECEIPT_KEY_SIZE)) {
        node->receipts->ready = true;
        return;
    }
    hex_encode(slice_of(node->config.secret, RECEIPT_KEY_SIZE), text);
    log_writer_save_row(node, ROW, text);
}

void receipt_saved(struct node *node, const struct log_job *job)
{
    const char *text = log_writer_saved_row(job, ROW);
    if (text != NULL)
        node->receipts->ready = hex_decode(slice_text(text), node->receipts->key, RECEIPT_KEY_SIZE);
}

static uint64_t proof(const struct node *node, raft_term term, raft_index index)
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    uint64_t numbers[2] = { term, index }, out;
    SHA256_CTX sha256;
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, node->receipts->key, RECEIPT_KEY_SIZE);
    SHA256_Update(&sha256, (const unsigned char *)numbers, sizeof numbers);
    SHA256_Final(digest, &sha256);
    memcpy(&out, digest, sizeof out);
    return out;
}

void receipt_send(struct node *node, const struct raft_msg *reply)
{
    if (!node->receipts->ready || !reply->append_reply.ok || reply->append_reply.match == 0)
        return;
    struct raft_position position = { reply->append_reply.match, reply->term };
    if (raft_is_before(node->receipts->highest, position))
        node->receipts->highest = position;
    struct frame frame = { .type = FRAME_ACKNOWLEDGED };
    frame.acknowledged.term = reply->term;
    frame.acknowledged.index = reply->append_reply.match;
    frame.request = proof(node, reply->term, reply->append_reply.match);
    peers_send(node, reply->to, LANE_BULK, true, &frame);
}

/* A witness's present mark would hide a loss: the first heartbeat raises it. */
raft_index receipt_bound(const struct node *node, raft_term term)
{
    if (!node_is_witness(node))
        return raft_last_index(node->raft);
    return node->receipts->highest.term == term ? node->receipts->highest.index : 0;
}

bool receipt_is_own(const struct node *node, const struct frame *frame)
{
    return node->receipts->ready &&
           frame->request == proof(node, frame->acknowledged.term, frame->acknowledged.index);
}
