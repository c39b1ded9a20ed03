/* backup_fetch.h - fetches blocks of committed log entries for a continuous backup, from whichever
 * node can supply them. */
#ifndef CLI_BACKUP_FETCH_H
#define CLI_BACKUP_FETCH_H

#include <holdfast/client.h>
#include <holdfast/entry_block.h>

/* To start a fetcher, zero it and set `db`. */
struct fetcher {
    struct holdfast *db;
    /* The node that supplied the last block, or "" if libholdfast should choose a node. */
    char node[HOLDFAST_URL_MAX];
    uint32_t timeout_ms;
};

enum fetch_outcome {
    FETCH_OK,
    FETCH_FAILED, /* No node has answered with a block.  A later attempt may succeed. */
    /* The nodes that answered have dropped the wanted entries, or belong to another cluster. */
    FETCH_GAP,
};

struct fetched {
    enum fetch_outcome outcome;
    /* The response, which the caller frees.  After FETCH_OK, result->json is the response body,
     * which is the encoded block.  After FETCH_FAILED, result->error is the request's error, or
     * HOLDFAST_OK if the request succeeded but the body was not a valid block. */
    struct holdfast_result *result;
    struct entry_block block; /* After FETCH_OK, the decoded block.  It points into `result`. */
};

/* Fetches a block of log entries that begins at *place.  If `place` is NULL, the block is empty,
 * and only says where the log ends.
 *
 * Pass true as `is_stored` if all entries before *place are already backed up.  The request reports
 * this, so that the cluster can measure how far the backup lags. */
struct fetched backup_fetch(struct fetcher *fetcher, const struct log_place *place, bool is_stored);

/* Refreshes the list of nodes that backup_fetch can fall back on, by asking the node that supplied
 * the last block.  Call this periodically, after a FETCH_OK.  A failure is ignored. */
void backup_fetch_learn_members(struct fetcher *fetcher);

#endif
