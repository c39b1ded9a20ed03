/* fake_node.c - the functions of node.h, scripted. */
#include "fake_node.h"

#include <base/os/clock.h>
#include <base/panic.h>
#include <node/client_check.h>
#include <statemachine/statemachine_auth.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct node *fake_node_new(void)
{
    struct node *node = memory_new(sizeof *node);
    for (uint32_t i = 0; i < 3; i++) {
        struct node_member *member = &node->members[i];
        member->id = 0x1000 + i + 1;
        member->voter = true;
        snprintf(member->name, sizeof member->name, "node%u", i + 1);
        snprintf(member->raft_addr, sizeof member->raft_addr, "10.0.0.%u:9001", i + 1);
        snprintf(member->http_addr, sizeof member->http_addr, "10.0.0.%u:8001", i + 1);
    }
    node->n_members = 3;
    snprintf(node->identity.name, sizeof node->identity.name, "node1");
    node->identity.id = node->members[0].id;
    node->identity.cluster = 0xabcdef;
    node->status = (struct node_status){ .id = 0x1001,
                                         .leader = 0x1002,
                                         .role = RAFT_FOLLOWER,
                                         .term = 7,
                                         .commit = 40,
                                         .applied = 39,
                                         .first = 2,
                                         .last = 41,
                                         .durable = 30,
                                         .revision = 58,
                                         .keys = 5,
                                         .leader_silence_ms = 12 };
    snprintf(node->status.leader_http, sizeof node->status.leader_http, "10.0.0.2:8001");
    return node;
}

static void complete(struct node *node, struct op *op, enum err err)
{
    op->err = err;
    if (op->status != NULL)
        *op->status = node->status;
    if (op->stats != NULL)
        node_stats(node, op->stats);
    if (op->cluster != NULL)
        op->cluster->n = node_members(node, op->cluster->at);
    op->done(op);
}

static void finish(struct node *node, struct op *op)
{
    op->outcome = node->outcome;
    if (op_is_write(op) && node->result != NULL)
        op_set_write_result(op, node->result);
    if (op->type == OP_INFO && node->info != NULL) {
        op->info.view = memory_new(sizeof *op->info.view);
        *op->info.view = *node->info;
    }
    if (op->type == OP_AUTH_LIST)
        op->auth.list = memory_new(sizeof *op->auth.list);
    op->read.staleness_ms = node->staleness_ms;
    if (op->type == OP_BACKUP_OPEN && node->err == OK) {
        op->backup_open.id = ++node->n_copies;
        op->backup_open.info = node->copy;
    }
    complete(node, op, node->err);
}

static void read_copy(struct node *node, struct op *op)
{
    struct backup_read_op *read = &op->backup_read;
    ASSERT(read->id != 0 && read->id <= node->n_copies &&
           read->offset + read->size <= node->copy.size);
    if (node->err == OK) {
        read->bytes = blob_new(read->size);
        for (size_t i = 0; i < read->size; i++)
            read->bytes->data[i] = (unsigned char)((read->offset + i) % 251);
        node->n_parts++;
    }
    complete(node, op, node->err);
}

void node_submit(struct node *node, struct op *op)
{
    op_clear_result(op);
    if (op->type == OP_STATUS) {
        complete(node, op, OK);
    } else if (op->type == OP_BACKUP_READ) {
        read_copy(node, op);
    } else if (op->type == OP_BACKUP_CLOSE) {
        node->n_dropped++;
        complete(node, op, OK);
    } else if (op->at_leader && node->status.role != RAFT_LEADER &&
               node->status.leader_http[0] != '\0') {
        op->elsewhere = true;
        complete(node, op, ERR_NO_LEADER);
    } else {
        node->n_submitted++;
        node->now_ms = clock_monotonic_ms();
        ASSERT(node->keep == false || node->n_kept < sizeof node->kept / sizeof node->kept[0]);
        if (node->keep)
            node->kept[node->n_kept++] = op;
        else
            finish(node, op);
    }
}

void fake_node_finish(struct node *node)
{
    struct op *ended[sizeof node->kept / sizeof node->kept[0]];
    uint32_t n = node->n_kept;
    memcpy(ended, node->kept, n * sizeof *ended);
    node->n_kept = 0; /* an end may lead to another op, to be kept */
    for (uint32_t i = 0; i < n; i++)
        finish(node, ended[i]);
}

void client_check_set(struct node *, client_check_fn *, void *)
{
}

void client_check_answer(struct node *)
{
}

void node_free(struct node *node)
{
    free(node);
}

void node_status(const struct node *node, struct node_status *out)
{
    *out = node->status;
}

void node_stats(struct node *node, struct node_stats *out)
{
    memset(out, 0, sizeof *out);
    out->elections_started = node->status.term;
}

uint32_t node_members(const struct node *node, struct node_member *out)
{
    memcpy(out, node->members, node->n_members * sizeof *out);
    return node->n_members;
}

uint32_t node_request_timeout_ms(const struct node *node)
{
    (void)node;
    return 0;
}

bool node_auth_enabled(const struct node *node)
{
    (void)node;
    return false;
}

const struct identity *node_identity(const struct node *node)
{
    return &node->identity;
}
