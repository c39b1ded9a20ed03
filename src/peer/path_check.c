/* path_check.c - tracks whether large packets reach a peer.  path_check.h describes the state
 * machine.
 *
 * To test the network, this file posts a large dummy request in full-size TCP segments.  The peer
 * reads the whole request before it rejects it, so any response proves that large packets
 * arrive. */
#include <peer/path_check.h>

#include <base/log.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <peer/frame_body.h>

#include <event2/bufferevent.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

static void cancel_check(struct path *path)
{
    http_client_cancel(path->check);
    path->check = NULL;
}

void path_on_stall(struct path *path, bool had_small_segments)
{
    bool is_blocked = path->state == PATH_BLOCKED;
    path->padding_test_failed =
        (is_blocked && path->padding_test_failed) || (had_small_segments && path->paddings_due > 0);
    path->paddings_due = PINGS_MAX;
    if (is_blocked)
        return;
    cancel_check(path);
    path->state = PATH_BLOCKED;
    path->blocked_since_ms = clock_monotonic_ms();
}

void path_on_padding_confirmed(struct path *path)
{
    if (path->paddings_due > 0)
        path->paddings_due--;
    /* Normally the first confirmation of padding ends PATH_BLOCKED.  But a firewall may pass the
     * first block and drop the rest.  So if the connection has stalled again during the test, wait
     * until all blocks are confirmed. */
    bool must_wait = path->padding_test_failed && path->paddings_due > 0;
    /* After the stall (PATH_BLOCKED), this node reconnected with small TCP segments, and now data
     * gets through.  So full-size segments are the suspected cause of the stall (PATH_SUSPECT).
     * path_check() will test that suspicion. */
    if (path->state == PATH_BLOCKED && !must_wait)
        path->state = PATH_SUSPECT;
}

void path_on_peer_lost(struct path *path)
{
    path->paddings_due = 0;
    cancel_check(path);
    if (path->state != PATH_OK)
        path->state = PATH_SUSPECT;
}

static void on_checked(void *arg, const struct http_client_response *response)
{
    struct path *path = arg;
    bool vanished =
        response->failure == HTTP_CLIENT_HANDSHAKE || response->failure == HTTP_CLIENT_RESPONSE;
    path->check = NULL;
    if (response->failure == HTTP_CLIENT_OK) {
        if (path->state == PATH_NARROW)
            log_info("large packets reach a peer again", "peer=%016" PRIx64, path->peer);
        path->state = PATH_OK;
    } else if (vanished && path->state == PATH_SUSPECT) {
        log_warn("large packets do not reach a peer, so this node sends small ones: check the MTU",
                 "peer=%016" PRIx64, path->peer);
        path->state = PATH_NARROW;
    }
}

void path_check(struct path *path, struct event_base *base, struct http_client_request request)
{
    static const unsigned char padding[PADDING_BYTES];
    if (path->state == PATH_OK || path->state == PATH_BLOCKED || path->check != NULL)
        return;
    request.path = "/raft/bulk";
    request.headers = "";
    request.body = slice_of(padding, sizeof padding);
    request.full_segments = true;
    path->check = http_client_start(base, &request, on_checked, path);
}

bool path_loses_segments(struct bufferevent *connection)
{
    struct tcp_info info;
    return getsockopt(bufferevent_getfd(connection), IPPROTO_TCP, TCP_INFO, &info,
                      &(socklen_t){ sizeof info }) == 0 &&
           info.tcpi_retransmits > 0;
}
