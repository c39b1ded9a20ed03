/* thread.c - starts named threads with signals blocked.  A new thread inherits its creator's mask,
 * so the mask is set around pthread_create. */
#include <base/os/thread.h>

#include <signal.h>

bool thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg), void *arg)
{
    sigset_t all, before;
    sigfillset(&all);
    /* Leave the signals for faults unblocked.  If a thread causes a fault whose signal is blocked,
     * the kernel kills the process without running the signal's handler. */
    sigdelset(&all, SIGBUS);
    sigdelset(&all, SIGSEGV);
    sigdelset(&all, SIGFPE);
    sigdelset(&all, SIGILL);
    sigdelset(&all, SIGTRAP);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int code = pthread_create(thread, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (code != 0)
        return false;
    pthread_setname_np(*thread, name);
    return true;
}
