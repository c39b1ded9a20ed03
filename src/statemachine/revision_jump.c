/* revision_jump.c - chooses the revision at which a restored or recovered cluster continues.
 *
 * The old cluster may have kept running after its state was saved.  Clients then still hold its
 * later revisions in watches, caches and fencing tokens, and the new cluster must not issue those
 * revisions again.  But the saved state does not say how far the old cluster got.
 *
 * So the new cluster derives its revision from the current time.  It jumps to the value of the
 * *revision clock*, which counts 100,000 for each second since 2026.  No cluster writes that fast,
 * so the result is above all revisions issued before, whichever backup is restored.  Adding a fixed
 * number such as 10^9 to the saved revision would not work: restoring the same backup twice would
 * give the same revision twice.
 *
 * The time comes from a log entry, so all nodes compute the same revision.  After `holdfast
 * restore`, a row in TABLE_META requests the jump, which happens when the first entry is applied.
 * After `holdfast recover` or `resume`, a COMMAND_JUMP entry performs the jump. */
#include <statemachine/revision_jump.h>

#include <base/arithmetic.h>
#include <base/config/when.h>
#include <base/limits.h>
#include <raft/raft.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/compaction.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_restore.h>
#include <statemachine/txn/program.h>
#include <storage/state_store.h>
#include <wire/cluster_version.h>
#include <wire/configuration.h>
#include <wire/log_record.h>

#define EPOCH_MS 1767225600000ULL /* 2026-01-01T00:00:00Z */
enum { REVISIONS_PER_MS = 100, JUMP_WITHOUT_CLOCK = 1000 * 1000 * 1000 };

static const char AWAITED_ROW[] = "awaits_jump";

/* ---- choosing the new revision */

/* Returns the revision that a cluster would have at `time_ms` if it had made REVISIONS_PER_MS
 * revisions in every millisecond since EPOCH_MS.  No real cluster is that fast. */
static uint64_t revision_clock(uint64_t time_ms)
{
    uint64_t elapsed_ms = saturating_sub(time_ms, EPOCH_MS);
    /* The cap only keeps the multiplication from overflowing. */
    return REVISIONS_PER_MS * min_u64(elapsed_ms, JUMP_REVISION_MAX);
}

uint64_t jump_target(const struct jump *jump, enum jump_fault *fault)
{
    /* The restored cluster continues at the revision `target`, which is based on revision_clock. */
    uint64_t clock_when_saved = revision_clock(jump->latest.time_ms);
    /* The backup's latest revision may be higher than revision_clock's result for the same time,
     * for example if the old cluster had itself been restored with --min-revision.  If the revision
     * was 500 higher then, stay 500 higher now. */
    uint64_t lead_over_clock = saturating_sub(jump->latest.revision, clock_when_saved);
    uint64_t target = revision_clock(jump->now_ms) + lead_over_clock + 1;
    bool is_behind = jump->now_ms < jump->latest.time_ms || jump->now_ms < EPOCH_MS;
    if (is_behind)
        *fault = JUMP_CLOCK_BEHIND;
    else if (target > JUMP_REVISION_MAX)
        *fault = JUMP_TOO_HIGH;
    else
        *fault = JUMP_SAFE;
    if (*fault != JUMP_SAFE)
        target = jump->latest.revision + JUMP_WITHOUT_CLOCK;
    return max_u64(target, jump->min_revision);
}

/* ---- jumping */

/* A restored cluster jumps at its first entry, which is also the one that sets its version. */
static uint16_t version_at(const struct statemachine *sm, const struct record *entry)
{
    struct configuration first;
    if (entry->kind == RAFT_MEMBERS && configuration_decode(entry->payload, &first) == OK)
        return first.members.version;
    return statemachine_version(sm);
}

void jump_apply(struct statemachine *sm, uint64_t min_revision, const struct record *entry)
{
    const uint64_t time_ms = entry->time_ms;
    const struct jump jump = { { sm->mvcc.revision, sm->mvcc.revision_ms }, time_ms, min_revision };
    enum jump_fault fault;
    mvcc_jump(&sm->mvcc, jump_target(&jump, &fault), time_ms);
    tables_put_text(&sm->mvcc.tables, AWAITED_ROW, NO_ROW);
    /* Clear the limit on how much may be written.  The limit was computed from the free disk space
     * of the old cluster, before the restore or recovery. */
    sm->charge_limit = CHARGE_LIMIT_UNSET;
    /* Nobody could renew a granted lease meanwhile, and this state may lack its last keepalives.  A
     * key's own time to live goes on instead, so that an expired key does not return. */
    if (version_rules(version_at(sm, entry))->jump_spares_own_leases)
        leases_restart_granted(sm);
    else
        leases_restart_all(sm);
    sm->awaits_jump = false;
    sm->urgent = true;
}

bool statemachine_awaits_revision_jump(const struct statemachine *sm)
{
    return sm->awaits_jump;
}

enum err jump_load(struct statemachine *sm)
{
    enum err err = tables_get_number(&sm->mvcc.tables, AWAITED_ROW, &sm->jump_min_revision);
    sm->awaits_jump = err == OK;
    return err == ERR_NOT_FOUND ? OK : err;
}

/* ---- restoring */

struct state_store *statemachine_store(const struct statemachine *sm)
{
    return sm->mvcc.tables.store;
}

enum err statemachine_restore(struct statemachine *sm, struct moment highest, uint64_t min_revision,
                              uint64_t *work, bool *done)
{
    struct mvcc *mvcc = &sm->mvcc;
    *done = false;
    /* A backup may hold the first part of a large write, whose entry the new log lacks. */
    enum err err = program_roll_back(sm, work);
    if (err == OK && mvcc->unfinished_changes == 0)
        err = leases_convert_placeholders(sm, work, done);
    tables_end_read(&mvcc->tables);
    if (err != OK || !*done)
        return err;
    if (highest.revision > mvcc->revision)
        mvcc_jump(mvcc, highest.revision, highest.time_ms);
    tables_put_number(&mvcc->tables, AWAITED_ROW, min_revision);
    sm->jump_min_revision = min_revision;
    sm->awaits_jump = true;
    return OK;
}
