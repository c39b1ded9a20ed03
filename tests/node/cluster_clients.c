/* cluster_clients.c - requests to the nodes of a cluster in one process. */
#include "cluster.h"

#include <base/panic.h>

#include <stdio.h>
#include <string.h>

static void prepare(struct cluster *cluster, uint32_t node, struct client_op *op, enum op_type type,
                    uint64_t timeout_ms, void (*done)(struct op *))
{
    memset(op, 0, sizeof *op);
    op->cluster = cluster;
    op->node = node;
    op->op = (struct op){ .type = type,
                          .deadline_ms = cluster_now(cluster) + timeout_ms,
                          .done = done,
                          .user = op,
                          .read.max_stale_ms = UINT64_MAX };
}

static void submit(struct client_op *op)
{
    struct node *node = cluster_node(op->cluster, op->node);
    ASSERT(node != NULL);
    node_submit(node, &op->op);
}

static void written(struct op *op)
{
    struct client_op *client = op->user;
    client->done = true;
    client->err = op->err;
    client->outcome = op->outcome;
    if (op->write.result != NULL) {
        client->revision = op->write.result->revision;
        client->index = op->write.result->index;
    }
    op_clear(op);
}

static void put(struct cluster *cluster, uint32_t node, struct client_op *client, struct kv_op kv,
                uint64_t timeout_ms)
{
    prepare(cluster, node, client, OP_WRITE, timeout_ms, written);
    client->op.write.command = command_encode_program(&kv, 1);
    submit(client);
}

void client_put(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                const char *value, uint64_t timeout_ms)
{
    put(cluster, node, op,
        (struct kv_op){ .type = KV_SET, .key = slice_text(key), .value = slice_text(value) },
        timeout_ms);
}

void client_delete(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                   uint64_t timeout_ms)
{
    put(cluster, node, op, (struct kv_op){ .type = KV_DELETE, .key = slice_text(key) }, timeout_ms);
}

void client_put_if(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                   const char *value, uint64_t revision, uint64_t timeout_ms)
{
    put(cluster, node, op,
        (struct kv_op){ .type = KV_SET,
                        .condition = CONDITION_REVISION,
                        .revision = revision,
                        .key = slice_text(key),
                        .value = slice_text(value) },
        timeout_ms);
}

static void read_done(struct op *op)
{
    struct client_op *client = op->user;
    client->done = true;
    client->err = op->err;
    if (op->err != OK)
        return;
    struct statemachine *sm = node_statemachine(cluster_node(client->cluster, client->node));
    struct kv_item item;
    struct blob *buffer = NULL;
    enum err err = statemachine_get(sm, kv_view_at(statemachine_revision(sm)),
                                    slice_text(client->key), SIZE_MAX, &item, &buffer);
    ASSERT(err == OK || err == ERR_KEY_NOT_FOUND);
    client->found = err == OK;
    if (client->found) {
        size_t size = item.value.size;
        if (size > sizeof client->value - 1)
            size = sizeof client->value - 1;
        slice_copy(client->value, slice_of(item.value.data, size));
        client->revision = item.revision;
    }
    blob_unref(buffer);
}

void client_get(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                enum consistency consistency, uint64_t timeout_ms)
{
    prepare(cluster, node, op, OP_BARRIER, timeout_ms, read_done);
    snprintf(op->key, sizeof op->key, "%s", key);
    op->op.read.consistency = consistency;
    submit(op);
}

void client_get_fresh(struct cluster *cluster, uint32_t node, struct client_op *op, const char *key,
                      uint64_t max_stale_ms)
{
    prepare(cluster, node, op, OP_BARRIER, 1000, read_done);
    snprintf(op->key, sizeof op->key, "%s", key);
    op->op.read.consistency = CONSISTENCY_STALE;
    op->op.read.max_stale_ms = max_stale_ms;
    submit(op);
}

static void info_done(struct op *op)
{
    struct client_op *client = op->user;
    client->done = true;
    client->err = op->err;
    if (op->err == OK) {
        client->n_info = op->info.view->n;
        client->may_fail = op->info.view->may_fail;
        memcpy(client->info, op->info.view->members, sizeof client->info);
    }
    op_clear(op);
}

void client_info(struct cluster *cluster, uint32_t node, struct client_op *op, uint64_t timeout_ms)
{
    prepare(cluster, node, op, OP_INFO, timeout_ms, info_done);
    submit(op);
}

static void changed(struct op *op)
{
    struct client_op *client = op->user;
    client->done = true;
    client->err = op->err;
    client->outcome = op->outcome;
    if (op->why != NULL)
        snprintf(client->why, sizeof client->why, "%s", op->why);
    if (op->change.configuration != NULL)
        client->configuration = *op->change.configuration;
    op_clear(op);
}

void client_change(struct cluster *cluster, uint32_t node, struct client_op *op,
                   const struct member_change *change, uint64_t timeout_ms)
{
    prepare(cluster, node, op, OP_CHANGE, timeout_ms, changed);
    op->change = *change;
    op->op.change.request = &op->change;
    submit(op);
}

void client_transfer(struct cluster *cluster, uint32_t node, struct client_op *op, raft_id to,
                     uint64_t timeout_ms)
{
    client_change(cluster, node, op,
                  &(struct member_change){ .type = MEMBER_TRANSFER_LEADER, .id = to }, timeout_ms);
}

static bool is_done(struct cluster *cluster, void *arg)
{
    (void)cluster;
    return ((struct client_op *)arg)->done;
}

void client_wait(struct client_op *op)
{
    bool done = cluster_run_until(op->cluster, is_done, op, 120000);
    ASSERT(done);
}
