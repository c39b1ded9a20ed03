/* visits.h - finds the members of a cluster, for the commands that talk to each of them.
 *
 * A *visit* asks one address for its /status.  The user has chosen the endpoints, but from here the
 * address that a member advertises may lead to any node: behind a forwarded port, localhost:8001 is
 * the user's own machine.  So a command trusts the node at such an address only if its member id,
 * cluster id and timeline are those in the cluster's list.  The ids alone would not do, because
 * they derive from addresses, so that all nodes with default flags share them.
 *
 * `info` is always a result of holdfast_info.  A failed one lists no members. */
#ifndef TOOLS_VISITS_H
#define TOOLS_VISITS_H

#include <holdfast/client.h>
#include <server/stand_in.h>

#define VISIT_STRANGER "the node there is no member of this cluster"

enum visit_outcome {
    VISIT_OK,
    VISIT_UNREACHABLE, /* No answer from Holdfast, for example because nothing listens there. */
    VISIT_SILENT,      /* Likewise, but only after a long wait. */
    /* In the remaining cases, Holdfast has answered with an error, so its process is not down. */
    VISIT_STAND_IN, /* Its node does not run. */
    VISIT_DENIED,   /* It calls the credential invalid, so it may belong to another cluster. */
    VISIT_WITNESS,  /* It is a witness, which cannot check the credential. */
    VISIT_REFUSING, /* It cannot serve now, for example because it is overloaded. */
};

struct visit {
    char url[HOLDFAST_URL_MAX];
    bool is_endpoint;
    struct holdfast_result *status;
    enum visit_outcome outcome;
    enum stand_in_phase phase;      /* PHASE_NONE, except after VISIT_STAND_IN. */
    uint64_t asked_ms, answered_ms; /* By our wall clock. */
};

struct visits {
    struct holdfast *db;
    struct holdfast_call call;
    /* If not NULL, an address that was silent in those visits is not asked again.  Its status moves
     * here. */
    struct visits *earlier;
    struct visit at[HOLDFAST_NODES_MAX];
    size_t n;
};

/* Visits nothing yet.  `call` gives the timeout of each visit, and may be NULL. */
void visits_init(struct visits *visits, struct holdfast *db, const struct holdfast_call *call);
void visits_fini(struct visits *visits);
/* Visits the endpoints and the members' allowed addresses that have no visit yet, all at once.  A
 * visit that finds no member is dropped if the expected member has answered at another address. */
void visits_ask(struct visits *visits, const struct holdfast_result *info, bool only_endpoints);

/* Returns false if an address that the node at `source_url` has listed is empty, or is a loopback
 * address of another machine.  The token must not go to whatever has that port here. */
bool visit_is_allowed(const char *source_url, const char *http_addr);
/* Gives `http_addr` the scheme of `source_url`. */
void visit_url(const char *source_url, const char *http_addr, char url[HOLDFAST_URL_MAX]);

/* Returns the visit of "host:port", or NULL. */
const struct visit *visits_at(const struct visits *visits, const char *address);
/* Returns the visit at which `member` has answered, or NULL.  Prefers the member's advertised
 * address, because an endpoint may be a load balancer. */
const struct visit *visits_find(const struct visits *visits, const struct holdfast_result *info,
                                const struct holdfast_member *member);
/* Returns true if the address is an endpoint, or a member has answered there. */
bool visit_is_trusted(const struct visit *visit, const struct holdfast_result *info);
/* Returns false if the node or the cluster has no timeline. */
bool visit_has_other_timeline(const struct visit *visit, const struct holdfast_result *info);
/* Returns the URL without its scheme. */
const char *visit_address(const struct visit *visit);

#endif
