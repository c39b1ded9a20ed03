/* queries.c - reads the state for a client, and copies the result into the client's request.
 *
 * A *small read*, such as a get of a small value, is normally served at once.  Everything else is a
 * *large read*: it waits in a queue (reads.c), and proceeds in parts, each with a budget of
 * processor time.  Log entries may be applied between the parts.  That does not affect the result,
 * because a read of keys stays at one fixed revision.
 *
 * A small read has to wait in three cases:
 *
 *   - The current iteration of the event loop has already waited too long for the disk.  The read
 *     is queued like a large read.
 *   - The read needs disk pages that are not cached.  The read is retried once the store has
 *     fetched them in the background.
 *   - The read asks for an old version of a key, or for the revision at a given time.  These
 *     lookups search the history, which can be slow.  So each iteration spends only a limited time
 *     on them, and queues the remaining ones like large reads. */
#include <node/requests/reads/queries.h>

#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/when.h>
#include <base/slice.h>
#include <node/replication/cluster_clock.h>
#include <node/replication/lease_clock.h>
#include <node/requests/access.h>
#include <node/requests/writes/history_retention.h>
#include <node/snapshot/backup_entries.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_quotas.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_quota.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

enum {
    LARGE_VALUE = 64 * 1024,
    WORK_NEXT_LEASE = 2,
    WORK_READ_LEASE = 16,
    PAST_LOOKUPS_WORK_MAX = WORK_PER_ITERATION / 4,
    /* If a get needs a disk page that is not cached, the page is fetched in the background and the
     * get is retried.  The page may be evicted again before the retry.  After this many attempts,
     * the get blocks on the disk instead. */
    PAGE_WAITS_MAX = 8,
};

/* Returns the id of the client's token, or 0 if the client is not restricted by a token's
 * permissions. */
static uint64_t token_of(const struct op *op)
{
    enum credential_kind kind = op->credential.kind;
    return kind == CREDENTIAL_TOKEN || kind == CREDENTIAL_CERTIFICATE ? op->credential.id : 0;
}

/* ---- keys */

static void set_seen(struct read_point *read, struct moment moment)
{
    read->seen_revision = moment.revision;
    read->seen_time_ms = moment.time_ms;
}

/* Returns true if a read may look up a past revision now.  A read with its own budget of processor
 * time (`work` is not NULL) always may.  All other reads together may spend up to
 * PAST_LOOKUPS_WORK_MAX on such lookups in each iteration of the event loop. */
static bool may_look_up_past(const struct node *node, const uint64_t *work)
{
    return work != NULL || node->past_lookups_work < PAST_LOOKUPS_WORK_MAX;
}

/* Subtracts the processor time that a read has spent on looking up a past revision from the read's
 * budget, `*work`.  `work_before` is the value of statemachine_rows_work before the lookup.
 *
 * `work` is NULL if the read has no budget of its own.  The time then counts against a limit that
 * all such reads share in each iteration of the event loop. */
static void account_past_lookup(struct node *node, uint64_t *work, uint64_t work_before)
{
    uint64_t spent = statemachine_rows_work(node->sm) - work_before;
    if (work != NULL) {
        *work = saturating_sub(*work, spent);
        return;
    }
    node->past_lookups_work += spent;
    node->work_done += spent;
}

/* The latest revision is no answer for a time that has not come.  The client's clock may be a
 * little ahead, and a time before a step of the clock may name an older revision. */
static bool is_future(const struct node *node, struct when when, struct moment found)
{
    uint64_t now_ms = max_u64(cluster_clock_applied(node), found.time_ms);
    return when.kind == WHEN_TIME && found.revision == statemachine_revision(node->sm) &&
           cluster_clock_fits_state(node) && when.value > now_ms &&
           !when_times_agree(when.value, now_ms);
}

/* Looks up the revision that was current at the past time `read->at`, such as 12:00.  Stores the
 * revision in `read->seen_revision`, and the lookup's status in `*err`.
 *
 * If `work` is not NULL, subtracts the lookup's processor time from `*work`, and returns true.
 * Lookups with a NULL `work` share the budget PAST_LOOKUPS_WORK_MAX per event loop iteration.  Once
 * that is spent, they return false and do nothing, and the caller must queue the read for later. */
static bool resolve(struct node *node, struct read_point *read, uint64_t *work, enum err *err)
{
    struct moment moment;
    uint64_t work_before = statemachine_rows_work(node->sm);
    if (!may_look_up_past(node, work))
        return false;
    const uint64_t now_ms = cluster_clock_applied(node);
    *err = statemachine_resolve(node->sm, read->at, now_ms, &moment);
    if (*err == OK && is_future(node, read->at, moment))
        *err = ERR_OUT_OF_RANGE;
    if (*err == ERR_BAD_REQUEST)
        read->choices = statemachine_time_choices(node->sm, read->at, now_ms);
    account_past_lookup(node, work, work_before);
    set_seen(read, moment);
    return true;
}

/* Sets `read->overdue_ms`, when a read begins or begins again.  Only a linearizable read of the
 * present must not see overdue keys. */
static enum err choose_overdue_time(struct node *node, struct read_point *read)
{
    bool is_stale =
        read->consistency == CONSISTENCY_STALE || read->consistency == CONSISTENCY_SERIALIZABLE;
    read->overdue_ms = 0;
    if (is_stale || read->revision != 0 || read->at.kind != WHEN_NOW)
        return OK;
    if (read->lease_clock_ms == 0)
        read->lease_clock_ms = lease_clock_at(node, node->now_ms);
    if (statemachine_next_key_expiry(node->sm) > read->lease_clock_ms)
        return OK;
    /* The time of the next expiry is cached, and may be that of a key that is gone. */
    enum err err = statemachine_find_next_key_expiry(node->sm, &node->work);
    if (statemachine_next_key_expiry(node->sm) <= read->lease_clock_ms)
        read->overdue_ms = read->lease_clock_ms;
    return err;
}

bool query_waits_for_clock(const struct node *node, const struct op *op)
{
    bool resolves_age = op->read.at.kind == WHEN_AGE && op->read.view.revision == 0;
    return (resolves_age || op->type == OP_ENTRIES) && !cluster_clock_fits_state(node);
}

bool query_must_begin_again(const struct op *op, enum err err)
{
    if (err != ERR_COMPACTED)
        return err == ERR_OVERDUE;
    /* A transaction that names a compacted revision gets that error as its result. */
    if (op->type == OP_WRITE)
        return op->write.result == NULL;
    bool is_of_present = op->read.revision == 0 && op->read.at.kind == WHEN_NOW;
    return is_of_present && (op->type == OP_GET || op->type == OP_LIST);
}

bool query_has_overdue_keys(struct node *node, struct op *op)
{
    /* After an error of the store, the read begins again, and then fails with that error. */
    return choose_overdue_time(node, &op->read) == OK && op->read.overdue_ms != 0;
}

/* A count, the later pages of a list and the ranges of etcd's transactions are bound to a revision
 * before their keys are visited.  So such a read begins only when no key of its range is overdue.
 *
 * Returns false if the search needs another turn.  Otherwise sets `*err`, to ERR_OVERDUE if the
 * read must wait. */
static bool search_overdue(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    struct read_point *read = &op->read;
    *err = choose_overdue_time(node, read);
    if (*err != OK || read->overdue_ms == 0 || read->due.has_ended)
        return true;
    if (work == NULL)
        return false;
    *err = op->type == OP_LIST
               ? statemachine_refuse_overdue_in_list(node->sm, read->overdue_ms, &read->due,
                                                     &op->list.query, work)
               : statemachine_refuse_overdue_in_txn(node->sm, read->overdue_ms, &read->due,
                                                    blob_slice(op->write.command), work);
    return *err != OK || read->due.has_ended;
}

/* Chooses the revision at which the request reads, and stores it in `read->view`, unless an earlier
 * call has done so.  Sets `*err` if the requested revision cannot be read, for example because it
 * is compacted.
 *
 * If the request names a past time, the revision must be looked up in the history.  Returns false
 * if this iteration of the event loop has no processor time left for such lookups.  The caller must
 * then queue the request for later.  Returns true in all other cases, even after an error. */
static bool choose_view(struct node *node, struct read_point *read, uint64_t *work, enum err *err)
{
    if (read->view.revision != 0)
        return true;
    read->seen_revision = read->revision != 0 ? read->revision : statemachine_revision(node->sm);
    if (read->revision == 0 && read->at.kind != WHEN_NOW && !resolve(node, read, work, err))
        return false;
    if (*err != OK)
        return true;
    read->view = (struct kv_position){ read->seen_revision + 1, read->sub };
    bool is_gone = !read->resumed && read->seen_revision < statemachine_compacted(node->sm);
    *err = is_gone ? ERR_COMPACTED : choose_overdue_time(node, read);
    return true;
}

static bool get(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    struct get_op *get = &op->get;
    bool reads_past = op->read.view.revision <= statemachine_revision(node->sm);
    uint64_t work_before = statemachine_rows_work(node->sm);
    if (reads_past && !may_look_up_past(node, work))
        return false;
    uint64_t iteration_waited_us = node->state->waited_us - node->state_waited_us;
    if (work == NULL && iteration_waited_us > ITERATION_WAIT_US_MAX)
        return false;
    node->state->no_wait = work == NULL && op->read.page_waits < PAGE_WAITS_MAX;
    *err = statemachine_get(node->sm, op->read.view, get->key,
                            work != NULL ? SIZE_MAX : LARGE_VALUE, &get->item, &get->buffer);
    if (*err == OK)
        *err = statemachine_refuse_overdue(node->sm, get->item.lease, op->read.overdue_ms);
    if (*err == OK)
        *err = statemachine_key_lease(node->sm, get->item.lease, &get->lease);
    node->state->no_wait = false;
    if (reads_past)
        account_past_lookup(node, work, work_before);
    if (*err == ERR_OVERLOADED) {
        /* The get needs a page that the store is still fetching from disk, so the get will start
         * over later. */
        blob_unref(get->buffer);
        get->buffer = NULL;
        /* A nonzero `view.revision` keeps the node from deleting that revision's data.  Clear it
         * while the get waits for the disk.  The next attempt chooses a new revision. */
        op->read.view.revision = 0;
        op->read.awaited_pages = node->state->pages_requested;
        op->read.page_waits++;
        return false;
    }
    get->item.key = slice_of(NULL, 0);
    if (work != NULL)
        *work = 0;
    return *err != OK || get->buffer != NULL;
}

/* Fills `list->leases` with the lease of each key in the page.  Some leases must be read from disk,
 * so the time budget `*work` may run out first.  The function then returns false, and the next call
 * continues with the next key.  Returns true when it has finished or failed. */
static bool add_leases(struct node *node, struct list_op *list, uint64_t *work, enum err *err)
{
    struct kv_item item;
    statemachine_begin_batch(node->sm);
    while (*err == OK && encoded_items_next(&list->page.items, &list->leases_at, &item)) {
        uint32_t i = list->n_leases++;
        uint64_t waited_us = node->state->waited_us;
        if (item.lease == 0)
            continue;
        if (list->leases == NULL)
            list->leases = memory_new_array(list->page.n, sizeof *list->leases);
        *err = statemachine_key_lease(node->sm, item.lease, &list->leases[i]);
        *work = saturating_sub(*work, WORK_READ_LEASE +
                                          WORK_PER_US * (node->state->waited_us - waited_us));
        if (*work == 0)
            break;
    }
    statemachine_end_batch(node->sm);
    return *err != OK || list->leases_at == list->page.items.size;
}

static bool list(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    struct list_query query = op->list.query;
    struct auth_identity identity = { 0 };
    query.overdue_ms = op->read.searches_overdue || query.locks_only ? 0 : op->read.overdue_ms;
    /* access.c allows a list with a delimiter even if the client may read only a part of the range.
     * So the list itself must skip the keys that the client may not read. */
    if (query.delimiter.size > 0 && token_of(op) != 0) {
        statemachine_identify(node->sm, &op->credential, &identity);
        query.reader = &identity.rights;
    }
    if (!op->list.page.complete)
        *err = statemachine_list(node->sm, op->read.view, &query, &op->list.page, work);
    if (*err == OK && op->list.page.more && query.overdue_ms != 0) {
        op_clear_result(op);
        op->read.view.revision = 0;
        op->read.searches_overdue = true;
        return false;
    }
    return *err != OK || (op->list.page.complete &&
                          (!op->list.with_leases || add_leases(node, &op->list, work, err)));
}

static bool read_keys(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    bool searches = op->read.searches_overdue && op->read.view.revision == 0;
    if (searches && !search_overdue(node, op, work, err))
        return false;
    if (*err == OK && !choose_view(node, &op->read, work, err))
        return false;
    bool done;
    if (*err != OK)
        done = true;
    else if (op->type == OP_GET)
        done = get(node, op, work, err);
    else
        done = work != NULL && list(node, op, work, err);
    if (*err == ERR_COMPACTED)
        set_seen(&op->read, statemachine_oldest(node->sm));
    else if (op->read.resumed || (!done && work != NULL))
        retention_hold(node, op->read.seen_revision);
    return done;
}

/* Unlike a listing of keys, a read of the history does not call retention_hold to protect old
 * versions from deletion.  Changes that are compacted during the read are simply missing from the
 * result. */
static bool read_history(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    struct history_op *history = &op->history;
    if (history->page.before.revision == 0)
        op->read.seen_revision =
            op->read.revision != 0 ? op->read.revision : statemachine_revision(node->sm);
    *err = statemachine_history(node->sm, &history->query, &history->page, work);
    return *err != OK || history->page.complete;
}

static bool run_program(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    struct command_result result;
    bool done;
    if (op->write.program == NULL) {
        if (!search_overdue(node, op, work, err))
            return false;
        if (*err != OK)
            return true;
        op->write.program = program_state_new();
        if (op->write.previews_quotas)
            program_state_preview_quotas(op->write.program);
    }
    program_state_set_lease_clock(op->write.program, lease_clock_at(node, node->now_ms),
                                  op->read.overdue_ms);
    *err = statemachine_query(node->sm, op->write.program, blob_slice(op->write.command), work,
                              &result, &done);
    if (*err == OK && !done) {
        retention_hold(node, program_state_oldest(op->write.program));
        return false;
    }
    if (*err == OK) {
        op_set_write_result(op, &result);
        *err = result.err;
        op->outcome = result.err == OK ? OUTCOME_APPLIED : OUTCOME_NOT_APPLIED;
    }
    if (*err == ERR_FORBIDDEN)
        access_explain(op, result.failed_op);
    program_state_free(op->write.program);
    op->write.program = NULL;
    return true;
}

/* ---- roles, tokens and leases */

/* Reads a lease and a page of its keys.  Fails with ERR_FORBIDDEN if the page contains a key that
 * the client is not allowed to read. */
static bool get_lease(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    struct lease_get_op *get = &op->lease;
    struct lease lease;
    if (work == NULL)
        return false;
    enum err found = statemachine_read_lease(node->sm, get->id, &lease);
    get->found = found == OK;
    *err = found == ERR_NO_LEASE ? OK : found;
    if (get->found)
        *err = choose_overdue_time(node, &op->read);
    if (get->found && *err == OK)
        *err = statemachine_refuse_overdue(node->sm, get->id, op->read.overdue_ms);
    if (!get->found || *err != OK)
        return true;
    get->entry = (struct lease_entry){ lease.info, lease.n_keys };
    *err = statemachine_lease_keys(node->sm, get->id,
                                   get->after != NULL ? blob_slice(get->after) : slice_of(NULL, 0),
                                   &get->keys, work);
    /* Only now are the page's keys known, so check the client's permission to read them. */
    if (*err == OK && get->keys.complete)
        *err = access_check(node, op);
    return *err != OK || get->keys.complete;
}

static bool reads_all_keys(struct node *node, const struct op *op)
{
    struct auth_identity identity;
    return statemachine_identify(node->sm, &op->credential, &identity) &&
           auth_allows_prefix(&identity.rights, ACCESS_READ, slice_of("", 0));
}

/* Returns OK if the client with `token` may see the lease in a list, or else ERR_FORBIDDEN.
 * `token` is 0 for an unrestricted client. */
static enum err authorize_listing(struct node *node, const struct lease *lease, uint64_t token,
                                  uint64_t *work)
{
    bool is_unrestricted = token == 0;
    if (is_unrestricted || lease->info.owner == token)
        return OK;
    /* A lease is protected only by the permissions on its keys.  If it has no keys, anyone who
     * learns its id can use or end it.  So show an empty lease only to its owner. */
    if (lease->n_keys == 0)
        return ERR_FORBIDDEN;
    return statemachine_authorize_lease(node->sm, lease->info.id, token, ACCESS_READ, work);
}

/* Reads one page of leases.  Reduces `*budget` by the processor time that this takes. */
static void list_leases(struct node *node, struct op *op, uint64_t *budget, enum err *err)
{
    struct lease_list_op *page = &op->leases;
    uint64_t token = reads_all_keys(node, op) ? 0 : token_of(op);
    /* Allow a fixed amount of processor time for each page of results, even if that exceeds
     * `*budget`.  On a busy node `*budget` is small, and would make the pages short. */
    uint64_t work = WORK_SLICE;
    const struct lease *lease;
    page->at = memory_new_array(page->limit, sizeof *page->at);
    while (*err == OK && (lease = statemachine_next_lease(node->sm, page->after)) != NULL) {
        work = saturating_sub(work, WORK_NEXT_LEASE);
        page->more = page->n == page->limit || work == 0;
        if (page->more)
            break;
        page->after = lease->info.id;
        if (lease->info.is_implicit)
            continue;
        enum err access = authorize_listing(node, lease, token, &work);
        if (access == OK)
            page->at[page->n++] = (struct lease_entry){ lease->info, lease->n_keys };
        *err = access == ERR_FORBIDDEN ? OK : access;
    }
    *budget = saturating_sub(*budget, WORK_SLICE - work);
}

/* ---- quotas */

static void list_quotas(struct node *node, struct op *op, uint64_t *work)
{
    enum { WORK_QUOTA = 8 };
    struct auth_identity identity;
    bool is_identified = statemachine_identify(node->sm, &op->credential, &identity);
    uint32_t n = statemachine_n_quotas(node->sm);
    size_t size = n * sizeof *op->quotas.at;
    for (uint32_t i = 0; i < n; i++)
        size += statemachine_quota(node->sm, i).prefix.size;
    op->quotas.at = memory_new(size + 1);
    void *prefixes = op->quotas.at + n;
    for (uint32_t i = 0; i < n; i++) {
        struct quota_info quota = statemachine_quota(node->sm, i);
        struct slice prefix = quota.prefix;
        if (!access_shows_quota(op, is_identified ? &identity : NULL, prefix))
            continue;
        quota.prefix.data = prefixes;
        prefixes = slice_copy(prefixes, prefix);
        op->quotas.at[op->quotas.n++] = quota;
    }
    *work = saturating_sub(*work, (uint64_t)n * WORK_QUOTA);
}

/* ---- dispatching by the type of the request */

bool query_state(struct node *node, struct op *op, uint64_t *work, enum err *err)
{
    *err = OK;
    switch (op->type) {
    case OP_BARRIER:
        if (op->read.at.kind == WHEN_REVISION &&
            op->read.at.value > statemachine_revision(node->sm))
            *err = ERR_OUT_OF_RANGE;
        if (op->read.at.kind == WHEN_AGE)
            op->read.seen_time_ms = cluster_clock_applied(node);
        return true;
    case OP_GET:
    case OP_LIST:
        return read_keys(node, op, work, err);
    case OP_HISTORY:
        return work != NULL && read_history(node, op, work, err);
    case OP_RESOLVE:
        op->resolve.oldest = statemachine_oldest(node->sm);
        return resolve(node, &op->read, work, err);
    case OP_WRITE:
        return work != NULL && run_program(node, op, work, err);
    case OP_LEASE_GET:
        return get_lease(node, op, work, err);
    case OP_LEASE_LIST:
        if (work != NULL)
            list_leases(node, op, work, err);
        return work != NULL;
    case OP_QUOTA_LIST:
        if (work != NULL)
            list_quotas(node, op, work);
        return work != NULL;
    case OP_ENTRIES:
        if (work != NULL)
            *err = backup_entries_read(node, &op->entries, work);
        return work != NULL;
    case OP_AUTH_LIST:
        op->auth.list = memory_new(sizeof *op->auth.list);
        *op->auth.list = (struct auth_list){ .own = op->auth.own, .user = op->auth.user };
        statemachine_list_auth(node->sm, token_of(op), op->auth.list);
        return true;
    default:
        return true;
    }
}

size_t query_bytes(const struct op *op)
{
    if (op->type == OP_WRITE)
        return op->write.program != NULL ? program_state_bytes(op->write.program) : 0;
    if (op->type == OP_HISTORY)
        return op->history.page.changes.size;
    return op->type == OP_LIST ? op->list.page.items.size : 0;
}
