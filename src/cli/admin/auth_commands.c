/* auth_commands.c - the commands role, token and whoami, which manage access control.
 *
 * A permission is written as one word.  For example, read:app/ covers all keys that begin with
 * app/, write=app/a covers one key, all:read covers every key, and admin:members allows membership
 * changes.  Permissions are printed in the same form. */
#include <base/config/command_line.h>
#include <base/config/values.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/secret_file.h>
#include <base/slice.h>
#include <cli/admin/put_limits.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PERMISSION_TEXT_MAX = 2 * KEY_SIZE_MAX + 64 };
#define SMALLEST_KEY_B64 "AA=="

/* Turns a list such as "a,b" into the JSON array ["a","b"].  The caller owns the array. */
static cJSON *names_of(const char *list)
{
    cJSON *array = cJSON_CreateArray();
    struct slice entry;
    while (value_next_entry(&list, &entry)) {
        char *name = strndup(entry.data, entry.size);
        if (entry.size > 0)
            cJSON_AddItemToArray(array, cJSON_CreateString(name));
        free(name);
    }
    return array;
}

/* ---- permissions */

/* Returns NULL if `word` does not name a kind of access to keys. */
static const char *access_of(struct slice word)
{
    static const char *const names[] = { "read", "write", "write-only" };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (value_is(word, names[i]))
            return names[i];
    return NULL;
}

/* Parses a permission such as read:PREFIX, write=KEY, all:read or admin:AREA,AREA into the JSON
 * object that the API expects.  Prints an error and returns NULL if `word` is not a permission. */
static cJSON *read_permission(const char *word)
{
    size_t size = strcspn(word, ":=");
    const char *rest = word[size] != '\0' ? word + size + 1 : "";
    bool is_admin = strncasecmp(word, "admin:", size + 1) == 0;
    bool is_all = strncasecmp(word, "all:", size + 1) == 0;
    const char *access = NULL;
    if (word[size] != '\0')
        access = access_of(is_all ? slice_text(rest) : slice_of(word, size));
    if (access == NULL && !is_admin) {
        usage_error("\"%s\" is not a permission; write read:PREFIX or write:PREFIX for all keys "
                    "that begin with it, read=KEY or write=KEY for one, all:read or all:write for "
                    "every key, or admin:members,backup,auth,operate",
                    word);
        return NULL;
    }
    if (access != NULL && word[size] == ':' && rest[0] == '\0') {
        usage_error("an empty prefix would cover every key; if that is intended, write all:%s",
                    access);
        return NULL;
    }
    cJSON *permission = cJSON_CreateObject();
    if (is_admin) {
        cJSON_AddItemToObject(permission, "admin", names_of(rest));
        return permission;
    }
    if (is_all)
        cJSON_AddTrueToObject(permission, "all");
    else
        cJSON_AddStringToObject(permission, word[size] == ':' ? "prefix" : "key", rest);
    cJSON_AddStringToObject(permission, "access", access);
    if (strcmp(rest, "*") == 0) {
        fprintf(stderr,
                "holdfast: the * in \"%s\" is not a wildcard and matches only a literal "
                "*; for every key write all:%s\n",
                word, access);
    } else if (word[strlen(word) - 1] == '*') {
        char meant[TEXT_SHELL_MAX + 1];
        snprintf(meant, sizeof meant, "%.*s:%.*s", (int)size, word, (int)strlen(rest) - 1, rest);
        fprintf(stderr,
                "holdfast: the * in \"%s\" is not a wildcard and matches only a literal "
                "*; for all keys with the prefix write %s\n",
                word, SHELL_WORD(meant));
    }
    return permission;
}

static void print_permission(const cJSON *permission)
{
    char text[PERMISSION_TEXT_MAX];
    const char *key = tree_text(permission, "key");
    const char *prefix = tree_text(permission, "prefix");
    const char *access = tree_text(permission, "access");
    const char *start = tree_text(permission, "start");
    const char *end = tree_text(permission, "end");
    const char *no_end = cJSON_HasObjectItem(permission, "end_b64") ? "?" : "";
    if (strcmp(CELL(permission, "start_b64"), SMALLEST_KEY_B64) == 0)
        start = "";
    const char *areas = CELL(permission, "admin");
    const char *shown_access = access != NULL ? access : "?";
    if (areas[0] != '\0')
        snprintf(text, sizeof text, "admin:%s", areas);
    else if (start != NULL && access != NULL)
        snprintf(text, sizeof text, "%s[%s,%s)", access, start, end != NULL ? end : no_end);
    else if (prefix != NULL && prefix[0] == '\0')
        snprintf(text, sizeof text, "all:%s", shown_access);
    else if (key != NULL)
        snprintf(text, sizeof text, "%s=%s", shown_access, key);
    else
        snprintf(text, sizeof text, "%s:%s", shown_access, prefix != NULL ? prefix : "?");
    client_print_value(holdfast_text(text));
}

static void print_permissions(const cJSON *object)
{
    const cJSON *permission;
    cJSON_ArrayForEach(permission, tree_get(object, "permissions"))
    {
        putchar(' ');
        print_permission(permission);
    }
}

static int delete_at(struct session *session, const char *path, const char *name, const char *done)
{
    int status = client_show(session, client_request(session, "DELETE", path, NULL), NULL);
    if (status == COMMAND_OK && !session->flags.json)
        printf("%s %s\n", name, done);
    return status;
}

/* ---- role */

static void print_role(const cJSON *role)
{
    uint64_t rate = tree_number(role, "rate", 0), bytes = tree_number(role, "bytes", 0);
    fputs(CELL(role, "role"), stdout);
    print_permissions(role);
    if (rate != 0)
        printf(" --rate=%" PRIu64, rate);
    if (bytes != 0)
        printf(" --bytes=%s", EXACT_SIZE_TEXT(bytes));
    putchar('\n');
}

static void print_roles(const struct client_flags *, cJSON *json)
{
    cJSON *role;
    cJSON *roles = tree_get(json, "roles");
    cJSON_ArrayForEach(role, roles) print_role(role);
    if (cJSON_IsArray(roles) && cJSON_GetArraySize(roles) == 0)
        puts("there are no roles but root; create one with: holdfast role set app read:app/");
    if (roles == NULL)
        print_role(json);
}

static int set_role(struct session *session, const char *path, int argc, char **argv)
{
    cJSON *role = cJSON_CreateObject(), *permissions = cJSON_AddArrayToObject(role, "permissions");
    for (int i = 1; i < argc; i++) {
        cJSON *permission = read_permission(argv[i]);
        if (permission == NULL) {
            cJSON_Delete(role);
            return COMMAND_USAGE;
        }
        cJSON_AddItemToArray(permissions, permission);
    }
    const struct given_limit limits[] = { { "rate", session->flags.role_rate },
                                          { "bytes", session->flags.role_bytes },
                                          { 0 } };
    struct holdfast_result *result = client_put_limits(session, path, role, limits);
    int status = client_show_parsed(session, result, print_roles);
    if (status == COMMAND_OK && !session->flags.json)
        printf("Give it to an identity with: holdfast token create NAME --role=%s > NAME.token\n",
               SHELL_WORD(argv[0]));
    return status;
}

int client_role(struct session *session, int argc, char **argv)
{
    char path[PATH_TEXT_MAX] = "/auth/roles";
    const char *what = argc > 0 ? argv[0] : "list";
    if ((session->flags.role_rate != 0 || session->flags.role_bytes != 0) &&
        strcmp(what, "set") != 0)
        return usage_error("--rate and --bytes are only for: holdfast role set ROLE PERMISSION...");
    if (argc > 1)
        client_path(path, "/auth/roles/", argv[1], "");
    if ((strcmp(what, "list") == 0 && argc <= 1) || (strcmp(what, "show") == 0 && argc == 2))
        return client_get_and_show(session, path, print_roles);
    if (strcmp(what, "set") == 0 && argc >= 3)
        return set_role(session, path, argc - 1, argv + 1);
    if (strcmp(what, "set") == 0 && argc == 2)
        return usage_error("role set replaces all permissions, so repeat them even to change only "
                           "a limit; holdfast role show %s prints them; a new role needs at least "
                           "one, such as read:app/",
                           SHELL_WORD(argv[1]));
    if (strcmp(what, "delete") == 0 && argc == 2)
        return delete_at(session, path, argv[1],
                         "is deleted; identities that had it lose its permissions");
    return usage_error(
        "role takes: list | show ROLE | set ROLE PERMISSION... | delete ROLE, as in: "
        "holdfast role set app read:app/ write:app/jobs/");
}

/* ---- token */

static void print_tokens(const struct client_flags *, cJSON *json)
{
    static const char *const headings[] = { "NAME", "ID", "ROLES", "EXPIRES", "BY" };
    static const char *const names[] = { "name", "id", "roles", "expires", "by" };
    cJSON *token;
    cJSON *tokens = tree_get(json, "tokens");
    cJSON_ArrayForEach(token, tokens)
    {
        const char *secret = cJSON_HasObjectItem(token, "password") ? "password" : "token";
        bool certificate = tree_is_true(token, "certificate");
        cJSON_AddStringToObject(token, "by", certificate ? "certificate" : secret);
    }
    client_print_rows(tokens, sizeof names / sizeof names[0], headings, names);
}

/* Prints a new token.  Only the token's secret goes to standard output, so that the user can
 * redirect the secret to a file. */
static void print_secret(const struct client_flags *flags, cJSON *json)
{
    const char *secret = tree_text(json, "token");
    const char *name = CELL(json, "name"), *roles = CELL(json, "roles");
    const char *expires = CELL(json, "expires");
    char issued[NODE_NAME_MAX + 1];
    struct error_text why;
    if (flags->certificate)
        fprintf(stderr, "%s is identified by its client certificate, with the role %s\n", name,
                roles);
    else
        fprintf(stderr, "%s: role %s, %s%s; the token is shown only this once\n", name, roles,
                expires[0] != '\0' ? "valid until " : "does not expire", expires);
    if (flags->certificate && value_name(name, issued, &why))
        fprintf(stderr, "  holdfast cert issue %s\n", issued);
    if (secret != NULL)
        puts(secret);
}

/* A repeated `token create NAME > FILE` has cost the secret, because the shell empties the file. */
static int fail_name_taken(struct session *session, struct holdfast_result *result,
                           const char *name)
{
    char hint[TEXT_SHELL_MAX + 256];
    struct stat file;
    bool is_emptied =
        fstat(STDOUT_FILENO, &file) == 0 && S_ISREG(file.st_mode) && file.st_size == 0;
    snprintf(
        hint, sizeof hint,
        "%sits secret cannot be shown again; for a working token, choose another name, or "
        "repeat this command after you have revoked the old one with: holdfast token delete %s%s",
        is_emptied ? "the output file is empty now, and " : "", name[0] == '-' ? "-- " : "",
        SHELL_WORD(name));
    return client_fail_with(session, result, hint);
}

static int create_token(struct session *session, const char *name)
{
    const struct client_flags *flags = &session->flags;
    if (flags->role == NULL)
        return usage_error("a token needs a role, as in: holdfast token create %s --role=ROLE; "
                           "holdfast role list shows the roles",
                           SHELL_WORD(name));
    cJSON *token = cJSON_CreateObject();
    cJSON_AddStringToObject(token, "name", name);
    cJSON_AddItemToObject(token, "roles", names_of(flags->role));
    if (flags->certificate)
        cJSON_AddBoolToObject(token, "certificate", true);
    if (flags->ttl_ms > 0) {
        char ttl[32];
        snprintf(ttl, sizeof ttl, "%llums", (unsigned long long)flags->ttl_ms);
        cJSON_AddStringToObject(token, "ttl", ttl);
    }
    struct holdfast_result *result = client_request(session, "POST", "/auth/tokens", token);
    if (result->error != HOLDFAST_OK && result->outcome == HOLDFAST_UNKNOWN)
        return client_fail_with(session, result,
                                "the token may exist, but its secret was not received: see "
                                "holdfast token list, and delete it before you create it again");
    if (strcmp(result->code, "token_exists") == 0)
        return fail_name_taken(session, result, name);
    secret_output(stdout);
    return client_show_parsed(session, result, print_secret);
}

int client_token(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    char path[PATH_TEXT_MAX];
    const char *what = argc > 0 ? argv[0] : "list";
    if ((flags->role != NULL || flags->ttl_ms > 0 || flags->certificate) &&
        strcmp(what, "create") != 0)
        return usage_error(
            "--role, --ttl and --certificate are only for: holdfast token create NAME");
    if (strcmp(what, "list") == 0 && argc <= 1)
        return client_get_and_show(session, "/auth/tokens", print_tokens);
    if (strcmp(what, "create") == 0 && argc == 2)
        return create_token(session, argv[1]);
    if (strcmp(what, "delete") == 0 && argc == 2) {
        client_path(path, "/auth/tokens/", argv[1], "");
        return delete_at(session, path, argv[1], "is no longer accepted");
    }
    return usage_error("token takes: list | create NAME --role=ROLE | delete NAME, as in: holdfast "
                       "token create billing --role=app --ttl=720h > billing.token");
}

/* ---- whoami */

static void print_identity(const struct client_flags *, cJSON *json)
{
    const char *identity = CELL(json, "identity"), *kind = CELL(json, "kind");
    const char *roles = CELL(json, "roles"), *expires = CELL(json, "expires");
    if (cJSON_IsFalse(tree_get(json, "auth"))) {
        puts("anyone: this node runs without --auth, so all clients have full access");
        return;
    }
    printf("%s (%s)\n", identity[0] != '\0' ? identity : kind, kind);
    if (roles[0] != '\0')
        printf("  roles   %s\n", roles);
    fputs("  may    ", stdout);
    if (strcmp(kind, "root") == 0) {
        puts(" everything");
    } else if (cJSON_GetArraySize(tree_get(json, "permissions")) == 0) {
        puts(" nothing: an administrator can grant permissions with: holdfast role set");
    } else {
        print_permissions(json);
        putchar('\n');
    }
    uint64_t rate = tree_number(json, "rate", 0), bytes = tree_number(json, "bytes", 0);
    if (rate != 0)
        printf("  rate    %s a second at each node\n", COUNTED(rate, "request"));
    if (bytes != 0)
        printf("  bytes   %s a second at each node\n", SIZE_TEXT(bytes));
    if (expires[0] != '\0')
        printf("  until   %s\n", expires);
}

int client_whoami(struct session *session, int argc, char **argv)
{
    (void)argc, (void)argv;
    return client_get_and_show(session, "/auth/whoami", print_identity);
}
