/* key_reads.c - the public functions that read keys and their history, and that drive compaction.
 *
 * Most of them call the function in mvcc/ that does the work, and then end the store's read
 * transaction, because an open one keeps LMDB from reusing pages.  That is safe because all results
 * are copies. */
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/when.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/lease/lease_keys.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/changes.h>
#include <statemachine/mvcc/clock_steps.h>
#include <statemachine/mvcc/compaction.h>
#include <statemachine/mvcc/counts.h>
#include <statemachine/mvcc/history.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/times.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_reads.h>
#include <storage/state_store.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>
#include <wire/log_record.h>

void statemachine_begin_batch(struct statemachine *sm)
{
    sm->mvcc.tables.batch_depth++;
}

void statemachine_end_batch(struct statemachine *sm)
{
    sm->mvcc.tables.batch_depth--;
    tables_end_read(&sm->mvcc.tables);
}

uint64_t statemachine_revision(const struct statemachine *sm)
{
    return mvcc_readable_revision(&sm->mvcc);
}

enum err statemachine_get(struct statemachine *sm, struct kv_position view, struct slice key,
                          size_t value_max, struct kv_item *out, struct blob **buffer)
{
    struct version version;
    uint64_t work = 0;
    ASSERT(key.size > 0 && key.size <= KEY_SIZE_MAX);
    *buffer = NULL;
    enum err err = mvcc_check_view(&sm->mvcc, view);
    if (err == OK)
        err = mvcc_find(&sm->mvcc, view, key, &version, &work);
    bool with_value = err == OK && version.row.value_size <= value_max;
    if (with_value)
        err = mvcc_read_value(&sm->mvcc, key, &version, &work);
    if (err == OK && with_value) {
        *buffer = blob_copy(version.value);
        version.value = blob_slice(*buffer);
    }
    if (err == OK)
        *out = version_item(key, &version, with_value);
    return end_read(sm, err);
}

uint64_t statemachine_rows_work(const struct statemachine *sm)
{
    return sm->mvcc.rows_work;
}

void statemachine_prefetch(struct statemachine *sm, const struct record *entry, uint64_t *work)
{
    struct tables *tables = &sm->mvcc.tables;
    struct command command;
    struct slice row;
    work_spend(work, WORK_LOOKUP + entry->payload.size / WORK_READ_BYTES);
    if (entry->kind != RAFT_DATA || !command_decode_entry(entry->payload, sm->ops, &command) ||
        command.type != COMMAND_PROGRAM)
        return;
    tables->store->no_wait = true;
    for (const struct kv_op *op = command.ops; *work > 0 && op < command.ops + command.n; op++) {
        if (op->scope == SCOPE_KEY && key_extra_fragments(op->key) == 0 &&
            tables_get(tables, TABLE_KEYS, op->key, &row) == ERR_NOT_FOUND)
            (void)!tables_get(tables, TABLE_DELETED, op->key, &row);
        /* Prefetching a key's pages takes system calls, which cost about as much time as four
         * lookups. */
        mvcc_spend(&sm->mvcc, work, 4 * WORK_LOOKUP);
    }
    tables->store->no_wait = false;
    tables_end_read(tables);
}

static enum err skip_unless_lock_key(const void *sm, struct slice key, struct version *,
                                     enum list_choice *choice)
{
    *choice = leases_is_lock_key(sm, key) ? LIST_ADD : LIST_SKIP;
    return OK;
}

/* A search for an overdue key in a list, or in the deferred ranges among `ops`. */
struct overdue_search {
    struct statemachine *sm;
    uint64_t clock_ms;
    struct due_cursor *cursor;
    const struct kv_op *ops;
    uint32_t n_ops;
    uint64_t *work; /* The budget of the present step. */
};

static enum err fail_if_overdue(const void *arg, struct slice, struct version *version,
                                enum list_choice *)
{
    const struct overdue_search *search = arg;
    return leases_refuse_overdue(search->sm, version->row.lease, search->clock_ms, search->work);
}

enum err statemachine_list(struct statemachine *sm, struct kv_position view,
                           const struct list_query *query, struct list_result *result,
                           uint64_t *work)
{
    struct list_query filtered = *query;
    const struct overdue_search search = { sm, query->overdue_ms, .work = work };
    if (list_query_is_plain_count(query))
        return end_read(sm, mvcc_count(&sm->mvcc, view, query, result, work));
    if (query->locks_only) {
        filtered.filter = skip_unless_lock_key;
        filtered.arg = sm;
    } else if (query->overdue_ms != 0) {
        filtered.filter = fail_if_overdue;
        filtered.arg = &search;
    }
    return end_read(sm, mvcc_list(&sm->mvcc, view, &filtered, result, work));
}

enum err statemachine_changes(struct statemachine *sm, const struct changes_query *query,
                              struct kv_position *at, struct encoded_items *out, uint64_t *work)
{
    /* An import from etcd stores a snapshot of all keys at `loaded_revision`.  The snapshot does
     * not say what changed in that revision, so a watch that starts there gets ERR_COMPACTED. */
    if (at->revision > 0 && at->revision == sm->import.loaded_revision)
        return ERR_COMPACTED;
    return end_read(sm, mvcc_changes(&sm->mvcc, query, at, out, work));
}

enum err statemachine_history(struct statemachine *sm, const struct history_query *query,
                              struct history_result *result, uint64_t *work)
{
    return end_read(sm, mvcc_history(&sm->mvcc, query, result, work));
}

enum err statemachine_read_lease(struct statemachine *sm, uint64_t id, struct lease *out)
{
    /* Like statemachine_lease, report a lease as gone while its keys are being deleted. */
    return id == sm->mvcc.ending_lease ? ERR_NO_LEASE : end_read(sm, leases_read(sm, id, out));
}

enum err statemachine_key_lease(struct statemachine *sm, uint64_t id, struct key_lease *out)
{
    struct lease lease = { 0 };
    enum err err = id != 0 ? end_read(sm, leases_read(sm, id, &lease)) : OK;
    *out = (struct key_lease){ .ttl_ms = lease.info.ttl_ms,
                               .is_implicit = lease.info.is_implicit,
                               .has_ended = err == ERR_NO_LEASE };
    if (lease.info.is_implicit && sm->applied_time_ms != 0) {
        /* A placeholder is not counting down. */
        uint64_t clock_ms = statemachine_lease_clock(sm);
        uint64_t passed_ms = statemachine_lease(sm, id) == NULL
                                 ? saturating_sub(clock_ms, lease.silent_since_ms)
                                 : 0;
        out->expires_ms = max_u64(saturating_sub(sm->applied_time_ms + out->ttl_ms, passed_ms), 1);
    }
    return err == ERR_NO_LEASE ? OK : err;
}

enum err statemachine_refuse_overdue(struct statemachine *sm, uint64_t id, uint64_t clock_ms)
{
    return end_read(sm, leases_refuse_overdue(sm, id, clock_ms, &(uint64_t){ 0 }));
}

static bool is_deferred_range(const struct kv_op *op)
{
    return op->deferrable && op->scope != SCOPE_KEY && op->as_of == 0;
}

static enum err refuse_if_in_range(void *arg, struct slice key)
{
    const struct overdue_search *search = arg;
    work_spend(search->work, search->n_ops);
    for (const struct kv_op *op = search->ops; op < search->ops + search->n_ops; op++)
        if (is_deferred_range(op) && kv_op_covers(op, key))
            return ERR_OVERDUE;
    return OK;
}

static enum err pass_unless_overdue(const void *arg, struct slice key, struct version *version,
                                    enum list_choice *choice)
{
    const struct overdue_search *search = arg;
    enum err err = fail_if_overdue(arg, key, version, choice);
    if (err == OK)
        search->cursor->last_key = version->row.at;
    *choice = LIST_SKIP;
    return err;
}

/* Continues the walk through the range `op`.  If a sweep has removed the change that names the last
 * key, the walk begins again. */
static enum err walk_range(const struct overdue_search *search, const struct kv_op *op)
{
    struct mvcc *mvcc = &search->sm->mvcc;
    struct due_cursor *cursor = search->cursor;
    struct list_query query = list_query_of(op);
    struct list_result page = { 0 };
    struct change_row last;
    query.filter = pass_unless_overdue;
    query.arg = search;
    enum err err = cursor->last_key.revision != 0
                       ? mvcc_find_change(mvcc, cursor->last_key, &last, &(uint64_t){ 0 })
                       : ERR_NOT_FOUND;
    if (err == OK)
        list_result_set_last(&page, last.key);
    if (err == OK || err == ERR_NOT_FOUND)
        err =
            mvcc_list(mvcc, kv_view_at(mvcc_readable_revision(mvcc)), &query, &page, search->work);
    if (err == OK && page.complete) {
        cursor->n_ops++;
        cursor->last_key = (struct kv_position){ 0 };
    }
    list_result_clear(&page);
    return err;
}

static enum err walk_ranges(const struct overdue_search *search)
{
    struct due_cursor *cursor = search->cursor;
    enum err err = OK;
    while (err == OK && cursor->n_ops < search->n_ops && *search->work > 0) {
        if (is_deferred_range(&search->ops[cursor->n_ops]))
            err = walk_range(search, &search->ops[cursor->n_ops]);
        else
            cursor->n_ops++;
    }
    cursor->has_ended = cursor->n_ops == search->n_ops;
    return err;
}

/* Either a walk through the ranges or a walk through all overdue keys gives the answer, and either
 * may be by far the longer one.  So the two take turns, and the first to end decides. */
static enum err refuse_overdue_in(struct statemachine *sm, uint64_t clock_ms,
                                  struct due_cursor *cursor, const struct kv_op *ops,
                                  uint32_t n_ops, uint64_t *work)
{
    enum { WORK_TURN = 64 * WORK_LOOKUP };
    uint64_t left;
    struct overdue_search search = { sm, clock_ms, cursor, ops, n_ops, &left };
    enum err err;
    statemachine_begin_batch(sm);
    do {
        left = WORK_TURN;
        err = statemachine_visit_overdue(sm, clock_ms, cursor, refuse_if_in_range, &search, &left);
        work_spend(work, WORK_TURN - left);
        if (err != OK || cursor->has_ended)
            break;
        left = WORK_TURN;
        err = walk_ranges(&search);
        work_spend(work, WORK_TURN - left);
    } while (err == OK && !cursor->has_ended && *work > 0);
    statemachine_end_batch(sm);
    return err;
}

enum err statemachine_refuse_overdue_in_list(struct statemachine *sm, uint64_t clock_ms,
                                             struct due_cursor *cursor,
                                             const struct list_query *query, uint64_t *work)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct kv_op range = { KV_GET, SCOPE_RANGE, .deferrable = true };
    list_query_range(query, buf, &range.key, &range.end);
    return refuse_overdue_in(sm, clock_ms, cursor, &range, 1, work);
}

enum err statemachine_refuse_overdue_in_txn(struct statemachine *sm, uint64_t clock_ms,
                                            struct due_cursor *cursor, struct slice command,
                                            uint64_t *work)
{
    struct command txn;
    bool has_range = false;
    if (command_decode(command, sm->ops, &txn) == OK)
        for (uint32_t i = 0; i < txn.n; i++)
            has_range = has_range || is_deferred_range(&txn.ops[i]);
    cursor->has_ended = !has_range;
    return has_range ? refuse_overdue_in(sm, clock_ms, cursor, txn.ops, txn.n, work) : OK;
}

enum err statemachine_lease_keys(struct statemachine *sm, uint64_t id, struct slice after,
                                 struct list_result *result, uint64_t *work)
{
    return end_read(sm, lease_keys_list(&sm->mvcc, id, after, PAGE_BYTES_MAX, result, work));
}

enum err statemachine_authorize_lease(struct statemachine *sm, uint64_t id, uint64_t token,
                                      enum auth_access access, uint64_t *work)
{
    int64_t unlimited_reads = INT64_MAX;
    return end_read(sm, leases_authorize(sm, id, token, access, work, &unlimited_reads));
}

/* ---- times */

struct moment statemachine_oldest(const struct statemachine *sm)
{
    return mvcc_oldest(&sm->mvcc);
}

enum err statemachine_resolve(struct statemachine *sm, struct when when, uint64_t now_ms,
                              struct moment *out)
{
    return end_read(sm, mvcc_resolve(&sm->mvcc, when, now_ms, out, &(struct when_choices){ 0 }));
}

struct when_choices statemachine_time_choices(struct statemachine *sm, struct when when,
                                              uint64_t now_ms)
{
    struct when_choices choices;
    struct moment found;
    if (end_read(sm, mvcc_resolve(&sm->mvcc, when, now_ms, &found, &choices)) == ERR_BAD_REQUEST)
        return choices;
    return (struct when_choices){ .kind = TIME_UNKNOWN };
}

uint64_t statemachine_clock_steps_ms(const struct statemachine *sm)
{
    return clock_steps_sum_ms(&sm->mvcc.steps);
}

/* ---- compaction */

uint64_t statemachine_compacted(const struct statemachine *sm)
{
    return sm->mvcc.compacted;
}

uint64_t statemachine_horizon(const struct statemachine *sm)
{
    return sm->mvcc.horizon;
}

uint64_t statemachine_history_bytes(const struct statemachine *sm)
{
    return sm->mvcc.offset - sm->mvcc.compacted_offset;
}

uint64_t statemachine_unswept_bytes(const struct statemachine *sm)
{
    return sm->mvcc.unswept_bytes;
}

enum err statemachine_find_compaction(struct statemachine *sm, uint64_t bytes, uint64_t time_ms,
                                      uint64_t *revision)
{
    return end_read(sm, mvcc_find_compaction(&sm->mvcc, bytes, time_ms, revision));
}

void statemachine_begin_sweep(struct statemachine *sm, uint64_t revision)
{
    mvcc_begin_sweep(&sm->mvcc, revision);
}

bool statemachine_is_sweeping(const struct statemachine *sm)
{
    return sm->mvcc.swept != sm->mvcc.horizon;
}

enum err statemachine_sweep(struct statemachine *sm, uint64_t *work)
{
    return end_read(sm, mvcc_sweep(&sm->mvcc, work));
}
