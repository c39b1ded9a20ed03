/* openapi.c - GET /openapi.json describes the REST API in OpenAPI 3.1.
 *
 * Paths, methods, query parameters and the need for authentication come from the route table, so
 * they cannot get out of date.  The rest comes from the file src/api/openapi.json, which is
 * compiled into the program.
 *
 * That file has an object "operations" in place of OpenAPI's "paths".  Each operation has these
 * members:
 *   "route"                 the label of a route in the route table
 *   "takes" or "may_take"   the request body
 *   "returns"               the response body
 *
 * A JSON body is given by the name of its schema, and any other body by its media type.  A route
 * without an operation is left out of the document. */
#include <api/call.h>
#include <api/http_worker.h>
#include <api/parameters.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/err.h>
#include <base/panic.h>
#include <base/slice.h>

#include <cjson/cJSON.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

static const unsigned char OPENAPI_JSON[] = {
#embed "../../openapi.json"
};

enum { WORD_MAX = 128 };

static cJSON *get_or_add_object(cJSON *parent, const char *name)
{
    cJSON *found = cJSON_GetObjectItem(parent, name);
    return found != NULL ? found : cJSON_AddObjectToObject(parent, name);
}

static cJSON *append_object(cJSON *array)
{
    cJSON *object = cJSON_CreateObject();
    cJSON_AddItemToArray(array, object);
    return object;
}

static void add_reference(cJSON *object, const char *kind, const char *name)
{
    char target[WORD_MAX];
    snprintf(target, sizeof target, "#/components/%s/%s", kind, name);
    cJSON_AddStringToObject(object, "$ref", target);
}

static void add_content(cJSON *to, const cJSON *bodies)
{
    const cJSON *body;
    cJSON_ArrayForEach(body, bodies)
    {
        const char *name = body->valuestring;
        cJSON *content = get_or_add_object(to, "content");
        if (strchr(name, '/') != NULL)
            get_or_add_object(content, name);
        else
            add_reference(
                get_or_add_object(get_or_add_object(content, "application/json"), "schema"),
                "schemas", name);
    }
}

static void add_parameters(cJSON *list, const struct route *route, const cJSON *headers)
{
    const cJSON *header;
    char name[WORD_MAX];
    if (sscanf(route->label, "%*[^{]{%127[^}]", name) == 1) {
        cJSON *parameter = append_object(list);
        cJSON_AddStringToObject(parameter, "name", name);
        cJSON_AddStringToObject(parameter, "in", "path");
        cJSON_AddTrueToObject(parameter, "required");
        cJSON_AddStringToObject(get_or_add_object(parameter, "schema"), "type", "string");
    }
    for (uint64_t bit = 1; bit != 0; bit <<= 1)
        if ((route->parameters & bit) != 0 && parameters_name(bit) != NULL)
            add_reference(append_object(list), "parameters", parameters_name(bit));
    if (route->parameters & PARAM_IDEMPOTENCY) {
        add_reference(append_object(list), "parameters", "Idempotency-Key");
        add_reference(append_object(list), "parameters", "Idempotency-Done");
    }
    cJSON_ArrayForEach(header, headers)
        add_reference(append_object(list), "parameters", header->valuestring);
}

static void add_responses(cJSON *responses, const struct route *route, const cJSON *returns)
{
    const cJSON *status;
    cJSON_ArrayForEach(status, returns)
    {
        cJSON *response = get_or_add_object(responses, status->string);
        const char *meaning = "The check failed.";
        if (status->string[0] == '2')
            meaning = "Success.";
        else if (status->string[0] == '3')
            meaning = "Not modified.";
        cJSON_AddStringToObject(response, "description", meaning);
        add_content(response, status);
    }
    if (route->parameters & PARAM_REDIRECT)
        add_reference(get_or_add_object(responses, "307"), "responses", "Redirect");
    add_reference(get_or_add_object(responses, "default"), "responses", "Failure");
}

static void add_operation(cJSON *paths, const struct route *route, const cJSON *entry)
{
    const cJSON *takes = cJSON_GetObjectItem(entry, "takes");
    const cJSON *body = takes != NULL ? takes : cJSON_GetObjectItem(entry, "may_take");
    /* The URL path normally comes from `route->label`, which has the form "METHOD path".  But one
     * route may serve several URL paths, such as .../promote and .../replace.  Each then has its
     * own `entry` in src/api/openapi.json, whose "path" member is used instead. */
    const char *variant = tree_text(entry, "path");
    char method[WORD_MAX], path[WORD_MAX];
    int n = sscanf(route->label, "%127s %127[^?]", method, path);
    ASSERT(n == 2);
    for (char *at = method; *at != '\0'; at++)
        *at = (char)tolower((unsigned char)*at);

    cJSON *operation =
        get_or_add_object(get_or_add_object(paths, variant != NULL ? variant : path), method);
    cJSON_AddStringToObject(operation, "operationId", entry->string);
    cJSON_AddStringToObject(operation, "summary", tree_text(entry, "summary"));
    if (route->needs == NEEDS_PROBE || route->needs == NEEDS_NOTHING ||
        route->needs == NEEDS_OPTIONAL)
        cJSON_AddArrayToObject(operation, "security");
    add_parameters(cJSON_AddArrayToObject(operation, "parameters"), route,
                   cJSON_GetObjectItem(entry, "headers"));
    if (body != NULL) {
        cJSON_AddBoolToObject(get_or_add_object(operation, "requestBody"), "required",
                              takes != NULL);
        add_content(get_or_add_object(operation, "requestBody"), body);
    }
    add_responses(get_or_add_object(operation, "responses"), route,
                  cJSON_GetObjectItem(entry, "returns"));
}

/* Builds the whole OpenAPI document, and returns its text in a new allocation.  Returns NULL if
 * memory runs out. */
static char *describe(const struct api *api)
{
    cJSON *document = cJSON_ParseWithLength((const char *)OPENAPI_JSON, sizeof OPENAPI_JSON);
    cJSON *operations = cJSON_DetachItemFromObject(document, "operations");
    const cJSON *entry;
    cJSON_AddStringToObject(get_or_add_object(document, "info"), "version", PACKAGE_VERSION);
    for (size_t i = 0; i < api->n_routes; i++) {
        cJSON_ArrayForEach(entry, operations)
        {
            if (strcmp(tree_text(entry, "route"), api->routes[i].label) == 0)
                add_operation(get_or_add_object(document, "paths"), &api->routes[i], entry);
        }
    }
    char *text = cJSON_PrintUnformatted(document);
    cJSON_Delete(operations);
    cJSON_Delete(document);
    return text;
}

void openapi_get(struct call *call)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    /* The document is built for the first request, and kept until the process exits. */
    static char *cached;
    pthread_mutex_lock(&mutex);
    if (cached == NULL)
        cached = describe(call->worker->api);
    const char *text = cached;
    pthread_mutex_unlock(&mutex);
    if (text == NULL) {
        call_fail_err(call, ERR_INTERNAL, "cannot build the API description");
        return;
    }
    struct json out;
    json_init(&out);
    json_digits(&out, NULL, slice_text(text));
    call_reply_json(call, 200, &out);
}
