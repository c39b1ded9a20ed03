/* when.c - reads revisions, times and ages. */
#include <holdfast/when.h>

#include <holdfast/text.h>
#include <holdfast/values.h>

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { WHEN_TEXT_MAX = 64 };

/* Takes exactly `digits` digits off the front of *at. */
static bool take_field(const char **at, int digits, int min, int max, int *out)
{
    for (*out = 0; digits > 0; digits--) {
        if (!isdigit((unsigned char)**at))
            return false;
        *out = *out * 10 + *(*at)++ - '0';
    }
    return *out >= min && *out <= max;
}

static bool take_one_of(const char **at, const char *characters)
{
    bool found = **at != '\0' && strchr(characters, **at) != NULL;
    *at += found;
    return found;
}

/* "2026-12-25", as days since 1970. */
static bool take_date(const char **at, int64_t *days)
{
    int year, month, day;
    if (!take_field(at, 4, 1970, 9999, &year) || !take_one_of(at, "-") ||
        !take_field(at, 2, 1, 12, &month) || !take_one_of(at, "-") ||
        !take_field(at, 2, 1, 31, &day))
        return false;
    struct tm date = { .tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day };
    *days = timegm(&date) / (24 * 3600);
    return date.tm_mday == day; /* timegm turns February 30 into a day of March */
}

/* "09:30", in minutes. */
static bool take_minutes(const char **at, int *minutes)
{
    int hours;
    if (!take_field(at, 2, 0, 23, &hours) || !take_one_of(at, ":") ||
        !take_field(at, 2, 0, 59, minutes))
        return false;
    *minutes += 60 * hours;
    return true;
}

/* "07" or "07.25", rounded down to milliseconds. */
static bool take_seconds(const char **at, int *ms)
{
    if (!take_field(at, 2, 0, 60, ms))
        return false;
    *ms *= 1000;
    if (!take_one_of(at, "."))
        return true;
    const char *first = *at;
    for (int weight = 100; isdigit((unsigned char)**at); weight /= 10)
        *ms += weight * (*(*at)++ - '0');
    return *at > first;
}

/* "05:30", "0530" as from date +%z, or "05" as from PostgreSQL, in minutes. */
static bool take_offset(const char **at, int *minutes)
{
    int hours;
    if (!take_field(at, 2, 0, 23, &hours))
        return false;
    if ((take_one_of(at, ":") || **at != '\0') && !take_field(at, 2, 0, 59, minutes))
        return false;
    *minutes += 60 * hours;
    return true;
}

/* In minutes ahead of UTC.  A space is a plus sign that was not escaped in a URL. */
static bool take_zone(const char **at, int *minutes)
{
    int sign = **at == '-' ? -1 : 1;
    *minutes = 0;
    bool ok = take_one_of(at, "Zz") || (take_one_of(at, "+- ") && take_offset(at, minutes));
    *minutes *= sign;
    return ok;
}

static bool read_time(const char *at, uint64_t *time_ms)
{
    int64_t days;
    int minutes, ms, zone;
    if (!take_date(&at, &days) || !take_one_of(&at, "Tt ") || !take_minutes(&at, &minutes) ||
        !take_one_of(&at, ":") || !take_seconds(&at, &ms) || !take_zone(&at, &zone) || *at != '\0')
        return false;
    int64_t total = (days * 24 * 60 + minutes - zone) * 60 * 1000 + ms;
    *time_ms = total > 0 ? (uint64_t)total : 0;
    return true;
}

bool when_parse(struct slice text, struct when *out, char *why)
{
    char word[WHEN_TEXT_MAX + 1];
    size_t size = text.size < WHEN_TEXT_MAX ? text.size : WHEN_TEXT_MAX;
    for (size_t i = 0; i < size; i++) { /* the message repeats it */
        char c = ((const char *)text.data)[i];
        word[i] = c >= ' ' && c <= '~' ? c : '?';
    }
    word[size] = '\0';

    *out = (struct when){ WHEN_NOW, 0 };
    bool ok = size == text.size;
    if (slice_number(text, &out->value)) {
        out->kind = WHEN_REVISION;
        ok = ok && out->value > 0 && out->value <= INT64_MAX;
    } else if (read_time(word, &out->value)) {
        out->kind = WHEN_TIME;
    } else if (strcmp(word, "now") != 0) {
        out->kind = WHEN_AGE;
        ok = ok && text_read_duration(text, &out->value);
    }
    return ok || reject(why,
                        "\"%s\" is not a point in the history: write a revision (4711), a time "
                        "with its zone (2026-12-25T09:30:00Z), an age (15m, 1h30m) or now",
                        word);
}

const char *moment_text(struct moment moment, char out[MOMENT_TEXT_MAX])
{
    if (moment.time_ms == 0)
        snprintf(out, MOMENT_TEXT_MAX, "%" PRIu64, moment.revision);
    else
        snprintf(out, MOMENT_TEXT_MAX, "%" PRIu64 " (%s)", moment.revision,
                 TIME_TEXT(moment.time_ms));
    return out;
}
