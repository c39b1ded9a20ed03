/* direct_write.c - appends to a connection's output, and sends the output without waiting for the
 * event loop. */
#include <base/blob.h>
#include <base/panic.h>
#include <http/http.h>
#include <tls/tls.h>

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>

enum {
    DIRECT_WRITE_MAX = 64 * 1024,
    /* Blobs up to this size are copied into the output.  Larger ones are added by reference. */
    COPY_MAX = 4 * 1024,
};

/* Writes the output at once, instead of waiting for libevent.  Most output fits into the socket's
 * buffer, so this saves a loop iteration and two changes to the epoll set.  With TLS, all pieces of
 * the output go into one SSL_write, which saves TLS records.  Errors are ignored, because
 * libevent's next write or our next read reports them. */
void http_write_now(struct bufferevent *bev)
{
    struct evbuffer *out = bufferevent_get_output(bev);
    if (tls_is_secure(bev)) {
        tls_write_now(bev);
    } else if (evbuffer_get_length(out) <= DIRECT_WRITE_MAX) {
        evbuffer_unfreeze(out, 1);
        (void)evbuffer_write(out, bufferevent_getfd(bev));
        evbuffer_freeze(out, 1);
    }
    if (evbuffer_get_length(out) > 0)
        bufferevent_enable(bev, EV_WRITE);
}

static void unref(const void *data, size_t size, void *blob)
{
    (void)data, (void)size;
    blob_unref(blob);
}

void http_add_blob(struct evbuffer *out, struct blob *blob)
{
    bool copy = blob->size <= COPY_MAX;
    int failed = copy ? evbuffer_add(out, blob->data, blob->size)
                      : evbuffer_add_reference(out, blob->data, blob->size, unref, blob);
    require_memory(failed == 0);
    if (copy)
        blob_unref(blob);
}
