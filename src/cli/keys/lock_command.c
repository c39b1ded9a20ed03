/* lock_command.c - holdfast lock NAME [-- COMMAND ARG...]: runs a command while this process
 * holds a lock.
 *
 * libholdfast renews the lock.  If renewals fail, the command gets SIGTERM when a quarter of the
 * lock's time to live is left, and SIGKILL before another client can acquire the lock.  These
 * signals must not be late.  So once the lock is lost, this process sends the signals before it
 * does anything that can block, such as printing a message or sending a request.  If this process
 * is killed or frozen, the command's keeper sends the SIGKILL (subprocess.h).
 *
 * Without a command, the process prints the fencing token and holds the lock until a signal
 * arrives.  `holdfast lock show NAME` prints who holds a lock, and who waits for it. */
#include <base/arithmetic.h>
#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/os/descriptors.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/keys/lock_once.h>
#include <cli/session/client_flags.h>
#include <cli/session/interrupt.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <cli/subprocess/subprocess.h>
#include <holdfast/client.h>
#include <tools/connect.h>

#include <cjson/cJSON.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum {
    /* The time between SIGTERM and SIGKILL for the user's command, if the lock is revoked.  If a
     * signal ends the command, its leftover processes get the same time, or less if the lock's
     * lease expires sooner. */
    KILL_GRACE_MS = 1000,
    /* The longest sleep between two checks of whether the lock is lost.  A sleep does not count the
     * time for which the machine is suspended, but the lock's lease does.  Short sleeps ensure a
     * check soon after the machine resumes. */
    CHECK_MS = 250,
    PRINT_TIMEOUT_US = 10 * 1000,
    REPORT_EVERY_MS = 60 * 1000,
    RELEASE_ROUND_MS = 1000,
    DEFAULT_TTL_MS = 15 * 1000,
};

struct lock {
    struct holdfast_lease *lease;
    char token[24];
    atomic_bool lost, revoked;
    bool command_died_of_sigint;
    /* False until the cluster has answered a wait without a limit.  A wrong address must fail. */
    bool outlasts_outages;
    uint64_t ttl_ms, next_report_ms;
    sigset_t signals;
};

/* ---- the lock */

/* Notifies the main thread that the lock is lost.  This callback runs on a thread of libholdfast,
 * so it only sets atomic flags and wakes the main thread. */
static void on_lock_lost(void *arg, bool revoked)
{
    struct lock *lock = arg;
    lock->revoked = revoked;
    lock->lost = true;
    kill(getpid(), SIGCHLD); /* Wake the main thread, which waits for SIGCHLD. */
}

static void on_waiting(void *arg)
{
    struct lock *lock = arg;
    if (!lock->outlasts_outages && isatty(STDERR_FILENO))
        fputs("holdfast: waiting for the lock; --wait sets a limit\n", stderr);
    lock->outlasts_outages = true;
}

static void on_retry(void *arg, const char *why)
{
    struct lock *lock = arg;
    if (!lock->outlasts_outages || clock_boot_ms() < lock->next_report_ms)
        return;
    lock->next_report_ms = clock_boot_ms() + REPORT_EVERY_MS;
    fprintf(stderr, "holdfast: %s; waiting for the cluster\n", why);
}

static int fail_held(struct session *session, struct holdfast_result *result)
{
    char holder[TABLE_CELL_MAX], hint[TABLE_CELL_MAX + 128];
    const char *advice = session->flags.once_ms != 0
                             ? "the job is skipped; see whether an earlier run hangs"
                             : "allow more time with --wait";
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    client_cell(tree_get(json, "error"), "holder", holder);
    cJSON_Delete(json);
    snprintf(hint, sizeof hint, "the holder is \"%s\"; %s", holder, advice);
    return client_fail_with(session, result, holder[0] != '\0' ? hint : advice);
}

/* Waits for the lock.  Returns COMMAND_OK, or prints an error and returns the exit status.  If a
 * signal interrupts the wait, the process exits.  On return, the signals in `lock->signals` are
 * blocked, so that the caller can wait for them.  If the marker of --once exists, the status is
 * COMMAND_OK too, but `lock->lease` stays NULL. */
static int acquire(struct lock *lock, struct session *session, const char *name)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
    bool is_once = flags->once_ms != 0;
    int status = COMMAND_OK;
    char host[100] = "", default_holder[128];
    gethostname(host, sizeof host - 1);
    snprintf(default_holder, sizeof default_holder, "%s:%ld", host, (long)getpid());
    options.ttl_ms = lock->ttl_ms;
    options.limit = flags->limit;
    options.wait_ms = flags->wait.given || is_once ? flags->wait.ms : HOLDFAST_WAIT_FOREVER;
    options.value = holdfast_text(flags->value != NULL ? flags->value : default_holder);
    options.lost = on_lock_lost;
    options.arg = lock;
    options.cancelled = interrupt_is_cancelled;
    options.retrying = on_retry;
    options.waiting = flags->wait.given ? NULL : on_waiting;
    lock->outlasts_outages = flags->wait.given && !is_once;
    interrupt_catch(interrupt_cancel);
    struct holdfast_result *result =
        is_once ? lock_once_acquire(session, name, &options, &lock->lease, &status)
                : holdfast_lock(session->db, holdfast_text(name), &options, &lock->lease);
    sigprocmask(SIG_BLOCK, &lock->signals, NULL);
    interrupt_restore();
    if (interrupt_cancelled_by() != 0) {
        holdfast_result_free(holdfast_lease_close(lock->lease));
        interrupt_exit(interrupt_cancelled_by());
    }
    if (result == NULL)
        return status;
    if (result->error == HOLDFAST_CONDITION_FAILED)
        return fail_held(session, result);
    if (result->error != HOLDFAST_OK) {
        status = client_fail(session, result);
        return status == COMMAND_UNKNOWN && !lock->outlasts_outages ? COMMAND_NO_CLUSTER : status;
    }
    snprintf(lock->token, sizeof lock->token, "%llu",
             (unsigned long long)holdfast_lease_token(lock->lease));
    holdfast_result_free(result);
    return COMMAND_OK;
}

static void *write_line(void *line)
{
    descriptors_write_all(STDOUT_FILENO, line, strlen(line));
    return NULL;
}

/* Prints the fencing token from a separate thread, because a write to standard output may block,
 * and the main thread must keep watching the lock.  The new thread bypasses stdio, or else exit()
 * could block while flushing stdout.  Returns false if the thread cannot start. */
static bool print_token(const struct lock *lock)
{
    static char line[sizeof lock->token + 1];
    pthread_t thread;
    snprintf(line, sizeof line, "%s\n", lock->token);
    int error = pthread_create(&thread, NULL, write_line, line);
    if (error == 0)
        pthread_detach(thread);
    else
        fprintf(stderr, "holdfast: cannot start a thread: %s\n", strerror(error));
    return error == 0;
}

/* ---- holding the lock */

static uint64_t expiry_ms(const struct lock *lock)
{
    /* Read the clock first, so that a pause between the two calls makes the result too early. */
    uint64_t now_ms = clock_boot_ms();
    return now_ms + holdfast_lease_left_ms(lock->lease);
}

static sigset_t signals_of_a_holder(void)
{
    static const int others[] = { SIGCHLD, SIGUSR1, SIGUSR2, SIGTSTP, SIGTTIN, SIGTTOU };
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        sigaddset(&set, others[i]);
    interrupt_add_signals(&set);
    return set;
}

/* Waits briefly, and returns true if a signal asks us to end.  Ctrl-Z is ignored, because we cannot
 * stop whatever relies on the lock. */
static bool await_signal(const struct lock *lock)
{
    const struct timespec timeout = { 0, CHECK_MS * 1000000L };
    int signal = sigtimedwait(&lock->signals, NULL, &timeout);
    return signal > 0 && signal != SIGCHLD && !interrupt_is_stop_signal(signal);
}

static bool is_lost_or_signalled(void *arg)
{
    const struct lock *lock = arg;
    return await_signal(lock) || lock->lost;
}

/* Holds the lock until it is lost or a signal arrives. */
static int hold_until_signal(struct lock *lock)
{
    if (!print_token(lock))
        return SUBPROCESS_CANNOT_RUN;
    while (!lock->lost && !await_signal(lock))
        ;
    return COMMAND_OK;
}

/* Returns once the command has exited or the lock is lost. */
static void await_command(struct lock *lock, struct subprocess *command)
{
    while (!lock->lost && !command->ended) {
        subprocess_extend(command, expiry_ms(lock));
        /* Wake up in time to tell the keeper of the next renewal. */
        uint64_t wait_ms = min_u64(CHECK_MS, holdfast_lease_left_ms(lock->lease) / 2 + 1);
        bool was_suspended = subprocess_wait(command, wait_ms);
        if (command->overdue || (was_suspended && holdfast_lease_left_ms(lock->lease) == 0))
            lock->lost = true;
        else if (was_suspended)
            subprocess_continue(command);
    }
}

static void on_alarm(int number)
{
    (void)number;
}

/* Reports that the lock is lost, and exits.
 *
 * Without a child command, this exit is the user's only sign that the lock is gone, so nothing may
 * delay it.  Printing could block on standard error, so a timer interrupts the write.  Revoking the
 * lease could block too, so the lease is left to expire. */
[[noreturn]] static void exit_lost(const struct lock *lock)
{
    const struct timeval tick = { .tv_usec = PRINT_TIMEOUT_US };
    sigaction(SIGALRM, &(struct sigaction){ .sa_handler = on_alarm }, NULL);
    sigset_t alarm;
    sigemptyset(&alarm);
    sigaddset(&alarm, SIGALRM);
    pthread_sigmask(SIG_UNBLOCK, &alarm, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){ tick, tick }, NULL);
    fprintf(stderr, "holdfast: the lock is lost: %s\n",
            lock->revoked ? "its lease has ended, or its key was deleted or replaced"
                          : "it could not be renewed in time");
    _exit(COMMAND_NO_CLUSTER);
}

/* Runs the command, and returns its exit status.  Exits instead if the lock is lost. */
static int run_command(struct lock *lock, char **argv)
{
    const struct subprocess_variable variables[] = {
        { "HOLDFAST_LOCK_TOKEN", lock->token },
        { "HOLDFAST_LOCK_KEY", holdfast_lease_key(lock->lease) },
        { NULL, NULL },
    };
    struct subprocess command;
    if (lock->lost)
        exit_lost(lock);
    if (!subprocess_start(&command, argv, variables, expiry_ms(lock)))
        return SUBPROCESS_CANNOT_RUN;
    await_command(lock, &command);
    bool lost = lock->lost;
    uint64_t grace_end_ms = clock_boot_ms() + KILL_GRACE_MS;
    if (lost)
        subprocess_stop(&command, lock->revoked ? grace_end_ms : expiry_ms(lock));
    else if (command.interrupted)
        subprocess_stop(&command, min_u64(grace_end_ms, expiry_ms(lock)));
    subprocess_fini(&command);
    if (lost)
        exit_lost(lock);
    lock->command_died_of_sigint = command.died_of_sigint;
    return command.status;
}

/* Nothing repeats the release once this process has exited.  So in an outage we stay for one time
 * to live, after which a cluster that only we cannot reach has ended the lease by itself.  Returns
 * false if the lock may still be held. */
static bool release(const struct lock *lock, struct session *session)
{
    char id[sizeof "0123456789abcdef"];
    snprintf(id, sizeof id, "%s", holdfast_lease_id(lock->lease));
    uint64_t end_ms = clock_boot_ms() + lock->ttl_ms;
    struct holdfast_result *result = holdfast_lease_close(lock->lease);
    int status = (int)client_status_of(result);
    bool is_released = result->error == HOLDFAST_OK || result->error == HOLDFAST_NOT_FOUND;
    bool is_outage =
        (status == COMMAND_NO_CLUSTER || status == COMMAND_UNKNOWN) && !connect_is_refusal(result);
    if (!is_released)
        command_fail(status, "cannot release the lock: %s%s", result->message,
                     is_outage ? "; trying again until its time to live is over" : "");
    holdfast_result_free(result);
    while (is_outage && !is_released && clock_boot_ms() < end_ms && !await_signal(lock))
        is_released = holdfast_clean_up(session->db, RELEASE_ROUND_MS);
    if (!is_released)
        command_fail(status,
                     "the lock stays held until it expires, or until you run: "
                     "holdfast lease revoke %s",
                     id);
    return is_released;
}

static int hold(struct session *session, int argc, char **argv)
{
    uint64_t ttl_ms = session->flags.lock_ttl_ms;
    struct lock lock = { .ttl_ms = ttl_ms != 0 ? ttl_ms : DEFAULT_TTL_MS };
    lock.signals = signals_of_a_holder();
    /* A machine that lacks the program must not create the marker, which stops the others. */
    int status = session->flags.once_ms != 0 ? subprocess_find(argv[1]) : COMMAND_OK;
    if (status == COMMAND_OK)
        status = acquire(&lock, session, argv[0]);
    if (lock.lease == NULL)
        return status;
    if (session->flags.once_ms == 0 ||
        lock_once_mark(session, argv[0], lock.lease, is_lost_or_signalled, &lock, &status))
        status = argc == 1 ? hold_until_signal(&lock) : run_command(&lock, argv + 1);
    if (argc == 1 && lock.lost)
        exit_lost(&lock);
    /* A command has done its work all the same, and another status could make a script repeat it.
     */
    if (!release(&lock, session) && argc == 1)
        status = COMMAND_NO_CLUSTER;
    /* After Ctrl-C, a shell stops its script only if the running program dies of SIGINT.  If this
     * process exited with status 130 instead, a loop around it would start the command again. */
    if (lock.command_died_of_sigint)
        interrupt_exit(SIGINT);
    return status;
}

/* ---- holdfast lock show */

/* The value comes last, and is no cell of a table, which would cut it short. */
static void print_row(const char *state, const char *token, const char *limit, const char *lease,
                      struct holdfast_bytes value)
{
    printf("%-5s  %-10s  %-5s  %-16s  ", state, token, limit, lease);
    client_print_value(value);
    putchar('\n');
}

static void print_entries(const char *state, const struct holdfast_lock_entry *entries, size_t n)
{
    for (const struct holdfast_lock_entry *entry = entries; entry < entries + n; entry++) {
        char token[24], limit[24] = "-";
        uint64_t id;
        snprintf(token, sizeof token, "%llu", (unsigned long long)entry->token);
        if (entry->limit != 0)
            snprintf(limit, sizeof limit, "%llu", (unsigned long long)entry->limit);
        bool has_lease = text_read_id(slice_text(entry->lease), &id);
        print_row(state, token, limit, has_lease ? entry->lease : "-", entry->value);
    }
}

static void print_state(const struct client_flags *flags, const struct holdfast_result *result)
{
    (void)flags;
    if (result->n_holders == 0) {
        puts("the lock is free");
        return;
    }
    print_row("STATE", "TOKEN", "LIMIT", "LEASE", holdfast_text("VALUE"));
    print_entries("holds", result->holders, result->n_holders);
    print_entries("waits", result->waiters, result->n_waiters);
}

/* ---- the arguments */

/* Returns true if the first argument reads like a subcommand, as in `lock list` or `lock release
 * NAME`.  A "--" before or right after the word makes it the name of a lock.  But `lock show --
 * WORD` must not run what was meant as a name. */
static bool begins_with_verb(const struct session *session, int argc, char **argv)
{
    static const char verbs[] = "acquire create del delete describe get grant help hold holder "
                                "holders info inspect keepalive list ls release remove renew "
                                "revoke rm run show state status take unlock wait waiters";
    const struct words *words = session->flags.words;
    bool has_command = argc > 2 || (argc == 2 && strcmp(argv[0], "show") != 0);
    bool is_name = words_find(words, argv[has_command ? 1 : 0]).form == WORD_AFTER_DASHES;
    return !is_name && flags_list_has(verbs, argv[0]);
}

static int refuse_verb(const char *verb)
{
    return usage_error("lock takes: NAME [-- COMMAND] | show NAME.  To release another client's "
                       "lock, revoke the lease that show prints.  To hold a lock named \"%s\", "
                       "run: holdfast lock -- %s",
                       verb, verb);
}

int client_lock(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    bool shows = begins_with_verb(session, argc, argv);
    if (shows && (strcmp(argv[0], "show") != 0 || argc != 2))
        return refuse_verb(argv[0]);
    const char *name = argv[shows ? 1 : 0];
    if (shows && name[0] != '-' && words_find(flags->words, argv[1]).form == WORD_AFTER_DASHES)
        return refuse_verb(argv[0]);
    if (name[0] == '\0' || strlen(name) > LOCK_NAME_MAX)
        return usage_error("a lock name must be 1 to %d bytes", LOCK_NAME_MAX);
    if (!shows && session->in_shell)
        return usage_error("lock is not available in the shell, except for: lock show NAME");
    if (!shows && words_end_with_dashes(flags->words))
        return usage_error("no command follows --; to hold the lock until a signal arrives, leave "
                           "out the --");
    if (flags->once_ms != 0 && (shows || argc == 1))
        return usage_error(
            "--once needs a command, as in: holdfast lock nightly --once=1m -- ./report");
    if (flags->once_ms != 0 && (flags->wait.ms != 0 || flags->limit > 1))
        return usage_error("--once runs the command on one machine, and only if the lock is free; "
                           "leave out --wait and --limit");
    if (!shows)
        return hold(session, argc, argv);
    if (flags->wait.given || flags->lock_ttl_ms != 0 || flags->value != NULL)
        return usage_error("lock show takes none of --ttl, --wait and --value");
    struct holdfast_result *result =
        holdfast_lock_state(session->db, holdfast_text(name), flags->limit, &session->call);
    return client_show(session, result, print_state);
}
