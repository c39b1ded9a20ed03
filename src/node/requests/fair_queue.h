/* fair_queue.h - a queue of ops in which clients (op->client) take turns, one op each. */
#ifndef NODE_REQUESTS_FAIR_QUEUE_H
#define NODE_REQUESTS_FAIR_QUEUE_H

#include "../op_list.h"

#include <holdfast/op.h>

#include <bsd/sys/tree.h>

struct fair_queue { /* an empty one owns no memory */
    RB_HEAD(client_tree, client_queue) by_client;
    TAILQ_HEAD(, client_queue) turns;
};

enum fair_place {
    FAIR_LAST,   /* of its client's ops */
    FAIR_SECOND, /* of those */
    FAIR_NEXT,   /* of all ops */
};

void fair_queue_init(struct fair_queue *queue);
bool fair_queue_is_empty(const struct fair_queue *queue);
const struct op *fair_queue_peek(const struct fair_queue *queue); /* NULL: it is empty */
void fair_queue_add(struct fair_queue *queue, struct op *op, enum fair_place place);
struct op *fair_queue_pop(struct fair_queue *queue); /* NULL: it is empty */
/* Initialises `over` and moves the expired and the cancelled ops to it. */
void fair_queue_expire(struct fair_queue *queue, uint64_t now_ms, struct op_list *over);

#endif
