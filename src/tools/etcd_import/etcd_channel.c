/* etcd_channel.c - implements a gRPC client with nghttp2 on a blocking socket.
 *
 * A call is one HTTP/2 stream.  Each message on it has a prefix of five bytes: a flag for
 * compression, and the size as four big-endian bytes.  The call's status arrives in the trailing
 * headers grpc-status and grpc-message. */
#include <tools/etcd_import/etcd_channel.h>

#include <base/blob.h>
#include <base/encoding/percent.h>
#include <base/os/address.h>
#include <base/os/text_file.h>
#include <base/panic.h>
#include <http/grpc.h>
#include <tls/x509_files.h>
#include <wire/kv.h>

#include <errno.h>
#include <netdb.h>
#include <nghttp2/nghttp2.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PREFIX_SIZE = 5, WINDOW_BYTES = 1 << 30, NO_STATUS = -1 };

struct channel {
    const struct channel_config *config;
    int fd; /* The socket, or -1 while the channel is not connected. */
    SSL *ssl;
    nghttp2_session *session;

    /* The remaining fields describe the current call. */
    int32_t stream; /* The id of the call's HTTP/2 stream, or 0 if the call has ended. */
    /* `out` holds the request, of which `sent` bytes were passed to nghttp2.  `in` holds the
     * received bytes, of which `taken` were returned to the caller. */
    struct encoded_items out, in;
    size_t sent, taken;
    struct channel_error status;
};

/* ---- Opening and closing the connection */

static void disconnect(struct channel *channel)
{
    nghttp2_session_del(channel->session);
    SSL_free(channel->ssl);
    if (channel->fd >= 0)
        close(channel->fd);
    channel->session = NULL;
    channel->ssl = NULL;
    channel->fd = -1;
    channel->stream = 0;
}

static bool fail(struct channel *channel, struct channel_error *error, const char *text)
{
    *error = (struct channel_error){ .code = GRPC_UNAVAILABLE, .is_local = true };
    error_text_set(&error->why, "%s", text);
    disconnect(channel);
    return false;
}

static enum channel_cause cause_of_failure(long verdict)
{
    unsigned long tls_error = ERR_peek_error();
    if (verdict != X509_V_OK)
        return CHANNEL_UNTRUSTED;
    if (ERR_GET_LIB(tls_error) == ERR_LIB_SSL && ERR_GET_REASON(tls_error) >= SSL_AD_REASON_OFFSET)
        return CHANNEL_TLS_ALERT;
    return errno == 0 || errno == ECONNRESET ? CHANNEL_CLOSED : CHANNEL_OTHER;
}

static bool fail_io(struct channel *channel, struct channel_error *error)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    long verdict = channel->ssl != NULL ? SSL_get_verify_result(channel->ssl) : X509_V_OK;
    enum channel_cause cause = cause_of_failure(verdict);
    struct error_text text;
    if (verdict != X509_V_OK)
        error_text_set(&text, "its certificate is not accepted: %s",
                       X509_verify_cert_error_string(verdict));
    else if (reason != NULL)
        error_text_set(&text, "TLS: %s", reason);
    else if (errno == 0)
        error_text_set(&text, "the connection was closed");
    else if (errno == EAGAIN || errno == EINPROGRESS)
        error_text_set(&text, "it does not respond");
    else
        error_text_set(&text, "%s", strerror(errno));
    ERR_clear_error();
    fail(channel, error, text.text);
    error->cause = cause;
    return false;
}

static bool open_socket(struct channel *channel, struct channel_error *error)
{
    const struct channel_config *config = channel->config;
    int lookup;
    channel->fd = address_connect(config->host, config->port, config->timeout_s, &lookup);
    if (lookup != 0)
        return fail(channel, error, gai_strerror(lookup));
    return channel->fd >= 0 || fail_io(channel, error);
}

static bool load_files(SSL_CTX *context, const struct channel_config *config,
                       struct error_text *why)
{
    if (config->cacert == NULL)
        require_memory(SSL_CTX_set_default_verify_paths(context) == 1);
    else if (!x509_trust(context, config->cacert, why))
        return false;
    if (config->cert == NULL)
        return true;
    const char *key_path = config->key != NULL ? config->key : config->cert;
    EVP_PKEY *key = x509_read_key(key_path, text_file_read, why);
    bool ok = key != NULL && x509_use_identity(context, config->cert, key, key_path, why);
    EVP_PKEY_free(key);
    return ok;
}

static bool start_tls(struct channel *channel, struct channel_error *error)
{
    char host[sizeof channel->config->host];
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    require_memory(context != NULL);
    struct error_text why = { "out of memory" };
    SSL *ssl = load_files(context, channel->config, &why) ? SSL_new(context) : NULL;
    channel->ssl = ssl;
    SSL_CTX_free(context);
    if (ssl == NULL) {
        ERR_clear_error();
        return fail(channel, error, why.text);
    }
    memcpy(host, channel->config->host, sizeof host);
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    /* Make SSL_read return after a TLS record without application data, such as a session ticket.
     * Otherwise SSL_read could block forever on the next record, because our timeout applies only
     * to the poll before each SSL_read. */
    SSL_clear_mode(ssl, SSL_MODE_AUTO_RETRY);
    SSL_set_alpn_protos(ssl, (const unsigned char *)"\2h2", 3);
    bool is_address = X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1;
    ERR_clear_error();
    errno = 0;
    bool checks_host =
        is_address || (SSL_set1_host(ssl, host) && SSL_set_tlsext_host_name(ssl, host));
    if (checks_host && SSL_set_fd(ssl, channel->fd) == 1 && SSL_connect(ssl) == 1)
        return true;
    return fail_io(channel, error);
}

/* ---- Exchanging HTTP/2 frames through nghttp2 */

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t size, uint8_t flags, void *arg)
{
    struct channel_error *status = &((struct channel *)arg)->status;
    struct slice text = slice_of(value, size < ERROR_TEXT_MAX ? size : ERROR_TEXT_MAX - 1);
    uint64_t code;
    (void)session, (void)frame, (void)flags;
    if (slice_equal(slice_of(name, name_size), slice_text("grpc-status")))
        status->code = slice_number(text, &code) && code < 100 ? (int)code : GRPC_INTERNAL;
    if (slice_equal(slice_of(name, name_size), slice_text("grpc-message"))) {
        bool is_valid = percent_decode(text, false, (unsigned char *)status->why.text, &size);
        status->why.text[is_valid ? size : 0] = '\0';
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data,
                   size_t size, void *arg)
{
    (void)session, (void)flags, (void)stream;
    encoded_items_append(&((struct channel *)arg)->in, slice_of(data, size));
    return 0;
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t code, void *arg)
{
    (void)session, (void)stream, (void)code;
    ((struct channel *)arg)->stream = 0;
    return 0;
}

static ssize_t read_request(nghttp2_session *session, int32_t stream, uint8_t *buf, size_t size,
                            uint32_t *flags, nghttp2_data_source *source, void *arg)
{
    struct channel *channel = arg;
    (void)session, (void)stream, (void)source;
    if (size >= channel->out.size - channel->sent) {
        size = channel->out.size - channel->sent;
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    memcpy(buf, channel->out.bytes + channel->sent, size);
    channel->sent += size;
    return (ssize_t)size;
}

static void start_session(struct channel *channel)
{
    const nghttp2_settings_entry window = { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES };
    nghttp2_session_callbacks *callbacks;
    require_memory(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    require_memory(nghttp2_session_client_new(&channel->session, callbacks, channel) == 0);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_submit_settings(channel->session, 0, &window, 1);
    nghttp2_session_set_local_window_size(channel->session, 0, 0, WINDOW_BYTES);
}

/* Writes all frames that nghttp2 has queued.  Returns false if a write fails; the reason is then in
 * errno or in OpenSSL's error queue. */
static bool send_frames(struct channel *channel)
{
    struct encoded_items all = { 0 };
    const uint8_t *frame;
    bool sent = true;
    for (ssize_t size; (size = nghttp2_session_mem_send(channel->session, &frame)) > 0;)
        encoded_items_append(&all, slice_of(frame, (size_t)size));
    for (size_t at = 0; sent && at < all.size;) {
        errno = 0;
        ssize_t n = channel->ssl != NULL
                        ? SSL_write(channel->ssl, all.bytes + at, (int)(all.size - at))
                        : write(channel->fd, all.bytes + at, all.size - at);
        at += n > 0 ? (size_t)n : 0;
        sent = n > 0 || errno == EINTR;
    }
    encoded_items_clear(&all);
    return sent;
}

/* Sends the queued frames, waits for input, and passes the bytes of one read to nghttp2. */
static bool exchange(struct channel *channel, struct channel_error *error)
{
    unsigned char buf[64 * 1024];
    struct pollfd readable = { .fd = channel->fd, .events = POLLIN };
    SSL *ssl = channel->ssl;
    int timeout_ms = 1000 * channel->config->timeout_s;
    /* Read even if sending has failed.  A server that closed the connection may have sent a TLS
     * alert, which explains more than the failed write does. */
    bool sent = send_frames(channel);
    ERR_clear_error();
    if (sent && (ssl == NULL || SSL_pending(ssl) == 0) && poll(&readable, 1, timeout_ms) == 0) {
        fail(channel, error, "it does not respond");
        error->code = GRPC_DEADLINE_EXCEEDED;
        return false;
    }
    errno = 0;
    ssize_t n = ssl != NULL ? SSL_read(ssl, buf, sizeof buf) : read(channel->fd, buf, sizeof buf);
    if (n <= 0 && sent &&
        (errno == EINTR || (ssl != NULL && SSL_get_error(ssl, (int)n) == SSL_ERROR_WANT_READ)))
        return true;
    if (n <= 0 || !sent)
        return fail_io(channel, error);
    bool is_parsed = nghttp2_session_mem_recv(channel->session, buf, (size_t)n) == n;
    if (is_parsed && (channel->stream == 0 || nghttp2_session_want_read(channel->session)))
        return true;
    return fail(channel, error, "it does not speak gRPC");
}

/* ---- Making calls */

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){ (uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                         strlen(value), 0 };
}

bool channel_call(struct channel *channel, const char *method, struct slice request,
                  struct channel_error *error)
{
    const struct channel_config *config = channel->config;
    char authority[sizeof config->host + 16];
    unsigned char prefix[PREFIX_SIZE] = { 0 };
    snprintf(authority, sizeof authority, strchr(config->host, ':') != NULL ? "[%s]:%s" : "%s:%s",
             config->host, config->port);
    const nghttp2_nv headers[] = {
        header(":method", "POST"),   header(":scheme", config->tls ? "https" : "http"),
        header(":path", method),     header(":authority", authority),
        header("te", "trailers"),    header("content-type", "application/grpc"),
        header("hasleader", "true"), header("token", config->token != NULL ? config->token : ""),
    };
    if (channel->stream != 0)
        disconnect(channel);
    if (channel->fd < 0) {
        if (!open_socket(channel, error) || (config->tls && !start_tls(channel, error)))
            return false;
        start_session(channel);
    }
    channel->in.size = channel->out.size = channel->sent = channel->taken = 0;
    channel->status = (struct channel_error){ .code = NO_STATUS };
    big_endian_put(prefix + 1, request.size, 4);
    encoded_items_append(&channel->out, slice_of(prefix, sizeof prefix));
    encoded_items_append(&channel->out, request);
    size_t n_headers = sizeof headers / sizeof *headers;
    if (config->token == NULL || config->token[0] == '\0')
        n_headers--; /* Leave out the last header, "token". */
    channel->stream =
        nghttp2_submit_request(channel->session, NULL, headers, n_headers,
                               &(nghttp2_data_provider){ .read_callback = read_request }, NULL);
    if (channel->stream < 0)
        return fail(channel, error, "the connection takes no more calls");
    send_frames(channel); /* If sending fails, the next channel_receive reports the error. */
    return true;
}

static bool report_end(struct channel *channel, struct channel_error *error)
{
    if (channel->status.code <= GRPC_OK)
        return fail(channel, error, "it ended a call without a response");
    *error = channel->status;
    return false;
}

bool channel_receive(struct channel *channel, size_t size_max, struct slice *message,
                     struct channel_error *error)
{
    struct encoded_items *in = &channel->in;
    for (;;) {
        size_t left = in->size - channel->taken;
        size_t size = left >= PREFIX_SIZE ? big_endian_get(in->bytes + channel->taken + 1, 4) : 0;
        if (size > size_max) {
            fail(channel, error, "");
            error_text_set(&error->why, "it sent a message of %zu bytes; the limit is %zu", size,
                           size_max);
            error->code = GRPC_RESOURCE_EXHAUSTED;
            error->size = size;
            return false;
        }
        if (left >= PREFIX_SIZE + size) {
            *message = slice_of(in->bytes + channel->taken + PREFIX_SIZE, size);
            channel->taken += PREFIX_SIZE + size;
            return true;
        }
        if (channel->stream == 0)
            return report_end(channel, error);
        if (channel->taken > 0)
            memmove(in->bytes, in->bytes + channel->taken, left);
        in->size = left;
        channel->taken = 0;
        if (!exchange(channel, error))
            return false;
    }
}

bool channel_finish(struct channel *channel, struct channel_error *error)
{
    while (channel->stream != 0 && channel->in.size == channel->taken)
        if (!exchange(channel, error))
            return false;
    return channel->status.code == GRPC_OK || report_end(channel, error);
}

struct channel *channel_new(const struct channel_config *config)
{
    struct channel *channel = memory_new(sizeof *channel);
    channel->config = config;
    channel->fd = -1;
    return channel;
}

void channel_free(struct channel *channel)
{
    if (channel == NULL)
        return;
    disconnect(channel);
    encoded_items_clear(&channel->in);
    encoded_items_clear(&channel->out);
    free(channel);
}
