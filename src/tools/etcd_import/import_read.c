/* import_read.c - reads all keys of etcd at one revision, and then its leases. */
#include "import.h"

#include <stdlib.h>

enum { PAGE_KEYS = 500 }; /* this many of etcd's largest values fit in one message */

static cJSON *post(struct gateway *etcd, const char *path, struct json *request)
{
    json_close(request, '}');
    cJSON *response = gateway_post(etcd, path, json_slice(request));
    json_fini(request);
    return response;
}

bool import_log_in(struct gateway *etcd, const char *user, const char *password)
{
    struct json request;
    json_init_object(&request);
    json_text(&request, "name", user);
    json_text(&request, "password", password);
    cJSON *response = post(etcd, "auth/authenticate", &request);
    if (response == NULL)
        return false;
    const char *token = cJSON_GetStringValue(cJSON_GetObjectItem(response, "token"));
    gateway_authorize(etcd, "", token != NULL ? token : "");
    cJSON_Delete(response);
    return true;
}

/* ---- keys */

static struct slice last_key(const struct import_data *data)
{
    return data->n_keys > 0 ? blob_slice(data->keys[data->n_keys - 1].key) : slice_text("");
}

static cJSON *next_page(struct gateway *etcd, const struct import_data *data)
{
    struct slice last = last_key(data);
    void *next = memcpy(memory_new(last.size + 1), last.data, last.size);
    struct json request;
    json_init_object(&request);
    gateway_write_bytes(&request, "key", slice_of(next, last.size + 1));
    gateway_write_bytes(&request, "range_end", slice_of("", 1));
    gateway_write_number(&request, "limit", PAGE_KEYS);
    gateway_write_number(&request, "revision", data->revision);
    free(next);
    return post(etcd, "kv/range", &request);
}

static bool add_keys(struct import_data *data, const cJSON *items)
{
    const cJSON *item;
    data->keys = memory_grow(data->keys, data->n_keys + (size_t)cJSON_GetArraySize(items) + 1,
                             sizeof *data->keys);
    cJSON_ArrayForEach(item, items) {
        struct slice last = last_key(data);
        struct import_key *key = &data->keys[data->n_keys++];
        *key = (struct import_key){ .key = gateway_bytes(item, "key"),
                                    .value = gateway_bytes(item, "value"),
                                    .created = gateway_number(item, "create_revision"),
                                    .modified = gateway_number(item, "mod_revision"),
                                    .lease = gateway_number(item, "lease") };
        if (key->key == NULL || key->value == NULL || key->created > key->modified ||
            slice_compare(blob_slice(key->key), last) <= 0)
            return false;
        data->bytes += key->key->size + key->value->size;
    }
    return true;
}

static bool read_keys(struct gateway *etcd, struct import_data *data)
{
    for (bool more = true; more;) {
        size_t before = data->n_keys;
        cJSON *page = next_page(etcd, data);
        if (page == NULL)
            return false;
        if (data->revision == 0)
            data->revision = gateway_number(cJSON_GetObjectItem(page, "header"), "revision");
        more = cJSON_IsTrue(cJSON_GetObjectItem(page, "more"));
        bool valid = add_keys(data, cJSON_GetObjectItem(page, "kvs"));
        import_progress("keys read", data->n_keys, before + (size_t)gateway_number(page, "count"));
        cJSON_Delete(page);
        if (!valid || (more && data->n_keys == before))
            return reject(etcd->error, "it sent an invalid page of keys");
    }
    return true;
}

/* ---- leases */

/* Leaves it out if it has expired since it was listed. */
static bool read_lease(struct gateway *etcd, struct import_data *data, int64_t id)
{
    struct json request;
    json_init_object(&request);
    gateway_write_number(&request, "ID", id);
    cJSON *response = post(etcd, "lease/timetolive", &request);
    if (response == NULL)
        return false;
    const struct import_lease lease = { .id = id, .ttl_s = gateway_number(response, "grantedTTL") };
    if (lease.ttl_s > 0)
        data->leases[data->n_leases++] = lease;
    cJSON_Delete(response);
    return true;
}

/* Collects the ids of the listed leases and of those that keys name, sorted and with duplicates.
 * Holdfast as a source does not list the lease of a key that has its own time to live. */
static bool list_leases(struct gateway *etcd, struct import_data *data)
{
    cJSON *response = gateway_post(etcd, "lease/leases", slice_text("{}"));
    const cJSON *lease, *leases = cJSON_GetObjectItem(response, "leases");
    if (response == NULL)
        return false;
    size_t n = (size_t)cJSON_GetArraySize(leases);
    for (size_t i = 0; i < data->n_keys; i++)
        n += data->keys[i].lease != 0;
    data->leases = memory_new_array(n + 1, sizeof *data->leases);
    cJSON_ArrayForEach(lease, leases)
        data->leases[data->n_leases++].id = gateway_number(lease, "ID");
    for (size_t i = 0; i < data->n_keys; i++)
        if (data->keys[i].lease != 0)
            data->leases[data->n_leases++].id = data->keys[i].lease;
    cJSON_Delete(response);
    import_sort_leases(data);
    return true;
}

/* Replaces the collected ids by their leases, in place. */
static bool read_leases(struct gateway *etcd, struct import_data *data)
{
    size_t n = data->n_leases;
    int64_t previous = 0;
    data->n_leases = 0;
    for (size_t i = 0; i < n; i++) {
        int64_t id = data->leases[i].id;
        if (id != previous && !read_lease(etcd, data, id))
            return false;
        previous = id;
        import_progress("leases read", i + 1, n);
    }
    return true;
}

bool import_read(struct gateway *etcd, struct import_data *out)
{
    return read_keys(etcd, out) && list_leases(etcd, out) && read_leases(etcd, out);
}
