/* turns.c - keeps a line of nodes for each condition, and forgets the oldest lines. */
#include <node/requests/waiting/turns.h>

#include <base/blob.h>
#include <base/limits.h>
#include <base/rb_tree.h>

#include <bsd/sys/queue.h>
#include <bsd/sys/tree.h>
#include <stdlib.h>
#include <string.h>

struct line {
    uint64_t condition;
    RB_ENTRY(line) by_condition;
    TAILQ_ENTRY(line) by_age;
    uint32_t n;
    raft_id nodes[MEMBERS_MAX];
};

struct turns {
    RB_HEAD(line_tree, line) by_condition;
    TAILQ_HEAD(, line) by_age;
    uint32_t n;
};

static int compare_lines(const struct line *a, const struct line *b)
{
    return (a->condition > b->condition) - (a->condition < b->condition);
}

RB_GENERATE_PRIVATE(line_tree, line, by_condition, compare_lines)

static struct line *find(struct turns *turns, uint64_t condition)
{
    return RB_FIND(line_tree, &turns->by_condition, &(struct line){ .condition = condition });
}

static void drop(struct turns *turns, struct line *line)
{
    RB_REMOVE(line_tree, &turns->by_condition, line);
    TAILQ_REMOVE(&turns->by_age, line, by_age);
    turns->n--;
    free(line);
}

struct turns *turns_new(void)
{
    struct turns *turns = memory_new(sizeof *turns);
    TAILQ_INIT(&turns->by_age);
    return turns;
}

void turns_free(struct turns *turns)
{
    while (turns->n > 0)
        drop(turns, TAILQ_FIRST(&turns->by_age));
    free(turns);
}

void turns_join(struct turns *turns, uint64_t condition, raft_id id)
{
    struct line *line = find(turns, condition);
    if (line != NULL) {
        TAILQ_REMOVE(&turns->by_age, line, by_age);
    } else {
        if (turns->n == TURNS_LINES_MAX)
            drop(turns, TAILQ_FIRST(&turns->by_age));
        line = memory_new(sizeof *line);
        line->condition = condition;
        RB_INSERT(line_tree, &turns->by_condition, line);
        turns->n++;
    }
    TAILQ_INSERT_TAIL(&turns->by_age, line, by_age);
    for (uint32_t i = 0; i < line->n; i++)
        if (line->nodes[i] == id)
            return;
    /* A line is full only if it names former members, and those soon lose their turns. */
    if (line->n < MEMBERS_MAX)
        line->nodes[line->n++] = id;
}

raft_id turns_first(struct turns *turns, uint64_t condition)
{
    const struct line *line = find(turns, condition);
    return line != NULL ? line->nodes[0] : 0;
}

void turns_advance(struct turns *turns, uint64_t condition)
{
    struct line *line = find(turns, condition);
    if (line == NULL)
        return;
    line->n--;
    memmove(line->nodes, line->nodes + 1, line->n * sizeof *line->nodes);
    if (line->n == 0)
        drop(turns, line);
}
