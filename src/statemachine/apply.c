/* apply.c - decodes each committed log entry, and passes its command to the module that applies it.
 *
 * Most entries are applied in one call.  A transaction (COMMAND_PROGRAM) or the end of a lease may
 * touch millions of keys, so it pauses when its time budget is spent, and continues in the next
 * call.  The command's token, permissions and idempotency key are checked only in the first
 * call. */
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/panic.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/charges.h>
#include <statemachine/configuration.h>
#include <statemachine/idempotency.h>
#include <statemachine/import_steps.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/members.h>
#include <statemachine/mvcc/clock_steps.h>
#include <statemachine/mvcc/compaction.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/times.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/quotas.h>
#include <statemachine/revision_jump.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/program.h>
#include <statemachine/txn/program_state.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

/* Subtracts the cost of decoding a command and checking its permissions from `*work`, the budget of
 * processor time.  A large command pauses and resumes, and each stretch between pauses is a "turn".
 * The command is decoded in every turn, but its permissions are checked only in the first.
 *
 * Call this at the end of a turn.  If called at the start, it could use up a small budget, and the
 * command would never make progress. */
static void spend_on_decoding(const struct command *command, bool is_first_turn, uint64_t *work)
{
    enum { WORK_DECODE_OPERATION = 2 };
    uint64_t permission_work = is_first_turn && command->as != 0 ? WORK_PERMISSION : 0;
    work_spend(work, (WORK_DECODE_OPERATION + permission_work) * command->n);
}

static bool is_running(const struct statemachine *sm)
{
    return program_state_revision(sm->program) != 0;
}

bool statemachine_is_applying(const struct statemachine *sm)
{
    return is_running(sm) || sm->mvcc.unfinished_changes > 0;
}

/* Decides whether a command may run, by checking its token, its idempotency key, its permissions
 * and the disk space.  Returns false if it must not run.  `result` then has the error, or the
 * stored result of an earlier attempt. */
static bool admit(struct statemachine *sm, const struct record *entry,
                  const struct command *command, struct command_result *result)
{
    /* Check the token before the idempotency key.  Otherwise a client whose token was revoked could
     * retry a write, and get the stored result of the first attempt. */
    if (!statemachine_token_is_valid(sm, command))
        result->err = ERR_UNAUTHENTICATED;
    else if (idempotency_is_given(&command->idempotency) &&
             idempotency_find(sm, entry, command, result))
        return false;
    else if (statemachine_is_importing(sm) && command_uses_keys(entry->payload))
        result->err = ERR_IMPORTING;
    else if (command->type == COMMAND_END_LEASE)
        result->err = leases_check_end(sm, command);
    if (result->err == OK && command->as != 0)
        result->err = auth_store_authorize(sm, entry->time_ms, command, &result->failed_op);
    if (result->err == OK)
        result->err = charges_begin(sm, command);
    return result->err == OK;
}

/* Returns the name that the history gives as the author of an admitted command.  It is empty
 * without authentication, and for what a node does by itself. */
static struct slice author_of(const struct statemachine *sm, const struct command *command)
{
    if ((command->as == 0 && !command->by_root) ||
        !version_rules(statemachine_version(sm))->records_authors || !charges_allow_author(sm))
        return NO_ROW;
    return command->by_root ? slice_text(AUTH_ROOT) : statemachine_token(sm, command->as)->name;
}

static enum err run_program(struct statemachine *sm, const struct record *entry,
                            const struct command *command, uint64_t *work,
                            struct command_result *result)
{
    mvcc_set_time(&sm->mvcc, entry->time_ms);
    if (!is_running(sm))
        sm->mvcc.author = author_of(sm, command);
    sm->program->cost = entry->cost;
    sm->program->lease_clock_ms = sm->entry_clock_ms;
    bool is_any_key_due = statemachine_next_key_expiry(sm) <= sm->entry_clock_ms;
    sm->program->overdue_ms = is_any_key_due && !entry->has_awaited_expiry ? sm->entry_clock_ms : 0;
    enum err err = program_continue(sm, sm->program, command, work, result);
    if (err != OK || is_running(sm))
        return err;
    sm->mvcc.author = NO_ROW;
    /* The entry deletes the overdue key instead, so that the write's next entry gets past that key
     * even if a million others are due before it. */
    if (result->err == ERR_OVERDUE)
        err = leases_expire_overdue(sm, sm->program->overdue_lease, work);
    if (err != OK)
        return err;
    mvcc_commit(&sm->mvcc);
    if (command->type == COMMAND_END_LEASE && result->err == OK)
        leases_drop(sm, command->lease.id);
    return OK;
}

static enum err expire_keys(struct statemachine *sm, const struct record *entry,
                            const struct command *command, uint64_t *work,
                            struct command_result *result)
{
    mvcc_set_time(&sm->mvcc, entry->time_ms);
    enum err err = leases_expire_keys(sm, command, work, result);
    if (err == OK)
        mvcc_commit(&sm->mvcc);
    return err;
}

static enum err dispatch(struct statemachine *sm, const struct record *entry,
                         const struct command *command, uint64_t *work,
                         struct command_result *result)
{
    switch (command->type) {
    case COMMAND_PROGRAM:
    case COMMAND_END_LEASE:
        return run_program(sm, entry, command, work, result);
    case COMMAND_SET_LEASE:
        leases_grant(sm, command, result);
        return OK;
    case COMMAND_RENEW_LEASE:
        result->err = leases_renew(sm, command->lease.id);
        return OK;
    case COMMAND_EXPIRE:
        return expire_keys(sm, entry, command, work, result);
    case COMMAND_COMPACT:
        result->err = mvcc_compact(&sm->mvcc, command->revision);
        return is_store_error(result->err) ? result->err : OK;
    case COMMAND_JUMP:
        jump_apply(sm, command->min_revision, entry);
        return OK;
    case COMMAND_IMPORT:
        return import_apply(sm, &command->import, entry->time_ms, work, result);
    case COMMAND_LIMITS:
        sm->charge_limit = command->charge_limit;
        quotas_set_cluster_quota(sm, command->quota);
        return OK;
    case COMMAND_SET_QUOTA:
    case COMMAND_DELETE_QUOTA:
    case COMMAND_COUNT_QUOTA:
        return quotas_run(sm, command, work, result);
    case COMMAND_BACKUP_VERIFIED:
        sm->last_backup_ms = entry->time_ms;
        return OK;
    case COMMAND_ANNOUNCE:
        result->err = configuration_set_address(sm, command->member.id, command->member.raft_addr);
        if (result->err == OK)
            result->err = members_announce(sm, &command->member, entry->payload);
        return OK;
    default:
        auth_store_apply(sm, entry, command, work, result);
        return OK;
    }
}

static enum err apply_command(struct statemachine *sm, const struct record *entry, uint64_t *work,
                              struct command_result *result)
{
    struct command command;
    if (!command_decode_entry(entry->payload, sm->ops, &command))
        return ERR_FOREIGN;
    /* A command may take several calls to apply, and the entry may move in memory between them.
     * `sm->idempotency` points into the entry, so refresh it. */
    if (is_running(sm))
        sm->idempotency = command.idempotency;
    uint64_t revision = sm->mvcc.revision;
    bool begins = !is_running(sm);
    bool runs = !begins || admit(sm, entry, &command, result);
    enum err err = runs ? dispatch(sm, entry, &command, work, result) : OK;
    spend_on_decoding(&command, begins, work);
    bool has_finished = err == OK && !is_running(sm);
    if (has_finished)
        charges_end(sm, &command, sm->mvcc.revision != revision, result);
    if (has_finished && runs && result->err == OK)
        err = leases_touch(sm, &command, result);
    if (has_finished && err == OK)
        err = leases_remove_unused(sm, command.n, work);
    result->needed_bytes = sm->needed_bytes;
    return err;
}

static enum err apply_members(struct statemachine *sm, const struct record *entry)
{
    uint16_t version = statemachine_version(sm);
    enum err err = configuration_apply(sm, entry->index, entry->payload);
    if (statemachine_version(sm) != version)
        quotas_follow_version(sm);
    return err;
}

static enum err roll_back_unfinished(struct statemachine *sm, uint64_t *work)
{
    enum err err = program_roll_back(sm, work);
    /* The rollback must not count toward the net effect of the entry that runs next. */
    if (sm->mvcc.unfinished_changes == 0)
        quotas_applied(sm);
    return err;
}

static enum err apply_entry(struct statemachine *sm, const struct record *entry, uint64_t *work,
                            struct command_result *result, bool *done)
{
    enum err err = OK;
    *done = false;
    /* The node may have restarted from a state that was flushed while an entry was half applied.
     * The state then contains changes of that entry, although the entry is no longer running.  Roll
     * them back, so that the entry can be applied again from its start. */
    if (!is_running(sm) && sm->mvcc.unfinished_changes > 0)
        return roll_back_unfinished(sm, work);
    if (record_is_step(entry) && !is_running(sm)) {
        const struct clock_step step = { sm->mvcc.revision, entry->stepped_from_ms,
                                         entry->time_ms };
        clock_steps_add(&sm->mvcc.steps, step);
    }
    if (sm->awaits_jump)
        jump_apply(sm, sm->jump_min_revision, entry);
    if (!is_running(sm)) {
        sm->applied_keys = sm->mvcc.keys;
        sm->applied_sum = sm->mvcc.tables.sum;
        sm->applied_charged = sm->mvcc.charged;
        sm->applied_data_bytes = sm->mvcc.data_bytes;
        sm->needed_bytes = 0;
    }
    if (!record_type_is_known(entry))
        err = ERR_FOREIGN;
    else if (entry->kind == RAFT_DATA)
        err = apply_command(sm, entry, work, result);
    else if (entry->kind == RAFT_MEMBERS)
        err = apply_members(sm, entry);
    mvcc_spend(&sm->mvcc, work, WORK_LOOKUP);
    *done = err == OK && !is_running(sm);
    return err;
}

/* Moves the times that are compared with the present, after a step of the clock. */
static void follow_step(struct statemachine *sm, const struct record *entry)
{
    sm->mvcc.revision_ms = entry->time_ms;
    if (sm->last_backup_ms == 0 || sm->last_backup_ms == entry->time_ms)
        return;
    uint64_t age_ms = saturating_sub(entry->stepped_from_ms, sm->last_backup_ms);
    sm->last_backup_ms = max_u64(saturating_sub(entry->time_ms, age_ms), 1);
}

enum err statemachine_apply_part(struct statemachine *sm, const struct record *entry,
                                 uint64_t *work, struct command_result *result, bool *done)
{
    ASSERT(entry->index == sm->applied + 1 && *work > 0);
    blob_unref(sm->replayed);
    sm->replayed = NULL;
    sm->term = entry->term;
    sm->entry_clock_ms = statemachine_lease_clock(sm) + entry->elapsed_ms;
    sm->entry_election_ms =
        statemachine_election_ms(sm) + (entry->term != sm->applied_term ? entry->elapsed_ms : 0);
    *result = (struct command_result){ .index = entry->index,
                                       .term = entry->term,
                                       .results = sm->results };
    enum err err = apply_entry(sm, entry, work, result, done);
    tables_end_read(&sm->mvcc.tables);
    if (err == OK)
        err = sm->lease_error;
    if (err != OK) {
        sm->failed = true;
        *done = false;
    }
    if (!*done)
        return err;
    sm->applied = entry->index;
    sm->applied_term = entry->term;
    sm->applied_time_ms = entry->time_ms;
    if (record_is_step(entry))
        follow_step(sm, entry);
    if (sm->mvcc.steps.is_unsaved)
        clock_steps_save(&sm->mvcc.steps, &sm->mvcc.tables);
    leases_applied(sm, work);
    quotas_applied(sm);
    auth_store_applied(sm, entry);
    if (!result->replayed)
        result->revision = sm->mvcc.revision;
    idempotency_applied(sm, entry, result, work);
    sm->meta_digest = meta_digest_of(sm);
    return OK;
}

enum err statemachine_query(struct statemachine *sm, struct program_state *program,
                            struct slice bytes, uint64_t *work, struct command_result *result,
                            bool *done)
{
    struct command command = { 0 };
    bool begins = program_state_revision(program) == 0;
    enum err err = OK;
    *result = (struct command_result){ .revision = statemachine_revision(sm),
                                       .index = sm->applied,
                                       .term = sm->applied_term };
    if (!command_is_readonly(bytes) || command_decode(bytes, sm->ops, &command) != OK)
        result->err = ERR_BAD_REQUEST;
    else if (begins && !statemachine_token_is_valid(sm, &command))
        result->err = ERR_UNAUTHENTICATED;
    else if (begins && command.as != 0)
        result->err = auth_store_authorize(sm, 0, &command, &result->failed_op);
    program->lease_clock_ms = max_u64(program->lease_clock_ms, statemachine_lease_clock(sm));
    /* This call may resume a search for free jobs in a queue (KV_POP with `dry_run`) that ran out
     * of time.  Other requests may have changed the cache of claimed jobs (claim_cache.h) since, so
     * finish that search without the cache.  A search that starts later sets this flag anew. */
    program->uses_claim_cache = false;
    if (result->err == OK)
        err = program_continue(sm, program, &command, work, result);
    spend_on_decoding(&command, begins, work);
    tables_end_read(&sm->mvcc.tables);
    *done = program_state_revision(program) == 0;
    return err;
}
