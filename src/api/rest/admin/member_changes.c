/* member_changes.c - the handlers that add, remove, promote and replace members, transfer
 * leadership, and finalize an upgrade.
 *
 * Any node accepts these requests, and forwards them to the leader.  A joining node also sends POST
 * /cluster/members, to the raft port of any member.
 *
 * Each handler takes two steps.  It first reads this node's list of members, to translate names and
 * addresses in the request into ids.  Then it submits the change. */
#include <api/api.h>
#include <api/call.h>
#include <api/monitoring/node_info.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <api/rest/admin/member_lookup.h>
#include <api/rest/json_reader.h>
#include <auth/auth.h>
#include <auth/protection_rules.h>
#include <auth/stance.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/os/address.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/node.h>
#include <node/op.h>
#include <peer/peer.h>
#include <raft/raft.h>
#include <wire/command/command_result.h>
#include <wire/configuration.h>
#include <wire/formats.h>
#include <wire/member_change.h>
#include <wire/node_identity.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* ---- Finding the member that a request names */

static bool parse_id(struct slice text, raft_id *out)
{
    return text_read_id(text, out) && *out != 0;
}

/* Finds the member that the path /cluster/members/{member} names, and stores the member's id in the
 * membership change that `call` will submit.  The path must end with `action`, which is "/promote",
 * "/replace" or "". */
static bool path_member(struct call *call, const char *action, struct problem *problem)
{
    struct slice name = call_path_rest(call);
    if (action[0] != '\0' && (!path_strip_suffix(&name, action) || name.size == 0))
        return problem_set(problem, ERR_NO_ROUTE, "POST /cluster/members/{id}/promote or /replace",
                           "there is nothing at %s",
                           problem_quote(http_request_path(call->http)).text);
    const struct member_query query = { .text = name,
                                        .prefers_successor = strcmp(action, "/promote") == 0 };
    return member_lookup(call->op.cluster, &query, &call_member_change(call)->id, problem);
}

/* ---- Membership changes */

/* Responds to a failed membership change with its error, and with a hint that fits the cause.  If
 * an unhealthy voter puts the quorum at risk, the hint says to repair or remove that voter first.
 * But if the change may have been made, the operator must find that out before anything else. */
static void fail_change(struct call *call)
{
    const struct op *op = &call->op;
    char hint[160] = "";
    if (op->err == ERR_CHANGE_UNDER_WAY)
        snprintf(hint, sizeof hint, "try again when the current change has finished");
    if (op->err == ERR_QUORUM_AT_RISK && op->change.unhealthy != 0)
        snprintf(hint, sizeof hint,
                 "start or repair that member; if it is lost for good, remove it first: holdfast "
                 "member remove %016" PRIx64,
                 op->change.unhealthy);
    if (op->outcome == OUTCOME_UNKNOWN)
        snprintf(hint, sizeof hint, "GET /cluster/%s shows whether the change was made",
                 call_member_change(call)->type == MEMBER_FINALIZE ? "info" : "members");
    if (op->elsewhere)
        call_fail_op(call);
    else
        call_fail_outcome(call, op->outcome, op->err, hint,
                          op->why != NULL ? op->why : err_text(op->err));
}

static void write_configuration(struct json *out, const char *name,
                                const struct configuration *configuration)
{
    const struct raft_members *members = &configuration->members;
    json_open(out, name, '[');
    for (uint32_t i = 0; i < members->n; i++) {
        if (members->at[i].leaving)
            continue;
        json_open(out, NULL, '{');
        json_id(out, "id", members->at[i].id);
        const char *voter_role = members->at[i].witness ? "witness" : "voter";
        json_text(out, "role", members->at[i].voter ? voter_role : "learner");
        json_text(out, "raft_addr", configuration->raft_addr[i]);
        json_close(out, '}');
    }
    json_close(out, ']');
}

/* Returns the id of the member that the request `change` has added or affected.  The id in the
 * request may be missing or outdated: the leader can choose the id, or give a joining node the id
 * of an existing learner.  In order of preference, the result is:
 *   1. the id of the member in the new configuration `now` that has the request's incarnation;
 *   2. the id in the request;
 *   3. the id of the member in `now` that has the request's address. */
static raft_id subject_of(const struct member_change *change, const struct configuration *now)
{
    raft_id id = change->type == MEMBER_REPLACE ? change->new_id : change->id;
    for (uint32_t i = 0; change->incarnation != 0 && i < now->members.n; i++)
        if (now->members.at[i].incarnation == change->incarnation)
            id = now->members.at[i].id;
    for (uint32_t i = 0; id == 0 && i < now->members.n; i++)
        if (strcmp(now->raft_addr[i], change->raft_addr) == 0)
            id = now->members.at[i].id;
    return id;
}

/* Sends the response to a completed membership change. */
static void on_changed(struct call *call)
{
    if (call->op.err != OK) {
        fail_change(call);
        return;
    }
    const struct node_cluster *cluster = call->op.cluster;
    const struct configuration *now = call->op.change.configuration;
    struct json out;
    json_init_object(&out);
    if (call_member_change(call)->type == MEMBER_TRANSFER_LEADER) {
        json_id(&out, "leader", call->op.change.leader);
    } else if (call_member_change(call)->type == MEMBER_FINALIZE) {
        json_u64(&out, "cluster_version", now->members.version);
    } else {
        info_write_cluster(&out, &call->worker->api->identity);
        json_id(&out, "id", subject_of(call_member_change(call), now));
        write_configuration(&out, "members", now);
        /* A joining node replays the log from its first entry, so it must start with the
         * configuration that the cluster had at that entry. */
        write_configuration(&out, "first_members", cluster->knows_first ? &cluster->first : now);
    }
    call_reply_object(call, 200, &out);
}

enum {
    ADD_ID,
    ADD_INCARNATION,
    ADD_NAME,
    ADD_RAFT_ADDR,
    ADD_LEARNER,
    ADD_REPLACE,
    ADD_FORMAT_VERSION,
    ADD_CLUSTER_VERSION,
    ADD_CLUSTER_ID,
    ADD_REJOIN,
    ADD_WITNESS,
    ADD_FIELDS
};
static const struct json_member_spec add_specs[ADD_FIELDS] = {
    [ADD_ID] = { "id", JSON_STRING },
    [ADD_INCARNATION] = { "incarnation", JSON_STRING },
    [ADD_NAME] = { "name", JSON_STRING },
    [ADD_RAFT_ADDR] = { "raft_addr", JSON_STRING },
    [ADD_LEARNER] = { "learner", JSON_BOOL },
    [ADD_REPLACE] = { "replace", JSON_STRING },
    [ADD_FORMAT_VERSION] = { "format_version", JSON_COUNT },
    [ADD_CLUSTER_VERSION] = { "cluster_version", JSON_COUNT },
    [ADD_CLUSTER_ID] = { "cluster_id", JSON_STRING },
    [ADD_REJOIN] = { "rejoin", JSON_BOOL },
    [ADD_WITNESS] = { "witness", JSON_BOOL },
};

/* Parses the request's body into `values`, and treats an empty body as {}.  The caller frees *tree,
 * even after a failure. */
static bool read_body(struct call *call, const struct json_member_spec *specs, size_t n,
                      struct cJSON **tree, struct json_value *values, struct problem *problem)
{
    struct slice body = http_request_body(call->http);
    *tree = json_parse(json_is_empty(body) ? slice_text("{}") : body, problem);
    /* A joining node may run a later release that sends additional JSON fields, so ignore unknown
     * fields. */
    if (*tree != NULL && call->from_node)
        json_drop_unknown(*tree, specs, n);
    return *tree != NULL && json_read_object(*tree, specs, n, "", values, problem);
}

static bool read_address(const struct json_value *value, struct member_change *change,
                         struct problem *problem)
{
    if (!value->present)
        return problem_invalid(problem, "member \"raft_addr\" is missing");
    if (!address_valid(value->text))
        return problem_set(problem, ERR_BAD_REQUEST, "write host:port, as in db4.example.net:9001",
                           "%s is not a valid raft address", problem_quote(value->text).text);
    memcpy(change->raft_addr, value->text.data, value->text.size);
    return true;
}

enum { RECENT_CONTACT_MS = 1000 };

static bool another_node_is_replacing(const struct node_cluster *cluster, raft_id replaced_id,
                                      const struct member_change *change)
{
    const struct node_member *members = cluster->at;
    for (uint32_t i = 0; i < cluster->n; i++)
        if (members[i].replaces == replaced_id && members[i].id != change->new_id &&
            strcmp(members[i].raft_addr, change->raft_addr) != 0)
            return true;
    return false;
}

/* Returns true if the joining node may have `name`.  Returns false, with the error in `problem`, if
 * the name belongs to another member. */
static bool name_is_free(const struct node_cluster *cluster, struct slice name,
                         const struct member_change *change, struct problem *problem)
{
    const struct node_member *members = cluster->at;
    const struct node_member *replaced =
        change->type == MEMBER_REPLACE ? info_find_member(cluster, change->id) : NULL;
    /* The joining node may take over the name of the member that it replaces, unless a different
     * node is already replacing that member. */
    if (replaced != NULL && !another_node_is_replacing(cluster, replaced->id, change) &&
        slice_equal(name, slice_text(replaced->name)))
        return true;
    for (uint32_t i = 0; i < cluster->n; i++) {
        bool is_in_change = members[i].id == change->id || members[i].id == change->new_id;
        bool has_same_address = strcmp(members[i].raft_addr, change->raft_addr) == 0;
        /* A learner at the joining node's address is presumably left over from that node's earlier
         * attempt to join. */
        bool is_earlier_attempt = !members[i].voter && has_same_address;
        /* If a node asks to be added at a voter's address, do not report a clash with that voter's
         * name.  The leader decides: it replaces the voter if the voter is dead
         * (--remove-dead-after), and otherwise refuses the join. */
        bool is_left_to_leader = has_same_address && change->type == MEMBER_ADD;
        if (!slice_equal(name, slice_text(members[i].name)) || is_in_change || is_earlier_attempt ||
            is_left_to_leader)
            continue;
        /* members[i] already has the requested name.  If that member is running at another address,
         * the joining node is a different node, and must choose another name.
         *
         * If the member is silent, or the new node joins from the member's address (as after the
         * loss of a disk), the member may be lost for good.  The error then also suggests
         * --replace. */
        if (members[i].silence_ms < RECENT_CONTACT_MS && !has_same_address)
            return problem_set(problem, ERR_MEMBER_EXISTS, "choose another name: --id=NAME",
                               "the name %s belongs to the member at %.100s, which is running",
                               problem_quote(name).text, members[i].raft_addr);
        return problem_set(problem, ERR_MEMBER_EXISTS, "choose another name: --id=NAME",
                           "the name %s belongs to the member at %.100s; if it is lost for good, "
                           "take its place with --replace=%016" PRIx64,
                           problem_quote(name).text, members[i].raft_addr, members[i].id);
    }
    return true;
}

/* A node named N that has lost its disk rejoins with the request "replace member N".  But a member
 * has no name until it announces one in the log, and the disk may have been lost before that.  So
 * this function looks for an unnamed member at the requesting node's address.  If there is one,
 * returns true with that member's id in change->id. */
static bool find_unnamed_self(const struct node_cluster *cluster, const struct json_value *values,
                              struct member_change *change)
{
    if (!values[ADD_NAME].present || !slice_equal(values[ADD_NAME].text, values[ADD_REPLACE].text))
        return false;
    for (uint32_t i = 0; i < cluster->n; i++) {
        const struct node_member *member = &cluster->at[i];
        if (member->name[0] == '\0' && member->id != change->new_id &&
            strcmp(member->raft_addr, change->raft_addr) == 0) {
            change->id = member->id;
            return true;
        }
    }
    return false;
}

/* A joining node may be a former voter that has lost its data.  Returns the id of that voter, or 0
 * if there is none.  A voter matches if it has the joining node's address, and either the same name
 * or no name yet. */
static raft_id find_former_self(const struct node_cluster *cluster, const struct json_value *name,
                                const char *raft_addr, raft_id new_id)
{
    for (uint32_t i = 0; name->present && i < cluster->n; i++) {
        const struct node_member *member = &cluster->at[i];
        if (member->voter && member->id != new_id && strcmp(member->raft_addr, raft_addr) == 0 &&
            (member->name[0] == '\0' || slice_equal(name->text, slice_text(member->name))))
            return member->id;
    }
    return 0;
}

static bool read_add(const struct node_cluster *cluster, const struct json_value *values,
                     bool has_caught_up, struct member_change *change, struct problem *problem)
{
    raft_id id = 0;
    if (!read_address(&values[ADD_RAFT_ADDR], change, problem))
        return false;
    if (values[ADD_INCARNATION].present &&
        !parse_id(values[ADD_INCARNATION].text, &change->incarnation))
        return problem_set(problem, ERR_BAD_REQUEST, "omit it: only a joining node has one",
                           "an incarnation must be 16 hexadecimal digits");
    if (values[ADD_ID].present && !parse_id(values[ADD_ID].text, &id))
        return problem_set(problem, ERR_BAD_REQUEST, "omit it to get a random id",
                           "an id must be 16 hexadecimal digits");
    if (values[ADD_REJOIN].count != 0 && !values[ADD_REPLACE].present)
        change->id = find_former_self(cluster, &values[ADD_NAME], change->raft_addr, id);
    change->witness = values[ADD_WITNESS].count != 0;
    change->stay_learner = values[ADD_LEARNER].count != 0;
    change->new_id = id;
    const struct member_query replaced = { .text = values[ADD_REPLACE].text,
                                           .joiner_id = id,
                                           .joiner_addr = change->raft_addr };
    if (values[ADD_REPLACE].present && !member_lookup(cluster, &replaced, &change->id, problem) &&
        !find_unnamed_self(cluster, values, change)) {
        if (!values[ADD_NAME].present || problem->err != ERR_NO_MEMBER)
            return false;
        /* A node that wants to replace its former self is simply added if that member is gone, as
         * it is after a recovery. */
        if (!has_caught_up || !slice_equal(replaced.text, values[ADD_NAME].text)) {
            /* If a member has the node's name, the operator may have meant that one. */
            name_is_free(cluster, values[ADD_NAME].text, change, problem);
            return false;
        }
    }
    change->type = change->id != 0 ? MEMBER_REPLACE : MEMBER_ADD;
    if (change->type == MEMBER_ADD) {
        change->id = id;
        change->new_id = 0;
    }
    return !values[ADD_NAME].present ||
           name_is_free(cluster, values[ADD_NAME].text, change, problem);
}

/* Returns false, with the error in `problem`, if the new member's software version is incompatible
 * with this cluster.  A request from a joining node must state `format_version`, the version of the
 * network frames that the node uses, and `cluster_version`, the highest cluster version that the
 * node supports.  A request from an operator may omit both. */
static bool is_compatible(const struct call *call, const struct json_value *values,
                          struct problem *problem)
{
    const struct json_value *format = &values[ADD_FORMAT_VERSION];
    const struct json_value *supported = &values[ADD_CLUSTER_VERSION];
    if ((call->from_node || format->present) &&
        (format->count < FRAME_VERSION_OLDEST || format->count > FRAME_VERSION_NEWEST))
        return problem_set(problem, ERR_BAD_REQUEST, "install the version that the other nodes run",
                           "format_version must be a frame version from %d to %d",
                           FRAME_VERSION_OLDEST, FRAME_VERSION_NEWEST);
    if (call->from_node && !supported->present)
        return problem_set(problem, ERR_BAD_REQUEST, "install the version that the other nodes run",
                           "a joining node must state the cluster_version that it supports");
    if (supported->present && supported->count < PEER_CLUSTER_VERSION_MIN)
        return problem_set(problem, ERR_BAD_REQUEST, "install the version that the other nodes run",
                           "the new member " OUTDATED_PEER
                           "; a cluster of 0.2.0 must go through 0.3.0");
    if (supported->present && supported->count < call->node_status.cluster_version)
        return problem_set(problem, ERR_BAD_REQUEST, "install the version that the other nodes run",
                           "the cluster version is %u, and the new member supports only %u",
                           call->node_status.cluster_version, (unsigned)supported->count);
    return true;
}

/* The error is a temporary one, so that the joining node goes on to its next address. */
static bool is_for_this_cluster(const struct call *call, const struct json_value *wanted,
                                struct problem *problem)
{
    uint64_t id, own = call->worker->api->identity.cluster;
    if (!wanted->present)
        return true;
    if (!parse_id(wanted->text, &id))
        return problem_set(problem, ERR_BAD_REQUEST, "GET /status shows the cluster's id",
                           "\"cluster_id\" must be 16 hexadecimal digits");
    return id == own ||
           problem_set(problem, ERR_NO_LEADER, "to join it anyway, name this address in --join",
                       "this address belongs to another cluster, %016" PRIx64, own);
}

static const char *sender_raft_addr(const struct call *call, const struct member_change *change)
{
    const char *own_addr = call->worker->api->identity.raft_addr;
    const char *header = http_request_header(call->http, RAFT_ADDR_HEADER);
    /* Normally the sender is the joining node.  But if a firewall blocks that node's connections,
     * we connect to it, check its certificate, and fetch its request
     * (src/server/bootstrap/ask_member.h).  To reuse this handler, we then send the request to
     * ourselves, with our own certificate and with our own address in RAFT_ADDR_HEADER. */
    bool is_from_self = header != NULL && strcmp(header, own_addr) == 0;
    return is_from_self ? own_addr : change->raft_addr;
}

static bool certificate_matches(const struct call *call, const struct member_change *change,
                                struct problem *problem)
{
    char host[256];
    struct error_text why;
    uint16_t port;
    const char *sender_addr = sender_raft_addr(call, change);
    if (!call->from_node || (address_parse(sender_addr, false, host, &port, &why) &&
                             http_request_matches_host(call->http, host)))
        return true;
    return problem_set(problem, ERR_BAD_REQUEST,
                       "issue one that does: holdfast cert issue NAME HOST",
                       "this node's certificate does not name the host of its raft address %.200s",
                       change->raft_addr);
}

/* A member with data refuses a joining node of the opposite stance before this handler runs.  A
 * witness has no stance, so it goes by those that the members have stated to it. */
static bool stance_matches(const struct call *call, struct problem *problem)
{
    const struct node_cluster *cluster = call->op.cluster;
    enum auth_stance theirs = auth_stance_of(call->http);
    if (!call->from_node || !call->node_status.witness)
        return true;
    struct error_text why = { "" };
    for (const struct node_member *at = cluster->at; at < cluster->at + cluster->n; at++) {
        /* A dead member may have had other flags than the cluster has now. */
        if (!at->witness && at->auth_stance == theirs)
            return true;
        const struct protection_rule *rule =
            protection_refusal(protection_of_peer(at->auth_stance, theirs));
        if (rule != NULL)
            protection_explain(rule, &(struct protection_names){ .raft_addr = at->raft_addr },
                               &why);
    }
    return why.text[0] == '\0' ||
           problem_set(problem, ERR_BAD_REQUEST,
                       "after etcdctl auth enable, name that node in --join instead of the witness",
                       "%.500s", why.text);
}

/* Returns the rule that refuses a joining node if `etcdctl auth enable` is in force, or NULL. */
static const struct protection_rule *rule_after_auth_enable(const struct call *call)
{
    uint64_t facts = call->worker->api->config.protections | AT_JOIN | STANCE_WAIVED;
    return call->from_node ? protection_refusal(facts) : NULL;
}

static void on_unchecked_join(struct call *call)
{
    call->op.credential.kind = CREDENTIAL_NODE;
    if (call->op.err != ERR_UNAUTHENTICATED) {
        on_changed(call);
        return;
    }
    const struct protection_rule *rule = rule_after_auth_enable(call);
    call_fail_outcome(call, OUTCOME_NOT_APPLIED, ERR_BAD_REQUEST, "", rule->text);
}

/* A witness or a lagging member does not know of `etcdctl auth enable`.  So a join that nobody has
 * authenticated goes to the leader like an anonymous client's request, and the leader decides. */
static void submit(struct call *call)
{
    bool is_unchecked = rule_after_auth_enable(call) != NULL;
    if (is_unchecked)
        call->op.credential.kind = CREDENTIAL_UNCHECKED;
    call_submit_member_change(call, is_unchecked ? on_unchecked_join : on_changed);
}

/* Submits the change if the request is `good`.  Otherwise fails with `problem`, unless this node's
 * list of members may be outdated: then the node catches up, and the handler runs again. */
static void submit_or_fail(struct call *call, bool good, const struct problem *problem)
{
    bool has_caught_up = call->op.type == OP_BARRIER;
    if (good)
        submit(call);
    else if (has_caught_up && call->op.err != OK)
        call_fail_op(call);
    else if (!has_caught_up && (problem->err == ERR_NO_MEMBER || problem->err == ERR_MEMBER_EXISTS))
        call_catch_up_if_possible(call, call->finish);
    else
        call_fail(call, problem);
}

static void add(struct call *call)
{
    struct json_value values[ADD_FIELDS];
    struct problem problem;
    struct cJSON *tree;
    bool good = read_body(call, add_specs, ADD_FIELDS, &tree, values, &problem) &&
                is_for_this_cluster(call, &values[ADD_CLUSTER_ID], &problem) &&
                is_compatible(call, values, &problem) && stance_matches(call, &problem) &&
                read_add(call->op.cluster, values, call->op.type == OP_BARRIER,
                         call_member_change(call), &problem) &&
                certificate_matches(call, call_member_change(call), &problem);
    cJSON_Delete(tree);
    submit_or_fail(call, good, &problem);
}

void members_add(struct call *call)
{
    call_read_members(call, OP_STATUS, add);
}

static void remove_member(struct call *call)
{
    struct member_change *change = call_member_change(call);
    struct problem problem;
    change->type = MEMBER_REMOVE;
    change->until_restart = call->parameters.until_restart;
    submit_or_fail(call, path_member(call, "", &problem), &problem);
}

void members_delete(struct call *call)
{
    call_read_members(call, OP_STATUS, remove_member);
}

enum { REPLACE_RAFT_ADDR, REPLACE_TO, REPLACE_FORCE, REPLACE_FIELDS };
static const struct json_member_spec replace_specs[REPLACE_FIELDS] = {
    [REPLACE_RAFT_ADDR] = { "raft_addr", JSON_STRING },
    [REPLACE_TO] = { "to", JSON_STRING },
    [REPLACE_FORCE] = { "force", JSON_BOOL },
};

static bool read_replace(struct call *call, struct cJSON **tree, struct problem *problem)
{
    struct member_change *change = call_member_change(call);
    struct json_value values[REPLACE_FIELDS];
    if (!read_body(call, replace_specs, REPLACE_FIELDS, tree, values, problem))
        return false;
    change->type = MEMBER_REPLACE;
    change->force = change->force || values[REPLACE_FORCE].count != 0;
    if (values[REPLACE_RAFT_ADDR].present == values[REPLACE_TO].present)
        return problem_set(problem, ERR_BAD_REQUEST,
                           "{\"to\": a member} or {\"raft_addr\": where a new one will start}",
                           "the body must specify exactly one replacement");
    if (values[REPLACE_RAFT_ADDR].present && change->force)
        return problem_set(problem, ERR_BAD_REQUEST,
                           "omit it; a new member gets its vote when it has caught up",
                           "force is only for a replacement by an existing member");
    if (values[REPLACE_RAFT_ADDR].present)
        return read_address(&values[REPLACE_RAFT_ADDR], change, problem);
    const struct member_query successor = { .text = values[REPLACE_TO].text,
                                            .prefers_successor = true };
    return member_lookup(call->op.cluster, &successor, &change->new_id, problem);
}

static void promote_or_replace(struct call *call)
{
    struct member_change *change = call_member_change(call);
    struct problem problem;
    struct cJSON *tree = NULL;
    struct slice path = http_request_path(call->http);
    bool promotes = path_strip_suffix(&path, "/promote");

    change->type = MEMBER_PROMOTE;
    change->force = call->parameters.force;
    bool good = path_member(call, promotes ? "/promote" : "/replace", &problem) &&
                (promotes ? json_require_empty(http_request_body(call->http), &problem)
                          : read_replace(call, &tree, &problem));
    cJSON_Delete(tree);
    submit_or_fail(call, good, &problem);
}

void members_post(struct call *call)
{
    call_read_members(call, OP_STATUS, promote_or_replace);
}

/* ---- Transferring leadership */

static void transfer_leader(struct call *call)
{
    static const struct json_member_spec spec = { "to", JSON_STRING };
    struct json_value to;
    struct problem problem;
    struct cJSON *tree;
    call_member_change(call)->type = MEMBER_TRANSFER_LEADER;
    bool good = read_body(call, &spec, 1, &tree, &to, &problem);
    if (good && to.present) {
        const struct member_query target = { .text = to.text };
        good = member_lookup(call->op.cluster, &target, &call_member_change(call)->id, &problem);
    }
    cJSON_Delete(tree);
    submit_or_fail(call, good, &problem);
}

void members_leader(struct call *call)
{
    call_read_members(call, OP_STATUS, transfer_leader);
}

/* ---- Finalizing an upgrade, which raises the cluster version */

static void finalize(struct call *call)
{
    struct error_text why;
    call_member_change(call)->type = MEMBER_FINALIZE;
    if (!call->node_status.auth_enabled && member_flags_conflict(call->op.cluster, &why))
        call_fail_outcome(call, OUTCOME_NOT_APPLIED, ERR_MEMBER_OUTDATED,
                          "these members would refuse each other after the upgrade", why.text);
    else
        call_submit_member_change(call, on_changed);
}

void members_finalize(struct call *call)
{
    call_read_members(call, OP_STATUS, finalize);
}
