/* exec_command.c - holdfast exec PREFIX -- COMMAND: runs a command with keys as its environment.
 *
 * The command takes the place of this process.  With --restart it is a subprocess instead, and is
 * stopped only once its new variables have been read and found fit. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/os/thread.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/interrupt.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <cli/subprocess/subprocess.h>
#include <cli/watch/environment.h>
#include <cli/watch/lasting_watch.h>
#include <cli/watch/trigger.h>
#include <holdfast/client.h>

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    CHECK_MS = 1000,
    KILL_GRACE_MS = 30 * 1000, /* The time between SIGTERM and SIGKILL, as in Kubernetes. */
};

/* One read of the keys. */
struct reading {
    struct session *session;
    struct holdfast_bytes prefix;
    struct environment environment;
    struct holdfast_result *failure;
    struct error_text why;
    bool ok;
    atomic_bool done;
};

static int read_or_fail(struct reading *reading)
{
    if (environment_read(reading->session, reading->prefix, &reading->environment,
                         &reading->failure, &reading->why))
        return COMMAND_OK;
    return reading->failure != NULL ? client_fail(reading->session, reading->failure)
                                    : command_fail(COMMAND_FAILED, "%s", reading->why.text);
}

/* ---- --restart */

static void pass_signals(struct subprocess *command, uint64_t timeout_ms)
{
    if (subprocess_wait(command, timeout_ms))
        subprocess_continue(command);
}

static bool is_wanted(const struct subprocess *command)
{
    return !command->ended && !command->is_asked_to_exit;
}

[[noreturn]] static void exit_with(struct subprocess *command)
{
    while (!command->ended)
        pass_signals(command, CHECK_MS);
    if (command->interrupted)
        subprocess_stop(command, clock_boot_ms() + KILL_GRACE_MS);
    subprocess_fini(command);
    if (command->died_of_sigint)
        interrupt_exit(SIGINT);
    trigger_exit(command->status);
}

static void *read_keys(void *arg)
{
    struct reading *reading = arg;
    reading->ok = environment_read(reading->session, reading->prefix, &reading->environment,
                                   &reading->failure, &reading->why);
    reading->done = true;
    kill(getpid(), SIGCHLD);
    return NULL;
}

/* A read may take its whole timeout, and the command's signals must not wait for that. */
static void read_beside(struct subprocess *command, struct reading *reading)
{
    pthread_t thread;
    reading->done = false;
    if (!thread_start(&thread, "read", read_keys, reading)) {
        read_keys(reading);
        return;
    }
    while (!reading->done && is_wanted(command))
        pass_signals(command, CHECK_MS);
    if (!is_wanted(command))
        exit_with(command);
    pthread_join(thread, NULL);
}

/* Returns true if `reading` now has other variables than `current`. */
static bool reread(struct subprocess *command, struct trigger *trigger, struct reading *reading,
                   const struct environment *current)
{
    read_beside(command, reading);
    if (reading->failure != NULL) {
        print_failure("%s; reading the keys again in %s", reading->failure->message,
                      DURATION_TEXT(trigger_failed(trigger) * 1000));
        holdfast_result_free(reading->failure);
        return false;
    }
    trigger_succeeded(trigger);
    if (!reading->ok)
        return print_failure("the command keeps running with its old variables: %s",
                             reading->why.text);
    bool differs = !environment_equals(&reading->environment, current);
    if (!differs)
        environment_fini(&reading->environment);
    return differs;
}

/* Runs the command until its variables change.  Exits if it ends for any other reason. */
static void run_until_change(struct trigger *trigger, struct reading *reading, char **argv)
{
    struct environment current = reading->environment;
    struct subprocess command;
    if (!subprocess_start(&command, argv, current.variables, UINT64_MAX))
        trigger_exit(SUBPROCESS_CANNOT_RUN);
    bool has_changed = false;
    while (!has_changed && !trigger_is_broken(trigger)) {
        pass_signals(&command, trigger_sleep_ms(trigger));
        if (!is_wanted(&command))
            exit_with(&command);
        has_changed = trigger_take(trigger) && reread(&command, trigger, reading, &current);
    }
    if (has_changed)
        print_failure("the keys have changed; restarting %s", SHELL_WORD(argv[0]));
    bool had_terminal = subprocess_has_terminal();
    subprocess_stop(&command, clock_boot_ms() + KILL_GRACE_MS);
    pass_signals(&command, 0); /* A request to exit may have come just before the end. */
    /* The next command would never learn of the hang-up. */
    bool has_hung_up = had_terminal && !subprocess_has_terminal() && interrupt_is_heeded(SIGHUP);
    if (command.is_asked_to_exit || has_hung_up)
        exit_with(&command);
    subprocess_fini(&command);
    environment_fini(&current);
    if (!has_changed)
        trigger_exit_broken(trigger);
}

[[noreturn]] static void run_with_restarts(struct reading *reading, char **argv)
{
    struct trigger trigger;
    struct holdfast_watch watch = HOLDFAST_WATCH_INIT;
    watch.prefix = reading->prefix;
    trigger_start(&trigger, reading->session, &watch, UNTIL_CREDENTIALS_REFUSED);
    trigger_await(&trigger);
    int status = read_or_fail(reading);
    if (status != COMMAND_OK)
        trigger_exit(status);
    for (;;)
        run_until_change(&trigger, reading, argv);
}

/* ---- the arguments */

/* The session has copied them. */
static void drop_credentials(void)
{
    unsetenv("HOLDFAST_TOKEN");
    unsetenv("HOLDFAST_TOKEN_FILE");
    unsetenv("HOLDFAST_CERT");
    unsetenv("HOLDFAST_KEY");
}

int client_exec(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_bytes prefix;
    if (session->in_shell)
        return usage_error("exec is not available in the shell");
    if (argc < 2 || words_find(flags->words, argv[0]).form != WORD_BARE ||
        words_find(flags->words, argv[1]).form != WORD_AFTER_DASHES || argv[0][0] == '\0')
        return usage_error("exec takes a prefix, then --, then a command, as in: "
                           "holdfast exec app/env/ -- ./server");
    if (flags->quiet.given && !flags->restart)
        return usage_error("--quiet needs --restart");
    if (!client_key(flags, argv[0], &prefix))
        return COMMAND_USAGE;
    /* "app" means "app/", and not "apple/" too. */
    char *folder = memory_new(prefix.size + sizeof "/");
    memcpy(folder, prefix.data, prefix.size);
    folder[prefix.size] = '/';
    bool lacks_separator = strspn(&folder[prefix.size - 1], "/:._-") == 0;
    struct reading reading = { .session = session,
                               .prefix = holdfast_bytes(folder, prefix.size + lacks_separator) };
    drop_credentials();
    if (flags->restart)
        run_with_restarts(&reading, argv + 1);
    int status = read_or_fail(&reading);
    free(folder);
    if (status != COMMAND_OK)
        return status;
    holdfast_close(session->db);
    subprocess_become(argv + 1, reading.environment.variables);
}
