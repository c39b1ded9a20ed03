/* dial.c - resolves a host and tries all its addresses, as in RFC 8305 ("Happy Eyeballs").
 *
 * A new attempt starts when the previous one fails or has been pending for ATTEMPT_DELAY_MS.  The
 * first attempt that connects wins.  The caller may pass the address that worked last time as a
 * hint.  The hint is tried before the name is resolved, so a slow or dead name server does not
 * delay a reconnect.
 *
 * Names are resolved by getaddrinfo, which follows nsswitch.conf and notices changes to resolv.conf
 * and the hosts file.  We rely on getaddrinfo's own timeout, because a shorter timeout could end
 * the lookup before the second name server is asked. */
#include <dial/dial.h>

#include <base/blob.h>
#include <base/panic.h>
#include <dial/name_lookup.h>
#include <http/http.h>

#include <errno.h>
#include <event2/event.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ADDRESSES_MAX = 16, ATTEMPT_DELAY_MS = 250, TCP_DEFAULT_MSS_BYTES = 536 };

struct query {
    char host[256], port[8];
    /* The result of getaddrinfo, and the value of errno, which matters if the result is
     * EAI_SYSTEM. */
    int error, system_error;
    unsigned n;
    struct socket_address found[ADDRESSES_MAX];
};

struct attempt {
    struct dial *dial;
    struct socket_address remote;
    /* Waits for the socket to connect.  NULL if the attempt has not started or has ended. */
    struct event *event;
};

struct dial {
    struct event_base *base;
    struct query query;
    struct http_client_hint hint;
    struct lookup *lookup;
    /* True once the name lookup has ended, so that `attempts` will not grow any more. */
    bool resolved;
    /* One connection attempt for each IP address: the address that worked last time, and those that
     * the name lookup finds. */
    struct attempt attempts[1 + ADDRESSES_MAX];
    unsigned n_attempts, n_started, n_pending;
    /* This timer starts the next connection attempt if the current one is still pending after
     * ATTEMPT_DELAY_MS. */
    struct event *timer;
    uint32_t timeout_ms;
    bool full_segments;
    struct dial_result result; /* Holds the most recent failure until an attempt succeeds. */
    dial_fn *done;
    void *arg;
};

static void advance(struct dial *dial);

/* Stops waiting for an attempt and returns its socket, which the caller must close or use. */
static int end_attempt(struct attempt *attempt)
{
    int fd = event_get_fd(attempt->event);
    event_free(attempt->event);
    attempt->event = NULL;
    attempt->dial->n_pending--;
    return fd;
}

void dial_cancel(struct dial *dial)
{
    if (dial == NULL)
        return;
    for (unsigned i = 0; i < dial->n_started; i++)
        if (dial->attempts[i].event != NULL)
            close(end_attempt(&dial->attempts[i]));
    lookup_cancel(dial->lookup);
    event_free(dial->timer);
    free(dial);
}

static void finish(struct dial *dial)
{
    dial->done(dial->arg, &dial->result);
    dial_cancel(dial);
}

static void note_failure(struct dial *dial, enum http_client_failure step, const char *reason)
{
    dial->result = (struct dial_result){ .failure = step, .reason = reason, .fd = -1 };
}

/* ---- resolving */

static void find_addresses(struct query *query, int flags)
{
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV };
    struct addrinfo *found;
    query->error = getaddrinfo(query->host, query->port, &hints, &found);
    query->system_error = errno;
    if (query->error != 0)
        return;
    for (const struct addrinfo *i = found; i != NULL && query->n < ADDRESSES_MAX; i = i->ai_next) {
        struct socket_address *address = &query->found[query->n++];
        address->size = i->ai_addrlen;
        memcpy(&address->storage, i->ai_addr, i->ai_addrlen);
    }
    freeaddrinfo(found);
}

static void run_query(void *query)
{
    find_addresses(query, 0);
}

static bool is_previous_address(const struct dial *dial, const struct socket_address *address)
{
    return address->size == dial->hint.remote.size &&
           memcmp(&address->storage, &dial->hint.remote.storage, address->size) == 0;
}

static void add_attempt(struct dial *dial, const struct socket_address *address)
{
    dial->attempts[dial->n_attempts++] = (struct attempt){ .dial = dial, .remote = *address };
}

/* Adds a connection attempt for each address that the DNS lookup has found. */
static void add_found(struct dial *dial, const struct query *query)
{
    /* Rotate the list so that the address of the previous connection comes last.  If that address
     * is dead, it then does not delay the others. */
    unsigned first = 0;
    for (unsigned i = 0; i < query->n; i++)
        if (is_previous_address(dial, &query->found[i]))
            first = i + 1;
    for (unsigned i = 0; i < query->n; i++) {
        const struct socket_address *address = &query->found[(first + i) % query->n];
        /* An attempt to connect to the previous connection's address was started during the DNS
         * lookup.  If that attempt is still pending, do not add a second one.  If it has failed,
         * try again, because the host may have come up during the lookup. */
        bool is_being_tried = is_previous_address(dial, address) && dial->n_pending != 0;
        if (!is_being_tried)
            add_attempt(dial, address);
    }
    if (query->error != 0)
        note_failure(dial, HTTP_CLIENT_RESOLVE,
                     query->error == EAI_SYSTEM ? strerror(query->system_error)
                                                : gai_strerror(query->error));
    dial->resolved = true;
}

static void on_resolved(void *arg, const void *query)
{
    struct dial *dial = arg;
    dial->lookup = NULL;
    add_found(dial, query);
    advance(dial);
}

static void start_lookup(struct dial *dial)
{
    dial->lookup =
        lookup_start(dial->base, run_query, &dial->query, sizeof dial->query, on_resolved, dial);
    if (dial->lookup != NULL)
        return;
    note_failure(dial, HTTP_CLIENT_RESOLVE, "too many lookups, threads or open files");
    dial->resolved = true;
}

/* ---- connecting */

static void on_attempt_ended(evutil_socket_t fd, short what, void *arg)
{
    struct attempt *attempt = arg;
    struct dial *dial = attempt->dial;
    int error = ETIMEDOUT;
    if ((what & EV_WRITE) &&
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){ sizeof error }) != 0)
        error = errno;
    if (error == 0) {
        dial->result =
            (struct dial_result){ .fd = end_attempt(attempt), .remote = attempt->remote };
        finish(dial);
        return;
    }
    close(end_attempt(attempt));
    note_failure(dial, HTTP_CLIENT_CONNECT, strerror(error));
    advance(dial);
}

static bool start_attempt(struct dial *dial, struct attempt *attempt)
{
    const struct sockaddr *remote = (const struct sockaddr *)&attempt->remote.storage;
    struct timeval timeout = { dial->timeout_ms / 1000, dial->timeout_ms % 1000 * 1000 };
    int fd = socket(remote->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    /* Limit TCP segments to the size that every host must accept (RFC 9293, section 3.7.1).
     * Segments this small also get through a link whose MTU is misconfigured. */
    if (fd >= 0 && !dial->full_segments)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &(int){ TCP_DEFAULT_MSS_BYTES }, sizeof(int));
    if (fd < 0 || (connect(fd, remote, attempt->remote.size) != 0 && errno != EINPROGRESS)) {
        /* Keep the error of an earlier attempt if there is one.  An immediate failure is typically
         * a missing IPv6 route, which helps the operator less than, say, "Connection refused" from
         * another address. */
        if (dial->result.failure != HTTP_CLIENT_CONNECT)
            note_failure(dial, HTTP_CLIENT_CONNECT, strerror(errno));
        if (fd >= 0)
            close(fd);
        return false;
    }
    attempt->event = http_event_new(dial->base, 0, fd, EV_WRITE, on_attempt_ended, attempt);
    require_memory(event_add(attempt->event, &timeout) == 0);
    dial->n_pending++;
    return true;
}

/* Starts connecting to the next known address.  If no address is left and the host name is not
 * resolved yet, starts the name lookup.  If the name is already resolved and all connection
 * attempts have failed, reports the failure and frees `dial`. */
static void advance(struct dial *dial)
{
    struct timeval delay = { .tv_usec = ATTEMPT_DELAY_MS * 1000 };
    while (dial->n_started < dial->n_attempts) {
        struct attempt *attempt = &dial->attempts[dial->n_started];
        dial->n_started++;
        if (start_attempt(dial, attempt)) {
            event_add(dial->timer, &delay);
            return;
        }
    }
    if (!dial->resolved && dial->lookup == NULL)
        start_lookup(dial);
    if (dial->resolved && dial->n_pending == 0)
        finish(dial);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd, (void)what;
    advance(arg);
}

struct dial *dial_start(struct event_base *base, const char *host, uint16_t port,
                        const struct http_client_request *request, dial_fn *done, void *arg)
{
    struct dial *dial = memory_new(sizeof *dial);
    dial->base = base;
    dial->hint = request->hint;
    dial->timeout_ms = request->connect_timeout_ms;
    dial->full_segments = request->full_segments;
    dial->done = done;
    dial->arg = arg;
    snprintf(dial->query.host, sizeof dial->query.host, "%s", host);
    snprintf(dial->query.port, sizeof dial->query.port, "%u", port);
    /* Try the host as a numeric IP address first.  That needs no name server, so the call does not
     * block. */
    find_addresses(&dial->query, AI_NUMERICHOST);
    if (dial->query.error == 0)
        add_found(dial, &dial->query);
    else if (dial->hint.worked)
        add_attempt(dial, &dial->hint.remote);
    dial->timer = http_event_new(base, 0, -1, 0, on_timer, dial);
    event_active(dial->timer, EV_TIMEOUT, 0);
    return dial;
}
