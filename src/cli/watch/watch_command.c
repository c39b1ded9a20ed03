/* watch_command.c - holdfast watch: prints changes as they happen, or runs a command after them.
 * By default, the output has columns on a terminal, and lines of JSON otherwise. */
#include <base/config/command_line.h>
#include <base/os/secret_file.h>
#include <cli/commands.h>
#include <cli/keys/kv_commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/closed_pipe.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <cli/watch/lasting_watch.h>
#include <cli/watch/watch_runs.h>
#include <holdfast/client.h>
#include <tools/connect.h>

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

struct printing {
    const struct client_flags *flags;
    bool json;
};

static void print_event(const struct printing *printing, const struct holdfast_event *event)
{
    printf("%-8" PRIu64 " %-6s ", event->kv.revision, event->deleted ? "delete" : "put");
    client_print_key(event->kv.key, printing->flags->percent);
    if (event->expired)
        fputs("  (expired)", stdout);
    if (!event->deleted) {
        fputs("  ", stdout);
        client_print_value(event->kv.value);
    }
    if (printing->flags->previous && event->has_previous) {
        fputs("  was ", stdout);
        client_print_value(event->previous);
    }
    putchar('\n');
}

static bool on_change(void *arg, const struct holdfast_change *change)
{
    const struct printing *printing = arg;
    if (change->n_events == 0 && !change->synced)
        return true;
    if (printing->json)
        printf("%.*s\n", (int)change->json.size, (const char *)change->json.data);
    for (size_t i = 0; i < change->n_events && !printing->json; i++)
        print_event(printing, &change->events[i]);
    /* End the watch if the output fails, for example because the pipe was closed. */
    return fflush(stdout) == 0;
}

static int print_changes(struct session *session, struct holdfast_watch *watch)
{
    const struct client_flags *flags = &session->flags;
    bool json = flags->output_given ? flags->json : !isatty(STDOUT_FILENO);
    struct printing printing = { .flags = flags, .json = json };
    if (flags->initial && flags->from_revision > 0)
        return usage_error("--initial starts from the current keys and --from-revision from a "
                           "past revision: use only one");
    if (flags->quiet.given)
        return usage_error("--quiet needs a command, as in: holdfast watch app/ -- ./reload");
    watch->initial = flags->initial;
    watch->previous = flags->previous;
    watch->from_revision = flags->from_revision;
    watch->changed = on_change;
    watch->arg = &printing;
    secret_output(stdout);
    struct closed_pipe_monitor monitor;
    closed_pipe_monitor_begin(&monitor);
    struct holdfast_result *result =
        lasting_watch(session, watch, UNTIL_LASTING_ERROR, &(struct connect_retry){ 0 });
    closed_pipe_monitor_end(&monitor);
    if (result->error == HOLDFAST_COMPACTED && !watch->initial)
        return client_fail_with(session, result,
                                "start from the current keys with --initial, or from a retained "
                                "revision with --from-revision");
    if (result->error != HOLDFAST_OK)
        return client_fail(session, result);
    holdfast_result_free(result);
    return COMMAND_OK;
}

static bool follows_dashes(const struct client_flags *flags, char *argument)
{
    return words_find(flags->words, argument).form == WORD_AFTER_DASHES;
}

int client_watch(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    /* A single word after "--" is a prefix that begins with a dash, unless there is a prefix. */
    bool has_prefix =
        argc > 0 && (!follows_dashes(flags, argv[0]) || (argc == 1 && flags->prefix == NULL));
    char **command = argv + has_prefix;
    bool has_command = argc > has_prefix;
    bool names_keys = has_prefix ? argv[0][0] != '\0' : flags->prefix != NULL;
    if (has_command ? !(names_keys && follows_dashes(flags, command[0]))
                    : has_prefix && words_end_with_dashes(flags->words))
        return usage_error("watch takes one prefix, then --, then a command, as in: "
                           "holdfast watch app/ -- ./reload");
    if (flags->exact && !has_prefix)
        return usage_error("--exact needs a key, as in: holdfast watch --exact KEY");
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    if (!client_range(flags, has_prefix, argv, &range))
        return COMMAND_USAGE;
    struct holdfast_watch watch = HOLDFAST_WATCH_INIT;
    if (flags->exact)
        watch.key = range.prefix;
    else
        watch.prefix = range.prefix;
    watch.match = range.match;
    if (!has_command)
        return print_changes(session, &watch);
    if (session->in_shell)
        return usage_error("in the shell, watch cannot run a command");
    if (flags->initial || flags->previous || flags->from_revision > 0)
        return usage_error("with a command, watch prints no changes, so it takes none of "
                           "--initial, --previous and --from-revision");
    watch_runs(session, &watch, command);
}
