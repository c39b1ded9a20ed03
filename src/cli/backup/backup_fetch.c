/* backup_fetch.c - asks one node after another for GET /snapshot/entries.
 *
 * libholdfast moves to another node only if a node is unreachable.  That is not enough here: the
 * nodes keep different lengths of their logs, so one may have the entries that another has dropped.
 * So after any failure, this file asks each endpoint and each member. */
#include <cli/backup/backup_fetch.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/slice.h>
#include <cli/backup/backup_endpoints.h>
#include <tools/connect.h>
#include <tools/visits.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The timeout for fetching entries adapts between these limits.  A long timeout lets a hung node
 * hold up the backup, but a short one never succeeds on a slow cluster.  So the timeout doubles
 * after a fetch fails by timing out, and shrinks by 1/16 after each successful fetch. */
enum { TIMEOUT_MIN_MS = 500, TIMEOUT_MAX_MS = 30 * 1000, TIMEOUT_DECAY_DIVISOR = 16 };

static struct holdfast_call call_to(const struct fetcher *fetcher, const char *node)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.node = node;
    call.timeout_ms = fetcher->timeout_ms;
    return call;
}

/* ---- The list of nodes */

void backup_fetch_init(struct fetcher *fetcher, struct holdfast *db, bool only_endpoints)
{
    *fetcher = (struct fetcher){ db, .only_endpoints = only_endpoints };
    fetcher->n_urls = fetcher->n_endpoints =
        holdfast_nodes(db, fetcher->urls, HOLDFAST_ENDPOINTS_MAX);
}

/* Returns n_urls if the list lacks `url`. */
static size_t position_of(const struct fetcher *fetcher, const char *url)
{
    size_t i = 0;
    while (i < fetcher->n_urls && strcmp(fetcher->urls[i], url) != 0)
        i++;
    return i;
}

void backup_fetch_change_node(struct fetcher *fetcher)
{
    size_t next = (position_of(fetcher, fetcher->node) + 1) % fetcher->n_urls;
    memcpy(fetcher->node, fetcher->urls[next], sizeof fetcher->node);
}

static bool has_data(const struct holdfast_member *member)
{
    return strcmp(member->role, "witness") != 0;
}

static void add_member(struct fetcher *fetcher, const char *http_addr)
{
    char url[HOLDFAST_URL_MAX];
    visit_url(fetcher->node, http_addr, url);
    if (visit_is_allowed(fetcher->node, http_addr) && fetcher->n_urls < FETCH_NODES_MAX &&
        position_of(fetcher, url) == fetcher->n_urls)
        memcpy(fetcher->urls[fetcher->n_urls++], url, sizeof url);
}

static void set_members(struct fetcher *fetcher, const struct holdfast_result *info)
{
    if (info->error != HOLDFAST_OK || fetcher->only_endpoints)
        return;
    fetcher->n_urls = fetcher->n_endpoints;
    for (size_t i = 0; i < info->n_members; i++)
        if (has_data(&info->members[i]))
            add_member(fetcher, info->members[i].http_addr);
}

void backup_fetch_learn_members(struct fetcher *fetcher)
{
    const struct holdfast_call call = call_to(fetcher, fetcher->node);
    struct holdfast_result *info = holdfast_info(fetcher->db, &call);
    set_members(fetcher, info);
    holdfast_result_free(info);
}

/* ---- Fetching */

/* Returns FETCH_OK for any valid block, and otherwise FETCH_FAILED. */
static struct fetched request(const struct fetcher *fetcher, const char *node,
                              const struct log_place *place, bool is_stored)
{
    const struct holdfast_call call = call_to(fetcher, node);
    struct fetched out = { .outcome = FETCH_FAILED };
    char path[128];
    int size =
        snprintf(path, sizeof path, "/snapshot/entries?timeout=%" PRIu32 "ms", fetcher->timeout_ms);
    if (place != NULL)
        snprintf(path + size, sizeof path - (size_t)size, "&after=%" PRIu64 "&stored=%d",
                 place->index, is_stored);
    out.result = holdfast_document(fetcher->db, path, &call);
    struct slice bytes = slice_of(out.result->json.data, out.result->json.size);
    if (out.result->error == HOLDFAST_OK && entry_block_decode(&bytes, &out.block) == OK &&
        bytes.size == 0)
        out.outcome = FETCH_OK;
    return out;
}

static struct fetched ask(const struct fetcher *fetcher, const char *node,
                          const struct log_place *place, bool is_stored)
{
    bool is_compacted = false;
    if (place != NULL) {
        struct fetched next = request(fetcher, node, place, is_stored);
        is_compacted = next.result->error == HOLDFAST_COMPACTED;
        if (next.outcome == FETCH_OK ? entry_block_continues(&next.block, *place) : !is_compacted)
            return next;
        holdfast_result_free(next.result);
    }
    struct fetched end = request(fetcher, node, NULL, false);
    bool is_dropped = is_compacted && log_place_same_cluster(end.block.end, *place);
    if (end.outcome == FETCH_OK)
        end.outcome = is_dropped ? FETCH_DROPPED : FETCH_OTHER_LOG;
    return end;
}

static bool is_log_of(const struct fetched *fetched, enum fetch_outcome outcome,
                      struct log_place cluster)
{
    return fetched->outcome == outcome && log_place_same_cluster(fetched->block.end, cluster);
}

/* Both requests are linearizable, so within one cluster the second finds the end of the first. */
bool backup_fetch_find_twin(const struct fetcher *fetcher, const char *node,
                            struct log_place cluster, uint32_t timeout_ms,
                            char out[HOLDFAST_URL_MAX])
{
    struct fetcher timed = *fetcher;
    timed.timeout_ms = timeout_ms;
    bool is_found = false;
    for (size_t i = 0; i < fetcher->n_endpoints && !is_found; i++) {
        if (strcmp(fetcher->urls[i], node) == 0)
            continue;
        memcpy(out, fetcher->urls[i], HOLDFAST_URL_MAX);
        struct fetched theirs = request(&timed, out, NULL, false), ours = { 0 };
        if (is_log_of(&theirs, FETCH_OK, cluster))
            ours = ask(&timed, node, &theirs.block.end, false);
        is_found = is_log_of(&ours, FETCH_OTHER_LOG, cluster);
        holdfast_result_free(theirs.result);
        holdfast_result_free(ours.result);
    }
    return is_found;
}

/* Of two failures, a refusal says more than a node that is down. */
static bool is_better(const struct fetched *next, const struct fetched *best)
{
    if (best->result == NULL || next->outcome != best->outcome)
        return best->result == NULL || next->outcome > best->outcome;
    return connect_is_refusal(next->result);
}

static bool is_among(const struct holdfast_member *member, struct holdfast_result *const *statuses,
                     size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (statuses[i]->status != NULL && strcmp(statuses[i]->status->id, member->id) == 0)
            return true;
    return false;
}

/* Refreshes the list of nodes.  Returns true if every member with data is at one of the `n` URLs.
 * Only the node at a URL can say which member it is, because a member may have many addresses. */
static bool refresh_and_match_members(struct fetcher *fetcher, const char *const *urls, size_t n)
{
    struct holdfast_result *statuses[FETCH_NODES_MAX];
    struct holdfast_call call = call_to(fetcher, fetcher->node);
    struct holdfast_result *info = holdfast_info(fetcher->db, &call);
    for (size_t i = 0; i < n; i++) {
        call.node = urls[i];
        statuses[i] = holdfast_status(fetcher->db, &call);
    }
    bool has_all = info->error == HOLDFAST_OK;
    for (size_t i = 0; has_all && i < info->n_members; i++) {
        const struct holdfast_member *member = &info->members[i];
        has_all = !has_data(member) || is_among(member, statuses, n);
    }
    for (size_t i = 0; i < n; i++)
        holdfast_result_free(statuses[i]);
    set_members(fetcher, info);
    holdfast_result_free(info);
    return has_all;
}

/* The next run begins where the log ends.  But a busy cluster may have dropped that place while we
 * waited for a hung node, and then would do the same to every later run. */
static void refresh_log_end(const struct fetcher *fetcher, const struct log_place *place,
                            struct fetched *best)
{
    struct fetched again = ask(fetcher, fetcher->node, place, false);
    if (again.outcome == best->outcome) {
        holdfast_result_free(best->result);
        *best = again;
    } else {
        holdfast_result_free(again.result);
    }
}

void backup_fetch_prefer_successor(struct fetcher *fetcher, const char *node, uint32_t timeout_ms,
                                   struct fetched *fetched)
{
    char successor[HOLDFAST_URL_MAX];
    if (!backup_endpoints_find_successor(fetcher->db, node, timeout_ms, successor))
        return;
    struct fetched end = ask(fetcher, successor, NULL, false);
    if (end.outcome != FETCH_OTHER_LOG) {
        holdfast_result_free(end.result);
        return;
    }
    holdfast_result_free(fetched->result);
    *fetched = end;
    fetcher->has_continued = false;
    memcpy(fetcher->node, successor, sizeof fetcher->node);
}

/* Another cluster than the one of `place` serves.  Changes the outcome if the backup must wait. */
static void judge_other_cluster(struct fetcher *fetcher, struct log_place place,
                                struct fetched *other)
{
    if (backup_endpoints_find_cluster(fetcher->db, place, STATUS_LONG_TIMEOUT_MS,
                                      other->own_node)) {
        other->outcome = FETCH_STRAY;
        backup_fetch_prefer_successor(fetcher, other->own_node, STATUS_LONG_TIMEOUT_MS, other);
    } else if (backup_endpoints_is_copy(fetcher->db, fetcher->node)) {
        other->outcome = FETCH_COPY;
        backup_fetch_change_node(fetcher); /* The real successor may be at a later endpoint. */
    }
}

struct fetched backup_fetch(struct fetcher *fetcher, const struct log_place *place, bool is_stored)
{
    struct fetched best = { .outcome = FETCH_FAILED };
    const char *dropped_at[FETCH_NODES_MAX];
    size_t n_dropped = 0;
    bool has_timed_out = false;
    const size_t first = position_of(fetcher, fetcher->node);
    fetcher->timeout_ms = (uint32_t)max_u64(fetcher->timeout_ms, TIMEOUT_MIN_MS);
    const enum fetch_outcome wanted = place != NULL ? FETCH_OK : FETCH_OTHER_LOG;
    for (size_t i = 0; i < fetcher->n_urls && best.outcome != wanted; i++) {
        const size_t at = (first + i) % fetcher->n_urls;
        /* Report only to the node that has just continued the log, not to another cluster. */
        bool reports = is_stored && at == first && fetcher->has_continued;
        struct fetched next = ask(fetcher, fetcher->urls[at], place, reports);
        has_timed_out = has_timed_out || next.result->error == HOLDFAST_TIMEOUT;
        if (next.outcome == FETCH_DROPPED)
            dropped_at[n_dropped++] = fetcher->urls[at];
        bool counts = at < fetcher->n_endpoints || next.outcome >= FETCH_DROPPED;
        if (counts && is_better(&next, &best)) {
            holdfast_result_free(best.result);
            best = next;
            memcpy(fetcher->node, fetcher->urls[at], sizeof fetcher->node);
        } else {
            holdfast_result_free(next.result);
        }
    }
    const bool may_be_elsewhere =
        best.outcome == FETCH_DROPPED && !refresh_and_match_members(fetcher, dropped_at, n_dropped);
    if (best.outcome == FETCH_OTHER_LOG && place != NULL &&
        !log_place_same_cluster(best.block.end, *place))
        judge_other_cluster(fetcher, *place, &best);
    if (best.outcome != wanted &&
        (best.outcome == FETCH_OTHER_LOG || best.outcome == FETCH_DROPPED))
        refresh_log_end(fetcher, place, &best);
    best.may_be_elsewhere = may_be_elsewhere;
    fetcher->has_continued = best.outcome == FETCH_OK;
    if (best.outcome == FETCH_OK)
        fetcher->timeout_ms -= fetcher->timeout_ms / TIMEOUT_DECAY_DIVISOR;
    else if (has_timed_out)
        fetcher->timeout_ms = (uint32_t)min_u64(2 * (uint64_t)fetcher->timeout_ms, TIMEOUT_MAX_MS);
    return best;
}
