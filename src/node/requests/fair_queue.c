/* fair_queue.c - keeps a list of requests for each client, and serves those lists round-robin. A
 * tree finds the list of a client. */
#include "fair_queue.h"

#include <holdfast/blob.h>

#include <stdlib.h>

struct client_queue {
    RB_ENTRY(client_queue) by_client;
    TAILQ_ENTRY(client_queue) turn;
    uint64_t client;
    struct op_list ops; /* Never empty: the struct is freed with the client's last request. */
};

static int compare_clients(const struct client_queue *a, const struct client_queue *b)
{
    return (a->client > b->client) - (a->client < b->client);
}

RB_GENERATE_INTERNAL(client_tree, client_queue, by_client, compare_clients,
                     static __attribute__((unused)))

void fair_queue_init(struct fair_queue *queue)
{
    RB_INIT(&queue->by_client);
    TAILQ_INIT(&queue->turns);
}

bool fair_queue_is_empty(const struct fair_queue *queue)
{
    return TAILQ_EMPTY(&queue->turns);
}

const struct op *fair_queue_peek(const struct fair_queue *queue)
{
    return fair_queue_is_empty(queue) ? NULL : TAILQ_FIRST(&TAILQ_FIRST(&queue->turns)->ops);
}

static struct client_queue *find_or_add(struct fair_queue *queue, uint64_t client)
{
    struct client_queue *own =
        RB_FIND(client_tree, &queue->by_client, &(struct client_queue){ .client = client });
    if (own == NULL) {
        own = memory_new(sizeof *own);
        own->client = client;
        TAILQ_INIT(&own->ops);
        RB_INSERT(client_tree, &queue->by_client, own);
        TAILQ_INSERT_TAIL(&queue->turns, own, turn);
    }
    return own;
}

static void remove_if_empty(struct fair_queue *queue, struct client_queue *own)
{
    if (!TAILQ_EMPTY(&own->ops))
        return;
    TAILQ_REMOVE(&queue->turns, own, turn);
    RB_REMOVE(client_tree, &queue->by_client, own);
    free(own);
}

void fair_queue_add(struct fair_queue *queue, struct op *op, enum fair_place place)
{
    struct client_queue *own = find_or_add(queue, op->client);
    if (place == FAIR_NEXT) {
        TAILQ_INSERT_HEAD(&own->ops, op, link);
        TAILQ_REMOVE(&queue->turns, own, turn);
        TAILQ_INSERT_HEAD(&queue->turns, own, turn);
    } else if (place == FAIR_SECOND && !TAILQ_EMPTY(&own->ops)) {
        TAILQ_INSERT_AFTER(&own->ops, TAILQ_FIRST(&own->ops), op, link);
    } else {
        TAILQ_INSERT_TAIL(&own->ops, op, link);
    }
}

struct op *fair_queue_pop(struct fair_queue *queue)
{
    struct client_queue *own = TAILQ_FIRST(&queue->turns);
    if (own == NULL)
        return NULL;
    struct op *op = op_list_pop(&own->ops);
    TAILQ_REMOVE(&queue->turns, own, turn);
    TAILQ_INSERT_TAIL(&queue->turns, own, turn);
    remove_if_empty(queue, own);
    return op;
}

void fair_queue_expire(struct fair_queue *queue, uint64_t now_ms, struct op_list *over)
{
    TAILQ_INIT(over);
    for (struct client_queue *own = TAILQ_FIRST(&queue->turns), *next; own != NULL; own = next) {
        struct op_list expired;
        next = TAILQ_NEXT(own, turn);
        op_list_expire(&own->ops, now_ms, true, &expired);
        TAILQ_CONCAT(over, &expired, link);
        remove_if_empty(queue, own);
    }
}
