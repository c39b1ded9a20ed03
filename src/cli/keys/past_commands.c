/* past_commands.c - `holdfast history`, which lists old versions of keys, and `holdfast compact`,
 * which discards them.  This file also prints the "to undo: ..." line that follows a delete or a
 * revert. */
#include <cli/keys/past_commands.h>

#include <base/config/command_line.h>
#include <base/config/when.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/confirm.h>
#include <cli/session/output.h>
#include <cli/session/split_words.h>

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

/* Formats the result's `oldest_revision` as "57 (2026-12-25T09:30:00Z)", or without the time if
 * that is not known. */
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
        client_print_key(change->kv.key, flags->percent);
        if (change->expired && !flags->keys_only)
            fputs("\t(expired)", stdout);
        if (!change->deleted && !flags->keys_only) {
            putchar('\t');
            client_print_value(change->kv.value);
        }
        const char *by = page->by[change - page->changes];
        if (by[0] != '\0') {
            fputs("\tby ", stdout);
            client_print_value(holdfast_text(by));
        }
        putchar('\n');
    }
}

static void print_history_end(const struct pager *pager)
{
    const struct holdfast_result *last = pager->page;
    char oldest[MOMENT_TEXT_MAX];
    if (pager->json_started) {
        pager_print_end(pager);
        printf(",\"oldest_revision\":%" PRIu64, last->oldest_revision);
        if (last->oldest_time[0] != '\0')
            printf(",\"oldest_time\":\"%s\"", last->oldest_time);
        puts("}");
    } else if (!last->more && last->oldest_revision > 1 && isatty(STDOUT_FILENO)) {
        describe_oldest(last, oldest);
        fprintf(stderr, "what was replaced or deleted up to revision %s is compacted\n", oldest);
    }
}

int client_no_history(struct holdfast_bytes key)
{
    fflush(stdout);
    print_failure("the history has no such key; for a prefix, use --prefix");
    client_explain_quoted(key);
    return COMMAND_FAILED;
}

int client_history(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_history history = HOLDFAST_HISTORY_INIT;
    struct pager pager = { .history = &history };
    bool has_key = argc == 1;
    bool has_prefix = flags->prefix != NULL;
    bool has_match = flags->match != NULL;
    if (has_key == (has_prefix || has_match) ||
        (has_key && words_find(flags->words, argv[0]).size == 0))
        return usage_error("history takes a key, or --prefix=PREFIX for all keys with that prefix, "
                           "or --match=PATTERN");
    if ((has_key && !client_key(flags, argv[0], &history.key)) ||
        (has_prefix && !client_key(flags, flags->prefix, &history.prefix)) ||
        (has_match && !client_key(flags, flags->match, &history.match)))
        return COMMAND_USAGE;
    history.keys_only = flags->keys_only;
    while (pager_show_next(session, &pager))
        if (!flags->json)
            print_changes(flags, pager.page);
    if (pager.page != NULL)
        print_history_end(&pager);
    int status = pager_finish(session, &pager);
    return status == COMMAND_OK && has_key && pager.count == 0 ? client_no_history(history.key)
                                                               : status;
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

int client_compact(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    char oldest[MOMENT_TEXT_MAX], text[256], to[24];
    (void)argc, (void)argv;
    if (flags->to == NULL)
        return usage_error("compact needs --to=WHEN, such as --to=2h or --to=now");
    struct holdfast_result *preview =
        holdfast_compact(session->db, flags->to, true, &session->call);
    if (preview->error != HOLDFAST_OK || preview->count == 0)
        return client_show(session, preview, print_compacted);
    describe_oldest(preview, oldest);
    snprintf(text, sizeof text, "%s %s before revision %s; this cannot be undone",
             client_is_confirmed(flags) ? "forgetting" : "would forget",
             COUNTED(preview->count, "revision"), oldest);
    /* Compact to the revision that the preview showed, instead of resolving --to a second time.  If
     * --to is an age such as 15m, it would name a later revision by the time the user has
     * confirmed. */
    snprintf(to, sizeof to, "%" PRIu64, preview->oldest_revision);
    int status = client_confirm(session, preview, text);
    holdfast_result_free(preview);
    if (status != COMMAND_CONTINUE)
        return status;
    return client_show(session, holdfast_compact(session->db, to, false, &session->call),
                       print_compacted);
}

/* ---- undoing a delete */

void client_print_connection(FILE *out, const struct connect *connect)
{
    const char *const texts[][2] = {
        { " --endpoints=", connect->endpoints },
        { " --token-file=", connect->token_file },
        { " --cacert=", connect->cacert },
        { " --cert=", connect->cert },
        { " --key=", connect->key },
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (texts[i][1] != NULL)
            text_shell_word(out, texts[i][0], slice_text(texts[i][1]), false);
    fputs(connect->insecure ? " --insecure" : "", out);
}

void client_print_revert(FILE *out, const struct session *session, const char *flag,
                         uint64_t revision, struct holdfast_bytes key_or_prefix)
{
    const struct client_flags *flags = &session->flags;
    struct slice word = slice_of(key_or_prefix.data, key_or_prefix.size);
    bool percent = flags->percent || !text_is_printable(word);
    fputs(session->in_shell ? "revert" : "holdfast revert", out);
    if (!session->in_shell)
        client_print_connection(out, &flags->connect);
    fprintf(out, " %s=%" PRIu64 "%s", flag, revision, percent ? " --percent" : "");
    if (key_or_prefix.size == 0) {
        fputs(" --all", out);
        return;
    }
    const char *before = " ";
    if (flags->prefix != NULL)
        before = " --prefix=";
    else if (*(const char *)key_or_prefix.data == '-')
        before = " -- ";
    text_shell_word(out, before, word, percent);
}

void client_print_undo(const struct session *session, struct holdfast_bytes key_or_prefix,
                       uint64_t revision)
{
    if (session->flags.json || !isatty(STDOUT_FILENO))
        return;
    fflush(stdout);
    fputs("to undo: ", stderr);
    client_print_revert(stderr, session, "--undo", revision, key_or_prefix);
    fputc('\n', stderr);
}
