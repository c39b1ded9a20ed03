/* node_identity.h - the ids of members, data directories and clusters, and the rules for valid
 * node names and addresses. */
#ifndef WIRE_NODE_IDENTITY_H
#define WIRE_NODE_IDENTITY_H

#include <base/slice.h>
#include <raft/raft.h>

/* The size in bytes of an incarnation. */
enum { INCARNATION_SIZE = 16 };

/* Truncates `incarnation` to 64 bits for the Raft core.  The result is never 0. */
raft_incarnation raft_incarnation_of(const unsigned char incarnation[INCARNATION_SIZE]);

/* Returns the Raft id of a founding member: a hash of its raft address, never 0.  So all nodes that
 * start with the same list of addresses agree on the ids. */
raft_id id_of_address(const char *raft_addr);

/* Returns the id of a new cluster: a hash of its founding members' ids, never 0.  The order of
 * `ids` does not matter. */
uint64_t cluster_id_of(const raft_id *ids, uint32_t n);

/* What the operator has told `holdfast recover` that the new cluster is for. */
enum recovery_purpose {
    PURPOSE_UNSTATED,  /* Also for every cluster that was not recovered. */
    PURPOSE_TAKE_OVER, /* It replaces the old cluster, even if that one is intact. */
    PURPOSE_COPY,      /* It replaces nothing. */
};
/* Returns "take-over", "copy", or "" for PURPOSE_UNSTATED. */
const char *recovery_purpose_name(enum recovery_purpose purpose);
/* Returns PURPOSE_UNSTATED for a name that this release does not know. */
enum recovery_purpose recovery_purpose_of(const char *name);

/* Says where a cluster's data originally came from, and when the cluster took that data over.
 * `holdfast recover` and `holdfast restore` create a new cluster that has the same `origin` as the
 * old one, but a later `founded_ms`.  By comparing two lineages, a node of the old cluster can tell
 * that the new cluster has replaced it. */
struct lineage {
    /* The id of the first cluster in this line of descent, the one that started empty. */
    uint64_t origin;
    /* The wall-clock time of the recovery or restore, or 0 for the original cluster. */
    uint64_t founded_ms;
    /* Not part of the lineage's text.  Files and messages have it beside that, as `purpose`. */
    enum recovery_purpose purpose;
};
enum { LINEAGE_TEXT_MAX = 40 };

/* Returns the lineage of a new cluster that is restored or recovered from the data of the cluster
 * `old`.  `written_ms` is when that data was last written.  The result's `founded_ms` is normally
 * the wall-clock time `now_ms`.  It is always later than both `written_ms` and `old.founded_ms`, so
 * the new cluster counts as newer even if the clock is behind. */
struct lineage lineage_next(struct lineage old, uint64_t written_ms, uint64_t now_ms);
bool lineage_supersedes(struct lineage newer, struct lineage older);
/* Formats a lineage as it appears in files and messages: "<origin>/<founded_ms>", for example
 * "57d3a6d5f0c0a1b2/1798430400000". */
void lineage_text(struct lineage lineage, char out[LINEAGE_TEXT_MAX]);
bool lineage_parse(const char *text, struct lineage *out);

/* A valid node name has 1 to NODE_NAME_MAX bytes of UTF-8, without control characters. */
bool node_name_valid(struct slice name);

/* A valid address has the form host:port, and at most ADDRESS_MAX bytes.  The host is a name, an
 * IPv4 address, or an IPv6 address in brackets.  The port is from 0 to 65535. */
bool address_valid(struct slice address);

#endif
