/* announce_command.c - holdfast announce KEY VALUE [-- CHECK ARG...]: keeps a key while a service
 * is healthy.  The main thread runs the checks, and waits for signals. */
#include <base/arithmetic.h>
#include <base/config/command_line.h>
#include <base/os/clock.h>
#include <cli/announce/health_check.h>
#include <cli/announce/registration.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/interrupt.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <cli/subprocess/subprocess.h>
#include <holdfast/client.h>

#include <signal.h>
#include <time.h>
#include <unistd.h>

enum { DEFAULT_FAILURES = 2 };

/* Returns the signal that has ended the sleep early, or 0.  Afterwards only `signals` are blocked,
 * whatever a check has blocked. */
static int sleep_until(uint64_t end_ms, const sigset_t *signals)
{
    pthread_sigmask(SIG_SETMASK, signals, NULL);
    int number;
    do {
        uint64_t ms = saturating_sub(end_ms, clock_boot_ms());
        struct timespec timeout = { (time_t)(ms / 1000), (long)(ms % 1000) * 1000000 };
        number = sigtimedwait(signals, NULL, &timeout);
    } while (number < 0 && clock_boot_ms() < end_ms);
    return number > 0 ? number : 0;
}

/* Later runs with these statuses merely fail: a deployment may be replacing the program. */
static void exit_if_not_runnable(const struct health_result *first)
{
    if (subprocess_could_not_start(first->status))
        _exit(command_fail(first->status, "the check cannot be run (status %d)%s%.*s",
                           first->status, first->line_size > 0 ? ": " : "", (int)first->line_size,
                           first->line));
}

/* Returns the signal that asks us to end.  `argv` is NULL if there is no check. */
static int follow_health(struct registration *registration, const struct announce_flags *flags,
                         char **argv, const sigset_t *signals)
{
    struct health_check check = { .argv = argv };
    uint64_t failures = 0, failures_max = flags->failures != 0 ? flags->failures : DEFAULT_FAILURES;
    int number = 0;
    for (bool is_first = true; number == 0; is_first = false) {
        uint64_t end_ms = clock_boot_ms() + flags->interval_ms;
        if (argv != NULL)
            health_check_run(&check, end_ms);
        if (check.command.interruption != 0)
            return check.command.interruption;
        if (is_first)
            exit_if_not_runnable(&check.result);
        failures = check.result.status == 0 ? 0 : failures + 1;
        if (failures == 0 || failures >= failures_max)
            registration_update(registration, &check.result);
        /* An overdue check is still a subprocess, whose signals must stay blocked. */
        if (check.result.status != HEALTH_OVERDUE)
            number = sleep_until(end_ms, signals);
    }
    return number;
}

/* A missing value or an empty check must not list a service that nothing checks. */
static bool has_right_form(const struct words *words, int argc, char **argv)
{
    struct word value = words_find(words, argv[1]);
    if (word_is_literal(value) || word_is_dash(value))
        return false;
    return argc > 2 ? word_is_literal(words_find(words, argv[2])) : !words_end_with_dashes(words);
}

/* A check would inherit SIG_IGN. */
static void ignore_signal(int)
{
}

int client_announce(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_bytes key;
    sigset_t signals;
    if (session->in_shell)
        return usage_error("announce is not available in the shell");
    if (!has_right_form(flags->words, argc, argv))
        return usage_error("announce takes a key and a value, and then -- before a check, as in: "
                           "holdfast announce web/1 10.0.0.1:80 -- ./check");
    if (argc == 2 && flags->announce.failures != 0)
        return usage_error("--failures needs a check, which follows --");
    if (!client_key(flags, argv[0], &key))
        return COMMAND_USAGE;
    signal(SIGUSR1, ignore_signal);
    signal(SIGUSR2, ignore_signal);
    sigemptyset(&signals);
    interrupt_add_signals(&signals);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    interrupt_catch(interrupt_cancel);
    struct registration *registration = registration_start(session, key, holdfast_text(argv[1]));
    if (registration == NULL)
        return command_fail(SUBPROCESS_CANNOT_RUN, "cannot start a thread");
    interrupt_cancel(
        follow_health(registration, &flags->announce, argc > 2 ? argv + 2 : NULL, &signals));
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL); /* A user who insists need not wait. */
    registration_exit(registration);
}
