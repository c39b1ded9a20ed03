/* import_read.c - reads all keys of etcd at one revision, and then its leases. */
#include "import.h"

#include <stdlib.h>

enum { PAGE_KEYS = 500 }; /* this many of etcd's largest values fit in one message */

static void begin(struct json *request)
{
    json_init_object(request);
}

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
    begin(&request);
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
    begin(&request);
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
            return reject(etcd->why, "it sent an invalid page of keys");
    }
    return true;
}

/* ---- leases */

/* Leaves it out if it has expired since it was listed. */
static bool read_lease(struct gateway *etcd, struct import_data *data, int64_t id)
{
    struct json request;
    begin(&request);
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

static bool read_leases(struct gateway *etcd, struct import_data *data)
{
    cJSON *response = gateway_post(etcd, "lease/leases", slice_text("{}"));
    const cJSON *lease, *leases = cJSON_GetObjectItem(response, "leases");
    size_t n = (size_t)cJSON_GetArraySize(leases);
    bool good = response != NULL;
    data->leases = memory_new_array(n + 1, sizeof *data->leases);
    cJSON_ArrayForEach(lease, leases) {
        good = good && read_lease(etcd, data, gateway_number(lease, "ID"));
        import_progress("leases read", data->n_leases, n);
    }
    cJSON_Delete(response);
    import_sort_leases(data);
    return good;
}

bool import_read(struct gateway *etcd, struct import_data *out)
{
    return read_keys(etcd, out) && read_leases(etcd, out);
}
