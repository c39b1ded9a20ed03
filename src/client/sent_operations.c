/* sent_operations.c - examines the JSON that is sent, so that the answers do not depend on which
 * public function has built it. */
#include <client/sent_operations.h>

#include <base/encoding/json_tree.h>

#include <cjson/cJSON.h>
#include <string.h>

static bool has_operations(const struct request *request)
{
    return strncmp(request->target, "/batch", strlen("/batch")) == 0 ||
           strncmp(request->target, "/txn", strlen("/txn")) == 0;
}

/* Also returns true if the JSON cannot be parsed, for example for lack of memory. */
static bool any_operation(const struct request *request, bool (*matches)(const cJSON *op))
{
    if (!has_operations(request))
        return false;
    cJSON *tree = cJSON_ParseWithLength(request->body.data, request->body.size);
    bool found = !cJSON_IsObject(tree);
    for (const cJSON *list = found ? NULL : tree->child; list != NULL; list = list->next) {
        if (strcmp(list->string, "if") == 0)
            continue;
        for (const cJSON *op = list->child; op != NULL; op = op->next)
            found = found || matches(op);
    }
    cJSON_Delete(tree);
    return found;
}

static bool has_type(const cJSON *op, const char *type)
{
    return strcmp(tree_text_or_empty(op, "type"), type) == 0;
}

static bool returns_data(const cJSON *op)
{
    return !has_type(op, "set") && !has_type(op, "touch") && !has_type(op, "delete") &&
           !has_type(op, "delete_prefix");
}

static bool is_pop(const cJSON *op)
{
    return has_type(op, "pop");
}

static bool is_claim(const cJSON *op)
{
    return is_pop(op) && (tree_get(op, "to") != NULL || tree_get(op, "to_b64") != NULL);
}

static bool is_claim_with_lease(const cJSON *op)
{
    return is_claim(op) && tree_get(op, "lease") != NULL;
}

/* A quick test that spares most requests the parsing. */
static bool mentions_pop(const struct request *request)
{
    static const char word[] = "\"pop\"";
    const char *body = request->body.data;
    size_t size = has_operations(request) ? request->body.size : 0;
    for (size_t i = 0; i + strlen(word) <= size; i++)
        if (body[i] == '"' && memcmp(body + i, word, strlen(word)) == 0)
            return true;
    return false;
}

bool sent_operations_return_data(const struct request *request)
{
    return any_operation(request, returns_data);
}

bool sent_operations_pop(const struct request *request)
{
    return mentions_pop(request) && any_operation(request, is_pop);
}

bool sent_operations_claim(const struct request *request)
{
    return mentions_pop(request) && any_operation(request, is_claim);
}

bool sent_operations_claim_with_lease(const struct request *request)
{
    return mentions_pop(request) && any_operation(request, is_claim_with_lease);
}
