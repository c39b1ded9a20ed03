/* libevent_probe.c - run by configure: does evhttp have the security fixes of 2026?
 *
 * It tries the three fixes that a client can observe, and prints each that is missing to
 * config.log.  The other five came in the same release.  Exits with 0 if none is missing. */
#include <event2/event.h>
#include <event2/http.h>
#include <event2/keyvalq_struct.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int requests, trailers;

static void on_request(struct evhttp_request *request, void *arg)
{
    (void)arg;
    requests++;
    trailers += evhttp_find_header(evhttp_request_get_input_headers(request), "Late") != NULL;
    evhttp_send_reply(request, 200, "OK", NULL);
}

static void on_response(evutil_socket_t fd, short what, void *base)
{
    (void)fd, (void)what;
    event_base_loopbreak(base);
}

/* Returns when evhttp has responded or closed the connection. */
static void send_request(struct event_base *base, int listener, const char *request)
{
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (getsockname(listener, (struct sockaddr *)&address, &size) == 0 &&
        connect(fd, (struct sockaddr *)&address, size) == 0 &&
        write(fd, request, strlen(request)) > 0 &&
        event_base_once(base, fd, EV_READ, on_response, base, NULL) == 0)
        event_base_dispatch(base);
    close(fd);
}

static int missing(int is_missing, const char *what)
{
    if (is_missing)
        fprintf(stderr, "%s\n", what);
    return is_missing;
}

int main(void)
{
    struct evkeyvalq headers = { NULL, &headers.tqh_first };
    struct event_base *base = event_base_new();
    struct evhttp *server = evhttp_new(base);
    struct evhttp_bound_socket *bound = evhttp_bind_socket_with_handle(server, "127.0.0.1", 0);
    if (missing(bound == NULL, "cannot listen on 127.0.0.1"))
        return 1;
    evhttp_set_gencb(server, on_request, NULL);
    send_request(base, evhttp_bound_socket_get_fd(bound),
                 "PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nLate: 1\r\n\r\n");
    if (missing(requests != 1, "a valid request did not arrive on 127.0.0.1"))
        return 1;
    send_request(base, evhttp_bound_socket_get_fd(bound),
                 "PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n");
    int n = missing(trailers > 0, "CVE-2026-63379: a trailer becomes a header") +
            missing(requests > 1, "CVE-2026-63382: a request may have two lengths") +
            missing(evhttp_add_header(&headers, "Name", "a\r\n b") == 0,
                    "CVE-2026-63385: a header may contain a line break");
    evhttp_free(server);
    event_base_free(base);
    return n > 0;
}
