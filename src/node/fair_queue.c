/* fair_queue.c - keeps a list of requests for each client, and serves those lists round-robin. A
 * tree finds the list of a client. */

#include <node/fair_queue.h>

#include <base/blob.h>
#include <base/rb_tree.h>

#include <stdlib.h>

struct client_queue {
    RB_ENTRY(client_queue) by_client;
    TAILQ_ENTRY(client_queue) round_robin_link;
    uint64_t client;
    struct op_list ops; /* Never empty: the struct is freed with the client's last request. */
};

static int compare_clients(const struct client_queue *a, const struct client_queue *b)
{
    return (a->client > b->client) - (a->client < b->client);
}

RB_GENERATE_PRIVATE(client_tree, client_queue, by_client, compare_clients)

void fair_queue_init(struct fair_queue *queue)
{
    RB_INIT(&queue->by_client);
    TAILQ_INIT(&queue->round_robin);
}

bool fair_queue_is_empty(const struct fair_queue *queue)
{
    return TAILQ_EMPTY(&queue->round_robin);
}

const struct op *fair_queue_peek(const struct fair_queue *queue)
{
    return fair_queue_is_empty(queue) ? NULL : TAILQ_FIRST(&TAILQ_FIRST(&queue->round_robin)->ops);
}

static struct client_queue *find_or_add(struct fair_queue *queue, uint64_t client)
{
    struct client_queue *entry =
        RB_FIND(client_tree, &queue->by_client, &(struct client_queue){ .client = client });
    if (entry == NULL) {
        entry = memory_new(sizeof *entry);
        entry->client = client;
        TAILQ_INIT(&entry->ops);
        RB_INSERT(client_tree, &queue->by_client, entry);
        TAILQ_INSERT_TAIL(&queue->round_robin, entry, round_robin_link);
    }
    return entry;
}

static void remove_if_empty(struct fair_queue *queue, struct client_queue *entry)
{
    if (!TAILQ_EMPTY(&entry->ops))
        return;
    TAILQ_REMOVE(&queue->round_robin, entry, round_robin_link);
    RB_REMOVE(client_tree, &queue->by_client, entry);
    free(entry);
}

void fair_queue_add(struct fair_queue *queue, struct op *op, enum fair_place place)
{
    struct client_queue *entry = find_or_add(queue, op->client);
    if (place == FAIR_NEXT) {
        TAILQ_INSERT_HEAD(&entry->ops, op, link);
        TAILQ_REMOVE(&queue->round_robin, entry, round_robin_link);
        TAILQ_INSERT_HEAD(&queue->round_robin, entry, round_robin_link);
    } else if (place == FAIR_SECOND && !TAILQ_EMPTY(&entry->ops)) {
        TAILQ_INSERT_AFTER(&entry->ops, TAILQ_FIRST(&entry->ops), op, link);
    } else {
        TAILQ_INSERT_TAIL(&entry->ops, op, link);
    }
}

struct op *fair_queue_pop(struct fair_queue *queue)
{
    struct client_queue *entry = TAILQ_FIRST(&queue->round_robin);
    if (entry == NULL)
        return NULL;
    struct op *op = op_list_pop(&entry->ops);
    TAILQ_REMOVE(&queue->round_robin, entry, round_robin_link);
    TAILQ_INSERT_TAIL(&queue->round_robin, entry, round_robin_link);
    remove_if_empty(queue, entry);
    return op;
}

void fair_queue_expire(struct fair_queue *queue, uint64_t now_ms, struct op_list *over)
{
    TAILQ_INIT(over);
    for (struct client_queue *entry = TAILQ_FIRST(&queue->round_robin), *next; entry != NULL;
         entry = next) {
        struct op_list expired;
        next = TAILQ_NEXT(entry, round_robin_link);
        op_list_expire(&entry->ops, now_ms, true, &expired);
        TAILQ_CONCAT(over, &expired, link);
        remove_if_empty(queue, entry);
    }
}
