/* revert_command.c - holdfast revert: restores keys to an earlier revision or time, or undoes one
 * revision.
 *
 * The command sends the revert as a dry run, shows the preview, and asks for confirmation.  It then
 * sends the real revert, on the condition that the keys have not changed since the preview.  An
 * undo needs no such condition, because it skips the keys that have changed. */
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/keys/kv_commands.h>
#include <cli/keys/past_commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/confirm.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    /* The preview lists at most this many keys that the revert would put, and at most this many
     * that it would delete. */
    CHANGED_SHOWN_MAX = 10,
    /* The default timeout for applying the revert, as opposed to previewing it.  --timeout
     * overrides it.  It is long because a revert may write gigabytes. */
    APPLY_TIMEOUT_MS = 60 * 1000,
};

static void print_action(const struct client_flags *flags, const struct holdfast_reverted *reverted,
                         enum holdfast_revert_action action)
{
    static const char *const names[] = { "put", "delete", "skip" };
    const uint64_t counts[] = { reverted->put, reverted->deleted, reverted->skipped };
    bool skips = action == HOLDFAST_REVERT_SKIP;
    uint64_t shown = 0;
    for (size_t i = 0; i < reverted->n_keys && (skips || shown < CHANGED_SHOWN_MAX); i++) {
        if (reverted->keys[i].action != action)
            continue;
        printf("%s\t", names[action]);
        client_print_key(reverted->keys[i].key, flags->percent);
        putchar('\n');
        shown++;
    }
    if (counts[action] > shown)
        printf("%s\t... and %" PRIu64 " more\n", names[action], counts[action] - shown);
}

static const char *skipped_noun(const struct client_flags *flags)
{
    return flags->undo != 0 ? "changed or leased key" : "leased key";
}

static void describe_preview(const struct client_flags *flags,
                             const struct holdfast_reverted *reverted, char *out, size_t size)
{
    char what[128], time[64] = "", skipped[96] = "";
    bool is_confirmed = client_is_confirmed(flags);
    if (reverted->time[0] != '\0')
        snprintf(time, sizeof time, " (%.40s)", reverted->time);
    if (reverted->skipped > 0)
        snprintf(skipped, sizeof skipped, ", skip %s",
                 COUNTED(reverted->skipped, skipped_noun(flags)));
    if (flags->undo != 0)
        snprintf(what, sizeof what, "%s revision %" PRIu64, is_confirmed ? "undoing" : "would undo",
                 flags->undo);
    else
        snprintf(what, sizeof what, "%s to revision %" PRIu64 "%s",
                 is_confirmed ? "reverting" : "would revert", reverted->to, time);
    snprintf(out, size, "%s: put %" PRIu64 ", delete %" PRIu64 "%s", what, reverted->put,
             reverted->deleted, skipped);
}

static void print_reverted(const struct client_flags *flags, const struct holdfast_result *result)
{
    const struct holdfast_reverted *reverted = result->reverted;
    if (reverted->put + reverted->deleted == 0)
        printf("nothing to revert");
    else
        printf("put %" PRIu64 ", deleted %" PRIu64, reverted->put, reverted->deleted);
    if (reverted->skipped > 0)
        printf(", skipped %s", COUNTED(reverted->skipped, skipped_noun(flags)));
    printf(", revision %" PRIu64 "\n", result->revision);
}

/* These keys may differ from those of the preview. */
static void report_skipped(const struct client_flags *flags,
                           const struct holdfast_reverted *reverted)
{
    uint64_t named = 0;
    fflush(stdout);
    fprintf(stderr, "holdfast: keys with a lease or a time to live%s are not reverted:",
            flags->undo != 0 ? ", and keys that have changed since," : "");
    for (size_t i = 0; i < reverted->n_keys; i++) {
        if (reverted->keys[i].action != HOLDFAST_REVERT_SKIP)
            continue;
        struct holdfast_bytes key = reverted->keys[i].key;
        fputs(named++ > 0 ? ", " : " ", stderr);
        text_quote(stderr, slice_of(key.data, key.size), key.size);
    }
    if (reverted->skipped > named)
        fprintf(stderr, "%s %" PRIu64 " more", named > 0 ? " and" : "", reverted->skipped - named);
    fputs("; to see what one held: holdfast history KEY\n", stderr);
}

/* Prints the result of a revert that has succeeded, and returns the exit status. */
static int show_reverted(struct session *session, const struct holdfast_result *result)
{
    client_update_prompt(session, result);
    if (session->flags.json)
        client_print_json(result);
    else
        print_reverted(&session->flags, result);
    if (result->reverted->skipped == 0)
        return COMMAND_OK;
    report_skipped(&session->flags, result->reverted);
    return COMMAND_FAILED;
}

/* Finds out whether the history has any key that `revert` selects.  Returns the exit status, and
 * prints the error of a request. */
static int look_for_keys(struct session *session, const struct holdfast_revert *revert,
                         bool *is_found)
{
    struct holdfast_history history = HOLDFAST_HISTORY_INIT;
    history.key = revert->key;
    history.prefix = revert->prefix;
    history.keys_only = true;
    history.limit = 1;
    struct pager pager = { .history = &history };
    /* The history of a prefix searches the changes of all keys, so a list comes first. */
    if (revert->key.size == 0) {
        struct holdfast_result *first = client_first_key(session, revert->prefix);
        if (first->error != HOLDFAST_OK)
            return client_fail(session, first);
        pager.count = first->count;
        holdfast_result_free(first);
    }
    while (pager.count == 0 && pager_next(session, &pager))
        continue;
    *is_found = pager.count > 0;
    return pager_finish(session, &pager);
}

/* Ends a revert whose preview found nothing to change, and returns the exit status.  The keys may
 * have their earlier values already.  But a key or a prefix without a history was probably
 * mistyped.  The node itself refuses an undo of the wrong keys. */
static int finish_unchanged(struct session *session, const struct holdfast_revert *revert,
                            const struct holdfast_result *preview)
{
    bool is_found = true;
    int status = COMMAND_OK;
    if (revert->undo == 0 && !revert->all && preview->reverted->skipped == 0)
        status = look_for_keys(session, revert, &is_found);
    if (status != COMMAND_OK)
        return status;
    status = show_reverted(session, preview);
    if (is_found)
        return status;
    if (revert->key.size > 0)
        return client_no_history(revert->key);
    fflush(stdout);
    print_failure("the history has no key with this prefix; holdfast list --delimiter=/ shows the "
                  "prefixes");
    client_explain_quoted(revert->prefix);
    return COMMAND_FAILED;
}

static int apply(struct session *session, const struct holdfast_revert *revert)
{
    if (session->call.timeout_ms == 0)
        session->call.timeout_ms = APPLY_TIMEOUT_MS;
    struct holdfast_result *result = holdfast_revert(session->db, revert, &session->call);
    if (result->error == HOLDFAST_CONDITION_FAILED)
        return client_fail_with(session, result,
                                "nothing was reverted: run it again for a new preview, or add "
                                "--force to revert such changes too");
    if (result->outcome == HOLDFAST_UNKNOWN)
        return client_fail_with(session, result,
                                "it may still be applied, as a whole: --dry-run shows whether "
                                "the keys still differ");
    if (result->error != HOLDFAST_OK)
        return client_fail(session, result);
    int status = show_reverted(session, result);
    if (result->reverted->put + result->reverted->deleted > 0)
        client_print_undo(session, revert->key.size > 0 ? revert->key : revert->prefix,
                          result->revision);
    holdfast_result_free(result);
    return status;
}

/* Reports a preview that has failed, and frees it.  An undo in cluster version 2 gets the plain
 * revert that comes closest. */
static int fail_preview(struct session *session, struct holdfast_bytes keys,
                        struct holdfast_result *preview)
{
    if (session->flags.undo == 0 || strcmp(preview->code, "not_finalized") != 0)
        return client_fail(session, preview);
    int status = client_fail_with(session, preview, "this cluster cannot undo one revision yet");
    fputs("to revert it together with all later changes of these keys: ", stderr);
    client_print_revert(stderr, session, "--to", session->flags.undo - 1, keys);
    fputc('\n', stderr);
    return status;
}

int client_revert(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_revert revert = HOLDFAST_REVERT_INIT;
    char text[320], to[24];
    struct holdfast_bytes keys = holdfast_text("");
    bool is_whole_revision = flags->undo != 0 && argc == 0 && flags->prefix == NULL;
    if (!is_whole_revision && !client_select_keys(flags, "revert", argc, argv, &keys))
        return COMMAND_USAGE;
    if (flags->to == NULL && flags->undo == 0)
        return usage_error("revert needs --to=WHEN, such as --to=15m, or --undo=REVISION; holdfast "
                           "history --prefix=PREFIX shows the revisions");
    if (flags->undo != 0 && (flags->to != NULL || flags->force))
        return usage_error("--undo cannot be combined with --to or --force");
    if (argc == 1)
        revert.key = keys;
    else if (flags->prefix != NULL)
        revert.prefix = keys;
    revert.all = flags->all || is_whole_revision;
    revert.to = flags->to;
    revert.undo = flags->undo;
    revert.dry_run = true;
    struct holdfast_result *preview = holdfast_revert(session->db, &revert, &session->call);
    if (preview->error == HOLDFAST_FORBIDDEN && is_whole_revision)
        return client_fail_with(session, preview,
                                "to undo the revision for your own keys, add the key or "
                                "--prefix=PREFIX; holdfast whoami shows your permissions");
    if (preview->error != HOLDFAST_OK)
        return fail_preview(session, keys, preview);
    for (int action = HOLDFAST_REVERT_PUT; !flags->json && action <= HOLDFAST_REVERT_SKIP; action++)
        print_action(flags, preview->reverted, (enum holdfast_revert_action)action);
    if (preview->reverted->put + preview->reverted->deleted == 0) {
        int status = finish_unchanged(session, &revert, preview);
        holdfast_result_free(preview);
        return status;
    }
    describe_preview(flags, preview->reverted, text, sizeof text);
    /* Use the target revision that the preview reported, instead of resolving --to again.  An age
     * such as 15m would name a later revision by the time the user has confirmed. */
    snprintf(to, sizeof to, "%" PRIu64, preview->reverted->to);
    if (flags->undo == 0) {
        revert.to = to;
        revert.if_unchanged_since = flags->force ? 0 : preview->revision;
    }
    revert.dry_run = false;
    fflush(stdout);
    int status = client_confirm(session, preview, text);
    /* A dry run ends with the status that the revert would have. */
    if (status == COMMAND_OK && preview->reverted->skipped > 0) {
        report_skipped(flags, preview->reverted);
        status = COMMAND_FAILED;
    }
    holdfast_result_free(preview);
    return status == COMMAND_CONTINUE ? apply(session, &revert) : status;
}
