/* etcd_client.h - the calls to etcd that an import needs.  A function that returns false or NULL
 * leaves the reason in `error`.  Responses are freed with etcd_free. */
#ifndef TOOLS_ETCD_IMPORT_ETCD_CLIENT_H
#define TOOLS_ETCD_IMPORT_ETCD_CLIENT_H

#include "etcd_channel.h"

#include <holdfast/blob.h>
#include <holdfast/client.h>
#include <holdfast/kv.h>

#include <src/api/etcd/etcd.pb-c.h>

struct etcd {
    struct channel_config config;
    const char *user, *password; /* NULL: no login */
    uint64_t retry_ms;           /* how long a call is repeated while etcd is unavailable */
    struct holdfast *db;         /* not NULL: this is the cluster, used through etcd's API */
    char url[300];
    uint64_t cluster; /* its id, after etcd_revision */
    struct channel_error error;
    struct channel *calls, *watch;
};

/* Takes the endpoint, but does not connect yet.  False: it is not a URL. */
bool etcd_open(struct etcd *etcd, const char *endpoint);
/* The same for a node of `db` that responds, and that the library trusts with the token. */
bool etcd_open_node(struct etcd *cluster);
void etcd_close(struct etcd *etcd);
const char *etcd_label(const struct etcd *etcd); /* for messages */
void etcd_free(void *response);                  /* NULL is fine */

/* Any unary call that may be repeated. */
void *etcd_call(struct etcd *etcd, const char *method, const void *request,
                const ProtobufCMessageDescriptor *response_type);
bool etcd_revision(struct etcd *etcd, uint64_t *out); /* linearizable */
bool etcd_is_compacted(const struct etcd *etcd);      /* that is the error */
bool etcd_failed_with(const struct etcd *etcd, const char *text);
bool etcd_oldest_revision(struct etcd *etcd, uint64_t latest, uint64_t *out); /* not compacted */
Etcd__MembersResponse *etcd_members(struct etcd *etcd);

/* A server's requirements for clients. */
struct protection {
    bool user;        /* authentication is enabled */
    bool certificate; /* the TLS handshake fails without one */
};
/* Probes the requirements at any member's URL.  Sends no secret, and does not retry. */
bool etcd_protection(struct etcd *etcd, const char *url, struct protection *out);
bool etcd_user_has_password(struct etcd *etcd, char *name); /* true if etcd does not say */

/* All keys in order, in pages of a few MiB. */
struct etcd_scan { /* zeros: each page at the revision that is the latest then */
    uint64_t revision;
    uint64_t keys, bytes; /* so far */
    uint64_t keys_left;
    bool ended;

    uint64_t limit;
    Etcd__RangeResponse *page;
    struct blob *from;
};
/* The page is borrowed until the next call. */
const Etcd__RangeResponse *etcd_next_page(struct etcd *etcd, struct etcd_scan *scan);
void etcd_scan_clear(struct etcd_scan *scan);
struct kv_item etcd_item(const Etcd__KeyValue *kv); /* borrows */

/* Lease ids in order, each once. */
struct lease_ids {
    uint64_t *at;
    size_t n, capacity;
};
void lease_ids_add(struct lease_ids *ids, uint64_t id);         /* ignores 0; the order is lost, */
bool etcd_add_leases(struct etcd *etcd, struct lease_ids *ids); /* until this adds etcd's list */
bool etcd_granted_ttl(struct etcd *etcd, uint64_t id, uint64_t *ttl_ms); /* as granted; 0: gone */

/* The changes of all keys.  After a failure, the watch has to be opened again. */
bool etcd_open_watch(struct etcd *etcd, uint64_t from_revision);
Etcd__WatchResponse *etcd_next_changes(struct etcd *etcd); /* there must be some */
/* After a failure: waits, or logs in again, and says whether another attempt makes sense.
 * *since_ms is 0 at the first failure of a series. */
bool etcd_should_retry(struct etcd *etcd, uint64_t *since_ms);

#endif
