/* exchange.c - sends one HTTP request to one node, and reports exactly how far the request got.
 *
 * When a reused connection breaks before the response, libcurl silently sends the request again,
 * even a write.  We must prevent that, because the first copy may have been applied.  So on_send,
 * which libcurl calls before each transmission, allows only the first one.  The request counts as
 * not sent only if on_send never ran. */
#include <client/exchange.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <client/fork.h>
#include <client/handle.h>
#include <client/idempotency.h>
#include <client/resolve.h>
#include <client/tls_errors.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum {
    /* A socket that was idle for longer than this is not reused.  The limit is below the nodes' own
     * idle timeout, so that a node does not close a socket just as we send on it. */
    CONNECTION_AGE_MAX_S = 20,
    /* The ?timeout= that we send to a node is shorter than the client's timeout, so that the node's
     * response arrives before the client gives up.  The difference is at least MARGIN_MIN_MS, or
     * half of the client's timeout if that is less. */
    MARGIN_MIN_MS = 50,
    DOWNLOAD_SILENCE_MS = 60 * 1000,
};

/* If a Retry-After header asks for a longer wait, the wait is capped at this many seconds. */
enum { RETRY_AFTER_MAX_S = 3600 };

/* How much libcurl reads at once.  Its default of 16 KiB costs large responses many system calls,
 * and from 128 KiB on, malloc may map new pages for each request. */
enum { RECEIVE_BUFFER_SIZE = 100 * 1024 };

#define PACKED_TYPE "application/vnd.holdfast.packed"

/* The state that libcurl's callbacks share during one exchange. */
struct sending {
    struct exchange *exchange;
    const struct connection *connection;
    const struct cancel *cancel;
    const struct holdfast_sink *sink;
    size_t answer_max;
    /* If not 0, the transfer times out when no byte of the body has arrived for this long. */
    uint64_t silence_ms;
    uint64_t sink_silence_ms; /* Replaces `silence_ms` once `sink` has received a byte. */
    uint64_t deadline_ms;
    unsigned sends_begun; /* How many times libcurl has begun to send the request. */
    bool too_big;
    /* True if libcurl wanted to resolve the host name, because it had no open connection to
     * reuse. */
    bool needs_lookup;
};

static int on_send(void *arg, char *remote_ip, char *local_ip, int remote_port, int local_port)
{
    struct sending *sending = arg;
    (void)remote_ip, (void)local_ip, (void)remote_port, (void)local_port;
    sending->sends_begun++;
    return sending->sends_begun == 1 ? CURL_PREREQFUNC_OK : CURL_PREREQFUNC_ABORT;
}

static int on_lookup(void *resolver, void *reserved, void *arg)
{
    (void)resolver, (void)reserved;
    ((struct sending *)arg)->needs_lookup = true;
    return 1; /* A result other than 0 makes libcurl abort the transfer. */
}

static bool is_in_forked_child(const struct sending *sending)
{
    return fork_is_inherited(sending->connection->generation);
}

/* Returns true if the body goes to the application's callbacks in `sink`.  Only a 200 response
 * does.  The body of an error is collected in memory, so that it can be parsed. */
static bool is_for_sink(const struct sending *sending)
{
    long status = 0;
    if (sending->sink == NULL)
        return false;
    curl_easy_getinfo(sending->connection->curl, CURLINFO_RESPONSE_CODE, &status);
    return status == 200;
}

static void postpone_deadline(struct sending *sending)
{
    sending->deadline_ms =
        sending->silence_ms == 0 ? UINT64_MAX : clock_boot_ms() + sending->silence_ms;
}

/* Passes a piece of the response body to the application's callbacks.  Returns `size`, or 0 to make
 * libcurl abort the transfer. */
static size_t write_to_sink(struct sending *sending, const char *data, size_t size)
{
    const struct holdfast_sink *sink = sending->sink;
    struct exchange *exchange = sending->exchange;
    /* The application's callbacks below run inside libcurl, so a callback that calls fork() would
     * deadlock (fork.h).  Allow forks while the callbacks run. */
    fork_allow();
    bool more = true;
    if (!exchange->sink_begun)
        more = sink->begin(sink->arg, &exchange->snapshot);
    if (more && !is_in_forked_child(sending))
        more = sink->data(sink->arg, data, size);
    /* If a callback has forked, only the parent process continues the transfer. */
    if (is_in_forked_child(sending))
        more = false;
    fork_block();
    exchange->sink_begun = true;
    exchange->sink_aborted = !more;
    sending->silence_ms = sending->sink_silence_ms;
    postpone_deadline(sending);
    return more ? size : 0;
}

static size_t on_body(char *data, size_t size, size_t n, void *arg)
{
    struct sending *sending = arg;
    struct buffer *body = &sending->exchange->body;
    size_t bytes = size * n;
    if (is_for_sink(sending))
        return write_to_sink(sending, data, bytes);
    if (bytes > sending->answer_max || body->size > sending->answer_max - bytes) {
        sending->too_big = true;
        return 0;
    }
    postpone_deadline(sending);
    buffer_add(body, data, bytes);
    return body->failed ? 0 : bytes;
}

/* If the header line `line` has the name `name`, copies its trimmed value to `out` and returns
 * true.  Returns false for another header, or if the value does not fit. */
static bool header_value(const char *line, size_t size, const char *name, char *out,
                         size_t out_size)
{
    size_t n = strlen(name);
    if (size <= n || strncasecmp(line, name, n) != 0 || line[n] != ':')
        return false;
    const char *p = line + n + 1, *end = line + size;
    while (p < end && (*p == ' ' || *p == '\t'))
        p++;
    while (end > p && (end[-1] == '\r' || end[-1] == '\n' || end[-1] == ' '))
        end--;
    if ((size_t)(end - p) >= out_size)
        return false;
    text_copy(out, out_size, slice_of(p, (size_t)(end - p)));
    return true;
}

static void take_snapshot_header(struct holdfast_snapshot *out, const char *line, size_t size)
{
    const struct {
        const char *name;
        uint64_t *value;
        int base;
    } headers[] = {
        { "Content-Length", &out->size, 10 },
        { "Holdfast-Snapshot-Checksum", &out->checksum, 16 },
        { "Holdfast-Snapshot-Index", &out->index, 10 },
        { "Holdfast-Snapshot-Term", &out->term, 10 },
        { "Holdfast-Snapshot-Revision", &out->revision, 10 },
        { "Holdfast-Snapshot-Keys", &out->keys, 10 },
        { "Holdfast-Snapshot-Digest", &out->digest, 16 },
    };
    char text[64];
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++)
        if (header_value(line, size, headers[i].name, text, sizeof(text)))
            *headers[i].value = strtoull(text, NULL, headers[i].base);
}

/* Keeps only the scheme, host and port of a Location header.  A redirect may send us to another
 * node, but must never change the path or the query of the request. */
static void take_location(struct exchange *exchange, const char *url)
{
    const char *separator = strstr(url, "://");
    if (separator == NULL)
        return;
    const char *host = separator + strlen("://");
    size_t length = (size_t)(host - url) + strcspn(host, "/?#");
    if (length < sizeof(exchange->location))
        snprintf(exchange->location, sizeof(exchange->location), "%.*s", (int)length, url);
}

static size_t on_header(char *line, size_t size, size_t n, void *arg)
{
    struct exchange *exchange = ((struct sending *)arg)->exchange;
    char text[2048];
    size_t bytes = size * n;
    take_snapshot_header(&exchange->snapshot, line, bytes);
    header_value(line, bytes, "Holdfast-Leader", exchange->leader, sizeof(exchange->leader));
    if (header_value(line, bytes, "Holdfast-Revision", text, sizeof(text))) {
        exchange->revision = strtoull(text, NULL, 10);
    } else if (header_value(line, bytes, "Retry-After", text, sizeof(text))) {
        uint64_t seconds = min_u64(strtoul(text, NULL, 10), RETRY_AFTER_MAX_S);
        exchange->retry_after_ms = (uint32_t)seconds * 1000;
    } else if (header_value(line, bytes, "Content-Type", text, sizeof(text))) {
        text[strcspn(text, "; \t")] = '\0'; /* A proxy may add parameters (RFC 9110, 8.3.1). */
        exchange->is_packed = strcasecmp(text, PACKED_TYPE) == 0;
    } else if (header_value(line, bytes, "Location", text, sizeof(text))) {
        take_location(exchange, text);
    } else if (header_value(line, bytes, "WWW-Authenticate", text, sizeof(text))) {
        exchange->refuses_credential = true;
    }
    return bytes;
}

static struct curl_slist *make_headers(struct holdfast *db, const struct request *request)
{
    char type[128], identity[TOKEN_MAX + 32] = "";
    const struct idempotency *idempotency = request->key;
    char key[sizeof(idempotency->key) + 32] = "", done[sizeof(idempotency->done) + 32] = "";
    if (idempotency != NULL && idempotency->key[0] != '\0')
        snprintf(key, sizeof(key), "Idempotency-Key: %s", idempotency->key);
    if (idempotency != NULL && idempotency->done[0] != '\0')
        snprintf(done, sizeof(done), "Idempotency-Done: %s", idempotency->done);
    snprintf(type, sizeof(type), "Content-Type: %s",
             request->content_type == NULL ? "" : request->content_type);
    pthread_mutex_lock(&db->lock);
    if (db->token[0] != '\0')
        snprintf(identity, sizeof(identity), "Authorization: Bearer %s",
                 idempotency != NULL ? idempotency->token : db->token);
    pthread_mutex_unlock(&db->lock);
    const char *all_keys = request->means_all_keys ? "Holdfast-All-Keys: true" : "";
    const char *accept = request->accepts_packed ? "Accept: " PACKED_TYPE ", application/json"
                                                 : "Accept: application/json";
    const char *const lines[] = { accept, type, "Expect:", identity, key, done, all_keys };
    struct curl_slist *list = NULL;
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        if (lines[i][0] == '\0')
            continue;
        struct curl_slist *longer = curl_slist_append(list, lines[i]);
        if (longer == NULL) {
            curl_slist_free_all(list);
            return NULL;
        }
        list = longer;
    }
    wipe_secret(identity, sizeof(identity));
    return list;
}

/* Sets libcurl's options for one request.  Returns false if libcurl could not copy the method or
 * the URL. */
static bool set_options(CURL *curl, const struct request *request, const char *url,
                        struct curl_slist *headers, struct sending *sending)
{
    curl_easy_reset(curl); /* Resetting the options does not close the open connections. */
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    /* libcurl must not normalize the path, because a key may be "..". */
    curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 0L);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_MAXAGE_CONN, (long)CONNECTION_AGE_MAX_S);
    curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, (long)RECEIVE_BUFFER_SIZE);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, sending->exchange->error);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, sending);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, sending);
    curl_easy_setopt(curl, CURLOPT_PREREQFUNCTION, on_send);
    curl_easy_setopt(curl, CURLOPT_PREREQDATA, sending);
    if (request->content_type != NULL || strcmp(request->method, "POST") == 0) {
        curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)request->body.size);
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS,
                         request->body.size == 0 ? "" : request->body.data);
    }
    return curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request->method) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_URL, url) == CURLE_OK;
}

static enum exchange_end classify_end(CURLcode code, const struct sending *sending)
{
    if (code == CURLE_OK)
        return EXCHANGE_COMPLETED;
    if (sending->too_big)
        return EXCHANGE_TOO_BIG;
    if (sending->sends_begun > 0)
        return EXCHANGE_LOST;
    return code == CURLE_OUT_OF_MEMORY ? EXCHANGE_NO_MEMORY : EXCHANGE_NOT_SENT;
}

/* Fills `out` after libcurl has returned `code`.  Above all, it records whether the request may
 * have reached the node. */
static void record_outcome(const struct holdfast *db, const char *node, CURLcode code,
                           const struct sending *sending, struct exchange *out)
{
    long status = 0;
    curl_easy_getinfo(sending->connection->curl, CURLINFO_RESPONSE_CODE, &status);
    out->status = (int)status;
    out->end = out->body.failed && sending->sends_begun == 0 ? EXCHANGE_NO_MEMORY
                                                             : classify_end(code, sending);
    out->timed_out = code == CURLE_OPERATION_TIMEDOUT;
    if (out->error[0] == '\0')
        snprintf(out->error, sizeof(out->error), "%s", curl_easy_strerror(code));
    if (code != CURLE_OK && status == 0 && tls_explain_failure(db, node, code, out)) {
        out->untrusted = true;
        out->end = EXCHANGE_NOT_SENT;
    }
}

static CURLcode transfer(struct sending *sending)
{
    postpone_deadline(sending);
    return fork_perform(sending->connection->multi, sending->connection->curl, sending->cancel,
                        &sending->deadline_ms);
}

/* Runs the transfer, but does not let libcurl look up the node's host name (resolve.c says why).
 *
 * No lookup is needed if libcurl can reuse an open connection, so first try the transfer without
 * giving libcurl any IP address.  If libcurl starts a lookup, our callback on_lookup aborts the
 * transfer and sets `needs_lookup`.  We then look up the name ourselves, give libcurl the IP
 * addresses, and try again. */
static CURLcode perform(const char *node, struct sending *sending)
{
    struct exchange *out = sending->exchange;
    CURL *curl = sending->connection->curl;
    if (!resolve_is_needed(node))
        return transfer(sending);
    struct curl_slist *forget = resolve_forget(node), *addresses = NULL;
    curl_easy_setopt(curl, CURLOPT_RESOLVE, forget);
    curl_easy_setopt(curl, CURLOPT_RESOLVER_START_FUNCTION, on_lookup);
    curl_easy_setopt(curl, CURLOPT_RESOLVER_START_DATA, sending);
    CURLcode code = forget != NULL ? transfer(sending) : CURLE_OUT_OF_MEMORY;
    /* `needs_lookup` means that libcurl wanted a new connection, and that we aborted the transfer.
     * If sending had already begun, a reused connection broke, and the server may have received the
     * request.  So do not resend it, but return the aborted transfer's error `code`. */
    if (sending->needs_lookup && sending->sends_begun > 0) {
        snprintf(out->error, sizeof(out->error), "connection closed");
    } else if (sending->needs_lookup) {
        uint64_t began_ms = clock_boot_ms();
        code = resolve_node(node, &addresses, out->error, sizeof(out->error));
        if (code == CURLE_OK) {
            out->lookup_ms = clock_boot_ms() - began_ms;
            curl_easy_setopt(curl, CURLOPT_RESOLVE, addresses);
            curl_easy_setopt(curl, CURLOPT_RESOLVER_START_FUNCTION, NULL);
            code = transfer(sending);
        }
    }
    curl_slist_free_all(forget);
    curl_slist_free_all(addresses);
    return code;
}

static uint32_t node_timeout_ms(uint32_t timeout_ms)
{
    uint64_t usual_margin_ms = timeout_ms / 10;
    uint64_t least_margin_ms = min_u64(MARGIN_MIN_MS, timeout_ms / 2);
    return timeout_ms - (uint32_t)max_u64(usual_margin_ms, least_margin_ms);
}

void exchange_run(struct holdfast *db, struct connection *connection, const struct request *request,
                  const char *node, uint32_t timeout_ms, uint32_t connect_ms, struct exchange *out)
{
    struct sending sending = { .exchange = out,
                               .connection = connection,
                               .cancel = request->cancel,
                               .sink = request->sink,
                               .answer_max = db->answer_max };
    struct curl_slist *headers = make_headers(db, request);
    struct buffer url = { 0 };
    CURL *curl = connection->curl;

    memset(out, 0, sizeof(*out));
    out->end = EXCHANGE_NO_MEMORY;
    out->snapshot.node = node;
    buffer_format(&url, "%s", node);
    buffer_text(&url, request->target);
    if (request->takes_timeout)
        param_number(&url, "timeout", node_timeout_ms(timeout_ms), "ms");
    /* A request that has one of the following parameters also has `timeout`, so they begin with
     * `&`. */
    if (request->wait_ms > 0)
        buffer_format(&url, "&wait=%" PRIu64 "ms&poll=%ums", request->wait_ms, request->poll_ms);
    if (request->resume != NULL)
        buffer_format(&url, "&resume=%s", request->resume);
    if (request->key != NULL && request->key->key[0] != '\0')
        buffer_format(&url, "&idempotency_window=%us", request->key->window_s);
    if (request->forbids_redirect)
        param_add(&url, "redirect=0");
    if (headers != NULL && !url.failed && set_options(curl, request, url.data, headers, &sending)) {
        curl_easy_setopt(curl, CURLOPT_USERAGENT, db->user_agent);
        tls_set_curl_options(curl, db);
        if (request->sink == NULL) {
            uint64_t poll_ms = min_u64(request->wait_ms, request->poll_ms);
            if (request->response_ms > timeout_ms)
                sending.silence_ms = poll_ms + timeout_ms;
            curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS,
                             (long)(poll_ms + max_u64(timeout_ms, request->response_ms)));
        } else {
            /* A watch or a download has no total timeout, and fails only after a silence.  It may
             * wait at the node for the call's timeout: for a leader, or for other downloads. */
            bool is_given = request->silence_ms != 0;
            sending.silence_ms =
                max_u64(timeout_ms, is_given ? request->silence_ms : DOWNLOAD_SILENCE_MS);
            sending.sink_silence_ms = is_given ? request->silence_ms : sending.silence_ms;
        }
        curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)connect_ms);
        record_outcome(db, node, perform(node, &sending), &sending, out);
        connection->used_ms = clock_boot_ms();
        /* The options point to this call's stack.  Clear them before the connection is reused. */
        curl_easy_reset(curl);
    }
    curl_slist_free_all(headers);
    buffer_free(&url);
}
