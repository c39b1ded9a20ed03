/* space_alarm.c - turns measurements of disk space into an alarm, warnings and status figures.
 *
 * Free space jumps up and down with every flush.  To avoid flapping, the out-of-space alarm and the
 * low-space warning stay on for a few seconds after their cause has gone.  Each is logged only when
 * it begins and when it ends. */
#include <node/space/space_alarm.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/log.h>
#include <base/os/shortage.h>
#include <node/space/space_budget.h>
#include <node/space/space_measure.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_compaction.h>
#include <storage/log_store.h>
#include <storage/state_store.h>
#include <storage/storage.h>
#include <wire/member_report.h>

#include <inttypes.h>

enum {
    /* An alarm or a warning stays on for this long after its cause has gone. */
    CLEAR_DELAY_MS = 3000,
    REPEAT_WARNING_MS = 10 * 60 * 1000,
    /* The operator is warned when less than a fifth of the quota or of the disk is left. */
    LOW_DIVISOR = 5,
};

/* ---- the alarm for the disk */

/* Returns the pid of a process whose open read transaction is causing a shortage of space, or 0 if
 * there is none. */
static long pinning_process(const struct space_sample *sample)
{
    uint64_t log_free_bytes = sample->report.entry_bytes;
    uint64_t state_free_bytes = sample->report.free_bytes;
    if (sample->log.space.pinned_bytes > log_free_bytes)
        return sample->log.space.pinned_by;
    if (sample->state.space.pinned_bytes > state_free_bytes)
        return sample->state.space.pinned_by;
    return 0;
}

void space_alarm_on_sample(struct space_alarm *alarm, const struct node *node,
                           const struct space_sample *sample)
{
    const struct space_report *report = &sample->report;
    if (min_u64(report->free_bytes, report->entry_bytes) < sample->granule_bytes)
        alarm->until_ms = node_now(node) + CLEAR_DELAY_MS;
    bool is_raised = node_now(node) < alarm->until_ms;
    long pid = is_raised ? pinning_process(sample) : 0;
    if (pid != 0 && pid != alarm->pinned_by)
        log_error("a process reading the data directory is pinning free pages; writes are "
                  "refused until it exits or finishes its read",
                  "pid=%ld pinned=%" PRIu64 " todo=\"kill -9 %ld\"", pid,
                  sample->log.space.pinned_bytes + sample->state.space.pinned_bytes, pid);
    else if (is_raised && !alarm->is_raised)
        log_error("this node or a majority is out of space",
                  "free=%" PRIu64 " disk_free=%" PRIu64 " see=\"holdfast doctor\"",
                  report->free_bytes, sample->state.space.disk_bytes);
    else if (!is_raised && alarm->is_raised)
        log_info("storage space is available again", "free=%" PRIu64, report->free_bytes);
    alarm->is_raised = is_raised;
    alarm->pinned_by = pid;
}

void space_alarm_on_refusal(struct space_alarm *alarm, const struct node *node,
                            const struct space_sample *sample)
{
    alarm->until_ms = node_now(node) + CLEAR_DELAY_MS;
    space_alarm_on_sample(alarm, node, sample);
}

/* ---- the alarm for the quota */

static bool is_near_quota(const struct state_account *account)
{
    uint64_t warn_above = account->quota - account->quota / LOW_DIVISOR;
    return account->quota > 0 && account->data_bytes > warn_above;
}

/* Updates whether the quota counts as used up, given the `result` of an applied command.
 *
 * Comparing the data size with the quota would not work.  A write that would exceed the quota is
 * refused, so the data usually stops just short of the quota.  Instead, the quota counts as used up
 * from the first refused write until the data shrinks or the quota changes. */
void space_alarm_on_applied(struct space_alarm *alarm, const struct node *node,
                            const struct command_result *result)
{
    bool is_refused_by_quota = result->err == ERR_CLUSTER_QUOTA;
    bool is_used_up = alarm->refused_quota != 0;
    if (!is_refused_by_quota && !is_used_up)
        return;
    struct state_account account = statemachine_account(node->sm);
    bool has_changed =
        account.data_bytes < alarm->refused_data_bytes || account.quota != alarm->refused_quota;
    if (is_refused_by_quota && is_near_quota(&account)) {
        if (!is_used_up)
            log_error("the quota is used up, writes are refused",
                      "quota=%" PRIu64 " data=%" PRIu64 " see=\"holdfast usage\"", account.quota,
                      account.data_bytes);
        alarm->refused_data_bytes = min_u64(account.data_bytes, account.quota);
        alarm->refused_quota = account.quota;
    } else if (is_used_up && has_changed) {
        log_info("the quota is no longer used up", "quota=%" PRIu64 " data=%" PRIu64, account.quota,
                 account.data_bytes);
        alarm->refused_quota = 0;
    }
}

void space_alarm_on_new_state(struct space_alarm *alarm)
{
    alarm->refused_quota = 0;
}

/* ---- the status */

static bool is_disk_low(const struct space_sample *sample, const struct state_account *account)
{
    uint64_t keys_bytes = account->data_bytes + account->durable.prepaid;
    /* Warn if less than 1/LOW_DIVISOR of the total is free, where total = keys_bytes + free
     * space. */
    uint64_t warn_below = max_u64(keys_bytes / (LOW_DIVISOR - 1), DISK_RESERVE_BYTES);
    /* The log leaves the last 4 MiB of the disk (LOG_LEAVES_DISK_BYTES) free, and so do this node's
     * other writes.  If less is free, another program is filling the disk. */
    bool is_disk_exhausted = store_usable_disk_bytes(&sample->state.space) < LOG_LEAVES_DISK_BYTES;
    return sample->report.free_bytes < warn_below || is_disk_exhausted;
}

void space_alarm_status(const struct space_alarm *alarm, const struct node *node,
                        const struct space_sample *sample, struct node_status *out)
{
    const struct log_stats *log = &sample->log;
    const struct state_stats *state = &sample->state;
    struct state_account account = statemachine_account(node->sm);
    out->data_bytes = account.data_bytes;
    out->history_bytes = statemachine_history_bytes(node->sm);
    out->reusable_bytes =
        saturating_sub(state->space.allocated_bytes, state->used_bytes + state->space.pinned_bytes);
    out->free_bytes =
        saturating_sub(sample->report.free_bytes, space_measure_unflushed_charge(node));
    out->file_bytes = log->space.file_bytes + state->space.file_bytes;
    out->unused_bytes = saturating_sub(out->file_bytes, log->used_bytes + state->used_bytes);

    bool is_quota_logged = account.charge_limit != CHARGE_LIMIT_UNSET;
    out->quota = is_quota_logged ? account.quota : node->config.quota;
    out->at_quota = alarm->refused_quota > 0 || (out->quota > 0 && out->data_bytes >= out->quota);
    bool does_quota_end_first =
        saturating_sub(out->quota, out->data_bytes) <= sample->report.free_bytes;
    out->near_quota = is_near_quota(&account) && does_quota_end_first;

    out->no_space = alarm->is_raised || out->at_quota;
    out->space_low = is_disk_low(sample, &account) || is_near_quota(&account);
    out->pinned_by = alarm->pinned_by;
    /* Report which resource is running out.  The state store and the log store each name one.
     * SHORTAGE_BLOCKS (a full disk) is also what a store reports by default, so prefer a more
     * specific cause, such as a lack of inodes. */
    if (alarm->is_raised || is_disk_low(sample, &account))
        out->shortage =
            state->space.shortage != SHORTAGE_BLOCKS ? state->space.shortage : log->space.shortage;
}

/* ---- warnings */

static void warn_if_low(struct space_alarm *alarm, const struct node_status *status,
                        uint64_t now_ms)
{
    if (!status->space_low) {
        if (alarm->low_ms == 0 || now_ms < alarm->low_ms + CLEAR_DELAY_MS)
            return;
        log_info("space is no longer low", "data=%" PRIu64 " free=%" PRIu64 " quota=%" PRIu64,
                 status->data_bytes, status->free_bytes, status->quota);
        alarm->low_ms = 0;
        alarm->next_disk_warning_ms = 0;
        alarm->next_quota_warning_ms = 0;
        return;
    }
    alarm->low_ms = now_ms;
    uint64_t *next_warning_ms =
        status->near_quota ? &alarm->next_quota_warning_ms : &alarm->next_disk_warning_ms;
    if (now_ms < *next_warning_ms)
        return;
    *next_warning_ms = now_ms + REPEAT_WARNING_MS;
    log_warn("space is running low",
             "cause=%s data=%" PRIu64 " free=%" PRIu64 " quota=%" PRIu64 " see=\"holdfast doctor\"",
             status->near_quota ? "quota" : "disk", status->data_bytes, status->free_bytes,
             status->quota);
}

static void warn_if_quotas_differ(struct space_alarm *alarm, const struct node *node)
{
    struct state_account logged = statemachine_account(node->sm);
    bool knows_leaders_quota = logged.charge_limit != CHARGE_LIMIT_UNSET &&
                               statemachine_applied_term(node->sm) == node->term;
    if (!knows_leaders_quota)
        return;
    bool differ = logged.quota != node->config.quota && node->role != RAFT_LEADER;
    if (differ && !alarm->quotas_differ)
        log_warn("this node's --quota differs from the leader's, and applies once it leads",
                 "quota=%" PRIu64 " leader_quota=%" PRIu64, node->config.quota, logged.quota);
    else if (!differ && alarm->quotas_differ)
        log_info("this node's --quota no longer differs from the leader's", "quota=%" PRIu64,
                 node->config.quota);
    alarm->quotas_differ = differ;
}

void space_alarm_tick(struct space_alarm *alarm, const struct node *node,
                      const struct space_sample *sample)
{
    struct node_status status;
    space_alarm_status(alarm, node, sample, &status);
    warn_if_low(alarm, &status, node_now(node));
    warn_if_quotas_differ(alarm, node);
}
