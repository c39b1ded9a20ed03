/* survivor_notice.h - warns a new cluster that a node with older data still exists.
 *
 * For example, A, B and C create a cluster, and D joins it.  A, B and C then lose their disks, and
 * bootstrap a new, empty cluster.  D still has the old data, and is called a *survivor*.
 *
 * When D finds the new cluster at A's address, D describes itself to A with POST /raft/survivor.
 * Both nodes can then alert the operator (src/node/identity/survivors.h). */
#ifndef SERVER_DISCOVERY_SURVIVOR_NOTICE_H
#define SERVER_DISCOVERY_SURVIVOR_NOTICE_H

#include <base/encoding/json.h>
#include <http/http.h>
#include <node/node.h>
#include <server/process.h>

#include <cjson/cJSON.h>

#define SURVIVOR_NOTICE_PATH "/raft/survivor"

/* `whois` is the reply to GET /raft/whois from the address `contact`.  Returns true if `contact` is
 * the address of one of our voters, but a different cluster has replied.
 *
 * In that case, marks our node as a survivor.  Also writes to `notice` the body of a POST
 * /raft/survivor. */
bool survivor_notice_prepare(struct process *process, const char *contact, const cJSON *whois,
                             struct json *notice);
/* Handles POST /raft/survivor.  Records the report, answers the request, and returns true.  For any
 * other path, returns false and leaves the request unanswered. */
bool survivor_notice_receive(struct node *node, struct http_request *request);

#endif
