/* input_filter.c - validates a connection's input before evhttp parses it.
 *
 * An evbuffer callback runs for new bytes before evhttp's own read callback.  A valid head is kept
 * for the handler, and evhttp gets only its framing: it would spend three allocations on each
 * header.  A valid body stays where it is.  An incomplete head is hidden in `partial`.  Invalid
 * input is removed and the request refused.
 *
 * While a request is handled or answered nothing is read, so pipelined input is limited by
 * input_max and the kernel's buffers. */
#include "input_filter.h"

#include "../connection.h"
#include "../evict.h"
#include "../grpc/h2.h"
#include "../response/error_response.h"

#include <holdfast/panic.h>

#include <stdlib.h>
#include <sys/param.h>

enum { CHUNK_SLACK = 64 * 1024 }; /* framing of a chunked body */

static void restore_input(struct connection *connection, size_t size)
{
    connection->editing = true;
    require_memory(
        evbuffer_prepend(bufferevent_get_input(connection->bev), connection->partial, size) == 0);
    connection->editing = false;
    free(connection->partial);
    connection->partial = NULL;
    connection->partial_size = 0;
}

static void hide_input(struct connection *connection)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    size_t size = evbuffer_get_length(input);
    connection->partial = memory_grow(connection->partial, connection->partial_size + size, 1);
    connection->editing = true;
    if (evbuffer_remove(input, connection->partial + connection->partial_size, size) != (int)size)
        panic(EXIT_STATUS_BUG, "an evbuffer is shorter than its reported length");
    connection->editing = false;
    connection->partial_size += size;
}

/* Counts a head or a body that is no longer small; `size` is the total so far. */
static bool count_input(struct connection *connection, size_t size)
{
    struct refusal refusal;
    if (size <= SMALL_BODY_MAX || size <= connection->buffered)
        return true;
    size_t more = size - connection->buffered;
    if (evict_for_bytes(connection, more)) {
        connection_reserve(connection, more);
        return true;
    }
    refusal_set(&refusal, 429, "overloaded",
                "large requests and responses in flight have reached the memory limit of %zu bytes",
                connection->server->config.buffered_max);
    refuse(connection, &refusal);
    return false;
}

/* Once it is no longer small, a body counts with its announced length.  Otherwise many bodies that
 * have just begun would take the memory that any one of them needs to finish. */
static bool count_body(struct connection *connection, size_t added)
{
    uint64_t announced = connection->body_size + connection->body_left;
    if (connection->body_size % SMALL_BODY_MAX + added >= SMALL_BODY_MAX)
        connection->body_grew_ms = connection->server->now_ms;
    connection->body_size += added;
    return connection->body_size <= SMALL_BODY_MAX ||
           count_input(connection, (size_t)MAX(connection->body_size, announced));
}

/* The last `added` bytes of the input belong to a body. */
static void filter_body(struct connection *connection, size_t added)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    struct refusal refusal;
    if (!count_body(connection, added))
        return;
    if (!connection->head.chunked) {
        connection->body_left -= added < connection->body_left ? added : connection->body_left;
        if (connection->body_left == 0)
            connection_set_phase(connection, PHASE_HANDLING);
        return;
    }
    enum scan scan = SCAN_MORE;
    while (added > 0 && scan == SCAN_MORE) {
        struct evbuffer_ptr at;
        struct evbuffer_iovec part;
        size_t used;
        if (evbuffer_ptr_set(input, &at, evbuffer_get_length(input) - added, EVBUFFER_PTR_SET) !=
                0 ||
            evbuffer_peek(input, -1, &at, &part, 1) < 1)
            panic(EXIT_STATUS_BUG, "an evbuffer is shorter than its reported length");
        scan = chunk_scan(&connection->chunks, part.iov_base, part.iov_len,
                          connection->server->config.body_max, &used, &refusal);
        added -= part.iov_len;
    }
    if (scan == SCAN_REFUSED)
        refuse(connection, &refusal);
    else if (scan == SCAN_END)
        connection_set_phase(connection, PHASE_HANDLING);
}

/* Replaces the first `size` bytes of the input. */
static void reduce_head(struct connection *connection, size_t size)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    char framing[FRAMING_SIZE_MAX];
    size_t kept = head_write_framing(&connection->head, framing);
    unsigned char *head = evbuffer_pullup(input, (ev_ssize_t)size);
    require_memory(head != NULL);
    ASSERT(kept <= size);
    memcpy(head + size - kept, framing, kept);
    evbuffer_drain(input, size - kept);
}

/* The input begins with a valid head of `size` bytes. */
static void head_passed(struct connection *connection, size_t size)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    struct head *head = &connection->head;
    size_t rest = evbuffer_get_length(input) - size;
    if (head->has_body && head->body_unread) { /* evhttp would read it as the next request */
        hide_input(connection);
        restore_input(connection, size);
    }
    reduce_head(connection, size);
    /* An unexpected body: the request is answered, but nothing after it is trusted. */
    if (head->has_body && (head->method & (HTTP_GET | HTTP_HEAD | HTTP_OTHER)) != 0)
        head->close = true;
    if (!head->has_body || head->body_unread) {
        connection_set_phase(connection, PHASE_HANDLING);
        return;
    }
    connection->chunks = (struct chunk_scanner){ 0 };
    connection->body_left = head->content_length;
    connection->body_size = connection->buffered; /* a large head */
    connection_expect_body(connection, head->chunked
                                           ? connection->server->config.body_max + CHUNK_SLACK
                                           : (size_t)head->content_length);
    connection_set_phase(connection, PHASE_BODY);
    if (rest > 0)
        filter_body(connection, rest);
}

static void filter_head(struct connection *connection)
{
    struct evbuffer *input = bufferevent_get_input(connection->bev);
    const struct http_config *config = &connection->server->config;
    struct refusal refusal;
    size_t end = 0, seen = connection->partial_size;
    bool hidden = seen > 0;
    if (hidden)
        hide_input(connection);
    size_t size = hidden ? connection->partial_size : evbuffer_get_length(input);
    const unsigned char *data = hidden ? connection->partial : evbuffer_pullup(input, -1);
    switch (head_scan(data, size, seen, config->headers_max, &end, &refusal)) {
    case SCAN_MORE:
        if (!hidden)
            hide_input(connection);
        if (connection->phase == PHASE_IDLE)
            connection_set_phase(connection, PHASE_HEAD);
        count_input(connection, size);
        return;
    case SCAN_REFUSED:
        refuse(connection, &refusal);
        return;
    case SCAN_END:
        break;
    }
    if (!count_input(connection, end))
        return;
    bool is_h2 = h2_is_preface(connection, slice_of(data, end));
    if (!is_h2 && !head_parse(data, end, config->body_max, &connection->head, &connection->headers,
                              &refusal)) {
        refuse(connection, &refusal);
        return;
    }
    if (hidden)
        restore_input(connection, size);
    if (is_h2)
        h2_start(connection);
    else
        head_passed(connection, end);
}

/* Validates the last `added` bytes of the input. */
static void filter_input(struct connection *connection, size_t added)
{
    switch (connection->phase) {
    case PHASE_IDLE:
    case PHASE_HEAD:
        filter_head(connection);
        break;
    case PHASE_BODY:
        filter_body(connection, added);
        break;
    case PHASE_HANDLING:
    case PHASE_WRITING:
        break; /* pipelined: validated later */
    case PHASE_H2:
        break;
    case PHASE_TUNNEL:
        connection->since_ms = connection->server->now_ms;
        break;
    case PHASE_CLOSING:
        connection_drain(connection);
        break;
    }
}

static void on_input(struct evbuffer *input, const struct evbuffer_cb_info *info, void *arg)
{
    struct connection *connection = arg;
    (void)input;
    /* Reading may have paused in the middle of a record. */
    if (info->n_deleted > 0 && connection->secure &&
        (bufferevent_get_enabled(connection->bev) & EV_READ) != 0)
        tls_resume_reading(connection->bev);
    if (info->n_added == 0 || connection->editing)
        return;
    if (connection->opening)
        connection_opened(connection);
    connection->server->stats.bytes_in += info->n_added;
    filter_input(connection, info->n_added);
}

void input_filter_attach(struct connection *connection)
{
    connection->input_watch =
        evbuffer_add_cb(bufferevent_get_input(connection->bev), on_input, connection);
    require_memory(connection->input_watch != NULL);
}

void input_filter_next(struct connection *connection)
{
    connection_release(connection);
    connection_expect_body(connection, 0);
    if (connection->head.close || connection->server->stopping) {
        connection_close_gracefully(connection);
        return;
    }
    connection_set_phase(connection, PHASE_IDLE);
    size_t ahead = evbuffer_get_length(bufferevent_get_input(connection->bev));
    if (ahead > 0)
        filter_input(connection, ahead);
}
