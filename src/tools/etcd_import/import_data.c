/* import_data.c - etcd's keys and leases in memory, and whether they fit our limits. */
#include "import.h"

#include <holdfast/clock.h>
#include <holdfast/limits.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <stdlib.h>

enum { PROGRESS_MS = 2000, KEY_SHOWN_MAX = 100 };

static int by_id(const void *one, const void *other)
{
    const struct import_lease *a = one, *b = other;
    return (a->id > b->id) - (a->id < b->id);
}

void import_sort_leases(struct import_data *data)
{
    qsort(data->leases, data->n_leases, sizeof *data->leases, by_id);
}

struct import_lease *import_lease_of(const struct import_data *data, const struct import_key *key)
{
    const struct import_lease wanted = { .id = key->lease };
    return bsearch(&wanted, data->leases, data->n_leases, sizeof wanted, by_id);
}

bool import_is_expired(const struct import_data *data, const struct import_key *key)
{
    const struct import_lease *lease = import_lease_of(data, key);
    return key->lease != 0 && (lease == NULL || lease->state == LEASE_IS_EXPIRED);
}

void import_free(struct import_data *data)
{
    for (size_t i = 0; i < data->n_keys; i++) {
        blob_unref(data->keys[i].key);
        blob_unref(data->keys[i].value);
    }
    free(data->keys);
    free(data->leases);
}

void import_progress(const char *what, size_t done, size_t total)
{
    static uint64_t next_ms;
    if (clock_monotonic_ms() < next_ms)
        return;
    if (next_ms != 0)
        fprintf(stderr, "%s: %zu of %zu\n", what, done, total);
    next_ms = clock_monotonic_ms() + PROGRESS_MS;
}

/* ---- limits */

static bool is_within(const char *kind, struct slice name, uint64_t n, const char *unit,
                      uint64_t max)
{
    if (n <= max)
        return true;
    fputs(kind, stderr);
    if (name.size > 0)
        text_quote(stderr, name, KEY_SHOWN_MAX);
    fprintf(stderr, " has %" PRIu64 " %s; the limit is %" PRIu64 "\n", n, unit, max);
    return false;
}

bool import_fits(struct import_data *data)
{
    bool fits = is_within("etcd", slice_text(""), data->n_leases, "leases", LEASES_MAX);
    for (size_t i = 0; i < data->n_keys; i++) {
        const struct import_key *key = &data->keys[i];
        fits &= is_within("the key ", blob_slice(key->key), key->key->size, "bytes", KEY_SIZE_MAX);
        fits &= is_within("the value of ", blob_slice(key->key), key->value->size, "bytes",
                          VALUE_SIZE_MAX);
    }
    for (size_t i = 0; i < data->n_leases; i++) {
        const struct import_lease *lease = &data->leases[i];
        char id[17];
        snprintf(id, sizeof id, "%016" PRIx64, (uint64_t)lease->id);
        fits &= is_within("the lease ", slice_text(id), (uint64_t)lease->ttl_s, "seconds to live",
                          LEASE_TTL_MAX_MS / 1000);
    }
    return fits;
}
