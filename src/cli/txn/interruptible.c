/* interruptible.c - postpones a signal until libholdfast has concluded the request. */
#include <cli/txn/interruptible.h>

#include <cli/session/interrupt.h>
#include <holdfast/client.h>

#include <signal.h>
#include <stdio.h>

void interruptible_begin(struct session *session)
{
    /* A script's background jobs ignore the keyboard's signals. */
    bool ignores_int = !interrupt_is_heeded(SIGINT), ignores_quit = !interrupt_is_heeded(SIGQUIT);
    const struct sigaction ignore = { .sa_handler = SIG_IGN };
    interrupt_catch(interrupt_cancel);
    if (ignores_int)
        sigaction(SIGINT, &ignore, NULL);
    if (ignores_quit)
        sigaction(SIGQUIT, &ignore, NULL);
    session->call.cancelled = interrupt_is_cancelled;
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
    if (interrupt_cancelled_by() == 0)
        return;
    (void)fflush(stdout);
    interrupt_exit(interrupt_cancelled_by());
}
