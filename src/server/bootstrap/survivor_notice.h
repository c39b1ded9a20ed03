/* survivor_notice.h - warns a new cluster that a node with older data still exists.
 *
 * If the initial members of a cluster all lose their disks, they may bootstrap a new, empty
 * cluster.  A member that had joined later still has the data, and is called a *survivor*.  The
 * survivor may find a node of the new cluster at the address of a former voter.  It then describes
 * itself to that node with POST /raft/survivor.  Both clusters can then alert the operator
 * (src/node/membership/survivors.h). */
#ifndef SERVER_BOOTSTRAP_SURVIVOR_NOTICE_H
#define SERVER_BOOTSTRAP_SURVIVOR_NOTICE_H

#include "../process.h"

#include <holdfast/http.h>
#include <holdfast/json.h>
#include <holdfast/node.h>

#include <cjson/cJSON.h>

#define SURVIVOR_NOTICE_PATH "/raft/survivor"

/* Examines `whois`, which is the response of the remote node at `contact` to GET /raft/whois.
 * Returns true if the remote node belongs to a different cluster, which has taken over the address
 * of one of our voters.
 *
 * In that case our node is a *survivor*: it still has the data of the earlier cluster.  The
 * function records this, and writes to `notice` the body of the POST /raft/survivor that warns the
 * remote node. */
bool survivor_notice_prepare(struct process *process, const char *contact, const cJSON *whois,
                             struct json *notice);
/* If `request` is for /raft/survivor, it describes a survivor: a member of an earlier cluster that
 * still has that cluster's data.  Records the survivor, answers the request, and returns true.  For
 * any other path, returns false and leaves the request unanswered. */
bool survivor_notice_receive(struct node *node, struct http_request *request);

#endif
