/* ask_member.h - lets a node that has no data directory yet send one HTTP request, its *question*,
 * to a member of a cluster.  The question is either a request to join, or a request for the
 * cluster's id.
 *
 * Meanwhile the node listens on its own raft port, and answers that it has no data.
 *
 * Normally the node simply connects to the member.  But a firewall may allow connections only in
 * the other direction.  A member that is missing a peer polls all addresses that it knows
 * (locate_members.c), and so may reach a node that has failed to connect:
 *
 *   1. The member sends GET /raft/whois.  The node replies with its question and a random nonce.
 *   2. The member gets the answer by sending the question to the member's own raft port.
 *   3. The member delivers the answer and the nonce to the node, with POST /raft/answer. */
#ifndef SERVER_BOOTSTRAP_ASK_MEMBER_H
#define SERVER_BOOTSTRAP_ASK_MEMBER_H

#include <base/config/values.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <dial/http_client.h>
#include <http/http.h>
#include <server/options/options.h>
#include <server/process.h>

#include <cjson/cJSON.h>

#define QUESTION_STATUS_HEADER "Holdfast-Status"

/* A new node's request to a cluster member: either to join, or for the cluster's id.  The struct
 * also tracks the attempts to deliver the request. */
struct question {
    const struct process *process;
    /* The raft addresses of the members from which this node accepts an answer. */
    const struct address_list *members;
    /* For a request to join the cluster, the JSON body.  If `join` is empty, the node sends GET
     * /raft/whois instead, to learn the cluster's id. */
    struct slice join;
    struct event_base *base;
    struct http_server *server; /* The listener on this node's raft port, or NULL. */
    bool has_failed;            /* True once a request has got no response. */
    struct http_client *client; /* The outgoing request in progress, or NULL. */
    /* A random number that guards against forged answers on `server`.  A member that connects to
     * `server` gets the number along with this node's request, and must send it back with the
     * answer. */
    uint64_t nonce;
    /* The member's answer.  Its `body` is NULL until an answer has arrived. */
    struct http_client_response response;
};

/* Prepares `question`, a request that can be sent to any of `members`:
 *   - If `join` is not empty, the request asks to join the cluster, and `join` is its body.
 *   - If `join` is empty, the request is GET /raft/whois, which asks for the cluster's id.
 *
 * All arguments must stay valid until ask_member_fini. */
void ask_member_init(struct question *question, const struct process *process,
                     const struct address_list *members, struct slice join);
void ask_member_fini(struct question *question);
/* Sends the request to the member at `address`, and blocks until the attempt has ended.
 * out->failure shows whether it failed.  The caller releases out->body, which is never NULL.  `key`
 * selects one of the TLS secrets in --cluster-key-file, by an index that wraps around.
 *
 * After a failure, a member can connect and fetch the request instead.  If a member has delivered
 * an answer that way, the next call returns that answer, and ignores `address`. */
void ask_member_send(struct question *question, unsigned key, const char *address,
                     struct http_client_response *out);
/* Waits `ms` milliseconds before a retry of ask_member_send.  Use this function instead of
 * sleeping, because it keeps serving incoming connections.  Returns early if a member posts the
 * answer. */
void ask_member_pause(struct question *question, uint32_t ms);

/* Builds an HTTP request for the raft port at `address`.  If `join` is empty, the request is GET
 * /raft/whois.  Otherwise it is POST /cluster/members, with `join` as its body. */
struct http_client_request ask_member_request(struct tls *tls, unsigned key, const char *address,
                                              struct slice join);
/* Starts a small HTTP server on the raft port, for a node that has not joined a cluster yet.
 * Returns the same errors as http_server_new. */
MUST_CHECK enum err ask_member_listen(struct event_base *base, const struct options *options,
                                      struct tls *tls, http_handler_fn *handler, void *arg,
                                      struct http_server **out, struct error_text *why);
/* Answers `request` with 503, and the message that this node has not joined a cluster yet. */
void ask_member_refuse(struct http_request *request);

/* Closes the outermost object of `json`, sends it as the response with status 200, and frees its
 * buffer. */
void ask_member_reply(struct http_request *request, struct json *json);

/* Returns the field "raft_addr" of a JSON object from another node, or NULL if it is missing or
 * invalid. */
const char *answer_raft_addr(const cJSON *object);
/* Reads the hexadecimal id in the field `name` of a JSON object.  Returns false if it is missing or
 * invalid. */
bool answer_id(const cJSON *object, const char *name, uint64_t *out);
/* Returns false if the other end of `connection` has a TLS certificate that is not valid for the
 * host in `address`.  A connection without certificates (plain TCP, or TLS with a shared secret)
 * passes. */
bool certificate_matches_host(struct bufferevent *connection, const char *address);

#endif
