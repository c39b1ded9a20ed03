/* real_versions.c - clusters of two releases (I29).  Nodes change between the old program and the
 * next one, an operator finalizes the upgrade, and a client sends the next release's command, all
 * at any time.  The two programs differ only in cluster_version_supported. */
#include "tests/sim/real/real.h"

#include <node/requests/writes/writes.h>
#include <wire/cluster_version.h>
#include <wire/command/command_header.h>

#include <inttypes.h>
#include <stdlib.h>

enum { OLD = CLUSTER_VERSION_NEWEST, NEXT = OLD + 1 };

static struct versions {
    bool is_mixed, finalizes;
    bool asked, proposed, committed; /* the next version */
    struct {
        bool runs_next, ran_next;
        bool needs_next; /* it has had the next version, so the old program would not start */
    } node[SIM_NODES_MAX];
} versions;

uint16_t real_versions_supported(uint32_t i)
{
    return versions.node[i].runs_next ? NEXT : OLD;
}

/* In place of the program's.  The oracle reads all entries. */
uint16_t cluster_version_supported(void)
{
    if (!versions.is_mixed)
        return OLD;
    return sim_current_node != 0 ? real_versions_supported(sim_current_node - 1) : NEXT;
}

static void install(struct real_world *w, uint32_t i, bool next)
{
    struct real_node *m = &w->node[i];
    if (versions.node[i].runs_next == next || (!next && versions.node[i].needs_next))
        return;
    if (real_is_up(w, i)) {
        real_crash(w, i, 0, 0);
        sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 20000), REAL_RESTART, i,
                     m->boot_id, 0);
    }
    TRACE("%10" PRIu64 "  n%u gets the %s program", w->now_us, i + 1, next ? "next" : "old");
    versions.node[i].runs_next = next;
    versions.node[i].ran_next |= next;
    w->coverage[REAL_DOWNGRADES] += !next;
}

static void plan_next(struct real_world *w)
{
    uint32_t most_us = 100000 * machine_slowness(&w->machine);
    sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, most_us), REAL_VERSIONS, 0, 0, 0);
}

void real_versions_reset(void)
{
    versions = (struct versions){ 0 };
}

void real_versions_begin(struct real_world *w)
{
    if (w->seed < SIM_UPGRADE_SEED)
        return;
    versions.is_mixed = true;
    versions.finalizes = sim_below(&w->random, 4) != 0;
    for (uint32_t i = 0; i < w->options.n; i++)
        install(w, i, sim_below(&w->random, 2) == 0);
    plan_next(w);
}

/* ---- requests */

static void done(struct op *op)
{
    uint64_t *coverage = real_world()->coverage;
    coverage[REAL_NEXT_REFUSED] += op->err == ERR_NOT_FINALIZED;
    coverage[REAL_FINALIZE_REFUSED] += op->err == ERR_MEMBER_OUTDATED;
    MUST(op->err != ERR_NOT_FINALIZED || op->user == NULL,
         "I29: the next version's command is refused after that version was committed");
    op_clear(op);
    free(op);
}

static void submit(struct real_world *w, uint32_t i, struct op request)
{
    struct op *op = memory_new(sizeof *op);
    *op = request;
    op->done = done;
    op->deadline_ms = real_local_ms(&w->node[i]) + w->options.timeout_ms;
    real_submit_op(w, i, op);
}

void real_versions_next(struct real_world *w)
{
    static const struct member_change finalize = { .type = MEMBER_FINALIZE };
    uint32_t i = sim_below(&w->random, w->options.n), choice = sim_below(&w->random, 16);
    bool serves = real_is_up(w, i) && !w->node[i].paused;
    plan_next(w);
    if (choice < 7) {
        install(w, i, choice > 0);
    } else if (choice < 11 && serves && versions.finalizes) {
        versions.asked = true;
        submit(w, i, (struct op){ .type = OP_CHANGE, .change.request = &finalize });
    } else if (serves && versions.node[i].runs_next) {
        struct blob *command = command_encode_program(NULL, 0);
        command->data[0] = COMMAND_NEXT;
        if (choice < 15) {
            submit(w, i,
                   (struct op){ .type = OP_WRITE,
                                .write.command = command,
                                .user = versions.committed ? &versions : NULL });
        } else { /* only the leader checks a node's own writes */
            writes_submit_own(w->node[i].node, command,
                              real_local_ms(&w->node[i]) + w->options.timeout_ms, NULL, NULL);
            real_turn(w, i);
        }
    }
}

/* A cluster that was never asked to finalize stays mixed. */
void real_versions_heal(struct real_world *w)
{
    bool may_rise = versions.asked || versions.proposed || w->committed == 0;
    for (uint32_t i = 0; versions.is_mixed && may_rise && i < w->options.n; i++)
        install(w, i, true);
}

/* ---- invariants */

void real_versions_turn(struct real_world *w, uint32_t i)
{
    const struct node *node = w->node[i].node;
    const struct raft_members *members = &configs_current(node)->members;
    MUST(node->unknown.index == 0 || versions.proposed,
         "I29: n%u gets an entry that its program lacks", i + 1);
    w->coverage[REAL_LATE_DOWNGRADES] += node->unknown.index != 0;
    versions.node[i].needs_next |= members->version == NEXT;
    if (members->version != NEXT || versions.proposed)
        return;
    versions.proposed = true;
    MUST(versions.asked || configs_last_index(node) == 1,
         "I29: the cluster version rises by itself");
    for (uint32_t k = 0; k < members->n; k++)
        MUST(real_exists(w, members->at[k].id) &&
                 versions.node[real_slot(w, members->at[k].id)].ran_next,
             "I29: the cluster version rises, but %016" PRIx64 " has never supported it",
             members->at[k].id);
}

void real_versions_committed(struct real_world *w, const struct record *record)
{
    static struct configuration configuration;
    if (record->kind == RAFT_MEMBERS &&
        configuration_decode(record->payload, &configuration) == OK) {
        MUST(configuration.members.version == NEXT || !versions.committed,
             "I29: the cluster version falls");
        w->coverage[REAL_FINALIZED] +=
            configuration.members.version == NEXT && !versions.committed && record->index > 1;
        versions.committed = configuration.members.version == NEXT;
    }
    if (record->kind != RAFT_DATA || !command_has_type(record->payload, COMMAND_NEXT))
        return;
    MUST(versions.committed, "I29: entry %" PRIu64 " has a command of the next version",
         record->index);
    w->coverage[REAL_NEXT_COMMITTED]++;
}

void real_versions_refusal(const struct refusal *refusal)
{
    MUST(refusal->kind != REFUSED_OUTDATED || versions.committed,
         "I29: an old program is refused for a version that is not committed");
}
