/* backup_endpoints.h - finds out which clusters run at the endpoints of a continuous backup.
 *
 * A restored cluster at an endpoint looks the same as a test copy there.  So when its cluster is
 * gone, the backup follows whichever serves, unless that is behind its run.  These functions show
 * that a cluster is not gone.  Only a cluster from `holdfast recover --take-over` or `--copy` says
 * what it is.
 *
 * Each asks the endpoints for their /status, and waits up to `timeout_ms` for each.  If it returns
 * true, `out` has the URL of the endpoint that it has found. */
#ifndef CLI_BACKUP_BACKUP_ENDPOINTS_H
#define CLI_BACKUP_BACKUP_ENDPOINTS_H

#include <holdfast/client.h>
#include <wire/entry_block.h>

/* A slow node must not pass for a dead one, so use the long timeout unless that delays entries. */
enum { STATUS_SHORT_TIMEOUT_MS = 500, STATUS_LONG_TIMEOUT_MS = 5000 };

/* Looks for a node of `cluster`, with or without a leader.  A fenced node does not count. */
bool backup_endpoints_find_cluster(struct holdfast *db, struct log_place cluster,
                                   uint32_t timeout_ms, char out[HOLDFAST_URL_MAX]);
/* Looks for an endpoint at which no such node answers. */
bool backup_endpoints_find_other(struct holdfast *db, struct log_place cluster, uint32_t timeout_ms,
                                 char out[HOLDFAST_URL_MAX]);
/* Looks for a cluster that has a leader, and has taken over from the one at `node`. */
bool backup_endpoints_find_successor(struct holdfast *db, const char *node, uint32_t timeout_ms,
                                     char out[HOLDFAST_URL_MAX]);
/* Returns true if the cluster at `node` was recovered with --copy. */
bool backup_endpoints_is_copy(struct holdfast *db, const char *node);
/* Looks for a *rival* of `followed`, which answers at `node`: another cluster that has a leader,
 * and a run in `folder`.  Two clusters are no rivals if one has taken over from the other. */
bool backup_endpoints_find_rival(struct holdfast *db, const char *folder, struct log_place followed,
                                 const char *node, uint32_t timeout_ms, char out[HOLDFAST_URL_MAX]);

#endif
