/* member_commands.c - the commands `member` and `leader`, which list, add, remove, promote and
 * replace members, and transfer leadership.  The cluster checks and makes each change.  This file
 * sends the request and shows the operator what to do next. */
#include <cli/admin/member_commands.h>

#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <cli/commands.h>
#include <cli/session/output.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

/* Adds details to the member's "role" for display.  For example, "learner, replaces X" is a learner
 * that will replace member X, and "learner, stays" is a learner that will not be promoted. */
static void explain_role(cJSON *member)
{
    char text[80];
    const char *replaces = CELL(member, "replaces");
    bool stays = tree_is_true(member, "stays_learner");
    snprintf(text, sizeof text, "%.20s%s%.20s%s", CELL(member, "role"),
             replaces[0] != '\0' ? ", replaces " : "", replaces, stays ? ", stays" : "");
    tree_set_text(member, "role", text);
}

static void print_members(cJSON *json)
{
    static const char *const headings[] = { "NAME", "ID",  "ROLE",   "RAFT",
                                            "HTTP", "LAG", "HEALTH", "LAST CONTACT" };
    static const char *const names[] = { "name",      "id",  "role",   "raft_addr",
                                         "http_addr", "lag", "health", "last_contact_ms" };
    cJSON *member;
    cJSON *members = tree_get(json, "members");
    cJSON_ArrayForEach(member, members) explain_role(member);
    client_print_rows(members, sizeof names / sizeof names[0], headings, names);
}

static bool is_unreachable(const cJSON *status, const cJSON *member)
{
    const cJSON *links = tree_get(status, "unreachable"), *link;
    cJSON_ArrayForEach(link, links)
    {
        if (cJSON_Compare(tree_get(link, "id"), tree_get(member, "id"), true))
            return !tree_is_true(link, "calls_back");
    }
    return false;
}

/* Fills in each member's "health" when no leader has answered, by asking `node` which members it
 * cannot connect to. */
static void fill_health(struct session *session, const char *node, cJSON *members)
{
    struct holdfast_call call = session->call;
    call.node = node;
    struct holdfast_result *result = holdfast_status(session->db, &call);
    cJSON *status = cJSON_ParseWithLength(result->json.data, result->json.size), *member;
    cJSON_ArrayForEach(member, members)
    {
        tree_set_text(member, "health", is_unreachable(status, member) ? "down" : "unknown");
    }
    cJSON_Delete(status);
    holdfast_result_free(result);
}

int client_show_members(struct session *session, struct holdfast_result *result,
                        void (*print)(cJSON *json))
{
    if (result->error != HOLDFAST_OK || session->flags.json)
        return client_show(session, result, NULL);
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    if (cJSON_IsFalse(tree_get(json, "from_leader"))) {
        fprintf(stderr,
                "holdfast: no leader answered, so this is the view of %s; see: holdfast doctor\n",
                result->node);
        fill_health(session, result->node, tree_get(json, "members"));
    }
    cJSON *member;
    cJSON_ArrayForEach(member, tree_get(json, "members"))
    {
        bool is_witness = strcmp(tree_text_or_empty(member, "role"), "witness") == 0;
        if (!is_witness && cJSON_IsNull(tree_get(member, "lag")))
            tree_set_text(member, "lag", "unknown");
    }
    print(json);
    cJSON_Delete(json);
    return client_show(session, result, NULL);
}

/* Returns true if only one member with data is left after a membership change.  The response in
 * `result` lists the members as they are after the change. */
static bool leaves_one_copy(const struct holdfast_result *result)
{
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size), *member;
    cJSON *members = tree_get(json, "members");
    unsigned copies = 0;
    cJSON_ArrayForEach(member, members)
    {
        if (strcmp(CELL(member, "role"), "witness") != 0)
            copies++;
    }
    cJSON_Delete(json);
    return copies == 1;
}

/* Reports the result of a membership change, frees it, and returns the exit status.  On success,
 * prints the text `done` unless that is NULL. */
static int show_change(struct session *session, struct holdfast_result *result, const char *done)
{
    if (result->error != HOLDFAST_OK && result->outcome == HOLDFAST_UNKNOWN)
        return client_fail_with(session, result,
                                "the change may have been made: see holdfast member list");
    int status = client_show(session, result, NULL);
    if (status == COMMAND_OK && !session->flags.json && done != NULL)
        puts(done);
    return status;
}

static cJSON *new_request_body(const char *name, const char *value, bool learner)
{
    cJSON *json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, name, value);
    if (learner)
        cJSON_AddBoolToObject(json, "learner", true);
    return json;
}

/* Writes to `out` the command line with which the operator starts the new member.  If this client
 * uses TLS or a token, the text also reminds the operator to give the new member the same security
 * settings as the other members.  Without those settings, the new node would serve all data to
 * anyone. */
static void format_start_command(struct session *session, const char *raft_addr, char *out,
                                 size_t size)
{
    struct holdfast_result *info = holdfast_info(session->db, &session->call);
    const char *join = "ANY_MEMBER";
    for (size_t i = 0; i < info->n_members; i++)
        if (info->members[i].raft_addr != NULL &&
            strcmp(info->members[i].raft_addr, raft_addr) != 0)
            join = info->members[i].raft_addr;
    bool guarded = session->connect.token != NULL || session->connect.cacert != NULL;
    snprintf(out, size,
             "  holdfast server --id=NAME --raft-addr=%s --http-addr=HOST:PORT --join=%s%s",
             SHELL_WORD(raft_addr), SHELL_WORD(join),
             guarded ? " --config=FILE\nwhere FILE has the other members' keys, "
                       "certificates and auth"
                     : "");
    holdfast_result_free(info);
}

static int add(struct session *session, const char *raft_addr)
{
    char start[800], done[1200];
    cJSON *body = new_request_body("raft_addr", raft_addr, session->flags.learner);
    format_start_command(session, raft_addr, start, sizeof start);
    snprintf(done, sizeof done,
             "A member is expected at %.270s; start it within ten minutes, with an empty "
             "--data-dir:\n%s",
             raft_addr, start);
    return show_change(session, client_request(session, "POST", "/cluster/members", body), done);
}

static int replace(struct session *session, const char *old, const char *new)
{
    char path[PATH_TEXT_MAX], start[800], done[1600];
    client_path(path, "/cluster/members/", old,
                session->flags.force ? "/replace?force" : "/replace");
    bool is_address = strchr(new, ':') != NULL;
    cJSON *body = new_request_body(is_address ? "raft_addr" : "to", new, false);
    if (is_address) {
        format_start_command(session, new, start, sizeof start);
        snprintf(done, sizeof done,
                 "%.270s leaves when the member at %.270s has caught up; start it with an empty "
                 "--data-dir:\n%s",
                 old, new, start);
    } else {
        snprintf(done, sizeof done, "%.270s has replaced %.270s", new, old);
    }
    return show_change(session, client_request(session, "POST", path, body), done);
}

static int promote(struct session *session, const char *member)
{
    char path[PATH_TEXT_MAX], done[300];
    client_path(path, "/cluster/members/", member,
                session->flags.force ? "/promote?force" : "/promote");
    snprintf(done, sizeof done, "%.200s is a voter", member);
    return show_change(session, client_request(session, "POST", path, NULL), done);
}

static int remove_member(struct session *session, const char *member, const char *name)
{
    char path[PATH_TEXT_MAX], done[320];
    client_path(path, "/cluster/members/", member,
                session->flags.until_restart ? "?until_restart" : "");
    struct holdfast_result *result = client_request(session, "DELETE", path, NULL);
    snprintf(done, sizeof done, "%.200s was removed%s", name,
             leaves_one_copy(result)
                 ? "\nOne copy of the data remains, and no member may fail; add a node with --join."
                 : "");
    return show_change(session, result, done);
}

/* Removes every member whose name, id or Raft address is among the `n` strings in `names`.  Each
 * removal request gives the id, because a name can be ambiguous: a member and its replacement have
 * the same name. */
static int remove_present(struct session *session, int n, char **names)
{
    struct holdfast_result *list =
        holdfast_document(session->db, "/cluster/members", &session->call);
    if (list->error != HOLDFAST_OK)
        return client_show(session, list, NULL);
    cJSON *json = cJSON_ParseWithLength(list->json.data, list->json.size), *member;
    cJSON *members = tree_get(json, "members");
    int status = COMMAND_OK;
    for (int i = 0; i < n; i++) {
        cJSON_ArrayForEach(member, members)
        {
            bool is_named = strcmp(CELL(member, "name"), names[i]) == 0 ||
                            strcmp(CELL(member, "id"), names[i]) == 0 ||
                            strcmp(CELL(member, "raft_addr"), names[i]) == 0;
            if (is_named && status == COMMAND_OK)
                status = remove_member(session, CELL(member, "id"), names[i]);
        }
    }
    cJSON_Delete(json);
    holdfast_result_free(list);
    return status;
}

/* A removed node stops serving, and may be the only endpoint.  So it must be the last. */
static void move_endpoint_last(struct session *session, int n, char **names)
{
    struct holdfast_result *result = holdfast_status(session->db, &session->call);
    for (int i = 0; result->error == HOLDFAST_OK && i + 1 < n; i++) {
        char *name = names[i];
        if (strcmp(name, result->status->name) == 0 || strcmp(name, result->status->id) == 0) {
            names[i] = names[i + 1];
            names[i + 1] = name;
        }
    }
    holdfast_result_free(result);
}

/* Removes the members one after the other, and stops at the first that cannot be removed. */
static int remove_members(struct session *session, int n, char **names)
{
    if (n > 1 && holdfast_nodes(session->db, NULL, 0) == 1)
        move_endpoint_last(session, n, names);
    if (session->flags.if_present)
        return remove_present(session, n, names);
    int status = COMMAND_OK;
    for (int i = 0; i < n && status == COMMAND_OK; i++)
        status = remove_member(session, names[i], names[i]);
    return status;
}

int client_member(struct session *session, int argc, char **argv)
{
    const char *what = argc > 0 ? argv[0] : "list";
    if (session->flags.learner && strcmp(what, "add") != 0)
        return usage_error("--learner is only for: holdfast member add HOST:RAFTPORT");
    if (session->flags.until_restart && strcmp(what, "remove") != 0)
        return usage_error("--until-restart is only for: holdfast member remove MEMBER...");
    if (session->flags.if_present && strcmp(what, "remove") != 0)
        return usage_error("--if-present is only for: holdfast member remove MEMBER...");
    if (session->flags.force && strcmp(what, "promote") != 0 && strcmp(what, "replace") != 0)
        return usage_error("--force is only for: holdfast member promote, and member replace");
    if (strcmp(what, "list") == 0 && argc <= 1)
        return client_show_members(
            session, holdfast_document(session->db, "/cluster/members", &session->call),
            print_members);
    if (strcmp(what, "add") == 0 && argc == 2)
        return add(session, argv[1]);
    if (strcmp(what, "remove") == 0 && argc >= 2)
        return remove_members(session, argc - 1, argv + 1);
    if (strcmp(what, "promote") == 0 && argc == 2)
        return promote(session, argv[1]);
    if (strcmp(what, "replace") == 0 && argc == 3)
        return replace(session, argv[1], argv[2]);
    return usage_error(
        "member takes: list | add HOST:RAFTPORT | remove MEMBER... | promote MEMBER | "
        "replace MEMBER BY, where BY is a member or the HOST:RAFTPORT of a new one");
}

int client_leader(struct session *session, int argc, char **argv)
{
    if (strcmp(argv[0], "transfer") != 0)
        return usage_error("leader takes: transfer [MEMBER]");
    cJSON *body = argc == 2 ? new_request_body("to", argv[1], false) : NULL;
    int status =
        show_change(session, client_request(session, "POST", "/cluster/leader", body), NULL);
    if (status != COMMAND_OK || session->flags.json)
        return status;
    struct holdfast_result *info = holdfast_info(session->db, &session->call);
    const char *name = "another member";
    for (size_t i = 0; i < info->n_members; i++)
        if (info->members[i].leader)
            name = info->members[i].name;
    printf("leadership was transferred to %s\n", name);
    holdfast_result_free(info);
    return status;
}
