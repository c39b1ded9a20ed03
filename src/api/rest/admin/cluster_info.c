/* cluster_info.c - the read-only routes that describe the cluster: /cluster/info and
 * /cluster/members for clients, and /raft/whois for other nodes.
 *
 * Only the leader knows each member's progress and health, so the first two ask the leader.  If it
 * does not reply in time, they answer with what this node knows, and "from_leader" is false. */
#include <api/call.h>
#include <api/monitoring/member_lag.h>
#include <api/monitoring/node_info.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <base/arithmetic.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/limits.h>
#include <node/node.h>
#include <node/op.h>
#include <raft/raft.h>
#include <storage/directory_identity.h>
#include <wire/leader_view.h>
#include <wire/member_report.h>
#include <wire/node_identity.h>

#include <stdio.h>

/* Returns what the leader has reported about the members, or NULL if the leader could not be
 * reached. */
static const struct leader_view *leader_reply(const struct call *call)
{
    return call->op.err == OK ? call->op.info.view : NULL;
}

static const char *role_of(const struct node_member *member, bool voter, raft_id leader)
{
    if (member->id == leader)
        return "leader";
    if (!voter)
        return "learner";
    return member->witness ? "witness" : "voter";
}

static void write_progress(struct json *out, const struct leader_view *info,
                           const struct node_member *member)
{
    const struct info_member *progress = member_progress(info, member->id);
    uint64_t lag = member_lag(info, member->id);
    /* The leader counts only from its election, so it has no time for its dead predecessor. */
    uint64_t silence_ms = member_has_answered(progress) ? progress->silence_ms : member->silence_ms;
    info_write_text_or_null(out, "health", progress != NULL ? health_name(progress->health) : "");
    json_u64_or_null(out, "lag", lag != UINT64_MAX && !member->witness, lag);
    json_u64_or_null(out, "last_contact_ms", silence_ms != UINT64_MAX, silence_ms);
}

/* ---- /cluster/info */

static void write_measurements(struct json *out, const struct node_member *member)
{
    const struct measurements *measured = &member->measured;
    if (!member->is_measured)
        return;
    json_open(out, "degraded", '[');
    for (int i = 0; i < DEGRADATIONS; i++)
        if (measured->degraded >> i & 1)
            json_text(out, NULL, degradation_name((enum degradation)i));
    json_close(out, ']');
    json_open(out, "reaches", '[');
    for (uint32_t i = 0; i < measured->n; i++) {
        json_open(out, NULL, '{');
        json_id(out, "id", measured->peer[i]);
        json_u64(out, "round_trip_us", measured->round_trip_us[i]);
        json_close(out, '}');
    }
    json_close(out, ']');
}

static void write_info_member(struct json *out, const struct node_member *member,
                              const struct node_status *status, const struct leader_view *info)
{
    const struct info_member *progress = member_progress(info, member->id);
    bool voter = progress != NULL ? progress->voter : member->voter;

    json_open(out, NULL, '{');
    json_id(out, "id", member->id);
    info_write_text_or_null(out, "name", member->name);
    json_text(out, "raft_addr", member->raft_addr);
    info_write_text_or_null(out, "http_addr", member->http_addr);
    json_text(out, "role", role_of(member, voter, status->leader));
    json_u64_or_null(out, "match_index", member_has_answered(progress),
                     progress != NULL ? progress->match : 0);
    write_progress(out, info, member);
    json_bool(out, "leaving", member->leaving);
    json_bool(out, "can_lead", member->can_lead);
    json_u64(out, "leader_priority", member->priority);
    json_u64_or_null(out, "supported_version", progress != NULL && progress->supported != 0,
                     progress != NULL ? progress->supported : 0);
    json_bool(out, "self", member->id == status->id);
    write_measurements(out, member);
    json_close(out, '}');
}

static const char *label_of(const struct node_cluster *cluster, raft_id id)
{
    const struct node_member *member = info_find_member(cluster, id);
    return member != NULL ? info_member_label(member) : "another member";
}

static void write_weaknesses(struct json *out, const struct node_cluster *cluster,
                             const struct leader_view *info, uint32_t i, uint32_t *broken_links)
{
    const struct info_member *member = &info->members[i];
    const char *name = label_of(cluster, member->id);
    char text[2 * ADDRESS_MAX + 64];
    if (member->is_weak) {
        snprintf(text, sizeof text, "%s %s %s", name,
                 member->health == HEALTH_NO_SPACE ? "has" : "is",
                 member->health == HEALTH_NO_SPACE ? "no space" : health_name(member->health));
        json_text(out, NULL, text);
    }
    for (uint32_t j = i + 1; j < info->n; j++) {
        if (!(member->cut >> j & 1))
            continue;
        snprintf(text, sizeof text, "the link between %s and %s does not work", name,
                 label_of(cluster, info->members[j].id));
        json_text(out, NULL, text);
        ++*broken_links;
    }
}

static void write_tolerance(struct json *out, const struct node_cluster *cluster,
                            const struct leader_view *info)
{
    uint32_t broken_links = 0;
    json_u64_or_null(out, "may_fail", info != NULL, info != NULL ? info->may_fail : 0);
    json_open(out, "must_not_fail", '[');
    for (uint32_t i = 0; info != NULL && i < info->n; i++)
        if (info->members[i].is_needed)
            json_text(out, NULL, label_of(cluster, info->members[i].id));
    json_close(out, ']');
    json_open(out, "weaknesses", '[');
    for (uint32_t i = 0; info != NULL && i < info->n; i++)
        write_weaknesses(out, cluster, info, i, &broken_links);
    json_close(out, ']');
    json_u64(out, "broken_links", broken_links);
}

/* Writes the cluster version and the state of a rolling upgrade as JSON.  An upgrade is pending as
 * soon as one member supports a higher version than the cluster's.  The upgrade waits for the
 * members that are down or do not support the higher version yet. */
static void write_upgrade(struct json *out, const struct node_cluster *cluster,
                          const struct leader_view *info, uint16_t version)
{
    uint64_t next = UINT64_MAX;
    for (uint32_t i = 0; info != NULL && i < info->n; i++)
        if (info->members[i].supported > version)
            next = min_u64(next, info->members[i].supported);
    json_u64(out, "cluster_version", version);
    json_u64_or_null(out, "upgrade_to", next != UINT64_MAX, next);
    json_open(out, "upgrade_waits_for", '[');
    for (uint32_t i = 0; next != UINT64_MAX && i < info->n; i++)
        if (info->members[i].supported < next || info->members[i].health == HEALTH_DOWN)
            json_text(out, NULL, label_of(cluster, info->members[i].id));
    json_close(out, ']');
}

static void info_done(struct call *call)
{
    const struct leader_view *info = leader_reply(call);
    const struct node_cluster *cluster = call->op.cluster;
    const struct node_status *status = &call->node_status;
    struct json out;

    json_init_object(&out);
    json_id(&out, "cluster_id", call->worker->api->identity.cluster);
    info_write_timeline(&out, status);
    info_write_leader(&out, call, status, cluster);
    json_u64(&out, "term", status->term);
    json_u64(&out, "commit_index", info != NULL ? info->commit : status->commit);
    json_u64_or_null(&out, "log_last_index", info != NULL, info != NULL ? info->last : 0);
    json_u64_or_null(&out, "revision", node_status_has_revision(status), status->revision);
    json_bool(&out, "from_leader", info != NULL);
    write_tolerance(&out, cluster, info);
    write_upgrade(&out, cluster, info, status->cluster_version);
    json_open(&out, "members", '[');
    for (uint32_t i = 0; i < cluster->n; i++)
        write_info_member(&out, &cluster->at[i], status, info);
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

void cluster_info(struct call *call)
{
    call_use_short_timeout(call);
    call_read_members(call, OP_INFO, info_done);
}

/* ---- /cluster/members */

static void write_member(struct json *out, const struct node_member *member, raft_id leader,
                         const struct leader_view *info)
{
    json_open(out, NULL, '{');
    json_id(out, "id", member->id);
    info_write_text_or_null(out, "name", member->name);
    json_text(out, "role", member->leaving ? "leaving" : role_of(member, member->voter, leader));
    json_text(out, "raft_addr", member->raft_addr);
    info_write_text_or_null(out, "http_addr", member->http_addr);
    json_bool(out, "stays_learner", member->stays);
    info_write_id_or_null(out, "replaces", member->replaces);
    write_progress(out, info, member);
    json_close(out, '}');
}

static void members_done(struct call *call)
{
    const struct leader_view *info = leader_reply(call);
    const struct node_cluster *cluster = call->op.cluster;
    struct json out;
    bool changing = false;

    for (uint32_t i = 0; i < cluster->n; i++)
        changing = changing || cluster->at[i].leaving || cluster->at[i].replaces != 0;
    json_init_object(&out);
    json_id(&out, "cluster_id", call->worker->api->identity.cluster);
    json_bool(&out, "from_leader", info != NULL);
    json_bool(&out, "change_under_way", changing);
    json_open(&out, "members", '[');
    for (uint32_t i = 0; i < cluster->n; i++)
        write_member(&out, &cluster->at[i], call->node_status.leader, info);
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

void cluster_members(struct call *call)
{
    call_use_short_timeout(call);
    call_read_members(call, OP_INFO, members_done);
}

/* ---- /raft/whois
 *
 * Other nodes ask this route on the raft port.  A node that starts without a data directory
 * (--discover) learns from it that a cluster exists, which members it began with, and which
 * members never started.  An existing member learns from it which members were added, or have moved
 * to another address. */

static void whois_done(struct call *call)
{
    const struct identity *identity = &call->worker->api->identity;
    const struct node_cluster *cluster = call->op.cluster;
    struct json out;

    json_init_object(&out);
    info_write_cluster(&out, identity);
    json_id(&out, "id", identity->id);
    json_text(&out, "raft_addr", identity->raft_addr);
    json_id(&out, "incarnation", raft_incarnation_of(identity->incarnation));
    json_bool(&out, "has_leader", call->node_status.leader != 0);
    json_bool(&out, "bootstrapping", call->node_status.bootstrapping);
    json_open(&out, "first_members", '[');
    for (uint32_t i = 0; cluster->knows_first && i < cluster->first.members.n; i++)
        json_text(&out, NULL, cluster->first.raft_addr[i]);
    json_close(&out, ']');
    json_open(&out, "members", '[');
    for (uint32_t i = 0; i < cluster->n; i++) {
        json_open(&out, NULL, '{');
        json_id(&out, "id", cluster->at[i].id);
        json_text(&out, "raft_addr", cluster->at[i].raft_addr);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    json_open(&out, "vacant", '[');
    for (uint32_t i = 0; i < cluster->n; i++)
        if (cluster->at[i].name[0] == '\0' && cluster->at[i].id != identity->id)
            json_text(&out, NULL, cluster->at[i].raft_addr);
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

void cluster_whois(struct call *call)
{
    call_use_short_timeout(call);
    call_read_members(call, OP_STATUS, whois_done);
}
