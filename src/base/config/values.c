/* values.c - parses the durations, sizes, names and addresses in flags and configuration files.
 * All options use these parsers, so they share one syntax and one set of error messages. */
#include <base/config/values.h>

#include <base/encoding/text.h>
#include <base/os/address.h>

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum { MILLION = 1000 * 1000 };

/* The characters that are allowed in the name of a node, and in the name of an SRV record. */
#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

/* Returns the number of bytes in `unit`, or 0 if the unit is unknown. */
static uint64_t size_factor(const char *unit)
{
    static const char prefixes[] = "KMGT";
    const char *prefix = memchr(prefixes, toupper((unsigned char)*unit), strlen(prefixes));
    if (prefix != NULL)
        unit += toupper((unsigned char)unit[1]) == 'I' ? 2 : 1;
    if (*unit != '\0' && strcasecmp(unit, "B") != 0)
        return 0;
    if (prefix == NULL)
        return 1;
    unsigned power_of_1024 = (unsigned)(prefix - prefixes) + 1;
    return 1ULL << (10 * power_of_1024);
}

const char *value_comma_note(struct slice text)
{
    const char *c = text.data;
    size_t n = 0;
    while (n < text.size && isdigit((unsigned char)c[n]))
        n++;
    bool is_in_number =
        n > 0 && n + 1 < text.size && c[n] == ',' && isdigit((unsigned char)c[n + 1]);
    return is_in_number ? "; a comma in a number is ambiguous: write 1.5 or 1500" : "";
}
#define COMMA_NOTE(text) value_comma_note(slice_text(text))

static void print_duration(uint64_t ms, char out[32])
{
    if (ms >= 1000 && ms % 1000 == 0)
        snprintf(out, 32, "%llus", (unsigned long long)(ms / 1000));
    else
        snprintf(out, 32, "%llums", (unsigned long long)ms);
}

static bool duration_within(const char *text, uint64_t ms, uint64_t min_ms, uint64_t max_ms,
                            struct error_text *why)
{
    if (ms >= min_ms && ms <= max_ms)
        return true;
    char low[32], high[32];
    print_duration(min_ms, low);
    print_duration(max_ms, high);
    return reject(why, "\"%.100s\" is out of range: it must be from %s to %s", text, low, high);
}

bool value_duration(const char *text, uint64_t min_ms, uint64_t max_ms, uint64_t *ms,
                    struct error_text *why)
{
    if (!text_read_duration(slice_text(text), ms))
        return reject(why,
                      "\"%.100s\" is not a duration: write numbers with units, such as 150ms, "
                      "1.5s or 1m30s%s",
                      text, COMMA_NOTE(text));
    return duration_within(text, *ms, min_ms, max_ms, why);
}

bool value_duration_range(const char *text, uint64_t min_ms, uint64_t max_ms, uint64_t *low_ms,
                          uint64_t *high_ms, struct error_text *why)
{
    static const char number[] = "0123456789.";
    char low[128];
    size_t size = strcspn(text, "-");
    const char *high = text[size] == '-' ? text + size + 1 : text + size;
    high += strspn(high, " ");
    while (size > 0 && text[size - 1] == ' ')
        size--;
    const char *unit = high + strspn(high, number);
    if (strspn(text, number) < size || strpbrk(unit, number) != NULL)
        /* Normally the minimum borrows the maximum's unit, as in "150-300ms".  Borrow nothing if
         * the minimum has its own unit, or if the maximum has several units, as in "1m30s". */
        unit = "";
    if (snprintf(low, sizeof low, "%.*s%s", (int)size, text, unit) >= (int)sizeof low ||
        !text_read_duration(slice_text(low), low_ms) ||
        !text_read_duration(slice_text(high), high_ms)) {
        return reject(why,
                      "\"%.100s\" is not a range of durations: write minimum and maximum, "
                      "such as 150-300ms%s",
                      text, COMMA_NOTE(text));
    }
    if (*low_ms > *high_ms)
        return reject(why, "\"%.100s\" ends before it begins: write the smaller duration first",
                      text);
    return duration_within(text, *low_ms, min_ms, max_ms, why) &&
           duration_within(text, *high_ms, min_ms, max_ms, why);
}

bool value_count(const char *text, uint64_t min, uint64_t max, uint64_t *count,
                 struct error_text *why)
{
    if (!slice_number(slice_text(text), count))
        return reject(why, "\"%.100s\" is not a whole number: write one from %llu to %llu%s", text,
                      (unsigned long long)min, (unsigned long long)max, COMMA_NOTE(text));
    if (*count >= min && *count <= max)
        return true;
    return reject(why, "\"%.100s\" is out of range: it must be from %llu to %llu", text,
                  (unsigned long long)min, (unsigned long long)max);
}

/* If *text begins with a decimal fraction such as ".5", advances *text past it, and returns the
 * fraction in millionths.  Digits after the sixth are ignored.  Returns 0 if there is no
 * fraction. */
static uint64_t take_millionths(const char **text)
{
    uint64_t millionths = 0;
    if (**text != '.' || !isdigit((unsigned char)(*text)[1]))
        return 0;
    const char *digit = *text + 1;
    for (uint64_t weight = MILLION / 10; isdigit((unsigned char)*digit); weight /= 10) {
        millionths += weight * (uint64_t)(*digit - '0');
        digit++;
    }
    *text = digit;
    return millionths;
}

bool value_size(const char *text, uint64_t min, uint64_t max, uint64_t *bytes,
                struct error_text *why)
{
    struct slice digits = slice_of(text, strspn(text, "0123456789"));
    const char *at = text + digits.size;
    bool has_number = slice_number(digits, bytes);
    uint64_t millionths = take_millionths(&at);
    uint64_t unit = size_factor(at + strspn(at, " "));
    if (!has_number || unit == 0 || *bytes > UINT64_MAX / unit || (millionths > 0 && unit == 1))
        return reject(why,
                      "\"%.100s\" is not a size: write a whole number of bytes, or with a "
                      "unit such as 64MiB or 1.5GiB%s",
                      text, COMMA_NOTE(text));
    *bytes = *bytes * unit + millionths * unit / MILLION;
    if (*bytes >= min && *bytes <= max)
        return true;
    return reject(why, "\"%.100s\" is out of range: it must be from %s to %s", text,
                  EXACT_SIZE_TEXT(min), EXACT_SIZE_TEXT(max));
}

bool value_is(struct slice text, const char *word)
{
    return text.size == strlen(word) &&
           (text.size == 0 || strncasecmp(text.data, word, text.size) == 0);
}

bool value_is_flag(struct slice text, bool *flag)
{
    static const char *const words[] = { "false", "true", "no", "yes", "off", "on", "0", "1" };
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (value_is(text, words[i])) {
            *flag = i % 2 == 1;
            return true;
        }
    }
    return false;
}

bool value_flag(const char *text, bool *flag, struct error_text *why)
{
    return value_is_flag(slice_text(text), flag) ||
           reject(why, "\"%.100s\" is neither true nor false", text);
}

bool value_choice(const char *text, const char *const *words, size_t *index, struct error_text *why)
{
    struct error_text list = { "" };
    for (size_t i = 0; words[i] != NULL; i++) {
        if (value_is(slice_text(text), words[i])) {
            *index = i;
            return true;
        }
        text_append(list.text, sizeof list.text, ", ", words[i]);
    }
    return reject(why, "\"%.100s\" is not one of %s", text, list.text);
}

bool value_name(const char *text, char out[NODE_NAME_MAX + 1], struct error_text *why)
{
    size_t size = strlen(text);
    size_t ok = strspn(text, NAME_CHARACTERS);
    if (size == 0 || size > NODE_NAME_MAX || ok != size || strcmp(text, ".") == 0 ||
        strcmp(text, "..") == 0) {
        return reject(why,
                      "\"%.100s\" is not a valid node name: use 1 to %d letters, digits, dots, "
                      "dashes or underscores, such as node1",
                      text, NODE_NAME_MAX);
    }
    memcpy(out, text, size + 1);
    return true;
}

bool value_address(const char *text, char out[ADDRESS_MAX + 1], struct error_text *why)
{
    char host[256];
    uint16_t port;
    size_t size = strlen(text);
    if (size > ADDRESS_MAX)
        return reject(why,
                      "\"%.100s...\" is too long for an address: write host:port, such as "
                      "localhost:9001",
                      text);
    if (!address_parse(text, false, host, &port, why))
        return false;
    for (size_t i = 0; i <= size; i++)
        out[i] = (char)tolower((unsigned char)text[i]);
    return true;
}

bool value_next_entry(const char **list, struct slice *entry)
{
    if (*list == NULL)
        return false;
    const char *begin = *list + strspn(*list, " \t");
    const char *end = begin + strcspn(begin, ",");
    *list = *end == ',' ? end + 1 : NULL;
    while (end > begin && (end[-1] == ' ' || end[-1] == '\t'))
        end--;
    *entry = slice_of(begin, (size_t)(end - begin));
    return true;
}

bool value_addresses(const char *text, struct address_list *out, struct error_text *why)
{
    out->n = 0;
    struct slice entry;
    for (const char *rest = text; value_next_entry(&rest, &entry);) {
        char word[ADDRESS_MAX + 2];
        if (entry.size == 0 && rest == NULL)
            break;
        text_copy(word, sizeof word, entry);
        if (entry.size == 0)
            return reject(why,
                          "\"%.100s\" has an empty entry between commas: write addresses "
                          "such as localhost:9002,localhost:9003",
                          text);
        if (out->n == MEMBERS_MAX)
            return reject(why, "a cluster has at most %d voters and %d members", VOTERS_MAX,
                          MEMBERS_MAX);
        if (!value_address(word, out->at[out->n], why))
            return false;
        for (uint32_t i = 0; i < out->n; i++) {
            if (strcmp(out->at[i], out->at[out->n]) == 0)
                return reject(why, "%s is listed twice: list each member once", out->at[i]);
        }
        out->n++;
    }
    return true;
}

bool value_discover(const char *text, struct discover_source *out, struct error_text *why)
{
    char host[256];
    bool srv = strncasecmp(text, "dns-srv:", 8) == 0;
    memset(out, 0, sizeof *out);
    if (text[0] == '\0')
        return true;
    bool is_valid;
    if (srv) {
        const char *name = text + strlen("dns-srv:");
        size_t size = strlen(name);
        is_valid = size > 0 && size < sizeof host && strspn(name, NAME_CHARACTERS) == size;
        snprintf(host, sizeof host, "%s", name);
    } else {
        is_valid = strncasecmp(text, "dns:", 4) == 0;
    }
    if (!is_valid) {
        return reject(why,
                      "\"%.100s\" is not a discovery source: write dns:NAME:PORT, such as "
                      "dns:holdfast.default.svc:9001, or dns-srv:NAME, such as "
                      "dns-srv:_raft._tcp.holdfast.default.svc",
                      text);
    }
    if (!srv && !address_parse(text + 4, false, host, &out->port, why))
        return reject(why, "after dns: %.500s", why->text);
    out->kind = srv ? DISCOVER_SRV : DISCOVER_DNS;
    memcpy(out->name, host, sizeof out->name);
    return true;
}

const char *nearest_word(const char *word, const char *const *words, size_t n)
{
    const char *nearest = NULL;
    /* Allow about one edit for every four letters.  A larger difference is probably not a typo. */
    size_t best = (strlen(word) + 2) / 4;
    for (size_t i = 0; i < n; i++) {
        size_t distance = text_distance(slice_text(word), slice_text(words[i]));
        if (distance <= best && (nearest == NULL || distance < best)) {
            best = distance;
            nearest = words[i];
        }
    }
    return nearest;
}
