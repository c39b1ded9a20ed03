/* survivor_notice.c - builds and handles the request POST /raft/survivor. */
#include <server/discovery/survivor_notice.h>

#include <api/api.h>
#include <base/encoding/json_tree.h>
#include <base/error_text.h>
#include <base/os/address.h>
#include <base/slice.h>
#include <server/bootstrap/ask_member.h>
#include <server/options/options.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The size limit of the body of POST /raft/survivor.  It is generous, so that a later release can
 * add JSON fields. */
enum { NOTICE_BYTES_MAX = 8 * 1024 };

static bool read_occupant(const cJSON *whois, const char *contact, struct occupant *out)
{
    *out = (struct occupant){ .raft_addr = contact,
                              .bootstrapping = tree_is_true(whois, "bootstrapping"),
                              .has_leader = tree_is_true(whois, "has_leader"),
                              .has_lineage = tree_text(whois, "lineage") != NULL };
    return answer_id(whois, "cluster_id", &out->cluster) && answer_id(whois, "id", &out->id) &&
           answer_id(whois, "incarnation", &out->incarnation);
}

/* Joins the values of --data-dir and --id into an absolute path, and stores it in
 * `survivor->data_dir`.  Stores "" if the node has no directory on disk, or the path is too
 * long. */
static void find_data_dir(const struct options *options, struct survivor *survivor)
{
    /* Append --id after realpath, so that the path ends in the id even if the node's directory is a
     * symbolic link.  `holdfast doctor` reads the id from the end of the path. */
    char *parent = options->storage == STORAGE_LMDB ? realpath(options->data_dir, NULL) : NULL;
    if (parent == NULL || snprintf(survivor->data_dir, sizeof survivor->data_dir, "%s/%s", parent,
                                   options->id) > SURVIVOR_PATH_MAX)
        survivor->data_dir[0] = '\0';
    free(parent);
}

bool survivor_notice_prepare(struct process *process, const char *contact, const cJSON *whois,
                             struct json *notice)
{
    struct occupant occupant;
    struct survivor self;
    if (!read_occupant(whois, contact, &occupant) ||
        !node_is_displaced(process->node, &occupant, &self))
        return false;
    find_data_dir(&process->options, &self);
    node_note_survivor(process->node, &self);
    api_write_survivor(notice, &self);
    return true;
}

static bool read_notice(struct http_request *request, struct survivor *out)
{
    const char *type = http_request_header(request, "Content-Type");
    struct slice body = http_request_body(request);
    char host[256];
    struct error_text why;
    uint16_t port;
    if (http_request_method(request) != HTTP_POST || type == NULL ||
        strcmp(type, "application/json") != 0 || body.size > NOTICE_BYTES_MAX)
        return false;
    cJSON *json = cJSON_ParseWithLength(body.data, body.size);
    bool is_valid = api_read_survivor(json, out);
    cJSON_Delete(json);
    return is_valid && address_parse(out->raft_addr, false, host, &port, &why) &&
           http_request_matches_host(request, host);
}

bool survivor_notice_receive(struct node *node, struct http_request *request)
{
    static const char refusal[] =
        "{\"error\":{\"code\":\"bad_request\",\"message\":\"this path takes a POST with a "
        "survivor as JSON, from the host that it names\"}}\n";
    struct survivor survivor;
    if (!slice_equal(http_request_path(request), slice_text(SURVIVOR_NOTICE_PATH)))
        return false;
    if (!read_notice(request, &survivor)) {
        http_reply(request, 400, "application/json", NULL, 0, slice_text(refusal));
        return true;
    }
    node_note_survivor(node, &survivor);
    http_reply(request, 200, "application/json", NULL, 0, slice_text("{}\n"));
    return true;
}
