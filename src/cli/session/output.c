/* output.c - prints the results and errors of library calls for all client commands.
 *
 * A result is printed as text, or as the node's raw JSON with --output=json.  An error is printed
 * with a hint on what to do, and is mapped to one of the documented exit statuses. */
#include <cli/session/output.h>

#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/secret_file.h>
#include <base/panic.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <cli/session/split_words.h>
#include <tools/connect.h>

#include <cjson/cJSON.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct holdfast_result *client_request(struct session *session, const char *method,
                                       const char *path, cJSON *object)
{
    char *body = object != NULL ? cJSON_PrintUnformatted(object) : NULL;
    struct holdfast_result *result =
        holdfast_request(session->db, method, path,
                         holdfast_bytes(body, body != NULL ? strlen(body) : 0), &session->call);
    cJSON_free(body);
    cJSON_Delete(object);
    return result;
}

void client_path(char out[PATH_TEXT_MAX], const char *folder, const char *name, const char *rest)
{
    size_t used = (size_t)snprintf(out, PATH_TEXT_MAX, "%s", folder);
    for (const unsigned char *c = (const unsigned char *)name;
         *c != '\0' && used + 4 < PATH_TEXT_MAX; c++)
        used += (size_t)snprintf(out + used, PATH_TEXT_MAX - used, "%%%02X", *c);
    snprintf(out + used, PATH_TEXT_MAX - used, "%s", rest);
}

char *client_key_path(const char *before, struct holdfast_bytes key, const char *rest)
{
    const unsigned char *bytes = key.data;
    char *path = memory_new(strlen(before) + 3 * key.size + strlen(rest) + 1);
    char *end = stpcpy(path, before);
    for (size_t i = 0; i < key.size; i++)
        end += snprintf(end, sizeof "%00", "%%%02X", bytes[i]);
    stpcpy(end, rest);
    return path;
}

/* ---- failure */

enum command_status client_status_of(const struct holdfast_result *result)
{
    if (result->error == HOLDFAST_OK)
        return COMMAND_OK;
    if (result->outcome == HOLDFAST_UNKNOWN)
        return COMMAND_UNKNOWN;
    switch (result->error) {
    case HOLDFAST_NOT_FOUND:
    case HOLDFAST_CONDITION_FAILED:
    case HOLDFAST_COMPACTED:
    /* Like the cases above, a conflict is a definite "no" from a working cluster, not an outage. */
    case HOLDFAST_CONFLICT:
        return COMMAND_FAILED;
    case HOLDFAST_BAD_ARGUMENT:
    case HOLDFAST_BAD_REQUEST:
    case HOLDFAST_TOO_LARGE:
        return COMMAND_USAGE;
    default:
        return connect_is_refusal(result) ? COMMAND_USAGE : COMMAND_NO_CLUSTER;
    }
}

#define BY_PASSWORD "; with a password from etcdctl, see /v3/auth/authenticate in holdfast(1)"

/* Returns the advice to print after an error, or "".  The hints in a node's response are written
 * for HTTP clients such as curl, so common ones are replaced by hints that name `holdfast`
 * commands. */
static const char *hint_for(const struct session *session, const struct holdfast_result *result)
{
    if (connect_is_foreign(result))
        return CONNECT_FOREIGN_HINT;
    if (result->error == HOLDFAST_UNAUTHENTICATED && session->connect.token == NULL)
        return "give a token with --token-file or HOLDFAST_TOKEN; an administrator "
               "can create one with: holdfast token create NAME --role=ROLE > "
               "NAME.token" BY_PASSWORD;
    if (result->error == HOLDFAST_UNAUTHENTICATED)
        return "it may be mistyped, expired or deleted; an administrator can create "
               "another with: holdfast token create NAME --role=ROLE > NAME.token" BY_PASSWORD;
    if (result->error == HOLDFAST_FORBIDDEN)
        return "holdfast whoami shows your permissions; an administrator can grant more with: "
               "holdfast role set";
    if (result->error == HOLDFAST_NOT_FOUND && strcmp(result->code, "key_not_found") == 0)
        return session->call.at != NULL ? "holdfast history KEY shows when it existed"
                                        : "holdfast list shows the existing keys";
    if (strcmp(result->code, "no_such_role") == 0)
        return "holdfast role list shows the roles; create one with: holdfast role set ROLE "
               "read:PREFIX";
    if (strcmp(result->code, "no_such_quota") == 0)
        return "holdfast quota list shows the quotas";
    if (strcmp(result->code, "no_such_token") == 0)
        return "holdfast token list shows the tokens";
    if (strcmp(result->code, "no_such_member") == 0)
        return "holdfast member list shows the members";
    if (result->error == HOLDFAST_CONDITION_FAILED && session->call.ttl_ms != HOLDFAST_TTL_KEEP)
        return "read the key again, and write with its current revision";
    if (result->outcome == HOLDFAST_UNKNOWN && result->http_status == 0)
        return "the write may have been applied: get the key before you write again, from another "
               "node (--endpoints) if this one does not respond";
    if (result->outcome == HOLDFAST_UNKNOWN)
        return "the write may have been applied: get the key before you write again";
    if (strcmp(result->code, "too_many_idempotency_keys") == 0)
        return "nothing was changed; try again when stored responses have expired, usually within "
               "five minutes; on a full disk, delete keys first";
    if (strcmp(result->code, "timeout") == 0)
        return "try again, or allow more time with --timeout, up to the node's --max-timeout";
    if (result->hint[0] != '\0')
        return result->hint;
    if (result->error == HOLDFAST_UNREACHABLE)
        return "start the nodes, or name others with --endpoints or HOLDFAST_ENDPOINTS";
    if (result->error == HOLDFAST_TIMEOUT)
        return "try again, allow more time with --timeout, or name other nodes with --endpoints";
    return "";
}

/* Prints an error that did not come from a node, such as a refused connection, in the JSON format
 * of a node's errors. */
static void print_client_error(const struct holdfast_result *result, const char *hint)
{
    struct json json;
    json_init_object(&json);
    json_open(&json, "error", '{');
    json_text(&json, "code", holdfast_error_name(result->error));
    json_text(&json, "message", result->message);
    json_text(&json, "hint", hint);
    json_bool(&json, "retryable", false);
    json_text(&json, "outcome", holdfast_outcome_name(result->outcome));
    json_close(&json, '}');
    json_print_object(&json, stdout);
}

/* Returns the hint with our commands in place of the routes that a node has named in it.  The
 * caller frees it. */
static char *name_commands(const char *hint)
{
    static const char *const commands[][2] = {
        { "GET /history ", "holdfast history " },
        { "GET /auth/tokens ", "holdfast token list " },
        { "GET /cluster/members ", "holdfast member list " },
        { "GET /cluster/info ", "holdfast status " },
        { "GET /leases ", "holdfast lease list " },
        { "POST /leases ", "holdfast lease grant " },
    };
    enum { N = sizeof commands / sizeof commands[0] };
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    while (*hint != '\0') {
        size_t i = 0;
        while (i < N && strncmp(hint, commands[i][0], strlen(commands[i][0])) != 0)
            i++;
        if (i < N)
            fputs(commands[i][1], out);
        else
            fputc(*hint, out);
        hint += i < N ? strlen(commands[i][0]) : 1;
    }
    return text_stream_close(&stream);
}

int client_fail(struct session *session, struct holdfast_result *result)
{
    char *hint = name_commands(hint_for(session, result));
    int status = client_fail_with(session, result, hint);
    free(hint);
    return status;
}

int client_fail_with(struct session *session, struct holdfast_result *result, const char *hint)
{
    enum command_status status = client_status_of(result);
    client_update_prompt(session, result);
    if (session->flags.json && result->code[0] != '\0')
        client_print_json(result);
    else if (session->flags.json)
        print_client_error(result, hint);
    fflush(stdout);
    fprintf(stderr, "holdfast: %s%s%s\n", result->message, hint[0] == '\0' ? "" : "; ", hint);
    holdfast_result_free(result);
    return (int)status;
}

void client_update_prompt(struct session *session, const struct holdfast_result *result)
{
    const char *url = result->leader[0] != '\0' ? result->leader : result->node;
    const char *host = strstr(url, "://");
    if (host == NULL)
        return;
    session->at_leader = result->leader[0] != '\0';
    snprintf(session->at, sizeof session->at, "%s", host + 3);
}

/* ---- printing */

void client_print_json(const struct holdfast_result *result)
{
    struct holdfast_bytes json = result->json;
    fwrite(json.data, 1, json.size, stdout);
    if (json.size == 0 || ((const char *)json.data)[json.size - 1] != '\n')
        putchar('\n');
}

int client_show(struct session *session, struct holdfast_result *result, client_print_fn *print)
{
    if (result->error != HOLDFAST_OK)
        return client_fail(session, result);
    client_update_prompt(session, result);
    if (session->flags.json)
        client_print_json(result);
    else if (print != NULL)
        print(&session->flags, result);
    holdfast_result_free(result);
    return COMMAND_OK;
}

int client_show_parsed(struct session *session, struct holdfast_result *result,
                       client_print_parsed_fn *print)
{
    if (result->error == HOLDFAST_OK && !session->flags.json) {
        cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
        print(&session->flags, json);
        cJSON_Delete(json);
    }
    return client_show(session, result, NULL);
}

int client_get_and_show(struct session *session, const char *path, client_print_parsed_fn *print)
{
    return client_show_parsed(session, holdfast_document(session->db, path, &session->call), print);
}

/* Returns the text between the brackets of the first array in a page's JSON.  For
 * {"kvs":[A,B],"more":true}, that is A,B. */
static struct holdfast_bytes items_of(struct holdfast_bytes json)
{
    /* The value of `depth` between the array's brackets: 1 for the outer object, plus 1 for the
     * array. */
    enum { ARRAY_DEPTH = 2 };
    const char *p = json.data, *end = p + json.size, *begin = NULL;
    bool quoted = false;
    int depth = 0;
    for (; p < end; p++) {
        if (quoted)
            p += strcspn(p, "\"\\"); /* The JSON ends in a NUL. */
        if (quoted && *p == '\\') {
            p++;
        } else if (*p == '"') {
            quoted = !quoted;
        } else if (!quoted && (*p == '[' || *p == '{')) {
            depth++;
            if (depth == ARRAY_DEPTH)
                begin = p + 1;
        } else if (!quoted && (*p == ']' || *p == '}')) {
            if (depth == ARRAY_DEPTH)
                break;
            depth--;
        }
    }
    return begin == NULL || p >= end ? holdfast_bytes("", 0)
                                     : holdfast_bytes(begin, (size_t)(p - begin));
}

static void add_to_document(struct pager *pager)
{
    struct holdfast_bytes items = items_of(pager->page->json);
    if (!pager->json_started)
        printf("{\"%s\":[", pager->range != NULL ? "kvs" : "changes");
    else if (items.size > 0 && pager->has_items)
        putchar(',');
    fwrite(items.data, 1, items.size, stdout);
    pager->has_items |= items.size > 0;
    pager->json_started = true;
}

static const char COMPACTED_MEANWHILE_HINT[] =
    "the list is incomplete: run it again; if this recurs, read its "
    "output faster, or let the nodes keep a longer history";

bool pager_next(const struct session *session, struct pager *pager)
{
    const struct holdfast_call *call = pager->call != NULL ? pager->call : &session->call;
    struct holdfast_result *last = pager->page, *next;
    if (last != NULL && !last->more)
        return false;
    if (pager->range != NULL) {
        pager->range->cursor = last != NULL ? last->cursor : NULL;
        next = holdfast_list(session->db, pager->range, call);
    } else {
        pager->history->cursor = last != NULL ? last->cursor : NULL;
        next = holdfast_history(session->db, pager->history, call);
    }
    if (next->error != HOLDFAST_OK) {
        pager->failure = next;
        return false;
    }
    pager->revision = last != NULL ? pager->revision : next->revision;
    pager->count += next->count;
    pager->page = next;
    holdfast_result_free(last);
    return true;
}

void pager_report(struct session *session, struct pager *pager, const char *compacted_hint)
{
    struct holdfast_result *failure = pager->failure;
    pager->failure = NULL;
    if (failure->error == HOLDFAST_COMPACTED && pager->page != NULL && pager->range != NULL)
        pager->status = client_fail_with(session, failure, compacted_hint);
    else
        pager->status = client_fail(session, failure);
}

int pager_finish(struct session *session, struct pager *pager)
{
    holdfast_result_free(pager->page);
    return pager->failure != NULL ? client_fail(session, pager->failure) : pager->status;
}

bool pager_show_next(struct session *session, struct pager *pager)
{
    uint64_t limit = session->flags.limit != 0 ? session->flags.limit : UINT64_MAX;
    bool is_first = pager->page == NULL;
    if (!is_first && (!pager->page->more || pager->count >= limit))
        return false;
    bool output_failed = !is_first && (fflush(stdout) != 0 || ferror(stdout));
    if (output_failed)
        return false;
    if (is_first && !session->flags.keys_only)
        secret_output(stdout);
    uint32_t wanted = limit - pager->count <= PAGE_KEYS_MAX ? (uint32_t)(limit - pager->count) : 0;
    if (pager->range != NULL)
        pager->range->limit = wanted;
    else
        pager->history->limit = wanted;
    if (!pager_next(session, pager)) {
        /* If earlier pages have been printed as JSON, an error object would corrupt that unfinished
         * document.  So report the error as text.  The caller then closes the document and marks it
         * as incomplete ("more":true). */
        if (pager->json_started)
            session->flags.json = false;
        pager_report(session, pager, COMPACTED_MEANWHILE_HINT);
        return false;
    }
    client_update_prompt(session, pager->page);
    if (session->flags.json)
        add_to_document(pager);
    return true;
}

void pager_print_end(const struct pager *pager)
{
    printf("],\"count\":%" PRIu64 ",\"more\":%s", pager->count,
           pager->page->more ? "true" : "false");
    if (pager->page->more)
        printf(",\"cursor\":\"%s\"", pager->page->cursor);
    printf(",\"revision\":%" PRIu64, pager->revision);
}

void client_print_value(struct holdfast_bytes value)
{
    struct slice bytes = slice_of(value.data, value.size);
    if (word_is_plain(bytes))
        fwrite(bytes.data, 1, bytes.size, stdout);
    else
        text_quote(stdout, bytes, bytes.size);
}

/* Also encodes what a line would take for a quote, an escape, a comment, a flag or a keyword. */
static void print_percent(FILE *out, struct holdfast_bytes key)
{
    const unsigned char *p = key.data;
    for (size_t i = 0; i < key.size; i++) {
        bool has_meaning = (i == 0 && word_is_reserved(slice_of(p, key.size))) ||
                           (i + 1 == key.size && p[i] == '\\');
        if (has_meaning || p[i] <= ' ' || p[i] > '~' ||
            strchr(i == 0 ? "%\"'#-" : "%\"'", p[i]) != NULL)
            fprintf(out, "%%%02X", p[i]);
        else
            fputc(p[i], out);
    }
}

void client_print_key(struct holdfast_bytes key, bool percent)
{
    if (percent)
        print_percent(stdout, key);
    /* A script passes each line of a list on as one argument, whereas a person pastes it. */
    else if (key.size > 0 && memchr(key.data, ' ', key.size) != NULL && isatty(STDOUT_FILENO))
        text_quote(stdout, slice_of(key.data, key.size), key.size);
    else
        client_print_value(key);
}

void client_explain_quoted(struct holdfast_bytes key)
{
    struct words words;
    struct error_text why;
    if (key.size == 0 || key.size > 4 * HOLDFAST_KEY_MAX + 2 ||
        memchr(key.data, '\0', key.size) != NULL)
        return;
    /* The user's shell removes the quotes from a pasted key, and leaves escapes such as \n. */
    const char *quote = *(const char *)key.data == '"' ? "" : "\"";
    char *line = memory_new(key.size + 3);
    snprintf(line, key.size + 3, "%s%.*s%s", quote, (int)key.size, (const char *)key.data, quote);
    if (words_split(line, &words, &why) && words.n == 1 && words.at[0].size != key.size) {
        fflush(stdout);
        fputs("holdfast: quotes and escapes in this key were taken as they are; if it was copied "
              "from a list, write it as: --percent '",
              stderr);
        print_percent(stderr, holdfast_bytes(words.at[0].text, words.at[0].size));
        fputs("'\n", stderr);
    }
    words_fini(&words);
    free(line);
}

/* ---- tables */

void table_add(struct table *table, const char *const *texts)
{
    ASSERT(table->columns <= TABLE_COLUMNS_MAX);
    table->cells = memory_grow(table->cells, table->rows + 1, sizeof *table->cells);
    for (size_t i = 0; i < table->columns; i++)
        snprintf(table->cells[table->rows][i], TABLE_CELL_MAX, "%s",
                 texts[i][0] == '\0' ? "-" : texts[i]);
    table->rows++;
}

/* Returns the number of UTF-8 characters in `text`, by skipping continuation bytes. */
static size_t width_of(const char *text)
{
    size_t n = 0;
    for (; *text != '\0'; text++) {
        bool is_continuation = ((unsigned char)*text & 0xc0) == 0x80;
        if (!is_continuation)
            n++;
    }
    return n;
}

void table_write(FILE *out, struct table *table)
{
    size_t widths[TABLE_COLUMNS_MAX] = { 0 };
    for (size_t row = 0; row < table->rows; row++) {
        for (size_t i = 0; i < table->columns; i++) {
            size_t width = width_of(table->cells[row][i]);
            widths[i] = width > widths[i] ? width : widths[i];
        }
    }
    for (size_t row = 0; row < table->rows; row++) {
        for (size_t i = 0; i < table->columns; i++) {
            const char *text = table->cells[row][i];
            bool last = i + 1 == table->columns;
            fprintf(out, "%s%*s", text, last ? 0 : (int)(widths[i] - width_of(text) + 2), "");
        }
        fputc('\n', out);
    }
    free(table->cells);
}

void table_print(struct table *table)
{
    table_write(stdout, table);
}

static void write_duration(uint64_t ms, char *out, size_t size)
{
    uint64_t s = ms / 1000;
    if (ms < 10000)
        snprintf(out, size, "%" PRIu64 "ms", ms);
    else if (s < 600)
        snprintf(out, size, "%" PRIu64 "s", s);
    else if (s < 86400)
        snprintf(out, size, "%" PRIu64 "h%02" PRIu64 "m", s / 3600, s / 60 % 60);
    else
        snprintf(out, size, "%" PRIu64 "d%02" PRIu64 "h", s / 86400, s / 3600 % 24);
}

const char *client_cell(const cJSON *object, const char *name, char out[TABLE_CELL_MAX])
{
    const cJSON *item = tree_get(object, name), *word;
    size_t size = strlen(name), used = 0;
    out[0] = '\0';
    if (cJSON_IsString(item))
        snprintf(out, TABLE_CELL_MAX, "%s", item->valuestring);
    else if (cJSON_IsNumber(item) && size > 3 && strcmp(name + size - 3, "_ms") == 0)
        write_duration((uint64_t)item->valuedouble, out, TABLE_CELL_MAX);
    else if (cJSON_IsNumber(item))
        snprintf(out, TABLE_CELL_MAX, "%.0f", item->valuedouble);
    cJSON_ArrayForEach(word, item)
    {
        if (cJSON_IsString(word) && used + strlen(word->valuestring) + 2 < TABLE_CELL_MAX)
            used += (size_t)sprintf(out + used, "%s%s", used > 0 ? "," : "", word->valuestring);
    }
    return out;
}

void client_print_rows(const cJSON *rows, size_t columns, const char *const *headings,
                       const char *const *names)
{
    struct table table = { .columns = columns };
    char cells[TABLE_COLUMNS_MAX][TABLE_CELL_MAX];
    const char *row[TABLE_COLUMNS_MAX] = { 0 };
    const cJSON *object;
    table_add(&table, headings);
    cJSON_ArrayForEach(object, rows)
    {
        for (size_t i = 0; i < columns; i++)
            row[i] = client_cell(object, names[i], cells[i]);
        table_add(&table, row);
    }
    table_print(&table);
}

/* ---- arguments and input */

bool client_key(const struct client_flags *flags, char *text, struct holdfast_bytes *key)
{
    struct slice bytes;
    struct error_text why;
    if (!word_bytes(words_find(flags->words, text), flags->percent, &bytes, &why))
        return print_failure("%s", why.text);
    *key = holdfast_bytes(bytes.data, bytes.size);
    return true;
}

char *client_read_value(const struct session *session, struct holdfast_bytes *value)
{
    if (session->in_shell) {
        usage_error("in the shell a value cannot come from standard input; for a dash, write '-'");
        return NULL;
    }
    char *input = client_read_all(stdin, "standard input", HOLDFAST_VALUE_MAX, &value->size);
    value->data = input;
    return input;
}

char *client_read_all(FILE *file, const char *name, size_t max, size_t *size)
{
    /* Read one byte more than `max` to detect input that is too large.  Another byte is for the
     * final NUL. */
    char *data = memory_new(max + 2);
    *size = fread(data, 1, max + 1, file);
    if (ferror(file))
        usage_error("%s cannot be read: %s", name, strerror(errno));
    else if (*size > max)
        usage_error("%s is larger than %zu bytes", name, max);
    else
        return data;
    free(data);
    return NULL;
}
