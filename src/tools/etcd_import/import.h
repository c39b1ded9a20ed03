/* import.h - holdfast etcd-import.  It reads one revision of etcd into memory, checks it against
 * our limits, and only then writes.  Both sides are reached through etcd's JSON gateway. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_H
#define TOOLS_ETCD_IMPORT_IMPORT_H

#include <holdfast/connect.h>
#include <holdfast/json.h>

#include <cjson/cJSON.h>

/* ---- import_gateway.c */

struct gateway {
    char url[HOLDFAST_URL_MAX];
    const char *cacert, *cert, *key;
    char *authorization; /* the whole header; or NULL */
    void *curl;
    long status;         /* of the last response; 0: there was none */
    char error[WHY_MAX]; /* of the last failure */
};

/* Posts to /v3/`path`.  The caller deletes the response.  NULL: it failed. */
cJSON *gateway_post(struct gateway *gateway, const char *path, struct slice body);
void gateway_authorize(struct gateway *gateway, const char *scheme, const char *token);
void gateway_close(struct gateway *gateway);

void gateway_write_bytes(struct json *out, const char *name, struct slice bytes);
void gateway_write_number(struct json *out, const char *name, int64_t number);
/* Absent fields are 0 or empty.  NULL: it is not base64. */
int64_t gateway_number(const cJSON *object, const char *name);
struct blob *gateway_bytes(const cJSON *object, const char *name);

/* ---- import_data.c */

struct import_lease {
    int64_t id, ttl_s;
    enum { LEASE_IS_READ, LEASE_IS_GRANTED, LEASE_IS_EXPIRED } state;
};

struct import_key {
    struct blob *key, *value;
    int64_t created, modified;
    int64_t lease; /* 0: none */
};

struct import_data {
    int64_t revision;
    struct import_key *keys;
    struct import_lease *leases; /* sorted by id */
    size_t n_keys, n_leases;
    uint64_t bytes;
};

void import_sort_leases(struct import_data *data);
struct import_lease *import_lease_of(const struct import_data *data, const struct import_key *key);
bool import_is_expired(const struct import_data *data, const struct import_key *key);
/* Prints what exceeds a limit.  True: nothing does. */
bool import_fits(struct import_data *data);
void import_free(struct import_data *data);
/* Prints a line every few seconds. */
void import_progress(const char *what, size_t done, size_t total);

/* ---- import_read.c: false with etcd->error */

bool import_log_in(struct gateway *etcd, const char *user, const char *password);
bool import_read(struct gateway *etcd, struct import_data *out);

/* ---- import_write.c: false with target->gateway.error */

struct import_target {
    struct holdfast *db; /* finds a node that works */
    struct gateway gateway;
};

bool import_is_empty(struct import_target *target, bool *empty);
/* False: the largest value exceeds the node's --max-request-size.  Writes nothing. */
bool import_target_fits(struct import_target *target, const struct import_data *data);
bool import_write(struct import_target *target, struct import_data *data);

#endif
