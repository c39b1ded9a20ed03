/* doctor_bundle.c - `holdfast doctor --bundle` writes one JSON file for a bug report, with the
 * findings and each node's status.  It requests only documents that never contain a key, a value or
 * a secret, so nothing has to be filtered out. */
#include <tools/doctor/cluster/doctor_bundle.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/os/shortage.h>
#include <base/slice.h>

#include <cjson/cJSON.h>
#include <errno.h>
#include <sys/utsname.h>

static bool print_error(const struct bundle *bundle)
{
    return print_failure("cannot write the bundle %s: %s", bundle->path,
                         shortage_strerror(errno, bundle->path));
}

bool bundle_open(struct bundle *bundle, const char *path)
{
    struct json *json = &bundle->json;
    struct utsname system;
    bundle->path = path;
    bundle->file = fopen(path, "wxe");
    if (bundle->file == NULL)
        return print_error(bundle);
    json_init_object(json);
    json_text(json, "holdfast", PACKAGE_VERSION);
    json_text(json, "time", TIME_TEXT(clock_wall_ms()));
    if (uname(&system) == 0) {
        json_text(json, "kernel", system.release);
        json_text(json, "machine", system.machine);
    }
    json_open(json, "findings", '[');
    return true;
}

/* Fetches the JSON document at `path` from a node, and adds it to `out` as a member named `path`.
 * If the request fails, adds the error message instead. */
static void add_document(struct json *out, struct holdfast *db, const char *path,
                         const struct holdfast_call *call)
{
    struct holdfast_result *result = holdfast_document(db, path, call);
    cJSON *parsed = cJSON_ParseWithLength(result->json.data, result->json.size);
    char *text = cJSON_PrintUnformatted(parsed);
    if (text != NULL)
        json_digits(out, path, slice_text(text));
    else
        json_text(out, path, result->error != HOLDFAST_OK ? result->message : "not JSON");
    cJSON_free(text);
    cJSON_Delete(parsed);
    holdfast_result_free(result);
}

void bundle_add_nodes(struct json *bundle, struct holdfast *db,
                      const struct observed_cluster *cluster)
{
    static const char *const paths[] = { "/version", "/status",       "/health",
                                         "/stats",   "/cluster/info", "/cluster/members" };
    json_close(bundle, ']');
    json_open(bundle, "nodes", '[');
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        const struct holdfast_call call = { .size = sizeof call, .node = node->url };
        json_open(bundle, NULL, '{');
        json_text(bundle, "url", node->url);
        if (!node->responds)
            json_text(bundle, "error", node->why);
        for (size_t j = 0; node->responds && j < sizeof paths / sizeof paths[0]; j++)
            add_document(bundle, db, paths[j], &call);
        json_close(bundle, '}');
    }
}

bool bundle_close(struct bundle *bundle)
{
    json_close(&bundle->json, ']');
    json_print_object(&bundle->json, bundle->file);
    bool written = !ferror(bundle->file);
    return (fclose(bundle->file) == 0 && written) || print_error(bundle);
}
