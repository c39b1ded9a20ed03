/* past_commands.c - the commands history and compact, and the command that undoes a delete. */
#include "session.h"

#include <holdfast/text.h>
#include <holdfast/when.h>

#include <ctype.h>
#include <inttypes.h>
#include <unistd.h>

/* The oldest readable revision that a result names, with its time. */
static void describe_oldest(const struct holdfast_result *result, char out[MOMENT_TEXT_MAX])
{
    if (result->oldest_time[0] == '\0')
        snprintf(out, MOMENT_TEXT_MAX, "%" PRIu64, result->oldest_revision);
    else
        snprintf(out, MOMENT_TEXT_MAX, "%" PRIu64 " (%.40s)", result->oldest_revision,
                 result->oldest_time);
}

/* ---- history */

static void print_changes(const struct client_flags *flags, const struct holdfast_result *page)
{
    for (const struct holdfast_past_change *change = page->changes;
         change < page->changes + page->count; change++) {
        printf("%" PRIu64 "\t%s\t%s\t", change->kv.revision,
               change->time[0] != '\0' ? change->time : "-", change->deleted ? "delete" : "put");
        client_print_bytes(change->kv.key, flags->percent);
        if (!change->deleted && !flags->keys_only) {
            putchar('\t');
            client_print_bytes(change->kv.value, false);
        }
        putchar('\n');
    }
}

static void print_history_end(const struct json_pages *pages, const struct holdfast_result *last)
{
    char oldest[MOMENT_TEXT_MAX];
    if (pages->begun) {
        json_pages_end(pages, last->more ? last->cursor : NULL);
        printf(",\"oldest_revision\":%" PRIu64, last->oldest_revision);
        if (last->oldest_time[0] != '\0')
            printf(",\"oldest_time\":\"%s\"", last->oldest_time);
        puts("}");
    } else if (!last->more && last->oldest_revision > 1 && isatty(STDOUT_FILENO)) {
        describe_oldest(last, oldest);
        fprintf(stderr, "what was replaced or deleted up to revision %s is compacted\n", oldest);
    }
}

int client_no_history(void)
{
    fflush(stdout);
    fputs("holdfast: the history has no such key; for a prefix, use --prefix\n", stderr);
    return COMMAND_NOT_FOUND;
}

int client_history(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    struct holdfast_history history = HOLDFAST_HISTORY_INIT;
    struct holdfast_result *page = NULL;
    struct json_pages pages = { .name = "changes" };
    uint64_t limit = flags->limit != 0 ? flags->limit : UINT64_MAX, printed = 0;
    int status = COMMAND_OK;
    if ((argc == 1) == (flags->prefix != NULL) || (argc == 1 && argv[0][0] == '\0'))
        return usage_error("history takes a key, or --prefix=PREFIX for all keys with that prefix");
    if (!client_key(argc == 1 ? argv[0] : flags->prefix, flags->percent,
                    argc == 1 ? &history.key : &history.prefix))
        return COMMAND_USAGE;
    history.keys_only = flags->keys_only;
    do {
        history.limit = limit - printed < PAGE_KEYS_MAX ? (uint32_t)(limit - printed) : 0;
        struct holdfast_result *next = holdfast_history(session->db, &history, &session->call);
        if (next->error != HOLDFAST_OK) {
            struct client_flags plain = *flags;
            plain.json = flags->json && !pages.begun; /* else the document is closed, with `more` */
            status = client_fail(session, &plain, next);
            break;
        }
        holdfast_result_free(page); /* its cursor was needed until now */
        page = next;
        client_note(session, page);
        if (flags->json)
            json_pages_add(&pages, page);
        else
            print_changes(flags, page);
        printed += page->count;
        history.cursor = page->cursor;
    } while (page->more && printed < limit && fflush(stdout) == 0);
    if (page != NULL)
        print_history_end(&pages, page);
    holdfast_result_free(page);
    return status != COMMAND_OK || printed > 0 || argc == 0 ? status : client_no_history();
}

/* ---- compact */

static void print_compacted(const struct client_flags *flags, const struct holdfast_result *result)
{
    char oldest[MOMENT_TEXT_MAX];
    (void)flags;
    describe_oldest(result, oldest);
    printf("%s; the oldest revision is %s\n",
           result->count > 0 ? "compacted" : "nothing to compact", oldest);
}

int client_compact(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    char oldest[MOMENT_TEXT_MAX], text[256], to[24];
    (void)argc, (void)argv;
    if (flags->to == NULL)
        return usage_error("compact needs --to=WHEN, such as --to=2h or --to=now");
    struct holdfast_result *preview =
        holdfast_compact(session->db, flags->to, true, &session->call);
    if (preview->error != HOLDFAST_OK || preview->count == 0)
        return client_show(session, flags, preview, print_compacted);
    describe_oldest(preview, oldest);
    snprintf(text, sizeof text, "%s %s before revision %s; this cannot be undone",
             client_is_confirmed(flags) ? "forgetting" : "would forget",
             COUNTED(preview->count, "revision"), oldest);
    snprintf(to, sizeof to, "%" PRIu64, preview->oldest_revision); /* an age would have moved on */
    int status = client_confirm(session, flags, preview, text);
    holdfast_result_free(preview);
    if (status != COMMAND_CONTINUE)
        return status;
    return client_show(session, flags, holdfast_compact(session->db, to, false, &session->call),
                       print_compacted);
}

/* ---- undoing a delete */

static bool is_printable(struct holdfast_bytes bytes)
{
    const unsigned char *p = bytes.data;
    for (size_t i = 0, n; i < bytes.size; i += n)
        if ((n = text_printable(p + i, bytes.size - i)) == 0)
            return false;
    return true;
}

/* Quotes a word for the user's shell or for `holdfast shell`. */
static void print_word(const char *before, struct holdfast_bytes bytes, bool percent)
{
    const unsigned char *p = bytes.data;
    bool quoted = false;
    for (size_t i = 0; i < bytes.size; i++)
        quoted |= !isalnum(p[i]) && (p[i] == '\0' || strchr("/._-:,@+", p[i]) == NULL);
    fprintf(stderr, " %s%s", before, quoted ? "'" : "");
    for (size_t i = 0; i < bytes.size; i++) {
        if (percent && (p[i] <= ' ' || p[i] > '~' || p[i] == '%'))
            fprintf(stderr, "%%%02X", p[i]);
        else if (p[i] == '\'')
            fputs("'\\''", stderr);
        else
            fputc(p[i], stderr);
    }
    fputs(quoted ? "'" : "", stderr);
}

/* Only settings given as flags; the pasted command finds the other settings itself. */
static void print_connection(const struct connect *connect)
{
    const char *const texts[][2] = {
        { "--endpoints=", connect->endpoints },
        { "--token-file=", connect->token_file },
        { "--cacert=", connect->cacert },
        { "--cert=", connect->cert },
        { "--key=", connect->key },
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (texts[i][1] != NULL)
            print_word(texts[i][0], holdfast_text(texts[i][1]), false);
    fputs(connect->insecure ? " --insecure" : "", stderr);
    fputs(connect->only_endpoints ? " --only-endpoints" : "", stderr);
}

void client_print_undo(const struct session *session, const struct client_flags *flags,
                       struct holdfast_bytes key_or_prefix, uint64_t revision)
{
    bool percent = flags->percent || !is_printable(key_or_prefix);
    bool looks_like_flag = key_or_prefix.size > 0 && *(const char *)key_or_prefix.data == '-';
    if (flags->json || !isatty(STDOUT_FILENO))
        return;
    fflush(stdout);
    fprintf(stderr, "to undo: %srevert", session->in_shell ? "" : "holdfast ");
    if (!session->in_shell)
        print_connection(&flags->connect);
    fprintf(stderr, " --to=%" PRIu64 "%s", revision - 1, percent ? " --percent" : "");
    print_word(flags->prefix != NULL ? "--prefix="
               : looks_like_flag     ? "-- "
                                     : "",
               key_or_prefix, percent);
    fputc('\n', stderr);
}
