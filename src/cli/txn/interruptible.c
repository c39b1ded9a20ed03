/* interruptible.c - postpones a signal until libholdfast has concluded the request. */
#include <cli/txn/interruptible.h>

#include <cli/session/interrupt.h>
#include <holdfast/client.h>

#include <signal.h>
#include <stdio.h>

static volatile sig_atomic_t signalled;

static void on_interrupt(int number)
{
    if (interrupt_insists(number))
        interrupt_exit(number);
    signalled = number;
}

static bool is_signalled(void *arg)
{
    (void)arg;
    return signalled != 0;
}

static bool is_ignored(int number)
{
    struct sigaction action;
    return sigaction(number, NULL, &action) == 0 && action.sa_handler == SIG_IGN;
}

void interruptible_begin(struct session *session)
{
    /* A script's background jobs ignore the keyboard's signals. */
    bool ignores_int = is_ignored(SIGINT), ignores_quit = is_ignored(SIGQUIT);
    const struct sigaction ignore = { .sa_handler = SIG_IGN };
    interrupt_catch(on_interrupt);
    if (ignores_int)
        sigaction(SIGINT, &ignore, NULL);
    if (ignores_quit)
        sigaction(SIGQUIT, &ignore, NULL);
    session->call.cancelled = is_signalled;
}

void interruptible_end(struct session *session)
{
    /* Clean up before printing, which can block for as long as the reader likes. */
    if (!holdfast_clean_up(session->db, session->call.timeout_ms))
        (void)fputs("holdfast: a job may stay claimed; to give it back, end the claim's lease, or "
                    "wait for its ttl\n",
                    stderr);
    session->call.cancelled = NULL;
    interrupt_restore();
}

void interruptible_exit_if_signalled(void)
{
    if (signalled == 0)
        return;
    (void)fflush(stdout);
    interrupt_exit(signalled);
}
