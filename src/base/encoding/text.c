/* text.c - formats bytes, times, sizes and durations for people, and measures the edit distance for
 * "did you mean" suggestions. */
#include <holdfast/hex.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <time.h>
#include <unistr.h>

size_t text_printable(const unsigned char *p, size_t left)
{
    ucs4_t c;
    int size = u8_mbtoucr(&c, p, left);
    return size <= 0 || c < ' ' || (c >= 0x7f && c < 0xa0) ? 0 : (size_t)size;
}

void text_quote(FILE *out, struct slice bytes, size_t max)
{
    const unsigned char *p = bytes.data;
    fputc('"', out);
    for (size_t i = 0; i < bytes.size && i < max;) {
        size_t n = text_printable(p + i, bytes.size - i);
        if (n > 0 && p[i] != '"' && p[i] != '\\')
            fwrite(p + i, 1, n, out);
        else if (p[i] == '"' || p[i] == '\\')
            fprintf(out, "\\%c", p[i]);
        else if (p[i] == '\n' || p[i] == '\t')
            fputs(p[i] == '\n' ? "\\n" : "\\t", out);
        else
            fprintf(out, "\\x%02x", p[i]);
        i += n > 0 ? n : 1;
    }
    fputs(bytes.size > max ? "\"..." : "\"", out);
}

void text_time(uint64_t ms, char out[TEXT_TIME_MAX])
{
    struct tm parts;
    char text[TEXT_TIME_MAX / 2 + 4];
    time_t seconds = (time_t)(ms / 1000);
    if (ms / 1000 > 253402300799 || gmtime_r(&seconds, &parts) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts) == 0)
        snprintf(out, TEXT_TIME_MAX, "%" PRIu64 "ms", ms); /* after the year 9999 */
    else
        snprintf(out, TEXT_TIME_MAX, "%s.%03uZ", text, (unsigned)(ms % 1000));
}

void text_size(uint64_t bytes, char out[TEXT_SIZE_MAX])
{
    static const char *const units[] = { "B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB" };
    double size = (double)bytes;
    size_t unit = 0;
    while (size >= 1024 && unit + 1 < sizeof units / sizeof units[0]) {
        size /= 1024;
        unit++;
    }
    snprintf(out, TEXT_SIZE_MAX, unit == 0 ? "%.0f %s" : "%.1f %s", size, units[unit]);
}

void text_duration(uint64_t us, char out[TEXT_DURATION_MAX])
{
    static const char *const units[] = { "µs", "ms", "s" };
    double span = (double)us;
    size_t unit = 0;
    while (span >= 999.5 && unit + 1 < sizeof units / sizeof units[0]) {
        span /= 1000;
        unit++;
    }
    if (span >= 999.5)
        snprintf(out, TEXT_DURATION_MAX, "%.0f%s", span, units[unit]);
    else
        snprintf(out, TEXT_DURATION_MAX, "%.3g%s", span, units[unit]);
}

bool text_read_number(struct slice text, uint64_t *out)
{
    bool leading_zero = text.size > 1 && *(const char *)text.data == '0';
    return !leading_zero && slice_number(text, out);
}

bool text_read_id(struct slice text, uint64_t *out)
{
    unsigned char bytes[8];
    if (!hex_decode(text, bytes, sizeof bytes))
        return false;
    *out = big_endian_get(bytes, sizeof bytes);
    return true;
}

size_t text_distance(struct slice a, struct slice b)
{
    enum { WORD_MAX = 40 };
    const char *from = a.data, *to = b.data;
    size_t rows[3][WORD_MAX + 1];
    if (a.size > WORD_MAX || b.size > WORD_MAX)
        return SIZE_MAX;
    for (size_t j = 0; j <= b.size; j++)
        rows[0][j] = j;
    for (size_t i = 1; i <= a.size; i++) {
        size_t *now = rows[i % 3], *before = rows[(i - 1) % 3], *older = rows[(i + 1) % 3];
        now[0] = i;
        for (size_t j = 1; j <= b.size; j++) {
            size_t best = before[j - 1] + (from[i - 1] != to[j - 1]);
            if (before[j] + 1 < best)
                best = before[j] + 1;
            if (now[j - 1] + 1 < best)
                best = now[j - 1] + 1;
            if (i > 1 && j > 1 && from[i - 1] == to[j - 2] && from[i - 2] == to[j - 1] &&
                older[j - 2] + 1 < best)
                best = older[j - 2] + 1;
            now[j] = best;
        }
    }
    return rows[a.size % 3][b.size];
}

int text_compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

void text_append(char *list, size_t size, const char *separator, const char *text)
{
    size_t used = strlen(list);
    snprintf(list + used, size - used, "%s%s", used > 0 ? separator : "", text);
}
