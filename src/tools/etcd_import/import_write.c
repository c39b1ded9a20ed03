/* import_write.c - writes etcd's keys in the order of their revisions.
 *
 * Locks, elections and queues depend on the order of both revisions of a key.  So a key that was
 * modified is put twice, and the puts of one revision form one transaction.  Every request can be
 * repeated safely. */
#include "import.h"

#include <holdfast/clock.h>
#include <holdfast/limits.h>

#include <stdlib.h>
#include <unistd.h>

enum { RETRY_FOR_MS = 60 * 1000, RETRY_PAUSE_US = 100 * 1000, PUTS_MAX = 1000 };
enum { GROUP_BYTES_MAX = 1024 * 1024 }; /* with its framing, fits every --max-request-size */

struct put {
    int64_t revision;
    const struct import_key *key;
};

/* ---- requests */

/* The library knows the members, and which of them may be sent the token. */
static bool find_node(struct import_target *target, bool *has_keys)
{
    const struct holdfast_range all = { .size = sizeof all, .count_only = true };
    struct holdfast_result *result = holdfast_list(target->db, &all, NULL);
    bool found = result->error == HOLDFAST_OK;
    if (found)
        snprintf(target->gateway.url, sizeof target->gateway.url, "%s", result->node);
    else
        reject(target->gateway.error, "%s", result->message);
    *has_keys = result->count > 0;
    holdfast_result_free(result);
    return found;
}

static bool failed_with(const struct import_target *target, const char *text)
{
    return strstr(target->gateway.error, text) != NULL;
}

static cJSON *post(struct import_target *target, const char *path, struct slice body)
{
    uint64_t deadline_ms = clock_monotonic_ms() + RETRY_FOR_MS;
    for (bool has_keys;; find_node(target, &has_keys)) {
        cJSON *response = gateway_post(&target->gateway, path, body);
        bool is_transient = target->gateway.status == 0 || target->gateway.status == 503 ||
                            failed_with(target, "too many requests");
        if (response != NULL || !is_transient || clock_monotonic_ms() > deadline_ms)
            return response;
        usleep(RETRY_PAUSE_US);
    }
}

/* Closes and frees the request. */
static bool submit(struct import_target *target, const char *path, struct json *request)
{
    json_close(request, '}');
    cJSON *response = post(target, path, json_slice(request));
    bool applied = response != NULL;
    cJSON_Delete(response);
    json_fini(request);
    return applied;
}

bool import_is_empty(struct import_target *target, bool *empty)
{
    bool has_keys;
    cJSON *response =
        find_node(target, &has_keys) ? post(target, "lease/leases", slice_text("{}")) : NULL;
    if (response == NULL)
        return false;
    *empty = !has_keys && !cJSON_HasObjectItem(response, "leases");
    cJSON_Delete(response);
    return true;
}

/* ---- leases are granted as late as possible, because their time runs from then on */

static bool grant(struct import_target *target, struct import_lease *lease)
{
    struct json request;
    if (lease == NULL || lease->state != LEASE_IS_READ)
        return true;
    lease->state = LEASE_IS_GRANTED;
    json_init_object(&request);
    gateway_write_number(&request, "ID", lease->id);
    gateway_write_number(&request, "TTL", lease->ttl_s);
    return submit(target, "lease/grant", &request) || failed_with(target, "lease already exists");
}

static bool note_expired(struct import_target *target, struct import_data *data)
{
    cJSON *response = post(target, "lease/leases", slice_text("{}"));
    const cJSON *item, *items = cJSON_GetObjectItem(response, "leases");
    if (response == NULL)
        return false;
    for (size_t i = 0; i < data->n_leases; i++)
        if (data->leases[i].state == LEASE_IS_GRANTED)
            data->leases[i].state = LEASE_IS_EXPIRED;
    cJSON_ArrayForEach(item, items) {
        struct import_lease *lease =
            import_lease_of(data, &(struct import_key){ .lease = gateway_number(item, "ID") });
        if (lease != NULL)
            lease->state = LEASE_IS_GRANTED;
    }
    cJSON_Delete(response);
    return true;
}

/* ---- keys */

/* Holds until this put has been applied. */
static void write_guard(struct json *out, const struct put *put)
{
    json_open(out, "compare", '[');
    json_open(out, NULL, '{');
    gateway_write_bytes(out, "key", blob_slice(put->key->key));
    json_text(out, "result", "LESS");
    gateway_write_number(out, "version", put->revision == put->key->created ? 1 : 2);
    json_close(out, '}');
    json_close(out, ']');
}

/* The puts go into `branch`. */
static bool transact(struct import_target *target, const char *branch, const struct put *puts,
                     size_t n)
{
    struct json request;
    json_init_object(&request);
    write_guard(&request, &puts[0]);
    json_open(&request, branch, '[');
    for (size_t i = 0; i < n; i++) {
        json_open(&request, NULL, '{');
        json_open(&request, "request_put", '{');
        gateway_write_bytes(&request, "key", blob_slice(puts[i].key->key));
        gateway_write_bytes(&request, "value", blob_slice(puts[i].key->value));
        gateway_write_number(&request, "lease", puts[i].key->lease);
        json_close(&request, '}');
        json_close(&request, '}');
    }
    json_close(&request, ']');
    return submit(target, "kv/txn", &request);
}

bool import_target_fits(struct import_target *target, const struct import_data *data)
{
    struct put largest = { 0 };
    size_t most = GROUP_BYTES_MAX;
    for (const struct import_key *key = data->keys; key < data->keys + data->n_keys; key++) {
        size_t size = 2 * key->key->size + key->value->size; /* the guard repeats the key */
        if (size > most) {
            most = size;
            largest = (struct put){ key->created, key };
        }
    }
    /* The guard holds in an empty cluster, so this branch is not applied. */
    return largest.key == NULL || transact(target, "failure", &largest, 1) ||
           !failed_with(target, "request is too large");
}

/* Returns how many are left. */
static size_t drop_expired(const struct import_data *data, struct put *puts, size_t n)
{
    size_t left = 0;
    for (size_t i = 0; i < n; i++)
        if (!import_is_expired(data, puts[i].key))
            puts[left++] = puts[i];
    return left;
}

static bool write_group(struct import_target *target, struct import_data *data, struct put *puts,
                        size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (!grant(target, import_lease_of(data, puts[i].key)))
            return false;
    for (size_t tried = n + 1; (n = drop_expired(data, puts, n)) < tried; tried = n) {
        if (n == 0 || transact(target, "success", puts, n))
            return true;
        if (!failed_with(target, "lease not found") || !note_expired(target, data))
            return false;
    }
    return false;
}

/* The puts of the first revision, as far as they fit into one request. */
static size_t group_size(const struct put *puts, size_t n)
{
    size_t size = 0, bytes = 0;
    for (; size < n && size < PUTS_MAX && puts[size].revision == puts[0].revision; size++) {
        bytes += puts[size].key->key->size + puts[size].key->value->size;
        if (size > 0 && bytes > GROUP_BYTES_MAX)
            break;
    }
    return size;
}

static int by_revision(const void *one, const void *other)
{
    const struct put *a = one, *b = other;
    return (a->revision > b->revision) - (a->revision < b->revision);
}

bool import_write(struct import_target *target, struct import_data *data)
{
    struct put *puts = memory_new_array(2 * data->n_keys + 1, sizeof *puts);
    size_t n = 0;
    bool good = true;
    for (const struct import_key *key = data->keys; key < data->keys + data->n_keys; key++) {
        puts[n++] = (struct put){ key->created, key };
        if (key->modified != key->created)
            puts[n++] = (struct put){ key->modified, key };
    }
    qsort(puts, n, sizeof *puts, by_revision);
    for (size_t done = 0, size; good && done < n; done += size) {
        import_progress("writes", done, n);
        size = group_size(puts + done, n - done);
        good = write_group(target, data, puts + done, size);
    }
    free(puts);
    for (size_t i = 0; good && i < data->n_leases; i++)
        good = grant(target, &data->leases[i]);
    return good && note_expired(target, data);
}
