/* quotas.c - the rules of the quotas.  mvcc/quota_table.c keeps the counts.
 *
 * An allowance lets a full prefix or cluster still elect its leaders and drain its queues.  It is
 * measured from the limit.  But an operator may set a limit below the present use, and locks and
 * claims must work then too.  So while the use has never been within the limit, the allowance is
 * measured from the lowest use since the limit was set. */
#include <statemachine/quotas.h>

#include <base/arithmetic.h>
#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_quotas.h>
#include <wire/cluster_version.h>
#include <wire/command/command_program.h>
#include <wire/command/command_quota.h>

#include <stdlib.h>

/* This row of TABLE_META holds `sm->quota_lowest`, and is absent while that is 0. */
static const char LOWEST_ROW[] = "quota_lowest";

enum { KIB = 1024, SMALL_LOCK_BYTES_MAX = KIB, FEW_LOCKS_MAX = 512 };

/* Locks get more than claims, so that no backlog of jobs can keep a leader from being elected.  The
 * cluster's allowance for locks is larger than a prefix's, because all teams share it.  Its
 * last third is for clients with few locks, so that a flood of locks stops no other client's. */
static const struct {
    uint64_t bytes, keys, cluster_bytes;
} allowances[] = {
    [ALLOWANCE_NONE] = { 0, 0, 0 },
    [ALLOWANCE_CLAIM] = { 256 * KIB, 1024, 256 * KIB },
    [ALLOWANCE_LOCK] = { 1024 * KIB, 4096, 8192 * KIB },
    [ALLOWANCE_FEW_LOCKS] = { 1024 * KIB, 4096, 12288 * KIB },
};

/* ---- reading */

static struct quota_info describe(const struct quota *quota)
{
    struct quota_use use = quota->is_touched ? quota->before : quota->use;
    return (struct quota_info){ .prefix = blob_slice(quota->prefix),
                                .max_bytes = quota->max_bytes,
                                .max_keys = quota->max_keys,
                                .bytes = (uint64_t)use.bytes,
                                .keys = (uint64_t)use.keys,
                                .is_counting = quota->cursor != NULL };
}

uint32_t statemachine_n_quotas(const struct statemachine *sm)
{
    return sm->mvcc.quotas.n;
}

struct quota_info statemachine_quota(const struct statemachine *sm, uint32_t i)
{
    return describe(sm->mvcc.quotas.at[i]);
}

bool statemachine_is_counting_quota(const struct statemachine *sm)
{
    return sm->mvcc.quotas.n_counting > 0;
}

/* ---- judging an entry */

static bool judges_net_effect(const struct statemachine *sm)
{
    return version_rules(statemachine_version(sm))->quotas_judge_net_effect;
}

bool quotas_apply(const struct statemachine *sm)
{
    return sm->mvcc.quotas.n > 0 || (sm->quota > 0 && judges_net_effect(sm));
}

/* Estimates the locks that the owner of a lease would hold with one more key on it, as if all its
 * leases had as many keys. */
static bool has_few_locks(const struct statemachine *sm, uint64_t id)
{
    const struct lease *lease = statemachine_lease(sm, id);
    return lease != NULL &&
           (lease->n_keys + 1) * leases_owned_by(sm, lease->info.owner) <= FEW_LOCKS_MAX;
}

enum allowance quotas_allowance_of(const struct statemachine *sm, struct slice key,
                                   size_t value_size, uint64_t lease)
{
    /* etcd's clients take locks with ordinary transactions, so only the key's form tells. */
    if (lease == 0 || lock_key_lease(key) != lease)
        return ALLOWANCE_NONE;
    if (key.size + value_size > SMALL_LOCK_BYTES_MAX)
        return ALLOWANCE_CLAIM;
    return has_few_locks(sm, lease) ? ALLOWANCE_FEW_LOCKS : ALLOWANCE_LOCK;
}

static bool exceeds(uint64_t limit, int64_t before, int64_t change, int64_t lowest,
                    uint64_t allowance)
{
    uint64_t base = allowance > 0 ? max_u64(limit, (uint64_t)lowest) : limit;
    return limit > 0 && change > 0 && saturating_sub((uint64_t)(before + change), base) > allowance;
}

static bool exceeds_bytes(const struct quota *quota, enum allowance allowance)
{
    return exceeds(quota->max_bytes, quota->before.bytes, quota->change.bytes, quota->lowest.bytes,
                   allowances[allowance].bytes);
}

static bool exceeds_keys(const struct quota *quota, enum allowance allowance)
{
    return exceeds(quota->max_keys, quota->before.keys, quota->change.keys, quota->lowest.keys,
                   allowances[allowance].keys);
}

/* Of several exceeded quotas, the error names the one whose prefix sorts first. */
static bool is_first_exceeded(const struct quota *quota, const struct quota *first,
                              enum allowance allowance)
{
    return (exceeds_bytes(quota, allowance) || exceeds_keys(quota, allowance)) &&
           (first == NULL ||
            slice_compare(blob_slice(quota->prefix), blob_slice(first->prefix)) < 0);
}

static uint64_t reported_need(const struct statemachine *sm, int64_t change)
{
    return version_rules(statemachine_version(sm))->quotas_report_need ? (uint64_t)change : 0;
}

static enum err refuse(const struct statemachine *sm, const struct quota *quota,
                       enum allowance allowance, struct command_result *result)
{
    result->failed_quota = describe(quota);
    result->has_too_many_keys = !exceeds_bytes(quota, allowance);
    result->failed_quota.needed =
        reported_need(sm, result->has_too_many_keys ? quota->change.keys : quota->change.bytes);
    return ERR_QUOTA_EXCEEDED;
}

static enum err check_cluster(const struct statemachine *sm, uint64_t before, int64_t change,
                              enum allowance allowance, struct command_result *result)
{
    if (!exceeds(sm->quota, (int64_t)before, change, (int64_t)sm->quota_lowest,
                 allowances[allowance].cluster_bytes))
        return OK;
    result->failed_quota.needed = reported_need(sm, change);
    return ERR_CLUSTER_QUOTA;
}

enum err quotas_check(const struct statemachine *sm, int64_t planned_bytes,
                      enum allowance allowance, struct command_result *result)
{
    const struct quota *first = NULL;
    for (const struct quota *q = sm->mvcc.quotas.touched; q != NULL; q = q->next_touched)
        if (is_first_exceeded(q, first, allowance))
            first = q;
    if (first != NULL)
        return refuse(sm, first, allowance, result);
    int64_t written_bytes = (int64_t)sm->mvcc.data_bytes - (int64_t)sm->applied_data_bytes;
    return check_cluster(sm, sm->applied_data_bytes, written_bytes + planned_bytes, allowance,
                         result);
}

void quotas_applied(struct statemachine *sm)
{
    quota_table_settle(&sm->mvcc.quotas);
    if (sm->quota_lowest == 0)
        return;
    bool is_above = sm->quota > 0 && sm->mvcc.data_bytes > sm->quota;
    sm->quota_lowest = is_above ? min_u64(sm->quota_lowest, sm->mvcc.data_bytes) : 0;
    if (!is_above)
        tables_put_text(&sm->mvcc.tables, LOWEST_ROW, NO_ROW);
}

/* ---- judging a preview */

void quotas_add_to_preview(const struct statemachine *sm, struct quota_preview *preview,
                           struct slice key, struct quota_use change)
{
    const struct quota *quota = quota_table_find(&sm->mvcc.quotas, key);
    if (quota == NULL)
        return;
    /* Search from the end, because the keys usually come in order. */
    uint32_t i = preview->n;
    while (i > 0 && !slice_equal(blob_slice(preview->at[i - 1].prefix), blob_slice(quota->prefix)))
        i--;
    if (i == 0) {
        i = ++preview->n;
        preview->at = memory_grow(preview->at, preview->n, sizeof *preview->at);
        preview->at[i - 1] = (struct previewed_quota){ .prefix = blob_ref(quota->prefix) };
    }
    preview->at[i - 1].change.bytes += change.bytes;
    preview->at[i - 1].change.keys += change.keys;
}

enum err quotas_check_preview(const struct statemachine *sm, const struct quota_preview *preview,
                              int64_t planned_bytes, struct command_result *result)
{
    /* The preview sees a large delete as complete, but the counts do not have all of it yet. */
    if (mvcc_readable_revision(&sm->mvcc) > sm->mvcc.revision)
        return OK;
    uint64_t data_bytes =
        sm->mvcc.unfinished_changes > 0 ? sm->applied_data_bytes : sm->mvcc.data_bytes;
    struct quota first = { 0 };
    for (uint32_t i = 0; i < preview->n; i++) {
        struct slice prefix = blob_slice(preview->at[i].prefix);
        const struct quota *quota = quota_table_find(&sm->mvcc.quotas, prefix);
        if (quota == NULL || quota->prefix->size != prefix.size)
            continue;
        struct quota planned = *quota;
        planned.before = quota->is_touched ? quota->before : quota->use;
        planned.change = preview->at[i].change;
        if (is_first_exceeded(&planned, first.prefix != NULL ? &first : NULL, ALLOWANCE_NONE))
            first = planned;
    }
    return first.prefix != NULL
               ? refuse(sm, &first, ALLOWANCE_NONE, result)
               : check_cluster(sm, data_bytes, planned_bytes, ALLOWANCE_NONE, result);
}

void quotas_clear_preview(struct quota_preview *preview)
{
    for (uint32_t i = 0; i < preview->n; i++)
        blob_unref(preview->at[i].prefix);
    free(preview->at);
    *preview = (struct quota_preview){ 0 };
}

/* ---- commands */

void quotas_set_cluster_quota(struct statemachine *sm, uint64_t quota)
{
    if (quota != sm->quota && judges_net_effect(sm))
        sm->quota_lowest = sm->mvcc.data_bytes;
    sm->quota = quota;
}

void quotas_follow_version(struct statemachine *sm)
{
    /* Cluster version 2 does not record that the quota was set below the use. */
    if (judges_net_effect(sm))
        sm->quota_lowest = sm->mvcc.data_bytes;
}

static enum err count(struct statemachine *sm, struct quota *quota, uint64_t *work)
{
    uint64_t work_done = WORK_RECORD;
    enum err err = quota_table_count(&sm->mvcc.quotas, quota, &sm->mvcc.tables, &work_done);
    mvcc_spend(&sm->mvcc, work, work_done);
    return err;
}

static enum err set_quota(struct statemachine *sm, const struct command *command, uint64_t *work,
                          struct command_result *result)
{
    struct quota_table *table = &sm->mvcc.quotas;
    struct quota *quota = quota_table_find_overlap(table, command->subject);
    if (quota != NULL && quota->prefix->size != command->subject.size) {
        result->err = ERR_QUOTA_OVERLAP;
        result->failed_quota = describe(quota);
        return OK;
    }
    if (quota == NULL && table->n == QUOTAS_MAX) {
        result->err = ERR_TOO_LARGE;
        return OK;
    }
    result->results[0] = (struct kv_result){ .type = KV_SET, .created = quota == NULL };
    result->n = 1;
    if (quota == NULL)
        quota = quota_table_add(table, command->subject);
    quota_table_set_limits(table, quota, command->quota, command->max_keys);
    return count(sm, quota, work);
}

static enum err delete_quota(struct statemachine *sm, struct slice prefix,
                             struct command_result *result)
{
    struct quota *quota = quota_table_find(&sm->mvcc.quotas, prefix);
    if (quota == NULL || quota->prefix->size != prefix.size)
        return ERR_NO_QUOTA;
    quota_table_remove(&sm->mvcc.quotas, quota, &sm->mvcc.tables);
    result->results[0] = (struct kv_result){ .type = KV_DELETE, .deleted = 1 };
    result->n = 1;
    return OK;
}

enum err quotas_run(struct statemachine *sm, const struct command *command, uint64_t *work,
                    struct command_result *result)
{
    const struct quota_table *table = &sm->mvcc.quotas;
    work_spend(work, WORK_RECORD + table->n / WORK_LOOKUP);
    if (command->type == COMMAND_SET_QUOTA)
        return set_quota(sm, command, work, result);
    if (command->type == COMMAND_DELETE_QUOTA) {
        result->err = delete_quota(sm, command->subject, result);
        return OK;
    }
    for (uint32_t i = 0; i < table->n; i++)
        if (table->at[i]->cursor != NULL)
            return count(sm, table->at[i], work);
    return OK;
}

/* ---- saving and loading */

void quotas_save(struct statemachine *sm)
{
    quota_table_save(&sm->mvcc.quotas, &sm->mvcc.tables);
    if (sm->quota_lowest != 0)
        tables_put_number(&sm->mvcc.tables, LOWEST_ROW, sm->quota_lowest);
}

enum err quotas_load(struct statemachine *sm)
{
    enum err err = tables_get_number(&sm->mvcc.tables, LOWEST_ROW, &sm->quota_lowest);
    if (err != OK && err != ERR_NOT_FOUND)
        return err;
    return quota_table_load(&sm->mvcc.quotas, &sm->mvcc.tables);
}
