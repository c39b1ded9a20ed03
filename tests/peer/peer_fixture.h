/* peer_fixture.h - what the tests of the peer links share: several nodes in one process, on one
 * loop. */
#ifndef NET_PEER_FIXTURE_H
#define NET_PEER_FIXTURE_H

#include "tests/support/net_tool.h"

#include <base/log.h>
#include <base/os/clock.h>
#include <http/http.h>
#include <peer/peer.h>

#include <check.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { NODES = 4, WAIT_MS = 10000, TRAIL_MAX = 64 };

/* Test frames are texts behind their size.  '?' asks: the answer is the same text with '!',
 * `delay` turns of a timer later. */
struct node {
    raft_id id;
    uint16_t port;
    const char *advertised; /* its raft address; NULL: where it listens */
    struct transport *transport;
    uint32_t frames, responses;
    uint64_t bytes;
    char last[64], first[64];
    char trail[TRAIL_MAX + 1]; /* the last character of each text */
    uint32_t unreachable[LANES], refused, unsent;
    struct refusal refusal;
    enum verdict verdict;
    bool late;        /* answer from a timer, not from on_body */
    raft_id notifies; /* from within on_body, whatever its verdict: "note" to this one, at once */
    raft_id asker;
    char question[64];
    struct event *timer;
};

extern struct event_base *base;
extern struct node nodes[NODES];

/* Fixture: all nodes know each other and have started. */
void peers_setup(void);
void peers_teardown(void);

struct blob *frame_of(const char *text, size_t size);
void send_text(struct node *from, struct node *to, enum lane lane, const char *text);
void node_open(struct node *node, uint16_t port);
void node_start(struct node *node);
void set_peer_address(struct node *node, struct node *peer, const char *host, uint16_t port);
struct network_stats stats_of(const struct node *node);

/* Sends a body from node `from` to node `to` at `path`, on a separate connection, which it returns.
 */
int send_raw_body(const char *path, const char *text, struct node *from, struct node *to);

void wait_count(const uint32_t *what, uint32_t at_least, const char *name);
#define WAIT(what, at_least) wait_count(&(what), (at_least), #what)

#endif
