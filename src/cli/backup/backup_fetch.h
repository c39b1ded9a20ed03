/* backup_fetch.h - fetches blocks of committed log entries for a continuous backup, from whichever
 * node can supply them.
 *
 * Any member may continue the log.  But another cluster is accepted only at the endpoints that the
 * operator gave, because the address of a former member may now belong to a test copy. */
#ifndef CLI_BACKUP_BACKUP_FETCH_H
#define CLI_BACKUP_BACKUP_FETCH_H

#include <holdfast/client.h>
#include <raft/raft.h>
#include <wire/entry_block.h>

enum { FETCH_NODES_MAX = HOLDFAST_ENDPOINTS_MAX + RAFT_MEMBERS_MAX };

struct fetcher {
    struct holdfast *db;
    bool only_endpoints;
    /* The endpoints, and after them the other members with data. */
    char urls[FETCH_NODES_MAX][HOLDFAST_URL_MAX];
    size_t n_endpoints, n_urls;
    char node[HOLDFAST_URL_MAX]; /* The node that supplied the last block, and is asked first. */
    bool has_continued;          /* True if the last outcome was FETCH_OK. */
    uint32_t timeout_ms;
};

/* Later outcomes take precedence, if the nodes answer differently. */
enum fetch_outcome {
    FETCH_FAILED,    /* No node has answered with a block. */
    FETCH_OTHER_LOG, /* The cluster is another one, or its log contradicts the saved one. */
    FETCH_STRAY,     /* Another cluster serves, but the saved one still answers at an endpoint. */
    FETCH_COPY,      /* Only another cluster serves, which says that it is a test copy. */
    FETCH_LOWER,     /* Another cluster serves, but is behind the run.  The caller decides that. */
    FETCH_DROPPED,   /* A node has dropped the wanted entries, and none has supplied them. */
    FETCH_OK,
};

struct fetched {
    enum fetch_outcome outcome;
    /* The response, which the caller frees.  After FETCH_FAILED, it is that of an endpoint, and its
     * error is HOLDFAST_OK if the body was not a valid block. */
    struct holdfast_result *result;
    /* Points into `result`.  After FETCH_OTHER_LOG and FETCH_DROPPED, the block is empty, and says
     * where the cluster's log ends. */
    struct entry_block block;
    /* After FETCH_DROPPED: true unless every member with data has said so.  A later fetch also asks
     * the members that were not known before. */
    bool may_be_elsewhere;
    /* After FETCH_STRAY: where the saved cluster answers.  The other one is at fetcher.node. */
    char own_node[HOLDFAST_URL_MAX];
};

void backup_fetch_init(struct fetcher *fetcher, struct holdfast *db, bool only_endpoints);
/* Fetches a block that begins at *place.  If `place` is NULL, any log is another log.
 *
 * `is_stored` reports to the cluster that the state at *place can be restored, so that the cluster
 * can measure how far the backup lags. */
struct fetched backup_fetch(struct fetcher *fetcher, const struct log_place *place, bool is_stored);
/* Looks for an endpoint that has the ids of `cluster`, but serves another log than `node`, as a
 * copy of the data directories does.  If it returns true, `out` has the endpoint's URL. */
bool backup_fetch_find_twin(const struct fetcher *fetcher, const char *node,
                            struct log_place cluster, uint32_t timeout_ms,
                            char out[HOLDFAST_URL_MAX]);
/* Looks for a cluster that has taken over from the one at `node`.  If one answers, makes it the
 * fetcher's node, and replaces *fetched by its log's end, with FETCH_OTHER_LOG. */
void backup_fetch_prefer_successor(struct fetcher *fetcher, const char *node, uint32_t timeout_ms,
                                   struct fetched *fetched);
/* Makes the next fetch begin with another node. */
void backup_fetch_change_node(struct fetcher *fetcher);

/* Refreshes the list of nodes that backup_fetch can fall back on, by asking the node that supplied
 * the last block.  Call this periodically, after a FETCH_OK.  A failure is ignored. */
void backup_fetch_learn_members(struct fetcher *fetcher);

#endif
