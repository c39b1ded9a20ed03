/* real_repair.c - tier 2: a node that meets damage in its state restarts with a check, as in
 * src/server/directory/damage.c, and repairs itself. */
#include "tests/sim/real/real.h"
#include "tests/storage/memory_faults.h"

#include <inttypes.h>

void real_repair_start(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    if (!m->repairable || (!m->must_check && sim_below(&w->random, 2) == 0))
        return;
    m->must_check = memory_disk_check(m->disk);
    if (m->must_check)
        TRACE("%10" PRIu64 "  n%u finds its state damaged", w->now_us, i + 1);
    else /* the row was overwritten, or the state was replaced */
        m->corrupted = m->repairable = false;
}

/* As if it had discarded its state for a snapshot that still does not fit. */
void real_repair_without_space(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    if (!m->disk->damaged || w->seed % 2 == 0 || w->options.snapshot_faults == 0 || w->healed)
        return;
    m->state->discarded = true;
    memory_disk_fill(m->disk, true);
}

bool real_repair_restarts(struct real_world *w, uint32_t i)
{
    struct real_node *m = &w->node[i];
    if (!m->repairable)
        return false;
    m->must_check = true;
    sim_heap_add(&w->heap, w->now_us + sim_between(&w->random, 1000, 50000), REAL_RESTART, i,
                 m->boot_id, 0);
    return true;
}

void real_check_repair(struct real_world *w, struct real_node *m)
{
    struct node_status status;
    if (m->repairable && !m->node->modes.stateless)
        m->members = configs_current(m->node)->members;
    MUST(!m->node->modes.stateless || !m->node->modes.snapshot_too_large || m->node->leader == 0,
         "n%u follows a leader without a state", m->self + 1);
    if (!m->must_check)
        return;
    node_status(m->node, &status);
    if (status.repairing)
        return;
    MUST(memory_verify_state(m->disk) == OK && !m->disk->damaged,
         "n%u serves without a sound state", m->self + 1);
    m->corrupted = m->repairable = m->must_check = false;
    w->coverage[REAL_REPAIRS]++;
}
