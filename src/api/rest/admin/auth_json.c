/* auth_json.c - parses and validates the JSON bodies that create roles and tokens.  It also formats
 * roles and tokens as JSON, for responses and the audit log. */
#include <api/rest/admin/auth_json.h>

#include <api/rest/json_reader.h>
#include <auth/role_edits.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>

static const char permission_example[] =
    "{\"prefix\":\"app/\",\"access\":\"read\"}, {\"key\":\"a\",\"access\":\"write\"} or "
    "{\"admin\":[\"members\"]}";

/* ---- Roles and their permissions */

static bool read_areas(const struct cJSON *first, const char *where, struct auth_permission *out,
                       struct problem *problem)
{
    out->scope = GRANT_ADMIN;
    for (const struct cJSON *at = first; at != NULL; at = at->next) {
        struct slice name;
        if (!json_read_text(at, where, &name, problem))
            return false;
        uint32_t area = auth_area_of(name);
        if (area == 0)
            return problem_set(problem, ERR_BAD_REQUEST, "members, backup, auth, operate or all",
                               "%sunknown area %s", where, problem_quote(name).text);
        out->areas |= area;
    }
    return out->areas != 0 || problem_set(problem, ERR_BAD_REQUEST, permission_example,
                                          "%s\"admin\" must list at least one area", where);
}

static bool read_access(const struct json_value *value, const char *where,
                        struct auth_permission *out, struct problem *problem)
{
    for (out->access = ACCESS_READ; out->access <= ACCESS_WRITE_ONLY; out->access++)
        if (slice_equal(value->text, slice_text(auth_access_name(out->access))))
            return true;
    return problem_set(problem, ERR_BAD_REQUEST, "write includes read",
                       "%smember \"access\" must be \"read\", \"write\" or \"write-only\"", where);
}

/* The members of a permission.  Those up to ADMIN say what the permission is for. */
enum {
    PREFIX,
    PREFIX_B64,
    KEY,
    KEY_B64,
    START,
    START_B64,
    ADMIN,
    ALL,
    ACCESS,
    END,
    END_B64,
    NAMES
};

static const struct json_member_spec permission_members[NAMES] = {
    [PREFIX] = { "prefix", JSON_STRING }, [PREFIX_B64] = { "prefix_b64", JSON_BASE64 },
    [KEY] = { "key", JSON_STRING },       [KEY_B64] = { "key_b64", JSON_BASE64 },
    [START] = { "start", JSON_STRING },   [START_B64] = { "start_b64", JSON_BASE64 },
    [END] = { "end", JSON_STRING },       [END_B64] = { "end_b64", JSON_BASE64 },
    [ADMIN] = { "admin", JSON_ARRAY },    [ACCESS] = { "access", JSON_STRING },
    [ALL] = { "all", JSON_BOOL },
};

/* Refuses an empty prefix or bound.  It is usually a variable that was not set, and would widen the
 * permission. */
static bool check_keys(const struct auth_permission *permission, bool has_end, const char *where,
                       struct problem *problem)
{
    if (permission->key.size > KEY_SIZE_MAX || permission->end.size > KEY_SIZE_MAX ||
        (permission->scope == GRANT_KEY && permission->key.size == 0))
        return problem_invalid(problem,
                               "%sa key must have 1 to %d bytes; a prefix has the same maximum",
                               where, KEY_SIZE_MAX);
    if (permission->key.size == 0 && permission->scope == GRANT_PREFIX)
        return problem_set(problem, ERR_BAD_REQUEST,
                           "if that is intended, write {\"all\":true,\"access\":\"read\"}",
                           "%san empty prefix would cover every key", where);
    if (permission->key.size == 0)
        return problem_set(problem, ERR_BAD_REQUEST,
                           "to start at the smallest key, write \"start_b64\":\"AA==\"",
                           "%sthe start of the range is empty", where);
    if ((has_end && permission->end.size == 0) || auth_covers_no_key(permission))
        return problem_set(problem, ERR_BAD_REQUEST, "omit \"end\" for all keys from \"start\" on",
                           "%sthe range is empty: its end must sort after its start", where);
    return true;
}

static bool read_permission(const struct cJSON *object, const char *where,
                            struct auth_permission *out, struct problem *problem)
{
    struct json_value values[NAMES];
    const struct json_value *subject = NULL;
    unsigned subjects = 0;

    if (!json_read_object(object, permission_members, NAMES, where, values, problem))
        return false;
    bool is_all = values[ALL].count != 0;
    for (unsigned i = PREFIX; i <= ADMIN; i++) {
        /* Responses have an empty prefix beside "all", and may be sent back. */
        bool repeats_all = is_all && i <= PREFIX_B64 && values[i].text.size == 0;
        if (values[i].present && !repeats_all) {
            subjects++;
            subject = &values[i];
        }
    }
    if (is_all) {
        subjects++;
        subject = &values[ALL];
    }
    bool ranged = values[START].present || values[START_B64].present;
    bool has_end = values[END].present || values[END_B64].present;
    bool has_two_ends = values[END].present && values[END_B64].present;
    bool is_admin_with_access = subject == &values[ADMIN] && values[ACCESS].present;
    if (subjects != 1 || has_two_ends || (has_end && !ranged) || is_admin_with_access)
        return problem_set(problem, ERR_BAD_REQUEST, permission_example,
                           "%sa permission is for a prefix, a key, a range, all keys, or admin "
                           "areas",
                           where);
    *out = (struct auth_permission){ .key = subject->text };
    if (subject == &values[ADMIN])
        return read_areas(subject->first, where, out, problem);
    if (ranged)
        out->scope = GRANT_RANGE;
    else if (values[KEY].present || values[KEY_B64].present)
        out->scope = GRANT_KEY;
    else
        out->scope = GRANT_PREFIX;
    out->end = values[values[END].present ? END : END_B64].text;
    if (!is_all && !check_keys(out, has_end, where, problem))
        return false;
    if (ranged && slice_equal(out->key, slice_of("", 1)))
        out->key.size = 0; /* A list without a start must be allowed too. */
    auth_simplify(out);
    return read_access(&values[ACCESS], where, out, problem);
}

bool role_read(struct slice body, struct cJSON **tree, struct auth_role *out,
               struct problem *problem)
{
    enum { PERMISSIONS = AUTH_RATES, ROLE, MEMBERS };
    static const struct json_member_spec specs[MEMBERS] = {
        [RATE_REQUESTS] = { "rate", JSON_COUNT },
        [RATE_BYTES] = { "bytes", JSON_COUNT },
        [PERMISSIONS] = { "permissions", JSON_ARRAY },
        [ROLE] = { "role", JSON_STRING },
    };
    struct json_value values[MEMBERS];

    out->n = 0;
    *tree = json_parse(body, problem);
    if (*tree == NULL || !json_read_object(*tree, specs, MEMBERS, "", values, problem))
        return false;
    if (values[ROLE].present && !slice_equal(values[ROLE].text, out->name))
        return problem_invalid(problem, "member \"role\" must be the name in the path, or absent");
    if (!values[PERMISSIONS].present)
        return problem_set(problem, ERR_BAD_REQUEST, permission_example,
                           "member \"permissions\" is missing");
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++) {
        uint64_t limit = out->limits[rate] = values[rate].present ? values[rate].count : 0;
        /* 0 could mean no requests, any number of requests, or the node's default. */
        if (values[rate].present && (limit == 0 || limit > auth_rate_max(rate)))
            return problem_set(problem, ERR_BAD_REQUEST, "omit it for a role without this limit",
                               "member \"%s\" must be from 1 to %" PRIu64, specs[rate].name,
                               auth_rate_max(rate));
    }
    for (const struct cJSON *at = values[PERMISSIONS].first; at != NULL; at = at->next) {
        char where[32];
        snprintf(where, sizeof where, "permission %u: ", out->n + 1);
        if (out->n == ROLE_PERMISSIONS_MAX)
            return problem_set(problem, ERR_TOO_LARGE, "a token can have several roles",
                               "a role can have at most %d permissions", ROLE_PERMISSIONS_MAX);
        if (!read_permission(at, where, &out->permissions[out->n], problem))
            return false;
        out->n++;
    }
    return true;
}

static void write_areas(struct json *out, uint32_t areas)
{
    json_open(out, "admin", '[');
    if (areas == AREA_ALL)
        json_text(out, NULL, auth_area_name(AREA_ALL));
    for (uint32_t area = 1; area <= AREA_ALL && areas != AREA_ALL; area <<= 1)
        if (areas & area)
            json_text(out, NULL, auth_area_name(area));
    json_close(out, ']');
}

void role_write_permissions(struct json *out, const struct auth_role *role)
{
    for (uint32_t i = 0; i < role->n; i++) {
        const struct auth_permission *permission = &role->permissions[i];
        json_open(out, NULL, '{');
        if (permission->scope == GRANT_ADMIN) {
            write_areas(out, permission->areas);
        } else {
            /* Write an empty prefix or start so that read_permission accepts it. */
            bool is_empty = permission->key.size == 0, is_range = permission->scope == GRANT_RANGE;
            json_bytes(out, auth_scope_name(permission->scope),
                       is_empty && is_range ? slice_of("", 1) : permission->key);
            if (is_empty && permission->scope == GRANT_PREFIX)
                json_bool(out, "all", true);
            if (permission->end.size > 0)
                json_bytes(out, "end", permission->end);
            json_text(out, "access", auth_access_name(permission->access));
        }
        json_close(out, '}');
    }
}

void role_write_limits(struct json *out, const struct auth_role *role)
{
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++)
        if (role->limits[rate] != 0)
            json_u64(out, auth_rate_name(rate), role->limits[rate]);
}

/* ---- Tokens */

static bool read_roles(const struct cJSON *first, struct auth_token *out, struct problem *problem)
{
    for (const struct cJSON *at = first; at != NULL; at = at->next) {
        if (out->n_roles == TOKEN_ROLES_MAX)
            return problem_set(problem, ERR_TOO_LARGE, "put the permissions into fewer roles",
                               "a token can have at most %d roles", TOKEN_ROLES_MAX);
        if (!json_read_text(at, "member \"roles\": ", &out->roles[out->n_roles], problem))
            return false;
        out->n_roles++;
    }
    return true;
}

bool token_read(struct slice body, struct cJSON **tree, struct auth_token *out, uint64_t *ttl_ms,
                struct problem *problem)
{
    enum { NAME, ROLES, TTL, CERTIFICATE, MEMBERS };
    static const struct json_member_spec specs[MEMBERS] = {
        [NAME] = { "name", JSON_STRING },
        [ROLES] = { "roles", JSON_ARRAY },
        [TTL] = { "ttl", JSON_STRING },
        [CERTIFICATE] = { "certificate", JSON_BOOL },
    };
    struct json_value values[MEMBERS];

    *out = (struct auth_token){ 0 };
    *ttl_ms = 0;
    *tree = json_parse(body, problem);
    if (*tree == NULL || !json_read_object(*tree, specs, MEMBERS, "", values, problem))
        return false;
    if (!values[NAME].present || !values[ROLES].present)
        return problem_set(problem, ERR_BAD_REQUEST,
                           "{\"name\":\"billing\",\"roles\":[\"app\"],\"ttl\":\"720h\"}",
                           "member \"%s\" is missing", values[NAME].present ? "roles" : "name");
    out->name = values[NAME].text;
    out->certificate = values[CERTIFICATE].count != 0;
    if (values[TTL].present && (!text_read_duration(values[TTL].text, ttl_ms) || *ttl_ms == 0))
        return problem_set(problem, ERR_BAD_REQUEST, "omit it for a token that never expires",
                           "member \"ttl\" must be a duration such as \"30m\" or \"720h\"");
    return read_roles(values[ROLES].first, out, problem);
}

bool token_check(const struct auth_token *token, struct problem *problem)
{
    if (!auth_name_valid(token->name))
        return problem_invalid(problem,
                               "%s is not a valid token name: use 1 to %d bytes of UTF-8 without "
                               "control characters, and not \"root\"",
                               problem_quote(token->name).text, IDENTITY_NAME_MAX);
    for (uint32_t i = 0; i < token->n_roles; i++) {
        struct slice role = token->roles[i];
        if (!auth_name_storable(role))
            return problem_set(problem, ERR_NO_ROLE, "", "there is no role %s",
                               problem_quote(role).text);
        for (uint32_t j = 0; j < i; j++)
            if (slice_equal(role, token->roles[j]))
                return problem_invalid(problem, "the role %s is given twice",
                                       problem_quote(role).text);
    }
    return true;
}

void token_write_expiry(struct json *out, uint64_t expires_ms)
{
    if (expires_ms == 0)
        json_null(out, "expires");
    else
        json_text(out, "expires", TIME_TEXT(expires_ms));
}

void token_write_roles(struct json *out, const struct auth_token *token)
{
    json_open(out, "roles", '[');
    for (uint32_t i = 0; i < token->n_roles; i++)
        json_string(out, NULL, token->roles[i]);
    json_close(out, ']');
}

void token_write_members(struct json *out, const struct auth_token *token)
{
    json_id(out, "id", token->id);
    json_string(out, "name", token->name);
    token_write_roles(out, token);
    token_write_expiry(out, token->expires_ms);
    json_bool(out, "certificate", token->certificate);
    if (token->generation != 0)
        json_bool(out, "password", true);
}
