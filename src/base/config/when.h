/* when.h - parses a point in the store's history, as users write it: a revision ("4711"), a time
 * ("2026-12-25T09:30:00Z"), an age ("15m") or "now".  statemachine_resolve later turns the result
 * into a revision. */
#ifndef BASE_CONFIG_WHEN_H
#define BASE_CONFIG_WHEN_H

#include <base/error_text.h>
#include <base/slice.h>

struct when { /* A zeroed struct means "now". */
    enum when_kind { WHEN_NOW, WHEN_REVISION, WHEN_TIME, WHEN_AGE } kind;
    /* For WHEN_REVISION, the value is a revision above 0.  For WHEN_TIME, it is milliseconds since
     * 1970.  For WHEN_AGE, it is milliseconds before now. */
    uint64_t value;
};

/* Parses `text` into *out.  A time must be in the format of RFC 3339, including the time zone, but
 * may omit the seconds.  If the text is invalid, returns false and writes a message to `why`.  The
 * message begins with the quoted text. */
bool when_parse(struct slice text, struct when *out, struct error_text *why);

/* A revision, and the wall-clock time at which it was written.  Revision 1 is the empty store,
 * which no write has made, so its time is 0. */
struct moment {
    uint64_t revision, time_ms;
};

/* moment_text writes a revision and its time, as in "4711 (2026-12-25T09:30:00.123Z)".  If the time
 * is 0, only the revision is written. */
enum { MOMENT_TEXT_MAX = 72 };
const char *moment_text(struct moment moment, char out[MOMENT_TEXT_MAX]);
/* Calls moment_text with a buffer that is valid until the end of the enclosing block. */
#define MOMENT_TEXT(moment) moment_text(moment, (char[MOMENT_TEXT_MAX]){ 0 })

/* An age is not meant to the second.  Returns true if two readings of it are close enough. */
bool when_times_agree(uint64_t a_ms, uint64_t b_ms);

/* Says why a time names no single revision after a step of the cluster's clock. */
enum { WHEN_CHOICES_MAX = 4, WHEN_CHOICES_TEXT_MAX = 192 };
struct when_choices {
    enum { TIME_UNIQUE, TIME_REPEATED, TIME_SKIPPED, TIME_UNKNOWN, AGE_UNCERTAIN } kind;
    uint32_t n;
    uint64_t revisions[WHEN_CHOICES_MAX]; /* Revisions that may be meant. */
};
const char *when_choices_text(const struct when_choices *choices, char out[WHEN_CHOICES_TEXT_MAX]);

#endif
