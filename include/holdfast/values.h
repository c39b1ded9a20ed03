/* values.h - parses and validates the values of flags and configuration files.
 *
 * Each function returns false with a message in `why` (WHY_MAX bytes) that says what would be
 * right; what it accepts is within bounds, and callers need not check again. */
#ifndef HOLDFAST_VALUES_H
#define HOLDFAST_VALUES_H

#include <holdfast/limits.h>

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { WHY_MAX = 768 };

/* Writes the message to `why` and returns false. */
bool reject(char *why, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* See text_read_duration. */
bool value_duration(const char *text, uint64_t min_ms, uint64_t max_ms, uint64_t *ms, char *why);

/* "150-300ms", "150ms-300ms", "1s-1500ms"; the first not above the second. */
bool value_duration_range(const char *text, uint64_t min_ms, uint64_t max_ms, uint64_t *low_ms,
                          uint64_t *high_ms, char *why);

bool value_count(const char *text, uint64_t min, uint64_t max, uint64_t *count, char *why);

/* "4096", "64KiB", "512MiB", "1.5GiB" (rounded down to bytes); M, Mi and MB mean MiB. */
bool value_size(const char *text, uint64_t min, uint64_t max, uint64_t *bytes, char *why);

/* "true", "false", "yes", "no", "on", "off", "1", "0". */
bool value_flag(const char *text, bool *flag, char *why);

/* The index of `text` in `words`, which ends with NULL. */
bool value_choice(const char *text, const char *const *words, size_t *index, char *why);

/* A node's name: 1 to NODE_NAME_MAX of A-Z a-z 0-9 . _ - and not "." or "..". */
bool value_name(const char *text, char out[NODE_NAME_MAX + 1], char *why);

/* host:port; converted to lower case, so that two spellings of a name are one address. */
bool value_address(const char *text, char out[ADDRESS_MAX + 1], char *why);

struct address_list {
    uint32_t n;
    char at[MEMBERS_MAX][ADDRESS_MAX + 1];
};

/* Comma-separated addresses without duplicates; "" is the empty list. */
bool value_addresses(const char *text, struct address_list *out, char *why);

/* Where the other nodes are to be found: "dns:NAME:PORT" (A or AAAA records), "dns-srv:NAME". */
enum discover_kind { DISCOVER_NONE, DISCOVER_DNS, DISCOVER_SRV };

struct discover_source {
    enum discover_kind kind;
    uint16_t port; /* of dns: */
    char name[256];
};

bool value_discover(const char *text, struct discover_source *out, char *why);

/* The word that was probably meant, or NULL if none is near. */
const char *nearest_word(const char *word, const char *const *words, size_t n);

#endif
