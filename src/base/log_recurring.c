/* log_recurring.c - logs the end of a trouble that shows only as a series of events.
 *
 * A refused peer or a client that hits a limit leaves no state whose change could be logged.  Such
 * a warning is repeated, at most once a minute, while its events continue.  So after two minutes
 * without the warning, a whole minute has passed without an event. */
#include <holdfast/clock.h>
#include <holdfast/log.h>

#include <inttypes.h>
#include <stdatomic.h>
#include <string.h>

enum { SENTENCES_MAX = 64 }; /* more than the program has calls of log_recurring */

/* A slot keeps its sentence for good.  There is no lock, because a signal handler may log. */
static struct {
    const char *_Atomic sentence;
    _Atomic uint64_t logged_ms; /* 0: its end has been logged */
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
