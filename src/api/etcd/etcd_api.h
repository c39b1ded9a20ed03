/* etcd_api.h - the entry points through which the HTTP workers and the routing reach etcd's API. */
#ifndef API_ETCD_ETCD_API_H
#define API_ETCD_ETCD_API_H

#include <stdbool.h>
#include <stddef.h>

struct call;
struct h2_stream;

/* The release of etcd whose behaviour Holdfast matches.  Clients choose which features to use by
 * this version. */
#define ETCD_VERSION "3.7.1"
#define ETCD_CLUSTER_VERSION "3.7.0"
#define ETCD_TOO_LARGE_TEXT "etcdserver: request is too large"

/* Returns true if the request belongs to etcd's API, by gRPC or by the JSON gateway.  Then also
 * sets call->route to the requested method, or to NULL if the method is unknown. */
bool etcd_claim(struct call *call);
/* Returns the name of the method that worker->methods[i] counts, such as "etcdserverpb.KV/Range".
 * Returns NULL if `i` is past the last method. */
const char *etcd_method_name(size_t i);
/* Returns true if this gRPC call must reach its handler as soon as its headers have arrived, before
 * its first message. */
bool etcd_starts_early(const struct h2_stream *stream);

#endif
