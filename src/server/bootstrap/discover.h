/* discover.h - with --discover, finds the other nodes by a DNS name, and agrees with them on which
 * nodes bootstrap a new cluster.
 *
 * Discovery runs in *rounds*.  In each round the node looks up the name, and sends GET /raft/whois
 * to the raft port of every address found.  discovery_decide, which does no I/O, then chooses
 * between waiting, bootstrapping and joining.
 *
 * Before a node bootstraps, it offers to form a cluster with a particular set of nodes, and waits
 * until all of them make the same offer.  discover_rules.c has the rules, and the proof that they
 * cannot lead to two clusters.
 *
 * Example with --expect=3 and DNS returning A, B and C, as seen by A:
 *
 *     round 1  B and C have no cluster either    wait for a second DNS lookup
 *     round 2  DNS returns the same addresses    offer {A, B, C}, and wait
 *     round 3  B and C offer {A, B, C} too       bootstrap */
#ifndef SERVER_BOOTSTRAP_DISCOVER_H
#define SERVER_BOOTSTRAP_DISCOVER_H

#include <stdbool.h>
#include <stdint.h>

struct discoverer;
struct process;
struct round;

/* Looks for the other nodes through DNS (--discover), repeating until one of three things happens:
 *
 *   - The nodes agree to bootstrap a new cluster.  The function fills in process->config.
 *   - A cluster already exists.  It sets process->must_join and process->options.join.
 *   - SIGTERM or SIGINT arrives.  It sets process->stopped_early.
 *
 * On failure, returns false with a message in `why` (WHY_MAX bytes). */
bool server_discover(struct process *process, char *why);

/* ---- The parts of server_discover, with which a donor watches the nodes (donor.h) */

/* Creates a discoverer, which asks other nodes whether they belong to a cluster (GET /raft/whois),
 * and answers the same question on the raft port.  It also catches SIGTERM and SIGINT.  On failure,
 * returns NULL with a message in `why` (WHY_MAX bytes). */
struct discoverer *discoverer_open(const struct process *process, char *why);
void discoverer_close(struct discoverer *discoverer);
/* Looks up the --discover name in DNS, and asks each node found for its state.  Returns the
 * addresses and the replies, which are valid until the next call.  If the DNS lookup fails, returns
 * NULL with a message in `why` (WHY_MAX bytes). */
const struct round *discoverer_ask(struct discoverer *discoverer, char *why);
/* Answers other nodes for `ms` milliseconds.  Returns false, at once, after SIGTERM or SIGINT. */
bool discoverer_pause(struct discoverer *discoverer, uint32_t ms);

#endif
