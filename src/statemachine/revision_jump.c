/* revision_jump.c - the revision of a cluster that continues from an old state.
 *
 * Clients still hold revisions that the old cluster issued after the state was saved: in watches,
 * caches and fencing tokens.  Nothing in the state says how far it got, but time does.  The new
 * cluster jumps to a clock that counts 100,000 revisions a second since 2026, faster than any
 * cluster writes.  So no cluster ever overtakes that clock, and each restore lands above all
 * earlier ones, whichever backup it uses.  A fixed step, such as 10^9, would not do: it gives the
 * same revision each time that a backup is restored.
 *
 * The time is that of a log entry, so all nodes agree.  After `restore` it is the first leader's
 * first entry, and a row of `meta` asks for the jump.  After `recover` it is a COMMAND_JUMP. */
#include "mvcc/mvcc.h"
#include "mvcc/rows.h"
#include "mvcc/tables.h"
#include "statemachine_private.h"

#include <holdfast/arithmetic.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/statemachine.h>

#define EPOCH_MS 1767225600000ULL /* 2026-01-01T00:00:00Z */
enum { REVISIONS_PER_MS = 100, STEP_WITHOUT_CLOCK = 1000 * 1000 * 1000 };

static const char AWAITED_ROW[] = "awaits_jump";

/* ---- where to */

/* Saturates above JUMP_REVISION_MAX. */
static uint64_t revision_clock(uint64_t time_ms)
{
    return REVISIONS_PER_MS * min_u64(excess(time_ms, EPOCH_MS), JUMP_REVISION_MAX);
}

uint64_t jump_target(const struct jump *jump, enum jump_fault *fault)
{
    /* A state that is ahead of the clock, as after --min-revision, stays as far ahead. */
    uint64_t then = revision_clock(jump->latest.time_ms);
    uint64_t lead = excess(jump->latest.revision, then);
    uint64_t target = revision_clock(jump->now_ms) + lead + 1;
    bool is_behind = jump->now_ms < jump->latest.time_ms || jump->now_ms < EPOCH_MS;
    *fault = is_behind ? JUMP_CLOCK_BEHIND : target > JUMP_REVISION_MAX ? JUMP_TOO_HIGH : JUMP_SAFE;
    if (*fault != JUMP_SAFE)
        target = jump->latest.revision + STEP_WITHOUT_CLOCK;
    return target > jump->min_revision ? target : jump->min_revision;
}

/* ---- jumping */

void jump_apply(struct statemachine *sm, uint64_t min_revision, uint64_t time_ms)
{
    const struct jump jump = { { sm->mvcc.revision, sm->mvcc.revision_ms }, time_ms, min_revision };
    enum jump_fault fault;
    mvcc_jump(&sm->mvcc, jump_target(&jump, &fault), time_ms);
    tables_put_text(&sm->mvcc.tables, AWAITED_ROW, NO_ROW);
    sm->charge_limit = CHARGE_LIMIT_UNSET; /* other disks promised it */
    leases_forget_silence(sm);             /* the old cluster may have answered later keepalives */
    sm->awaits_jump = false;
    sm->urgent = true;
}

bool statemachine_awaits_jump(const struct statemachine *sm)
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

/* Makes the latest revision unfinished again, so that it can be rolled back. */
static enum err reopen_revision(struct mvcc *mvcc)
{
    struct change_row last;
    enum err err = mvcc_latest_change(mvcc, &last);
    if (err != OK)
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    mvcc->revision--;
    mvcc->unfinished_changes = last.at.sub + 1;
    return OK;
}

enum err statemachine_restore(struct statemachine *sm, const struct restore_point *point,
                              uint64_t *work, bool *done)
{
    struct mvcc *mvcc = &sm->mvcc;
    enum err err = OK;
    if (point->revision < mvcc->compacted || point->revision > mvcc->revision)
        return ERR_OUT_OF_RANGE;
    while (err == OK && *work > 0 &&
           (mvcc->unfinished_changes > 0 || mvcc->revision > point->revision))
        err = mvcc->unfinished_changes > 0 ? mvcc_undo(mvcc, leases_undo_past_move, sm, work)
                                           : reopen_revision(mvcc);
    tables_end_read(&mvcc->tables);
    *done = err == OK && mvcc->unfinished_changes == 0 && mvcc->revision == point->revision;
    if (!*done)
        return err;
    if (point->revision < point->latest.revision) { /* the jump still starts from the latest */
        idempotency_drop_after(sm, point->revision);
        mvcc_jump(mvcc, point->latest.revision, point->latest.time_ms);
    }
    tables_put_number(&mvcc->tables, AWAITED_ROW, point->min_revision);
    sm->jump_min_revision = point->min_revision;
    sm->awaits_jump = true;
    return OK;
}
