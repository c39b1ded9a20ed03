/* backup_fetch.c - asks one node after another for GET /snapshot/entries.
 *
 * libholdfast moves to another node only if a node is unreachable.  That is not enough here: the
 * nodes keep different lengths of their logs, so one may have the entries that another has dropped.
 * So after any failure, this file asks each node that the library knows. */
#include "backup_fetch.h"

#include <holdfast/arithmetic.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/slice.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The timeout for fetching entries adapts between these limits.  A long timeout lets a hung node
 * hold up the backup, but a short one never succeeds on a slow cluster.  So the timeout doubles
 * after a fetch fails by timing out, and shrinks by 1/16 after each successful fetch. */
enum { TIMEOUT_MIN_MS = 500, TIMEOUT_MAX_MS = 30 * 1000, TIMEOUT_DECAY_DIVISOR = 16 };

struct query {
    const struct log_place *place;
    bool is_stored;
};

/* Sends one node the request for log entries.  `query` holds the arguments of backup_fetch.  `node`
 * is the node's URL, or NULL to let libholdfast choose a node. */
static struct fetched ask(struct fetcher *fetcher, struct query query, const char *node)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    struct fetched out = { .outcome = FETCH_FAILED };
    char path[128];
    call.node = node;
    call.timeout_ms = fetcher->timeout_ms;
    int size =
        snprintf(path, sizeof path, "/snapshot/entries?timeout=%" PRIu32 "ms", fetcher->timeout_ms);
    if (query.place != NULL)
        snprintf(path + size, sizeof path - (size_t)size, "&after=%" PRIu64 "&stored=%d",
                 query.place->index, query.is_stored);
    out.result = holdfast_document(fetcher->db, path, &call);
    struct slice bytes = slice_of(out.result->json.data, out.result->json.size);
    if (out.result->error == HOLDFAST_COMPACTED)
        out.outcome = FETCH_GAP;
    if (out.result->error != HOLDFAST_OK || entry_block_decode(&bytes, &out.block) != OK ||
        bytes.size > 0)
        return out;
    bool continues = query.place == NULL || entry_block_continues(&out.block, *query.place);
    out.outcome = continues ? FETCH_OK : FETCH_GAP;
    return out;
}

/* Sends `query` to the other nodes in turn, because one node has failed to answer it.  `best`
 * starts as that node's failure.  Returns a FETCH_OK result as soon as there is one.  Failing that,
 * returns a FETCH_GAP (the node lacks the entries) if there was one, or else the original failure.
 * Sets *has_timed_out if a request times out. */
static struct fetched ask_others(struct fetcher *fetcher, struct query query, struct fetched best,
                                 bool *has_timed_out)
{
    /* The library may know a member by two URLs: as an endpoint, and as the member announced it. */
    enum { URLS_MAX = 2 * MEMBERS_MAX };
    char urls[URLS_MAX][HOLDFAST_URL_MAX], first[HOLDFAST_URL_MAX];
    size_t n = min_u64(holdfast_nodes(fetcher->db, urls, URLS_MAX), URLS_MAX);
    snprintf(first, sizeof first, "%s", best.result->node);
    for (size_t i = 0; i < n && best.outcome != FETCH_OK; i++) {
        if (strcmp(urls[i], first) == 0)
            continue;
        struct fetched next = ask(fetcher, query, urls[i]);
        *has_timed_out = *has_timed_out || next.result->error == HOLDFAST_TIMEOUT;
        holdfast_result_free(next.outcome == FETCH_FAILED ? next.result : best.result);
        if (next.outcome != FETCH_FAILED)
            best = next;
    }
    return best;
}

struct fetched backup_fetch(struct fetcher *fetcher, const struct log_place *place, bool is_stored)
{
    const struct query query = { place, is_stored };
    const char *preferred = fetcher->node[0] != '\0' ? fetcher->node : NULL;
    fetcher->timeout_ms = (uint32_t)max_u64(fetcher->timeout_ms, TIMEOUT_MIN_MS);
    struct fetched out = ask(fetcher, query, preferred);
    bool has_timed_out = out.result->error == HOLDFAST_TIMEOUT;
    if (out.outcome != FETCH_OK)
        out = ask_others(fetcher, query, out, &has_timed_out);
    snprintf(fetcher->node, sizeof fetcher->node, "%s",
             out.outcome == FETCH_OK ? out.result->node : "");
    if (out.outcome == FETCH_OK)
        fetcher->timeout_ms -= fetcher->timeout_ms / TIMEOUT_DECAY_DIVISOR;
    else if (has_timed_out)
        fetcher->timeout_ms = (uint32_t)min_u64(2 * (uint64_t)fetcher->timeout_ms, TIMEOUT_MAX_MS);
    return out;
}

void backup_fetch_learn_members(struct fetcher *fetcher)
{
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.node = fetcher->node;
    call.timeout_ms = TIMEOUT_MIN_MS;
    holdfast_result_free(holdfast_info(fetcher->db, &call));
}
