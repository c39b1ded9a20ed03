/* obstacle.h - a reason why a node cannot serve clients.
 *
 * A node can serve exactly if it has no obstacle.  src/node/health/serving.c has the only list of
 * them, and node_status.obstacles has those that apply now.  /readyz, /health, gRPC's health
 * service, the metrics and the report to systemd all derive their answers from there. */
#ifndef HOLDFAST_OBSTACLE_H
#define HOLDFAST_OBSTACLE_H

#include <holdfast/err.h>

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { OBSTACLES_MAX = 16 };

/* The part of a node that an obstacle concerns.  /readyz?verbose has lines for each. */
enum node_part { PART_LEADER, PART_DISK, PART_NODE, PART_STATE, NODE_PARTS };

struct obstacle {
    const char *code;  /* for programs: in /health and /status */
    const char *label; /* two or three words, for a line of /readyz */
    const char *why;   /* a statement for people */
    enum node_part part;
    enum err refusal; /* the error of the requests that it refuses at once; OK if it refuses none */
    const char *etcd_check; /* /readyz/CHECK fails, and /readyz?exclude=CHECK passes; or NULL */
    const char *etcd_alarm; /* /health?exclude=ALARM passes; or NULL */
    /* The node only waits for other members, so a restart would not help.  /health?serializable
     * ignores such an obstacle, because etcd's users make that request their liveness probe. */
    bool is_waiting;
    bool is_permanent; /* it follows from the node's configuration, and is no fault */
};

/* The most fundamental obstacle comes first, because it often causes the others. */
struct obstacles {
    uint32_t n;
    const struct obstacle *at[OBSTACLES_MAX];
};

static inline bool obstacles_allow_serving(const struct obstacles *obstacles)
{
    return obstacles->n == 0;
}

/* The first obstacle that keeps a node from doing its job: a witness from voting, and any other
 * node from serving.  NULL: there is none. */
static inline const struct obstacle *obstacles_first_fault(const struct obstacles *obstacles)
{
    for (uint32_t i = 0; i < obstacles->n; i++)
        if (!obstacles->at[i]->is_permanent)
            return obstacles->at[i];
    return NULL;
}

#endif
