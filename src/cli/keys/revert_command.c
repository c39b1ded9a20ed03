/* revert_command.c - holdfast revert: restores keys to an earlier revision or time.
 *
 * The command sends the revert as a dry run, shows the preview, and asks for confirmation.  It then
 * sends the real revert, on the condition that the keys have not changed since the preview. */
#include <base/config/command_line.h>
#include <base/encoding/text.h>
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
        client_print_bytes(reverted->keys[i].key, flags->percent);
        putchar('\n');
        shown++;
    }
    if (counts[action] > shown)
        printf("%s\t... and %" PRIu64 " more\n", names[action], counts[action] - shown);
}

static void describe_preview(const struct client_flags *flags,
                             const struct holdfast_reverted *reverted, char *out, size_t size)
{
    char time[64] = "", skipped[64] = "";
    if (reverted->time[0] != '\0')
        snprintf(time, sizeof time, " (%.40s)", reverted->time);
    if (reverted->skipped > 0)
        snprintf(skipped, sizeof skipped, ", skip %s", COUNTED(reverted->skipped, "leased key"));
    snprintf(out, size, "%s to revision %" PRIu64 "%s: put %" PRIu64 ", delete %" PRIu64 "%s",
             client_is_confirmed(flags) ? "reverting" : "would revert", reverted->to, time,
             reverted->put, reverted->deleted, skipped);
}

static void print_reverted(const struct client_flags *flags, const struct holdfast_result *result)
{
    const struct holdfast_reverted *reverted = result->reverted;
    (void)flags;
    if (reverted->put + reverted->deleted == 0)
        printf("nothing to revert");
    else
        printf("put %" PRIu64 ", deleted %" PRIu64, reverted->put, reverted->deleted);
    if (reverted->skipped > 0)
        printf(", skipped %s", COUNTED(reverted->skipped, "leased key"));
    printf(", revision %" PRIu64 "\n", result->revision);
    if (reverted->skipped == 0)
        return;
    fflush(stdout);
    fprintf(stderr,
            "holdfast: keys with a lease or a time to live are not reverted; to see what "
            "one held: holdfast get KEY --at=%" PRIu64 "\n",
            reverted->to);
}

/* Ends a revert whose preview found nothing to change, frees `preview`, and returns the exit
 * status.
 *
 * `key` is empty if the user gave a prefix, and having nothing to change then counts as success.
 * If the user named one key, the command fails in two cases:
 *   - The revert skipped the key, because keys with a lease or a time to live are not reverted.
 *   - The key has no history.  It was probably mistyped, or was meant as a prefix. */
static int finish_unchanged(struct session *session, struct holdfast_bytes key,
                            struct holdfast_result *preview)
{
    bool skipped = preview->reverted->skipped > 0;
    int status = client_show(session, preview, print_reverted);
    if (key.size == 0)
        return status;
    if (skipped)
        return COMMAND_FAILED;
    struct holdfast_history history = HOLDFAST_HISTORY_INIT;
    history.key = key;
    history.keys_only = true;
    history.limit = 1;
    struct holdfast_result *page = holdfast_history(session->db, &history, &session->call);
    if (page->error == HOLDFAST_OK && page->count == 0 && !page->more)
        status = client_no_history();
    holdfast_result_free(page);
    return status;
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
    bool changed = result->error == HOLDFAST_OK && result->reverted->put + result->deleted > 0;
    uint64_t revision = result->revision;
    int status = client_show(session, result, print_reverted);
    if (changed)
        client_print_undo(session, revert->key.size > 0 ? revert->key : revert->prefix, revision);
    return status;
}

int client_revert(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_revert revert = HOLDFAST_REVERT_INIT;
    char text[256], to[24];
    struct holdfast_bytes keys;
    if (!client_select_keys(flags, "revert", argc, argv, &keys))
        return COMMAND_USAGE;
    if (flags->to == NULL)
        return usage_error("revert needs --to=WHEN, such as --to=15m; holdfast history shows the "
                           "revisions");
    if (argc == 1)
        revert.key = keys;
    else if (flags->prefix != NULL)
        revert.prefix = keys;
    revert.all = flags->all;
    revert.to = flags->to;
    revert.dry_run = true;
    struct holdfast_result *preview = holdfast_revert(session->db, &revert, &session->call);
    if (preview->error != HOLDFAST_OK)
        return client_fail(session, preview);
    for (int action = HOLDFAST_REVERT_PUT; !flags->json && action <= HOLDFAST_REVERT_SKIP; action++)
        print_action(flags, preview->reverted, (enum holdfast_revert_action)action);
    if (preview->reverted->put + preview->deleted == 0)
        return finish_unchanged(session, revert.key, preview);
    describe_preview(flags, preview->reverted, text, sizeof text);
    /* Use the target revision that the preview reported, instead of resolving --to again.  An age
     * such as 15m would name a later revision by the time the user has confirmed. */
    snprintf(to, sizeof to, "%" PRIu64, preview->reverted->to);
    revert.to = to;
    revert.dry_run = false;
    revert.if_unchanged_since = flags->force ? 0 : preview->revision;
    fflush(stdout);
    int status = client_confirm(session, preview, text);
    holdfast_result_free(preview);
    return status == COMMAND_CONTINUE ? apply(session, &revert) : status;
}
