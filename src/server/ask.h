/* ask.h - requests to the raft ports of other nodes, from a node that has no links to them yet. */
#ifndef SERVER_ASK_H
#define SERVER_ASK_H

#include <holdfast/blob.h>

#include <stdint.h>

struct event_base;
struct evhttp_connection;
struct tls;

/* A connection for one request.  `tls` may be NULL: a plain one.  `checked`: a certificate must
 * name this host; else ask_is_to says later whether it was the right one.  `key` as for
 * tls_connect. */
struct evhttp_connection *ask_connect(struct event_base *base, struct tls *tls, const char *host,
                                      uint16_t port, bool checked, unsigned key);
/* Whether the certificate at the other end names the host of `raft_addr`.  True without
 * certificates. */
bool ask_is_to(struct evhttp_connection *connection, const char *raft_addr);

enum { ASK_WHY_MAX = 256 };

struct ask_answer {
    int status;            /* 0: there was none, for the reason in `why` */
    char why[ASK_WHY_MAX];
    char *text;            /* the NUL-terminated body; the caller frees it */
    size_t size;
};

/* Sends a JSON body and waits for the answer. */
void ask_post(struct tls *tls, unsigned key, const char *raft_addr, const char *path,
              struct slice json, uint32_t timeout_ms, struct ask_answer *out);

#endif
