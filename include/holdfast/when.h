/* when.h - a point in the history, as users write it: "4711", "2026-12-25T09:30:00Z", "15m", "now".
 * statemachine_resolve finds its revision. */
#ifndef HOLDFAST_WHEN_H
#define HOLDFAST_WHEN_H

#include <holdfast/blob.h>

struct when { /* zeros: now */
    enum when_kind { WHEN_NOW, WHEN_REVISION, WHEN_TIME, WHEN_AGE } kind;
    uint64_t value; /* a revision above 0; ms since 1970; ms */
};

/* A time is that of RFC 3339, with a zone.  False with a message in `why` (WHY_MAX bytes), which
 * begins with the quoted text. */
bool when_parse(struct slice text, struct when *out, char *why);

/* A revision, and when it was made.  Revision 1, the empty store, has the time 0. */
struct moment {
    uint64_t revision, time_ms;
};

/* "4711 (2026-12-25T09:30:00.123Z)"; without a time, only the revision. */
enum { MOMENT_TEXT_MAX = 72 };
const char *moment_text(struct moment moment, char out[MOMENT_TEXT_MAX]);
#define MOMENT_TEXT(moment) moment_text(moment, (char[MOMENT_TEXT_MAX]){ 0 }) /* as in text.h */

#endif
