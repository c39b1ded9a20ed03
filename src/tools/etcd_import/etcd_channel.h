/* etcd_channel.h - a blocking gRPC client: one connection, with one call at a time.
 *
 * etcd's JSON gateway would be simpler to reach, but it may be switched off, and it does not accept
 * client certificates as identities.  A channel reads only when it is asked for a message, so a
 * server that sends faster is held back by TCP. */
#ifndef TOOLS_ETCD_IMPORT_ETCD_CHANNEL_H
#define TOOLS_ETCD_IMPORT_ETCD_CHANNEL_H

#include <holdfast/blob.h>
#include <holdfast/values.h>

struct channel_config {
    char host[256], port[6];
    bool tls;
    const char *cacert, *cert, *key; /* files; each may be NULL */
    char *token;                     /* of a login; or NULL */
    int timeout_s;                   /* for which the server may be silent */
};

struct channel_error {
    int code; /* gRPC's.  GRPC_UNAVAILABLE also if the connection has failed */
    char text[WHY_MAX];
    size_t size;   /* of a message that is larger than the caller allows; else 0 */
    bool is_local; /* not a status that the server has sent */
};

struct channel;
struct channel *channel_new(const struct channel_config *config /* borrowed */);
void channel_free(struct channel *channel); /* NULL is fine */

/* Begins a call with its only request, and connects if need be.  Drops an unfinished call. */
bool channel_call(struct channel *channel, const char *method, struct slice request,
                  struct channel_error *error);
/* The call's next message, borrowed until the channel is used again.  False: the call has ended,
 * or the server has been silent for too long (GRPC_DEADLINE_EXCEEDED). */
bool channel_receive(struct channel *channel, size_t size_max, struct slice *message,
                     struct channel_error *error);
/* After the response of a unary call: waits for its status, which must be OK. */
bool channel_finish(struct channel *channel, struct channel_error *error);

#endif
