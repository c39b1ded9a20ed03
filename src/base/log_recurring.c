/* log_recurring.c - logs that a recurring problem has ended.
 *
 * Some problems show only as repeated events, such as a refused peer or a client that hits a limit.
 * Nothing signals the end of such a problem: the events just stop.
 *
 * While the problem lasts, its warning is repeated about once a minute.  When the warning has not
 * appeared for two minutes, this file logs that the problem has ended. */
#include <base/log.h>
#include <base/os/clock.h>

#include <inttypes.h>
#include <stdatomic.h>
#include <string.h>

/* The number of distinct messages that can be tracked.  It must exceed the number of places that
 * call log_recurring. */
enum { SENTENCES_MAX = 64 };

/* One slot for each distinct message (`sentence`) that log_recurring has logged.  Slots are never
 * freed.  A signal handler may log, and could deadlock on a mutex, so the slots use atomics
 * instead. */
static struct {
    const char *_Atomic sentence;
    /* The time at which the sentence was last logged.  log_ended_recurrences resets it to 0 after
     * reporting that the problem is over. */
    _Atomic uint64_t logged_ms;
} slots[SENTENCES_MAX];

void log_note_recurrence(const char *sentence)
{
    for (size_t i = 0; i < SENTENCES_MAX; i++) {
        const char *known = NULL;
        if (atomic_compare_exchange_strong(&slots[i].sentence, &known, sentence) ||
            strcmp(known, sentence) == 0) {
            slots[i].logged_ms = clock_monotonic_ms();
            return;
        }
    }
}

void log_ended_recurrences(uint64_t now_ms)
{
    for (size_t i = 0; i < SENTENCES_MAX && slots[i].sentence != NULL; i++) {
        uint64_t logged_ms = slots[i].logged_ms;
        if (logged_ms != 0 && now_ms >= logged_ms + LOG_RECURRENCE_QUIET_MS &&
            atomic_compare_exchange_strong(&slots[i].logged_ms, &logged_ms, 0))
            log_info("a trouble has not recurred", "trouble=\"%s\" for_ms=%" PRIu64,
                     slots[i].sentence, now_ms - logged_ms);
    }
}
