/* survivor_json.c - converts a struct survivor to and from JSON.
 *
 * The survivor sends this JSON to the new cluster, which then lists the survivor in /status.
 * `holdfast doctor` reads that list, and shows the operator how to save the old data. */
#include <api/api.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/limits.h>
#include <base/slice.h>
#include <node/node.h>
#include <wire/node_identity.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>
#include <unistr.h>

/* Returns true if the path is safe to show in the advice of `holdfast doctor`, which prints it
 * inside a one-line command between backticks. */
static bool is_printable_path(const char *path)
{
    size_t size = strlen(path);
    for (size_t i = 0; i < size; i++)
        if ((unsigned char)path[i] < ' ' || path[i] == '\x7f' || path[i] == '`')
            return false;
    return path[0] == '/' && size <= SURVIVOR_PATH_MAX &&
           u8_check((const uint8_t *)path, size) == NULL;
}

void api_write_survivor(struct json *out, const struct survivor *survivor)
{
    json_open(out, NULL, '{');
    json_text(out, "name", survivor->name);
    json_text(out, "raft_addr", survivor->raft_addr);
    if (is_printable_path(survivor->data_dir))
        json_text(out, "data_dir", survivor->data_dir);
    json_bool(out, "witness", survivor->witness);
    json_bool(out, "has_leader", survivor->has_leader);
    json_u64(out, "log_last_term", survivor->last.term);
    json_u64(out, "log_last_index", survivor->last.index);
    json_text(out, "new_cluster_addr", survivor->new_cluster_addr);
    json_bool(out, "new_cluster_has_leader", survivor->new_cluster_has_leader);
    json_close(out, '}');
}

static bool read_address(const cJSON *json, const char *name, char out[ADDRESS_MAX + 1])
{
    const char *text = tree_text(json, name);
    if (text == NULL || !address_valid(slice_text(text)))
        return false;
    snprintf(out, ADDRESS_MAX + 1, "%s", text);
    return true;
}

bool api_read_survivor(const cJSON *json, struct survivor *out)
{
    const char *name = tree_text(json, "name"), *data_dir = tree_text(json, "data_dir");
    *out =
        (struct survivor){ .witness = tree_is_true(json, "witness"),
                           .has_leader = tree_is_true(json, "has_leader"),
                           .last.term = tree_number(json, "log_last_term", 0),
                           .last.index = tree_number(json, "log_last_index", 0),
                           .new_cluster_has_leader = tree_is_true(json, "new_cluster_has_leader") };
    if (name == NULL || !node_name_valid(slice_text(name)))
        return false;
    snprintf(out->name, sizeof out->name, "%s", name);
    /* This name comes from another machine, so replace any backticks in it.  Otherwise a malicious
     * name could insert a command into the advice of `holdfast doctor`. */
    for (char *c = out->name; *c != '\0'; c++)
        if (*c == '`')
            *c = '\'';
    if (data_dir != NULL && is_printable_path(data_dir))
        snprintf(out->data_dir, sizeof out->data_dir, "%s", data_dir);
    return read_address(json, "raft_addr", out->raft_addr) &&
           read_address(json, "new_cluster_addr", out->new_cluster_addr);
}
