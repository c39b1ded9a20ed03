/* question.h - a node without a data directory asks a member: to join, or for the cluster's id.
 *
 * If the node cannot dial the member, it listens on its raft port, and the member fetches the
 * question (locate_members.c):
 *
 *     member -> node     GET /raft/whois      returns a ticket and any request to join
 *     member -> itself   the question
 *     member -> node     POST /raft/answer    the ticket, the status and the body
 */
#ifndef SERVER_BOOTSTRAP_QUESTION_H
#define SERVER_BOOTSTRAP_QUESTION_H

#include "../process.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/http.h>
#include <holdfast/http_client.h>
#include <holdfast/json.h>
#include <holdfast/options.h>
#include <holdfast/values.h>

#include <cjson/cJSON.h>

#define QUESTION_STATUS_HEADER "Holdfast-Status"

struct question {
    const struct process *process;
    const struct address_list *members; /* only these may fetch it */
    struct slice join;                  /* the request to join; empty: GET /raft/whois */
    struct event_base *base;
    struct http_server *server; /* NULL until a dial has failed */
    struct http_client *client; /* the attempt that is under way */
    uint64_t ticket;
    struct http_client_response response; /* `body` is NULL until one has arrived */
};

/* Borrows its arguments. */
void question_init(struct question *question, const struct process *process,
                   const struct address_list *members, struct slice join);
void question_fini(struct question *question);
/* Waits for a response, from `address` or from a member that has fetched the question.  The caller
 * releases its body, which is never NULL. */
void question_ask(struct question *question, unsigned key, const char *address,
                  struct http_client_response *out);
/* Waits between two attempts; members can fetch the question meanwhile. */
void question_pause(struct question *question, uint32_t ms);

/* The request that puts a question to the node at `address`. */
struct http_client_request question_request(struct tls *tls, unsigned key, const char *address,
                                            struct slice join);
/* Opens the raft port of a node that has no data directory yet; results as for http_server_new. */
MUST_CHECK enum err question_listen(struct event_base *base, const struct options *options,
                                    struct tls *tls, http_handler_fn *handler, void *arg,
                                    struct http_server **out, char *message);
/* The response of such a node to any request that it does not expect. */
void question_refuse(struct http_request *request);

/* Closes the outermost object, and sends it with status 200. */
void question_reply(struct http_request *request, struct json *json);

/* Members of a response.  NULL or false: missing or invalid. */
const char *answer_raft_addr(const cJSON *object);
bool answer_id(const cJSON *object, const char *name, uint64_t *out);
/* Whether the other side's certificate names the host of this address. */
bool certificate_names(struct bufferevent *connection, const char *address);

#endif
