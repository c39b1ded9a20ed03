/* observed_cluster.h - the facts that `holdfast doctor` has collected about a live cluster.
 *
 * doctor_cluster.c fills these structs from the nodes' JSON responses, and doctor_diagnose.c and
 * its helpers derive the findings from them.  holdfast-api(7) describes the JSON members.  A
 * missing text is stored as "", and a missing number as UINT64_MAX unless a comment says otherwise.
 * Ids are kept as the 16 hexadecimal digits that the API sends.
 *
 * A "node" is a process at an HTTP address that doctor has tried.  It may be down, or belong to
 * another cluster.  A "member" is an entry in the configuration of the cluster being diagnosed. */
#ifndef TOOLS_DOCTOR_CLUSTER_OBSERVED_CLUSTER_H
#define TOOLS_DOCTOR_CLUSTER_OBSERVED_CLUSTER_H

#include <auth/token_expiry.h>
#include <base/limits.h>
#include <base/overload.h>
#include <holdfast/client.h>
#include <node/node.h>
#include <node/situation.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <server/options/options.h>
#include <server/stand_in.h>
#include <wire/member_report.h>
#include <wire/node_identity.h>

#include <string.h>

/* One node's report that it cannot connect to the member `id`.  `step` names the stage that has
 * failed, such as "resolve", "connect" or "tls". */
struct observed_link {
    char id[20], step[16], why[256], raft_addr[ADDRESS_MAX + 1];
    /* True if the reporting node and the member can communicate anyway, because the member has
     * opened a connection in the other direction. */
    bool calls_back;
    enum refusal_kind refusal;
};

struct observed_space {
    bool known; /* False if the node has not reported its space. */
    /* All of these are in bytes.  `quota` is UINT64_MAX if the node has no quota. */
    uint64_t data, history, reusable, free, quota;
    /* The node's own --quota: 0 for none, and UINT64_MAX if it is unknown, as on release 0.3.0. */
    uint64_t own_quota;
    /* If the node needs a snapshot and has no space for it, this is the size of the largest
     * snapshot that would fit.  Otherwise it is UINT64_MAX. */
    uint64_t largest_snapshot;
    /* If space is short for another reason than a full disk, such as a lack of inodes, these give
     * that reason and the remedy.  Otherwise they are empty. */
    char cause[128], advice[128];
    /* "quota" or "disk" if that resource is running low, so that writes will soon be refused.
     * Otherwise "". */
    char low[8];
};

/* Counts the requests that a node has served without TLS, or without authentication.  A node
 * started with --optional allows those requests, so that an operator can introduce TLS or
 * authentication without locking out clients. */
struct observed_optional {
    bool is_optional;
    /* These fields describe the requests that lack the protection.  `requests` counts them since
     * the node started, and `open` counts those still in progress.  `quiet_ms` is the time since
     * one was last in progress. */
    uint64_t requests, open, quiet_ms;
    /* The client address of the latest request that lacked this protection. */
    char last_from[64];
};

/* A list of short names in /status, such as the alarms.  A newer node may send names that this
 * program does not know. */
enum { OBSERVED_NAMES_MAX = 32 };
struct observed_names {
    uint32_t n;
    char at[OBSERVED_NAMES_MAX][32];
};

static inline bool observed_has(const struct observed_names *names, const char *name)
{
    for (uint32_t i = 0; i < names->n; i++)
        if (strcmp(names->at[i], name) == 0)
            return true;
    return false;
}

/* What a node does with a request that has neither a token nor a client certificate. */
enum anonymous_access { ANONYMOUS_UNKNOWN, ANONYMOUS_SERVED, ANONYMOUS_REFUSED };

/* Holds the /status response of the node at `url`. */
struct observed_node {
    char url[HOLDFAST_URL_MAX];
    bool responds;
    /* True if only a member's advertised address has led here, and the node has another timeline.
     */
    bool is_unrelated;
    char why[HOLDFAST_MESSAGE_MAX]; /* The error message, if the node does not respond. */
    bool is_refusing; /* True if that error shows a running node that cannot serve now. */
    /* If the node and doctor could not agree on TLS, the remedy.  Otherwise "". */
    char tls_advice[HOLDFAST_MESSAGE_MAX];
    /* If a process answers without a running node, its phase (server/stand_in.h). */
    enum stand_in_phase phase;
    char id[20], name[NODE_NAME_MAX + 1], cluster[20], state[16], leader[20], digest[20],
        version[32], raft_addr[ADDRESS_MAX + 1];
    struct observed_names alarms;

    situation_set situations;
    /* The Raft address in the other cluster that `situations` speak of, or "". */
    char other_cluster_at[ADDRESS_MAX + 1];
    /* True if the node is a survivor. */
    bool is_survivor;
    bool knows_survivors; /* True if the node's /status lists any survivors. */

    struct raft_position last; /* The term and index of the node's last log entry, or zeros. */
    struct lineage lineage;
    uint64_t timeline, term, applied, revision, keys;
    /* The average duration of a write to the node's log.  Both 0 and UINT64_MAX mean unknown. */
    uint64_t log_write_us;
    /* `round_trip_us` is how long the node needs to get an answer from a majority of the voters.
     *
     * `clock_ahead_ms` compares the node's wall clock with the clocks of a majority of the voters:
     * 500 means at least 500 ms ahead of them, and -500 at least 500 ms behind. */
    double round_trip_us, clock_ahead_ms;
    uint32_t n_unreachable;
    struct observed_link unreachable[MEMBERS_MAX];
    /* How often the node has refused a client for overload, indexed by the limit that was reached
     * (connections, memory, ...).  An element is 0 if its limit has refused no client in the last
     * ten minutes.  Otherwise it is the total since the node started. */
    uint64_t turned_away[OVERLOAD_COUNT];
    /* The size of the node's files, and the part of that size that consists of free pages. */
    uint64_t file_bytes, unused_bytes;
    uint64_t time_ms; /* The cluster's clock when the node responded. */
    /* The time of the cluster's last verified backup.  Both 0 and UINT64_MAX mean that no such
     * backup is known. */
    uint64_t last_backup_ms;
    /* How far the continuous backup lags behind.  Both 0 and UINT64_MAX mean that the node knows of
     * no such backup. */
    uint64_t backup_lag_ms;
    struct raft_position backup_end; /* The last entry that it has confirmed, or zeros. */
    struct observed_space space;
    bool lacks_peer_tls, peer_tls_is_optional, is_root_token_unused;
    struct observed_optional client_tls, auth;
    char audit_reads[OPTION_LIST_MAX]; /* Sorted, with commas.  Empty without admin:operate. */
    struct token_warnings tokens;
    uint64_t cluster_time_ms;
    enum anonymous_access anonymous;

    bool witness; /* True if the node is a voter that stores no data. */
    /* How long new writes have had fewer copies than usual, because the witness acknowledges them
     * in place of a missing node.  Both 0 and UINT64_MAX mean that writes have all their copies. */
    uint64_t fewer_copies_ms;
    /* The names of the members that are able to be the leader now, including the current leader. */
    char can_lead[256];
    /* Normally "".  The witness refuses to vote for a node that lacks a log entry that the witness
     * has acknowledged.  If this node lacks such an entry, `waits_for` names the voters that may
     * have the entry but are unavailable. */
    char waits_for[128];

    /* `fetching` is true while the node fetches a snapshot, and `receiving` while a large message
     * is arriving from another member. */
    bool stopping, fetching, receiving;
    bool repaired;    /* True if the node has repaired a damaged state since it started. */
    uint64_t repairs; /* How often it has ever done so, or 0. */
    /* True if the node has recently compacted old revisions for lack of space. */
    bool compacted_early;
    /* True while the cluster has not formed, and the node waits for the other initial members. */
    bool bootstrapping;
    /* While `bootstrapping`, these are the Raft addresses of the members that have not answered. */
    uint32_t n_waiting_for;
    char waiting_for[VOTERS_MAX][ADDRESS_MAX + 1];

    bool clock_known;
    /* The node's wall clock minus the wall clock of the machine that runs `holdfast doctor`. */
    int64_t clock_offset_ms;
    /* The largest possible error of `clock_offset_ms`: half the duration of the request. */
    int64_t clock_error_ms;
};

/* Returns the node's name for use in a finding, or its URL if it has not responded. */
static inline const char *node_label(const struct observed_node *node)
{
    return node->name[0] != '\0' ? node->name : node->url;
}

/* One member of the cluster, as /cluster/info describes it.  The member's health and replication
 * progress are known only if the leader has reported them. */
struct observed_member {
    char id[20], name[NODE_NAME_MAX + 1], role[16], http_addr[ADDRESS_MAX + 1],
        raft_addr[ADDRESS_MAX + 1];
    enum health health; /* This stays HEALTH_OK if no leader has reported. */
    /* The member's Raft match index, and the number of entries by which it is behind the leader.
     * Both are UINT64_MAX if they are unknown. */
    uint64_t match, lag;
    /* The highest cluster version that the member's Holdfast binary supports.  Both 0 and
     * UINT64_MAX mean unknown. */
    uint64_t supported;
    /* True if the member lags behind the leader, and its `match` did not advance between two of
     * doctor's queries. */
    bool stuck;
};

/* Returns the member's name for use in a finding, or its Raft address if it has no name yet. */
static inline const char *member_label(const struct observed_member *member)
{
    return member->name[0] != '\0' ? member->name : member->raft_addr;
}

static inline bool doctor_is_voter(const struct observed_member *member)
{
    return strcmp(member->role, "learner") != 0;
}

struct observed_cluster {
    uint32_t n_nodes, n_members;
    struct observed_node nodes[HOLDFAST_NODES_MAX];
    struct observed_member members[MEMBERS_MAX];
    /* Every survivor that a queried node has reported. */
    uint32_t n_survivors;
    struct survivor survivors[MEMBERS_MAX];
    /* True if the list of members came from the leader, directly or through the queried node.
     * Otherwise `may_fail`, `must_not_fail`, `weaknesses` and each member's health and lag are
     * invalid. */
    bool from_leader;
    /* The number of further voters that may fail without stopping the cluster, whichever voters
     * they are. */
    uint64_t may_fail;
    /* The members whose failure alone may stop the cluster, as text such as "db1 or db2". */
    char must_not_fail[256];
    char weaknesses[512]; /* Describes each unhealthy voter and each broken link. */
    bool has_broken_link; /* True if two healthy voters cannot reach each other. */
    uint64_t version;     /* The cluster version, or 0 if no node has listed the members. */
    /* The cluster version that a pending upgrade leads to, or UINT64_MAX if none is pending. */
    uint64_t upgrade_to;
    char upgrade_waits_for[256];
    char id[20]; /* The id of the cluster that `members` belong to, or "" if it is unknown. */
    /* If a node has refused a request, for example for lack of a token, these hold the
     * error message and advice.  Otherwise they are empty. */
    char refused[512], hint[512];
};

#endif
