/* survivor_notice.h - POST /raft/survivor: a member that finds another cluster at a voter's address
 * describes itself to the node there.  src/node/membership/survivors.h explains why. */
#ifndef SERVER_BOOTSTRAP_SURVIVOR_NOTICE_H
#define SERVER_BOOTSTRAP_SURVIVOR_NOTICE_H

#include "../process.h"

#include <holdfast/http.h>
#include <holdfast/json.h>
#include <holdfast/node.h>

#include <cjson/cJSON.h>

#define SURVIVOR_NOTICE_PATH "/raft/survivor"

/* `whois` is the answer of the node at `contact`.  If that node belongs to a rival cluster, this
 * node records itself as a survivor, writes the notice for that node, and returns true. */
bool survivor_notice_prepare(struct process *process, const char *contact, const cJSON *whois,
                             struct json *notice);
/* Answers a request on the raft port if it is a notice; returns false for any other request. */
bool survivor_notice_receive(struct node *node, struct http_request *request);

#endif
