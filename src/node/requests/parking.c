/* parking.c - scans the parked requests in a circle: each moves to the tail before it is checked.
 * So a scan can be interrupted, and a callback may add or remove any request. */
#include <node/requests/parking.h>

#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/limits.h>
#include <base/rb_tree.h>
#include <node/health/serving.h>
#include <node/requests/access.h>
#include <node/shared/timeouts.h>
#include <statemachine/statemachine_auth.h>

enum {
    SCAN_MS = 200, /* A scan visits every request, so it must not run often. */
    /* The estimated speed of a scan.  An early scan is delayed by its own duration, so that scans
     * do not run back to back. */
    SCANNED_PER_MS = 1000,
    /* `on_scan` reads the state.  So that scan is charged to `node->work`, and its interval grows
     * by 1 ms for every PACED_PER_MS requests, which limits its share of the processor time. */
    WORK_ON_SCAN = 16,
    PACED_PER_MS = 64,
};

struct lot {
    TAILQ_HEAD(, parked) requests;
    uint32_t n;
    uint64_t scan_ms; /* When the next scan begins. */
};

struct parking {
    struct lot plain, paced; /* The requests without and with `on_scan`. */
    uint32_t n_unscanned;    /* How many requests the current scan of `paced` has still to visit. */
    RB_HEAD(parked_by_time, parked) by_time; /* The requests that have `until_ms`. */
    uint64_t next_sequence;
    uint64_t no_leader_deadline_ms; /* When this node will have lacked a leader for too long. */
};

static int compare_times(const struct parked *a, const struct parked *b)
{
    if (a->until_ms != b->until_ms)
        return a->until_ms < b->until_ms ? -1 : 1;
    return (a->sequence > b->sequence) - (a->sequence < b->sequence);
}

RB_GENERATE_PRIVATE(parked_by_time, parked, by_time, compare_times)

void parking_start(struct node *node)
{
    node->parking = node_alloc(node, sizeof *node->parking);
    TAILQ_INIT(&node->parking->plain.requests);
    TAILQ_INIT(&node->parking->paced.requests);
}

/* A snapshot may have other roles and tokens, and restarts the state's count of their changes. */
static uint64_t auth_epoch(const struct node *node)
{
    return (node->stats.snapshots_installed << 40) + statemachine_auth_version(node->sm);
}

static struct lot *lot_of(struct node *node, const struct parked *parked)
{
    return parked->on_scan != nullptr ? &node->parking->paced : &node->parking->plain;
}

void parking_add(struct node *node, struct parked *parked)
{
    if (parked->sequence == 0) {
        parked->sequence = ++node->parking->next_sequence;
        parked->auth_epoch = auth_epoch(node);
    }
    if (parked->until_ms != 0)
        RB_INSERT(parked_by_time, &node->parking->by_time, parked);
    TAILQ_INSERT_TAIL(&lot_of(node, parked)->requests, parked, link);
    lot_of(node, parked)->n++;
    node->n_watches += parked->counts_as_watch;
}

void parking_remove(struct node *node, struct parked *parked)
{
    if (parked->until_ms != 0)
        RB_REMOVE(parked_by_time, &node->parking->by_time, parked);
    TAILQ_REMOVE(&lot_of(node, parked)->requests, parked, link);
    lot_of(node, parked)->n--;
    node->n_watches -= parked->counts_as_watch;
}

enum err parking_admit(struct node *node, struct parked *parked)
{
    parking_add(node, parked);
    enum err err = serving_refusal(node, GATE_DATA | GATE_WAIT);
    return err == OK && node->n_watches > WATCHES_MAX ? ERR_OVERLOADED : err;
}

struct parked *parking_earliest(const struct node *node)
{
    return RB_MIN(parked_by_time, &node->parking->by_time);
}

bool parking_take_auth_change(struct node *node, struct parked *parked)
{
    uint64_t checked_epoch = parked->auth_epoch;
    parked->auth_epoch = auth_epoch(node);
    return parked->auth_epoch != checked_epoch;
}

/* ---- scans */

static struct parked *rotate(struct lot *lot)
{
    struct parked *parked = TAILQ_FIRST(&lot->requests);
    TAILQ_REMOVE(&lot->requests, parked, link);
    TAILQ_INSERT_TAIL(&lot->requests, parked, link);
    return parked;
}

static void check(struct node *node, struct parked *parked)
{
    struct op *op = parked->op;
    /* The root token is not in the replicated state, so it can become invalid in any epoch. */
    bool needs_check = op->credential.kind == CREDENTIAL_ROOT ||
                       (parked->on_scan == nullptr && parking_take_auth_change(node, parked));
    enum err err = needs_check ? access_check(node, op) : OK;
    if (err != OK || node->modes.stopping)
        parked->wake(node, op, err != OK ? err : ERR_SHUTTING_DOWN, true);
    else if (parked->needs_leader && node->now_ms >= node->parking->no_leader_deadline_ms)
        parked->wake(node, op, ERR_NO_LEADER, false);
    else if (op->cancelled || (parked->until_ms == 0 && node->now_ms >= op->deadline_ms))
        parked->wake(node, op, OK, false);
    else if (parked->on_scan != nullptr)
        parked->on_scan(node, op);
}

static void update_no_leader_deadline(struct node *node)
{
    struct parking *all = node->parking;
    uint64_t timeout_ms = node_fault_grace_ms(node);
    bool is_first_check = all->no_leader_deadline_ms == 0;
    /* If this check is long overdue, for example because the process was paused, it is unknown how
     * long the leader has been missing.  So start the timeout afresh. */
    bool is_long_overdue = node->now_ms > all->plain.scan_ms + timeout_ms;
    if (node->leader != 0 || is_first_check || is_long_overdue)
        all->no_leader_deadline_ms = node->now_ms + timeout_ms;
}

void parking_run(struct node *node)
{
    struct parking *all = node->parking;
    enum err refusal = serving_refusal(node, GATE_WAIT);
    if (refusal != OK)
        parking_refuse_all(node, refusal);
    if (node->now_ms >= all->plain.scan_ms || node->modes.stopping) {
        update_no_leader_deadline(node);
        all->plain.scan_ms = node->now_ms + SCAN_MS;
        for (uint32_t left = all->plain.n; left > 0 && all->plain.n > 0; left--)
            check(node, rotate(&all->plain));
    }
    if (all->n_unscanned == 0 && node->now_ms >= all->paced.scan_ms) {
        all->n_unscanned = all->paced.n;
        all->paced.scan_ms = node->now_ms + SCAN_MS + all->paced.n / PACED_PER_MS;
    }
    for (; all->n_unscanned > 0 && node_spend(node, WORK_ON_SCAN); all->n_unscanned--)
        if (all->paced.n > 0)
            check(node, rotate(&all->paced));
}

uint64_t parking_deadline(const struct node *node)
{
    const struct parking *all = node->parking;
    return min_u64(all->plain.n > 0 ? all->plain.scan_ms : UINT64_MAX,
                   all->paced.n > 0 ? all->paced.scan_ms : UINT64_MAX);
}

void parking_scan_soon(struct node *node)
{
    struct lot *lot = &node->parking->plain;
    lot->scan_ms = min_u64(lot->scan_ms, node_now(node) + 1 + lot->n / SCANNED_PER_MS);
    node_wake(node);
}

void parking_refuse_all(struct node *node, enum err err)
{
    struct lot *lot = &node->parking->plain;
    for (uint32_t left = lot->n; left > 0 && lot->n > 0; left--)
        TAILQ_FIRST(&lot->requests)->wake(node, TAILQ_FIRST(&lot->requests)->op, err, true);
}

/* ---- pauses, which wait for no event */

static void end_pause(struct node *node, struct op *op, enum err err, bool)
{
    parking_remove(node, &op->pause);
    node_complete(node, op, err);
}

void parking_submit_pause(struct node *node, struct op *op)
{
    op->pause = (struct parked){ .op = op, .wake = end_pause };
    parking_add(node, &op->pause);
}
