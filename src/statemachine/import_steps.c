/* import_steps.c - applies the log entries by which `holdfast etcd-import` copies an etcd cluster.
 *
 * The copy must keep etcd's revision numbers, which an ordinary write cannot choose.  So the tool
 * sends COMMAND_IMPORT entries, called steps.  A typical import is
 *
 *   IMPORT_BEGIN        lock out clients
 *   IMPORT_LOAD ...     insert etcd's keys at their old revisions, without their history
 *   IMPORT_APPEND ...   replay etcd's newer changes as ordinary revisions
 *   IMPORT_SET_LEASES   give the leases their times to live
 *   IMPORT_FINISH       admit clients
 *
 * Each step carries a session number, which identifies the run of the tool.  Until IMPORT_FINISH,
 * only steps with the session number of the latest IMPORT_BEGIN may change keys and leases.
 *
 * Each step is checked before it changes anything, and is small enough to be applied in one call.
 * docs/internals/MVCC.md, "Imports", has more. */
#include <statemachine/import_steps.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/compaction.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/quota_table.h>
#include <statemachine/mvcc/ranges.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/times.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/quotas.h>
#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static const char IMPORT_ROW[] = "import";
/* An import may add a change to an old revision, and needs a sub-revision (kv_position.sub) that is
 * still unused there.  So the import's sub-revisions start at this value, far above the ordinary
 * ones. */
#define IMPORT_SUB_FIRST (UINT64_C(1) << 31)
#define IMPORT_SUBS_AVAILABLE ((UINT64_C(1) << 32) - IMPORT_SUB_FIRST)
enum { ROW_MAX = 128 };

/* ---- the import's progress, as a row of TABLE_META */

static void save(struct statemachine *sm)
{
    const struct import_state *import = &sm->import;
    char text[ROW_MAX];
    snprintf(text, sizeof text,
             "%016" PRIx64 " %016" PRIx64 " %016" PRIx64 " %" PRIu64 " %" PRIu64 " %d",
             import->session, import->source, import->digest, import->loaded_revision,
             import->subs_used, import->is_exact);
    tables_put_text(&sm->mvcc.tables, IMPORT_ROW, slice_text(text));
}

enum err import_load(struct statemachine *sm)
{
    struct import_state *import = &sm->import;
    struct slice row;
    char text[ROW_MAX] = "";
    int is_exact = 0;
    enum err err = tables_get_text(&sm->mvcc.tables, IMPORT_ROW, &row);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    if (row.size < sizeof text)
        slice_copy(text, row);
    int n = sscanf(text, "%" SCNx64 " %" SCNx64 " %" SCNx64 " %" SCNu64 " %" SCNu64 " %d",
                   &import->session, &import->source, &import->digest, &import->loaded_revision,
                   &import->subs_used, &is_exact);
    import->is_exact = is_exact != 0;
    return n == 6 && import->subs_used < IMPORT_SUBS_AVAILABLE ? OK : ERR_CORRUPT;
}

bool statemachine_is_importing(const struct statemachine *sm)
{
    return sm->import.session != 0;
}

uint64_t statemachine_oldest_watchable(const struct statemachine *sm)
{
    uint64_t compacted = sm->mvcc.compacted;
    bool is_imported = compacted > 0 && compacted == sm->import.loaded_revision;
    return is_imported ? compacted + 1 : compacted;
}

/* ---- importing one key */

static uint64_t digest_of(struct slice key, const struct index_row *row)
{
    const struct kv_item item = version_item(key, &(struct version){ .row = *row }, false);
    return import_digest(&item, row->value_checksum);
}

/* Updates `sm->import.digest` and the key's lease after `key` has changed.  `before` is the key's
 * old metadata, or NULL if the key is new.  `after` is its new metadata, or NULL if it was
 * deleted. */
static void note_change(struct statemachine *sm, struct slice key, const struct index_row *before,
                        const struct index_row *after)
{
    sm->import.digest -= before != NULL ? digest_of(key, before) : 0;
    sm->import.digest += after != NULL ? digest_of(key, after) : 0;
    leases_move_imported(sm, key, before != NULL ? before->lease : 0,
                         after != NULL ? after->lease : 0);
}

static uint32_t next_sub(struct statemachine *sm)
{
    uint32_t sub = (uint32_t)(IMPORT_SUB_FIRST + sm->import.subs_used);
    sm->import.subs_used++;
    return sub;
}

/* Makes a key match `change`, the key's state in etcd, without creating a new revision:
 *   1. If this store has the key, deletes it.  The delete is recorded in the latest revision, so
 *      that compaction finds and frees the old value.
 *   2. Stores etcd's value under etcd's revision, `change->revision`.  The value becomes the
 *      current one, even if its revision is older than that of the delete.
 * A `change->version` of 0 means that etcd does not have the key, so step 2 is skipped. */
static enum err load_change(struct statemachine *sm, const struct kv_item *change, uint64_t *work)
{
    struct mvcc *mvcc = &sm->mvcc;
    struct version before;
    struct index_row after;
    enum err err = mvcc_find(mvcc, mvcc_end(mvcc), change->key, &before, work);
    if (err == OK) {
        mvcc_import_delete(mvcc, change->key, &before.row, next_sub(sm), work);
        note_change(sm, change->key, &before.row, NULL);
    }
    if (is_store_error(err))
        return err;
    if (change->version == 0)
        return OK;
    err = mvcc_import_put(mvcc, change, next_sub(sm), &after, work);
    if (err == OK)
        note_change(sm, change->key, NULL, &after);
    return err;
}

/* Appends one of etcd's changes to the history, as an ordinary put or delete.  The key's revision
 * and version are computed here, not copied from `change`.  They come out the same as in etcd if
 * this store was an exact copy of etcd before this change.  The import tool compares checksums
 * (`sm->import.digest`) to make sure. */
static enum err append_change(struct statemachine *sm, const struct kv_item *change, uint64_t *work)
{
    struct mvcc *mvcc = &sm->mvcc;
    struct version found;
    struct index_row after;
    enum err err = mvcc_find(mvcc, mvcc_end(mvcc), change->key, &found, work);
    const struct index_row *before = err == OK ? &found.row : NULL;
    if (is_store_error(err))
        return err;
    err = OK;
    if (change->version != 0)
        err = mvcc_put(mvcc, change->key, before, change->value, change->lease, &after, work);
    else if (before != NULL)
        mvcc_delete(mvcc, change->key, before, DELETE_REQUESTED, work);
    if (err == OK)
        note_change(sm, change->key, before, change->version != 0 ? &after : NULL);
    return err;
}

/* ---- the steps that change keys */

static void raise_revision_and_compact(struct statemachine *sm, uint64_t revision, uint64_t time_ms)
{
    mvcc_jump(&sm->mvcc, max_u64(revision, sm->mvcc.revision), time_ms);
    sm->import.loaded_revision = sm->mvcc.revision;
    sm->import.is_exact = false;
}

static enum err load(struct statemachine *sm, struct slice changes, uint64_t *work)
{
    struct kv_item change;
    enum err err = OK;
    while (err == OK && kv_items_next(&changes, &change))
        err = load_change(sm, &change, work);
    return err;
}

static enum err clear(struct statemachine *sm, uint64_t *work)
{
    const struct list_query query = { .keys_only = true, .limit = IMPORT_ITEMS_MAX };
    struct list_result page = { 0 };
    struct kv_item item;
    enum err err =
        mvcc_list(&sm->mvcc, mvcc_end(&sm->mvcc), &query, &page, &(uint64_t){ UINT64_MAX });
    for (size_t at = 0; err == OK && encoded_items_next(&page.items, &at, &item);)
        err = load_change(sm, &(struct kv_item){ .key = item.key }, work);
    list_result_clear(&page);
    return err;
}

static enum err append(struct statemachine *sm, struct slice changes, uint64_t time_ms,
                       uint64_t *work)
{
    struct kv_item change, next;
    sm->import.is_exact = true;
    mvcc_set_time(&sm->mvcc, time_ms);
    for (bool more = kv_items_next(&changes, &next); more;) {
        change = next;
        more = kv_items_next(&changes, &next);
        enum err err = append_change(sm, &change, work);
        if (err != OK)
            return err;
        if (more && next.revision == change.revision)
            continue;
        mvcc_commit(&sm->mvcc);
        /* If etcd's revision only deleted keys that this store does not have, the commit has
         * created no revision.  In that case, jump to etcd's revision to keep the numbers equal.
         * Also compact the history up to there, so that a watch gets ERR_COMPACTED instead of
         * silently missing those deletes. */
        if (sm->mvcc.revision != change.revision)
            raise_revision_and_compact(sm, change.revision, time_ms);
    }
    return OK;
}

/* ---- checking and running a step */

static uint64_t count_contents(const struct statemachine *sm)
{
    return sm->mvcc.keys + statemachine_count_leases(sm, &(uint64_t){ 0 });
}

static enum err check_begin(const struct statemachine *sm, const struct import_step *step)
{
    if (!statemachine_is_importing(sm) && (count_contents(sm) > 0 || step->revision == 0))
        return ERR_CONDITION_FAILED;
    return step->revision != 0 && step->revision < sm->mvcc.revision ? ERR_OUT_OF_RANGE : OK;
}

static enum err check(const struct statemachine *sm, const struct import_step *step)
{
    enum import_action action = step->action;
    bool adds = action == IMPORT_LOAD || action == IMPORT_APPEND || action == IMPORT_SET_LEASES;
    if (action == IMPORT_BEGIN)
        return check_begin(sm, step);
    if (step->session != sm->import.session)
        return ERR_LOCK_HELD;
    if ((action == IMPORT_APPEND || action == IMPORT_FINISH) && step->revision != sm->mvcc.revision)
        return ERR_OUT_OF_RANGE;
    if (action == IMPORT_FINISH && !sm->import.is_exact && count_contents(sm) > 0)
        return ERR_OUT_OF_RANGE;
    if ((adds || action == IMPORT_FINISH) &&
        statemachine_count_leases(sm, &(uint64_t){ 0 }) > LEASES_MAX)
        return ERR_TOO_LARGE;
    /* Each imported delete or put uses up one sub-revision, a 32-bit number.  Refuse this step if
     * the numbers could run out.  At worst, the step both deletes and puts each of its
     * IMPORT_ITEMS_MAX keys. */
    enum { SUBS_PER_STEP_MAX = 2 * IMPORT_ITEMS_MAX };
    bool may_run_out = sm->import.subs_used + SUBS_PER_STEP_MAX >= IMPORT_SUBS_AVAILABLE;
    return may_run_out ? ERR_TOO_LARGE : OK;
}

struct planned_change {
    struct kv_item item;
    size_t number; /* The change's place in its step. */
};

static int compare_planned(const void *a, const void *b)
{
    const struct planned_change *x = a, *y = b;
    int order = slice_compare(x->item.key, y->item.key);
    return order != 0 ? order : (x->number > y->number) - (x->number < y->number);
}

/* Judges the net effect of a step's changes, which cannot be rolled back.  Only the last change of
 * each key counts.  Returns what quotas_check returns, or an error of the store. */
static enum err check_quotas(struct statemachine *sm, struct slice changes, uint64_t *work,
                             struct command_result *result)
{
    struct mvcc *mvcc = &sm->mvcc;
    struct planned_change *planned = memory_new_array(IMPORT_ITEMS_MAX, sizeof *planned);
    size_t n = 0;
    for (; n < IMPORT_ITEMS_MAX && kv_items_next(&changes, &planned[n].item); n++)
        planned[n].number = n;
    qsort(planned, n, sizeof *planned, compare_planned);
    int64_t bytes = 0;
    enum err err = OK;
    for (size_t i = 0; !is_store_error(err) && i < n; i++) {
        const struct kv_item *item = &planned[i].item;
        if (i + 1 < n && slice_equal(item->key, planned[i + 1].item.key))
            continue;
        const struct index_row after = { .value_size = (uint32_t)item->value.size };
        struct version found;
        err = mvcc_find(mvcc, mvcc_end(mvcc), item->key, &found, work);
        const struct quota_use change = quota_use_change(
            item->key.size, err == OK ? &found.row : NULL, item->version != 0 ? &after : NULL);
        quota_table_plan(&mvcc->quotas, item->key, change);
        bytes += change.bytes;
    }
    free(planned);
    return is_store_error(err) ? err : quotas_check(sm, bytes, ALLOWANCE_NONE, result);
}

static enum err run(struct statemachine *sm, const struct import_step *step, uint64_t time_ms,
                    uint64_t *work)
{
    struct import_state *import = &sm->import;
    struct lease_info lease;
    switch (step->action) {
    case IMPORT_BEGIN:
        if (!statemachine_is_importing(sm))
            import->digest = 0;
        if (!statemachine_is_importing(sm) || import->source != step->source)
            import->is_exact = false;
        import->session = step->session;
        import->source = step->source;
        return OK;
    case IMPORT_CLEAR:
        raise_revision_and_compact(sm, 0, time_ms);
        return clear(sm, work);
    case IMPORT_LOAD:
        raise_revision_and_compact(sm, step->revision, time_ms);
        return load(sm, step->items, work);
    case IMPORT_APPEND:
        return append(sm, step->items, time_ms, work);
    case IMPORT_RESET_LEASES:
        leases_reset_imported(sm);
        return OK;
    case IMPORT_SET_LEASES:
        for (struct slice leases = step->items; import_next_lease(&leases, &lease);)
            leases_set_imported(sm, &lease);
        return OK;
    default:
        /* No client could renew a lease during the import, so give every lease its full time to
         * live again. */
        leases_restart_all(sm);
        import->session = 0;
        return OK;
    }
}

enum err import_apply(struct statemachine *sm, const struct import_step *step, uint64_t time_ms,
                      uint64_t *work, struct command_result *result)
{
    result->err = check(sm, step);
    bool has_changes = step->action == IMPORT_LOAD || step->action == IMPORT_APPEND;
    if (result->err == OK && has_changes && quotas_apply(sm))
        result->err = check_quotas(sm, step->items, work, result);
    if (result->err != OK)
        return is_store_error(result->err) ? result->err : OK;
    enum err err = run(sm, step, time_ms, work);
    save(sm);
    result->results[0] = (struct kv_result){ .type = KV_IMPORT,
                                             .exact = sm->import.is_exact,
                                             .digest = sm->import.digest,
                                             .n_keys_and_leases = count_contents(sm) };
    result->n = 1;
    return err;
}
