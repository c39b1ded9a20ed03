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
    /* The response, which the caller frees.  After FETCH_OK, result->json has the encoded block.
     * After FETCH_FAILED, the result says why, unless its `error` is HOLDFAST_OK: the node has then
     * sent something that this program cannot decode. */
    struct holdfast_result *result;
    struct entry_block block; /* After FETCH_OK, the decoded block.  It points into `result`. */
};

/* Fetches the block that begins at *place.  If `place` is NULL, fetches an empty block at the end
 * of the log.  `is_stored` tells the cluster that a backup has everything up to *place. */
struct fetched backup_fetch(struct fetcher *fetcher, const struct log_place *place, bool is_stored);

/* Refreshes the list of nodes that backup_fetch can turn to.  Call this after FETCH_OK, now and
 * then.  A failure is ignored. */
void backup_fetch_learn_members(struct fetcher *fetcher);

#endif
