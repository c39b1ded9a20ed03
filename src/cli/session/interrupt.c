/* interrupt.c - installs and restores the handlers of SIGINT, SIGTERM, SIGHUP and SIGQUIT. */
#include <cli/session/interrupt.h>

#include <base/os/clock.h>

#include <stdatomic.h>
#include <stdint.h>
#include <unistd.h>

enum { SIGNALS = 4, SAME_REQUEST_MS = 1000 };

static const int numbers[SIGNALS] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT };
static struct sigaction before[SIGNALS];
static _Atomic uint64_t first_signal_ms;
static volatile sig_atomic_t cancelled_by;

static bool is_ignored(int number)
{
    struct sigaction now;
    return sigaction(number, NULL, &now) == 0 && now.sa_handler == SIG_IGN;
}

static bool interrupts(int number)
{
    return number != SIGHUP || !is_ignored(number);
}

bool interrupt_is_heeded(int number)
{
    for (int i = 0; i < SIGNALS; i++)
        if (numbers[i] == number)
            return !is_ignored(number);
    return false;
}

bool interrupt_is_stop_signal(int number)
{
    return number == SIGTSTP || number == SIGTTIN || number == SIGTTOU;
}

void interrupt_init(void)
{
    for (int i = 0; i < SIGNALS; i++)
        if (getpid() == 1 && !is_ignored(numbers[i]))
            signal(numbers[i], interrupt_exit);
}

void interrupt_add_signals(sigset_t *set)
{
    for (int i = 0; i < SIGNALS; i++)
        if (interrupts(numbers[i]))
            sigaddset(set, numbers[i]);
}

void interrupt_catch(void (*handler)(int number))
{
    const struct sigaction action = { .sa_handler = handler };
    first_signal_ms = 0;
    for (int i = 0; i < SIGNALS; i++)
        sigaction(numbers[i], interrupts(numbers[i]) ? &action : NULL, &before[i]);
}

void interrupt_restore(void)
{
    for (int i = 0; i < SIGNALS; i++)
        sigaction(numbers[i], &before[i], NULL);
}

bool interrupt_insists(int number)
{
    uint64_t now_ms = clock_boot_ms(), first_ms = 0;
    if (atomic_compare_exchange_strong(&first_signal_ms, &first_ms, now_ms))
        return false;
    return number != SIGHUP && now_ms >= first_ms + SAME_REQUEST_MS;
}

void interrupt_cancel(int number)
{
    if (interrupt_insists(number))
        interrupt_exit(number);
    cancelled_by = number;
}

int interrupt_cancelled_by(void)
{
    return cancelled_by;
}

bool interrupt_is_cancelled(void *unused)
{
    (void)unused;
    return cancelled_by != 0;
}

void interrupt_exit(int number)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    signal(number, SIG_DFL);
    sigprocmask(SIG_UNBLOCK, &set, NULL);
    raise(number);
    /* Process 1 of a container survives the raise, because the kernel does not apply default signal
     * actions to it.  Exit with the status that a shell shows for this signal. */
    _exit(128 + number);
}
