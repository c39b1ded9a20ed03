/* top_command.c - holdfast top: prints what each client of the cluster has done in the last minute,
 * or the slowest recent requests.  The node that we ask gathers and adds up the figures of all
 * members (cluster_stats.c). */
#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/os/descriptors.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>
#include <tools/connect.h>
#include <tools/quota_row.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { REFRESH_MS = 2000 };

/* Names come from clients, and must not control the terminal or forge a line. */
static const char *printable(const char *text, char out[TEXT_SHELL_MAX])
{
    if (text_is_printable(slice_text(text)))
        return text;
    return text_shell_string(text, false, out);
}
#define PRINTABLE(text) printable(text, (char[TEXT_SHELL_MAX]){ 0 })
#define TEXT(object, name) PRINTABLE(tree_text_or_empty(object, name))

/* ---- What the figures lack */

/* Names the members whose figures are missing, and returns how many there are. */
static int print_missing(FILE *out, const char *before, const cJSON *answer)
{
    const cJSON *member;
    int n = 0;
    cJSON_ArrayForEach(member, tree_get(answer, "members"))
    {
        if (tree_text(member, "error") == NULL)
            continue;
        fprintf(out, "%s%s is missing: %s\n", before, TEXT(member, "name"), TEXT(member, "error"));
        n++;
    }
    return n;
}

/* A node keeps its accounts in memory, so a restart empties them. */
static void print_started(FILE *out, const char *before, const cJSON *answer)
{
    const cJSON *member;
    cJSON_ArrayForEach(member, tree_get(answer, "members"))
    {
        uint64_t seconds = tree_number(member, "seconds", UINT64_MAX);
        if (seconds < tree_number(answer, "seconds", 0))
            fprintf(out, "%s%s started %" PRIu64 "s ago; its earlier requests are not counted\n",
                    before, TEXT(member, "name"), seconds);
    }
}

/* ---- Clients */

static void add_client(struct table *table, const cJSON *client)
{
    bool is_others = strcmp(tree_text_or_empty(client, "kind"), "others") == 0;
    table_add(table, (const char *[]){ is_others ? "(all others)" : TEXT(client, "client"),
                                       DURATION_TEXT(tree_number(client, "time_us", 0)),
                                       CELL(client, "requests"), CELL(client, "refused"),
                                       TEXT(client, "limit"), CELL(client, "writes"),
                                       SIZE_TEXT(tree_number(client, "bytes_in", 0)),
                                       SIZE_TEXT(tree_number(client, "bytes_out", 0)),
                                       CELL(client, "watches"), CELL(client, "connections") });
}

static void print_clients(FILE *out, const cJSON *answer)
{
    /* A narrow window cuts off the last columns, so the refusals come early. */
    static const char *const headings[] = { "CLIENT", "TIME", "REQUESTS", "REFUSED", "LIMIT",
                                            "WRITES", "IN",   "OUT",      "WATCHES", "CONNS" };
    struct table table = { .columns = sizeof headings / sizeof headings[0] };
    const cJSON *client;
    table_add(&table, headings);
    cJSON_ArrayForEach(client, tree_get(answer, "clients")) add_client(&table, client);
    table_write(out, &table);
}

/* ---- Slow requests */

/* Prints each phase that the node has measured, whatever its name. */
static void print_phases(const cJSON *request)
{
    const cJSON *item;
    const char *before = "    time: ";
    cJSON_ArrayForEach(item, request)
    {
        char name[32];
        size_t size = item->string != NULL ? strlen(item->string) : 0;
        if (size <= 3 || strcmp(item->string + size - 3, "_us") != 0 ||
            strcmp(item->string, "took_us") == 0 || tree_number(request, item->string, 0) == 0)
            continue;
        text_copy(name, sizeof name, slice_of(item->string, size - 3));
        printf("%s%s %s", before, PRINTABLE(name),
               DURATION_TEXT(tree_number(request, item->string, 0)));
        before = ", ";
    }
    if (*before == ',')
        putchar('\n');
}

static void print_subject(const cJSON *request, const char *name)
{
    struct quota_row row;
    quota_row_read(request, name, &row);
    if (row.name_size == 0 && tree_text(request, name) == NULL)
        return;
    printf("  %s ", name);
    client_print_key(holdfast_bytes(row.name, row.name_size), false);
    if (tree_is_true(request, "cut"))
        fputs("...", stdout);
}

static void print_slow(const cJSON *answer)
{
    const cJSON *requests = tree_get(answer, "requests"), *request;
    if (cJSON_GetArraySize(requests) == 0)
        fputs("no recent requests; holdfast top lists the clients\n", stderr);
    cJSON_ArrayForEach(request, requests)
    {
        printf("%s  %s  %s", DURATION_TEXT(tree_number(request, "took_us", 0)),
               TEXT(request, "client"), TEXT(request, "route"));
        print_subject(request, "key");
        print_subject(request, "prefix");
        print_subject(request, "start");
        printf("\n    %s on %s from %s: status %" PRIu64 ", %s in, %s out\n", TEXT(request, "time"),
               TEXT(request, "member"), TEXT(request, "address"), tree_number(request, "status", 0),
               SIZE_TEXT(tree_number(request, "bytes_in", 0)),
               SIZE_TEXT(tree_number(request, "bytes_out", 0)));
        print_phases(request);
    }
}

/* ---- The terminal */

/* Returns how many bytes the first `n` characters of `line` take. */
static size_t size_of_characters(struct slice line, size_t n)
{
    const unsigned char *bytes = line.data;
    size_t size = 0;
    for (; size < line.size; size++)
        if ((bytes[size] & 0xc0) != 0x80 && n-- == 0)
            break;
    return size;
}

/* Replaces the screen with as much of `text` as fits.  No mode of the terminal outlasts the one
 * write, so a signal may end or stop the process without any clean-up. */
static void draw(const char *text)
{
    struct winsize window = { 0 };
    ioctl(STDOUT_FILENO, TIOCGWINSZ, &window);
    size_t rows = window.ws_row > 2 ? window.ws_row - 1u : 23; /* The cursor takes the last. */
    size_t columns = window.ws_col > 1 ? window.ws_col - 1u : 79, n_lines = 0;
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    for (const char *at = text; (at = strchr(at, '\n')) != NULL; at++)
        n_lines++;
    fputs("\033[H\033[?7l", out); /* Without wrapping, in case some characters are wide. */
    for (size_t i = 0; i < n_lines; i++) {
        struct slice line = slice_of(text, strcspn(text, "\n"));
        if (i + 1 == rows && n_lines > rows) {
            fprintf(out, "\033[K%zu more; for all: holdfast top | less\n", n_lines - i);
            break;
        }
        bool fits = size_of_characters(line, columns + 1) == line.size;
        fprintf(out, "\033[K%.*s%s\n", (int)(fits ? line.size : size_of_characters(line, columns)),
                text, fits ? "" : ">");
        text += line.size + 1;
    }
    fputs("\033[J\033[?7h", out);
    char *frame = text_stream_close(&stream);
    descriptors_write_all(STDOUT_FILENO, frame, stream.size);
    free(frame);
}

/* `answer` is from the time `at_ms`, and `latest` is the result of the latest attempt. */
static void show(const cJSON *answer, uint64_t at_ms, const struct holdfast_result *latest)
{
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    fprintf(out, "the %" PRIu64 "s before %.19sZ; Ctrl-C ends\n", tree_number(answer, "seconds", 0),
            TIME_TEXT(at_ms));
    if (latest->error != HOLDFAST_OK)
        fprintf(out, "OUT OF DATE: %s\n", PRINTABLE(latest->message));
    print_missing(out, "", answer);
    print_started(out, "", answer);
    fputc('\n', out);
    print_clients(out, answer);
    draw(text_stream_close(&stream));
    free(stream.text);
}

/* Takes over `result`, which is a success. */
static int refresh(struct session *session, const char *path, struct holdfast_result *result)
{
    struct connect_retry retry = { 0 };
    cJSON *answer = NULL;
    uint64_t at_ms = 0;
    /* Scroll what is on the screen into the terminal's history, instead of erasing it. */
    struct winsize window = { 0 };
    ioctl(STDOUT_FILENO, TIOCGWINSZ, &window);
    for (unsigned i = 1; i < window.ws_row; i++)
        putchar('\n');
    fflush(stdout);
    for (; connect_should_retry(&retry, result);
         result = holdfast_document(session->db, path, &session->call)) {
        if (result->error == HOLDFAST_OK) {
            cJSON_Delete(answer);
            answer = cJSON_ParseWithLength(result->json.data, result->json.size);
            at_ms = clock_wall_ms();
        }
        show(answer, at_ms, result);
        holdfast_result_free(result);
        poll(NULL, 0, REFRESH_MS);
    }
    cJSON_Delete(answer);
    return client_fail(session, result);
}

int client_top(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    char start[80], path[PATH_TEXT_MAX];
    if (argc > 0 && !flags->slow)
        return usage_error("only --slow takes a client: holdfast top --slow %s",
                           SHELL_WORD(argv[0]));
    if (argc > 0 && argv[0][0] == '\0')
        return usage_error("the client's name is empty; for all clients, leave it out");
    /* The library gives one node half of the time, and that node must not wait longer for others.
     */
    uint64_t timeout_ms = flags->timeout_ms > 0 ? flags->timeout_ms : CLIENT_DEFAULT_TIMEOUT_MS;
    snprintf(start, sizeof start, "/cluster/stats/%s?timeout=%" PRIu64 "ms%s",
             flags->slow ? "slow" : "clients", timeout_ms / 2 + 1, argc > 0 ? "&client=" : "");
    client_path(path, start, argc > 0 ? argv[0] : "", "");
    struct holdfast_result *result = holdfast_document(session->db, path, &session->call);
    if (result->error != HOLDFAST_OK)
        return client_fail(session, result);
    if (!flags->slow && !flags->json && !session->in_shell && isatty(STDOUT_FILENO))
        return refresh(session, path, result);
    cJSON *answer = cJSON_ParseWithLength(result->json.data, result->json.size);
    if (flags->json)
        client_print_json(result);
    else if (flags->slow)
        print_slow(answer);
    else
        print_clients(stdout, answer);
    fflush(stdout);
    print_started(stderr, "holdfast: ", answer);
    int n_missing = print_missing(stderr, "holdfast: ", answer);
    cJSON_Delete(answer);
    holdfast_result_free(result);
    return n_missing > 0 ? COMMAND_NO_CLUSTER : COMMAND_OK;
}
