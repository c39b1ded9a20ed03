/* fair_queue.c - keeps a list of requests for each client, and a list of clients for each team, and
 * serves both round-robin. A tree finds the client or the team. */

#include <node/fair_queue.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/rb_tree.h>

#include <stdlib.h>

/* A team, or a client within its team.  It is freed with its last request. */
struct fair_turn {
    RB_ENTRY(fair_turn) by_id;
    TAILQ_ENTRY(fair_turn) link;
    const struct fair_turn *team; /* NULL if this is a team. */
    uint64_t id;
    struct fair_turns clients; /* Of a team. */
    struct op_list ops;        /* Of a client. */
};

static int compare_turns(const struct fair_turn *a, const struct fair_turn *b)
{
    int order = compare_numbers((uintptr_t)a->team, (uintptr_t)b->team);
    return order != 0 ? order : compare_numbers(a->id, b->id);
}

RB_GENERATE_PRIVATE(turn_tree, fair_turn, by_id, compare_turns)

void fair_queue_init(struct fair_queue *queue)
{
    RB_INIT(&queue->by_id);
    TAILQ_INIT(&queue->teams);
}

bool fair_queue_is_empty(const struct fair_queue *queue)
{
    return TAILQ_EMPTY(&queue->teams);
}

struct op *fair_queue_peek(const struct fair_queue *queue)
{
    const struct fair_turn *team = TAILQ_FIRST(&queue->teams);
    return team != NULL ? TAILQ_FIRST(&TAILQ_FIRST(&team->clients)->ops) : NULL;
}

/* Returns the client `id` of `team`, or with a `team` of NULL the team `id`. */
static struct fair_turn *find_or_add(struct fair_queue *queue, struct fair_turn *team, uint64_t id)
{
    struct fair_turn probe = { .team = team, .id = id };
    struct fair_turn *turn = RB_FIND(turn_tree, &queue->by_id, &probe);
    if (turn != NULL)
        return turn;
    struct fair_turns *list = team != NULL ? &team->clients : &queue->teams;
    turn = memory_new(sizeof *turn);
    *turn = probe;
    TAILQ_INIT(&turn->clients);
    TAILQ_INIT(&turn->ops);
    RB_INSERT(turn_tree, &queue->by_id, turn);
    TAILQ_INSERT_TAIL(list, turn, link);
    return turn;
}

static struct fair_turn *team_of(struct fair_queue *queue, const struct op *op)
{
    return find_or_add(queue, NULL, op->team != 0 ? op->team : op->client);
}

static void remove_if_empty(struct fair_queue *queue, struct fair_turns *list,
                            struct fair_turn *turn)
{
    if (!TAILQ_EMPTY(&turn->ops) || !TAILQ_EMPTY(&turn->clients))
        return;
    TAILQ_REMOVE(list, turn, link);
    RB_REMOVE(turn_tree, &queue->by_id, turn);
    free(turn);
}

static void move_to_front(struct fair_turns *list, struct fair_turn *turn)
{
    TAILQ_REMOVE(list, turn, link);
    TAILQ_INSERT_HEAD(list, turn, link);
}

void fair_queue_add(struct fair_queue *queue, struct op *op, enum fair_place place)
{
    struct fair_turn *team = team_of(queue, op);
    struct fair_turn *client = find_or_add(queue, team, op->client);
    if (place == FAIR_NEXT) {
        TAILQ_INSERT_HEAD(&client->ops, op, link);
        move_to_front(&team->clients, client);
        move_to_front(&queue->teams, team);
    } else if (place == FAIR_SECOND && !TAILQ_EMPTY(&client->ops)) {
        TAILQ_INSERT_AFTER(&client->ops, TAILQ_FIRST(&client->ops), op, link);
    } else {
        TAILQ_INSERT_TAIL(&client->ops, op, link);
    }
}

static void end_turn(struct fair_queue *queue, struct fair_turns *list, struct fair_turn *turn)
{
    TAILQ_REMOVE(list, turn, link);
    TAILQ_INSERT_TAIL(list, turn, link);
    remove_if_empty(queue, list, turn);
}

void fair_queue_remove(struct fair_queue *queue, struct op *op)
{
    struct fair_turn *team = team_of(queue, op);
    struct fair_turn *client = find_or_add(queue, team, op->client);
    TAILQ_REMOVE(&client->ops, op, link);
    end_turn(queue, &team->clients, client);
    end_turn(queue, &queue->teams, team);
}

struct op *fair_queue_pop(struct fair_queue *queue)
{
    struct op *op = fair_queue_peek(queue);
    if (op != NULL)
        fair_queue_remove(queue, op);
    return op;
}

void fair_queue_expire(struct fair_queue *queue, uint64_t now_ms, struct op_list *over)
{
    struct fair_turn *team, *next_team, *client, *next_client;
    TAILQ_INIT(over);
    TAILQ_FOREACH_SAFE (team, &queue->teams, link, next_team) {
        TAILQ_FOREACH_SAFE (client, &team->clients, link, next_client) {
            struct op_list expired;
            op_list_expire(&client->ops, now_ms, true, &expired);
            TAILQ_CONCAT(over, &expired, link);
            remove_if_empty(queue, &team->clients, client);
        }
        remove_if_empty(queue, &queue->teams, team);
    }
}
