/* doctor.h - `holdfast doctor`: checks a data directory or a cluster, and reports what
 * is wrong and what to do. */
#ifndef TOOLS_DOCTOR_DOCTOR_H
#define TOOLS_DOCTOR_DOCTOR_H

#include <holdfast/client.h>
#include <holdfast/connect.h>
#include <holdfast/directory_scan.h>
#include <holdfast/json.h>
#include <holdfast/limits.h>
#include <holdfast/member_report.h>
#include <holdfast/node.h>
#include <holdfast/node_identity.h>
#include <holdfast/options.h>
#include <holdfast/overload.h>
#include <holdfast/raft.h>
#include <holdfast/readonly.h>

#include <stdio.h>
#include <string.h>

/* ---- doctor_report.c: findings */

enum severity { FINDING_OK, FINDING_NOTE, FINDING_WARNING, FINDING_PROBLEM, SEVERITIES };

struct report {
    FILE *out;
    struct json *bundle; /* an open array that gets each finding, too; or NULL */
    bool json;
    unsigned n[SEVERITIES];
};

/* One line.  `todo`: what to do, "" if nothing. */
void report_finding(struct report *report, enum severity severity, const char *about,
                    const char *todo, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
#define problem(report, about, todo, ...)                                                          \
    report_finding(report, FINDING_PROBLEM, about, todo, __VA_ARGS__)
#define warning(report, about, todo, ...)                                                          \
    report_finding(report, FINDING_WARNING, about, todo, __VA_ARGS__)
/* Neither a fault nor a check that has passed. */
#define noted(report, about, todo, ...)                                                            \
    report_finding(report, FINDING_NOTE, about, todo, __VA_ARGS__)
#define passed(report, about, ...) report_finding(report, FINDING_OK, about, "", __VA_ARGS__)
/* Prints the summary; returns the exit status. */
int report_end(struct report *report);

/* ---- doctor_bundle.c: one JSON document for a bug report */

struct bundle {
    const char *path;
    FILE *file;
    struct json json;
};

/* Creates the file and begins the findings.  Both print why they return false. */
bool bundle_open(struct bundle *bundle, const char *path);
bool bundle_close(struct bundle *bundle);

/* ---- offline */

struct directory_check {
    struct report *report;
    char path[OPTION_PATH_MAX];
    struct directory_scan directory;
    struct readonly *log, *state; /* NULL: cannot be read */
    uint64_t base, base_term;     /* before the state was read */
    uint64_t applied;             /* of the state */
    bool applied_known;
    uint64_t install; /* 0: no snapshot was ever to be installed */
    bool has_peers, is_witness;
    char *advice; /* for damage that the node cannot repair */
    bool advised;
};

int doctor_offline(struct report *report, const char *path);
void doctor_check_meta(struct directory_check *check); /* identities, fault flags, space, readers */
void doctor_check_log(struct directory_check *check);
void doctor_check_state(struct directory_check *check);

/* Reports a page that cannot be read (offline_guard).  In doctor_report.c. */
void doctor_guard(const struct directory_check *check, enum readonly_env which);

/* check->advice for the first finding that needs it, and then "". */
const char *doctor_advice(struct directory_check *check);

/* ---- online: observations of a cluster, and their diagnosis */

struct observed_link { /* from a node to a member that it cannot connect to */
    char id[20], step[16], why[256], raft_addr[ADDRESS_MAX + 1];
    bool calls_back; /* the link works nevertheless */
};

struct observed_space {
    bool known;
    uint64_t data, history, reusable, free, quota; /* bytes; quota UINT64_MAX: none */
    uint64_t largest_snapshot; /* UINT64_MAX unless it has no space for a snapshot that it needs */
    char cause[128], advice[128]; /* if the disk is not simply full; else "" */
    char low[8];                  /* "quota", "disk" or "" */
};

/* A protection of clients that --optional names, and the requests that came without it. */
struct observed_optional {
    bool is_optional;
    uint64_t requests, open, quiet_ms;
    char last_from[64];
};

struct observed_node {
    char url[HOLDFAST_URL_MAX];
    bool responds;
    char why[HOLDFAST_MESSAGE_MAX]; /* if it does not respond */
    char id[20], name[NODE_NAME_MAX + 1], cluster[20], state[16], leader[20], digest[20],
        version[32], alarms[128];
    char newer_cluster_at[ADDRESS_MAX + 1], other_cluster_at[ADDRESS_MAX + 1]; /* alarm split */
    bool is_fenced;                    /* because of the cluster at `newer_cluster_at` */
    bool knows_survivors, is_survivor; /* of an earlier cluster; observed_cluster lists them */
    struct raft_position last;         /* the end of its log */
    struct lineage lineage;
    uint64_t term, applied, keys;
    uint64_t log_write_us;                /* 0, UINT64_MAX: not known */
    double round_trip_us, clock_ahead_ms; /* compared with a majority, as it has measured */
    uint32_t n_unreachable;
    struct observed_link unreachable[MEMBERS_MAX];
    uint32_t n_narrow;
    struct narrow_link { /* to a member that gets no large packets */
        char id[20];
        bool blocked; /* small ones do not help */
    } narrow[MEMBERS_MAX];
    uint64_t turned_away[OVERLOADS];   /* in total, by each limit that was reached recently */
    uint64_t file_bytes, unused_bytes; /* 0, UINT64_MAX: not known */
    uint64_t time_ms, last_backup_ms;  /* the same */
    struct observed_space space;
    bool lacks_peer_tls, peer_tls_is_optional;
    struct observed_optional client_tls, auth;
    char set_aside_in[512]; /* its data directory, if data is set aside there; else "" */
    uint64_t set_aside_states;
    bool witness;
    uint64_t fewer_copies_ms;           /* 0, UINT64_MAX: writes have all their copies */
    char can_lead[256], waits_for[128]; /* names, as in /status */
    bool stopping, fetching, receiving;
    bool repaired, compacted_early; /* as in struct node_status */
    bool bootstrapping;             /* waits for the other initial members */
    uint32_t n_waiting_for;
    char waiting_for[VOTERS_MAX][ADDRESS_MAX + 1]; /* the members that have not answered this
                                                    * node */
    bool clock_known;
    int64_t clock_ms;       /* ahead of ours, */
    int64_t clock_error_ms; /* possible error */
};

static inline const char *node_label(const struct observed_node *node)
{
    return node->name[0] != '\0' ? node->name : node->url;
}

/* doctor_space.c */
#define QUOTA_ADVICE                                                                               \
    "delete keys (holdfast usage shows what takes the space), or raise quota in each "             \
    "configuration, then: holdfast reload"
#define DISK_ADVICE                                                                                \
    "delete keys or free disk space; if the disk is far from full, raise --state-map-size"

struct observed_member { /* as the leader sees it */
    char id[20], name[NODE_NAME_MAX + 1], role[16], http_addr[ADDRESS_MAX + 1],
        raft_addr[ADDRESS_MAX + 1];
    enum health health;  /* HEALTH_OK without the view of the leader */
    uint64_t match, lag; /* UINT64_MAX: not known */
    uint64_t supported;  /* its highest cluster version; 0, UINT64_MAX: not known */
    bool stuck;          /* lag did not shrink between two samples */
};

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
    uint32_t n_survivors; /* of an earlier cluster, from the reports of all nodes */
    struct survivor survivors[MEMBERS_MAX];
    bool from_leader;  /* the leader's view is available */
    uint64_t may_fail; /* in that view, like the next two */
    char must_not_fail[256], weaknesses[512];
    uint64_t version;    /* 0: unknown */
    uint64_t upgrade_to; /* UINT64_MAX: no upgrade is pending */
    char upgrade_waits_for[256];
    char id[20];                  /* of the members' cluster; "": unknown */
    char refused[512], hint[512]; /* why access was denied; "": it was not */
};

/* Ends the findings, and adds what each node reports. */
void bundle_add_nodes(struct json *bundle, struct holdfast *db,
                      const struct observed_cluster *cluster);

int doctor_online(struct report *report, struct connect *connect, uint32_t timeout_ms);
/* Parses a /status response; false if it is invalid. */
bool doctor_read_status(struct holdfast_bytes json, uint64_t before_ms, uint64_t after_ms,
                        struct observed_node *out);
/* Parses a /cluster/info response. */
void doctor_read_info(struct holdfast_bytes json, struct observed_cluster *out);
/* Nodes of two clusters respond: true if the first cluster is the one to diagnose.  Both have the
 * same list of nodes. */
bool doctor_prefers(const struct observed_cluster *one, const struct observed_cluster *other);
/* The node responds and belongs to the cluster being diagnosed. */
bool doctor_in_cluster(const struct observed_cluster *cluster, const struct observed_node *node);
/* The node of this cluster that responds with the member id `id`, or NULL. */
const struct observed_node *doctor_node_of(const struct observed_cluster *cluster, const char *id);
/* Whether a node finds another data directory at this member's address than the log records.  The
 * process there keeps running if it can dial no member. */
bool doctor_has_other_directory(const struct observed_cluster *cluster, const char *id);
/* The leader reaches exactly the members that we reach, and so do the other nodes.  If not, a
 * member may just have started or stopped. */
bool doctor_views_agree(const struct observed_cluster *cluster);
/* True: `foreign` is in a second cluster that serves data, which is reported.  `successor`: a
 * node that has left that cluster, or NULL. */
bool doctor_check_split(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *foreign, const struct observed_node *successor);
/* Reports a second cluster that the nodes know of, even if it does not respond here. */
void doctor_check_split_alarms(struct report *report, const struct observed_cluster *cluster);
/* Reports the fence if the cluster has fenced members and no leader.  True: it did, and the usual
 * advice for a missing leader would be wrong, because a fenced member runs but does not vote. */
bool doctor_check_fenced_cluster(struct report *report, const struct observed_cluster *cluster);
/* Reports the survivors of an earlier cluster.  True: the finding explains why the members refuse
 * each other, and findings about single members would mix up the two clusters. */
bool doctor_check_survivors(struct report *report, const struct observed_cluster *cluster);
/* Whether a log that ends at `a` is a better choice for `holdfast recover` than one that ends at
 * `b`.  The keys decide between equal logs, so that each run of doctor names the same node. */
bool doctor_is_better_to_recover(struct raft_position a, const char *a_key, struct raft_position b,
                                 const char *b_key);
/* Of the cluster's nodes that respond, the one with the most data; NULL if none has sound data. */
const struct observed_node *doctor_node_to_recover(const struct observed_cluster *cluster);
/* The node's data differs from that of a leader that still serves. */
bool doctor_rejects_leader(const struct observed_cluster *cluster,
                           const struct observed_node *node);
void doctor_report_rejection(struct report *report, const struct observed_node *node);
/* How a command names this member: by its label, or by its id if the label is ambiguous. */
const char *doctor_member_argument(const struct observed_cluster *cluster,
                                   const struct observed_member *member);
void doctor_check_names(struct report *report, const struct observed_cluster *cluster);
bool doctor_is_witness(const struct observed_member *member);
/* One voter with data, and a witness. */
bool doctor_lacks_second_node(const struct observed_cluster *cluster);
/* Reports the nodes that the witness refuses to elect; false if there are none. */
bool doctor_check_refusals(struct report *report, const struct observed_cluster *cluster);
void doctor_check_witness(struct report *report, const struct observed_cluster *cluster);
/* Each node's alarms, space and limits. */
void doctor_check_nodes(struct report *report, const struct observed_cluster *cluster);
void doctor_check_space(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *node);
/* Their disks, clocks and versions. */
void doctor_compare_nodes(struct report *report, const struct observed_cluster *cluster);
void doctor_diagnose(struct report *report, const struct observed_cluster *cluster);

#endif
