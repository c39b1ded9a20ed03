/* tls_connection.c - creates TLS connections as bufferevents, and reads, writes and inspects them.
 *
 * This file works around several shortcomings of libevent's OpenSSL bufferevents:
 *   - They use a separate TLS record and system call for each piece of output.  tls_write_now
 *     avoids that.
 *   - They close without sending close_notify, so tls_close_notify sends it.
 *   - They run the expensive handshake as soon as bytes arrive, so a server cannot limit the time
 *     that it spends on handshakes.
 *   - They can report the end of the input before they have delivered its last bytes.
 *
 * To avoid the last two problems, the server does not let libevent read from the connections that
 * it accepts.  It reads them itself, with tls_read, and leaves only the writing to libevent.
 *
 * Never set a read watermark on these bufferevents.  libevent would overlook input that OpenSSL has
 * already buffered, and the connection would hang. */
#include <base/limits.h>
#include <base/panic.h>
#include <tls/certificates.h>
#include <tls/cluster_key.h>
#include <tls/tls.h>
#include <tls/tls_state.h>

#include <arpa/inet.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/bufferevent_ssl.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum {
    /* The most bytes that tls_write_now handles, because it must copy them into one contiguous
     * buffer.  Larger output is left to libevent. */
    WRITE_MAX = 64 * 1024,
    /* The most socket reads in one call of tls_read.  Each TLS record takes two reads.  OpenSSL
     * keeps reading as long as the records that arrive have no application data, for example when a
     * ClientHello is split into one-byte records.  Without this limit, a fast sender could occupy
     * the thread indefinitely. */
    SOCKET_READS_MAX = 32,
};

static_assert(TLS_RECORD_MAX == SSL3_RT_MAX_PLAIN_LENGTH, "tls_read takes whole records");

static SSL *new_connection(struct tls *tls, bool server)
{
    pthread_mutex_lock(&tls->lock);
    SSL_CTX *context = server ? tls->server : tls->client;
    SSL *ssl = context != NULL ? SSL_new(context) : NULL;
    pthread_mutex_unlock(&tls->lock);
    require_memory(ssl != NULL);
    return ssl;
}

static struct bufferevent *new_bufferevent(struct event_base *base, SSL *ssl, int options,
                                           enum bufferevent_ssl_state state)
{
    struct bufferevent *bev =
        bufferevent_openssl_socket_new(base, -1, ssl, state, options | BEV_OPT_CLOSE_ON_FREE);
    require_memory(bev != NULL);
    bufferevent_openssl_set_allow_dirty_shutdown(bev, 1);
    return bev;
}

struct bufferevent *tls_accept(struct tls *tls, struct event_base *base)
{
    SSL *ssl = new_connection(tls, true);
    SSL_set_accept_state(ssl);
    /* Make SSL_read return after each TLS record that has no application data.  By default it
     * continues with the next record.  A client could then hold up the event loop with a flood of
     * KeyUpdate records, each of which costs as much as a request. */
    SSL_clear_mode(ssl, SSL_MODE_AUTO_RETRY);
    /* Declare the connection as already open, so that libevent leaves the handshake to tls_read. */
    return new_bufferevent(base, ssl, 0, BUFFEREVENT_SSL_OPEN);
}

static bool is_ip(const char *host)
{
    unsigned char address[16];
    return inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
}

struct bufferevent *tls_connect(struct tls *tls, struct event_base *base, const char *host,
                                unsigned key, int options)
{
    SSL *ssl = new_connection(tls, false);
    cluster_key_choose(ssl, key);
    if (host != NULL && is_ip(host)) {
        require_memory(X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1);
    } else if (host != NULL) {
        require_memory(SSL_set1_host(ssl, host) == 1);
        require_memory(SSL_set_tlsext_host_name(ssl, host) == 1);
    }
    return new_bufferevent(base, ssl, options, BUFFEREVENT_SSL_CONNECTING);
}

/* ---- the other side's identity */

bool tls_is_secure(struct bufferevent *bev)
{
    return bufferevent_openssl_get_ssl(bev) != NULL;
}

bool tls_is_open(struct bufferevent *bev)
{
    const SSL *ssl = bufferevent_openssl_get_ssl(bev);
    return ssl == NULL || SSL_is_init_finished(ssl);
}

/* Returns a new reference to the current server or client context, so that the context survives a
 * reload of the certificates.  The caller releases the reference with SSL_CTX_free. */
static SSL_CTX *take_context(struct tls *tls, bool server)
{
    pthread_mutex_lock(&tls->lock);
    SSL_CTX *context = server ? tls->server : tls->client;
    SSL_CTX_up_ref(context);
    pthread_mutex_unlock(&tls->lock);
    return context;
}

unsigned tls_key_count(struct tls *tls)
{
    SSL_CTX *context = take_context(tls, true);
    unsigned n = cluster_key_count(context);
    SSL_CTX_free(context);
    return n > 0 ? n : 1;
}

bool tls_own_matches_host(struct tls *tls, const char *host)
{
    SSL_CTX *context = take_context(tls, true);
    bool good = cluster_key_count(context) > 0 ||
                certificates_match_host(SSL_CTX_get0_certificate(context), host);
    SSL_CTX_free(context);
    return good;
}

bool tls_is_accepted(struct tls *tls, struct bufferevent *bev)
{
    SSL *ssl = bufferevent_openssl_get_ssl(bev);
    if (ssl == NULL || !SSL_is_init_finished(ssl))
        return true;
    SSL_CTX *context = take_context(tls, SSL_is_server(ssl));
    bool good = cluster_key_is_used(ssl) ? cluster_key_accepts(context, ssl)
                                         : certificates_accept(context, ssl);
    SSL_CTX_free(context);
    return good;
}

/* Returns the other side's certificate, or NULL if the other side has no verified certificate. */
static X509 *certificate_of(struct bufferevent *bev)
{
    const SSL *ssl = bufferevent_openssl_get_ssl(bev);
    if (ssl == NULL || !SSL_is_init_finished(ssl) || SSL_get_verify_result(ssl) != X509_V_OK)
        return NULL;
    return SSL_get0_peer_certificate(ssl);
}

bool tls_has_expired(struct bufferevent *bev)
{
    const X509 *certificate = certificate_of(bev);
    return certificate != NULL && !cluster_key_is_used(bufferevent_openssl_get_ssl(bev)) &&
           X509_cmp_current_time(X509_get0_notAfter(certificate)) < 0;
}

/* Returns NULL if `names` has no URI, or several. */
static const ASN1_STRING *only_uri(const GENERAL_NAMES *names)
{
    const ASN1_STRING *uri = NULL;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_URI && uri != NULL)
            return NULL;
        if (name->type == GEN_URI)
            uri = name->d.uniformResourceIdentifier;
    }
    return uri;
}

static bool has_signing_usage(X509 *certificate)
{
    return (X509_get_extension_flags(certificate) & EXFLAG_KUSAGE) != 0 &&
           (X509_get_key_usage(certificate) & (KU_KEY_CERT_SIGN | KU_CRL_SIGN)) != 0;
}

/* SPIFFE's X509-SVID, sections 3.1 and 5.2: a caller's certificate cannot sign certificates or
 * lists, and its ID has a path.  An ID without one is the trust domain's own. */
static bool is_uri_of_caller(X509 *certificate, const char *uri)
{
    static const char scheme[] = "spiffe://";
    if ((X509_get_extension_flags(certificate) & EXFLAG_CA) != 0 || has_signing_usage(certificate))
        return false;
    /* Text without a scheme is no URI, and could name a user such as root. */
    if (strncasecmp(uri, scheme, sizeof scheme - 1) != 0)
        return strchr(uri, ':') != NULL;
    const char *path = strchr(uri + sizeof scheme - 1, '/');
    return path != NULL && path[1] != '\0';
}

/* An intermediate authority is no caller either: its name constraints do not bind its own name.
 * CA:TRUE alone says nothing here, because `openssl req -x509` sets it by default.  A self-signed
 * certificate is accepted only if the operator has listed that very certificate. */
static bool is_intermediate_authority(X509 *certificate)
{
    return has_signing_usage(certificate) && X509_self_signed(certificate, 0) != 1;
}

bool tls_client_name(struct bufferevent *bev, char out[IDENTITY_NAME_MAX + 1])
{
    X509 *certificate = certificate_of(bev);
    if (certificate == NULL || is_intermediate_authority(certificate))
        return false;
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int slot = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    /* A certificate with several common names is ambiguous, so we use none of them. */
    if (slot >= 0 && X509_NAME_get_index_by_NID(subject, NID_commonName, slot) >= 0)
        return false;
    GENERAL_NAMES *names =
        slot < 0 ? X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL) : NULL;
    const ASN1_STRING *name =
        slot < 0 ? only_uri(names) : X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, slot));
    unsigned char *text = NULL;
    int size = name != NULL ? ASN1_STRING_to_UTF8(&text, name) : 0;
    GENERAL_NAMES_free(names);
    bool good = size > 0 && size <= IDENTITY_NAME_MAX && memchr(text, '\0', (size_t)size) == NULL;
    good = good && (slot >= 0 || is_uri_of_caller(certificate, (const char *)text));
    if (good) {
        memcpy(out, text, (size_t)size);
        out[size] = '\0';
    }
    OPENSSL_free(text);
    return good;
}

bool tls_matches_host(struct bufferevent *bev, const char *host)
{
    const SSL *ssl = bufferevent_openssl_get_ssl(bev);
    return ssl == NULL || cluster_key_is_used(ssl) ||
           certificates_match_host(certificate_of(bev), host);
}

/* ---- explaining a failed connection */

/* Returns true if `error` means that the other side speaks plain HTTP.  On a server, OpenSSL
 * recognizes an HTTP request.  On a client, OpenSSL takes "HTTP/" for a record header, and objects
 * to its version or its length, depending on the release of OpenSSL. */
static bool is_plain_text(const SSL *ssl, unsigned long error)
{
    int reason = ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
    if (SSL_is_server(ssl))
        return reason == SSL_R_HTTP_REQUEST;
    return !SSL_is_init_finished(ssl) &&
           (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_PACKET_LENGTH_TOO_LONG);
}

bool tls_explain_error(struct bufferevent *bev, unsigned long error, char *out, size_t size)
{
    const SSL *ssl = bufferevent_openssl_get_ssl(bev);
    out[0] = '\0';
    if (ssl == NULL)
        return false;
    const char *reason = error != 0 ? ERR_reason_error_string(error) : NULL;
    long verified = SSL_get_verify_result(ssl);
    if (ERR_GET_REASON(error) == SSL_R_CERTIFICATE_VERIFY_FAILED && verified != X509_V_OK)
        reason = X509_verify_cert_error_string(verified);
    bool plain_http = is_plain_text(ssl, error);
    if (plain_http && !SSL_is_server(ssl))
        reason = "the other side does not use TLS";
    /* If two nodes' cluster keys differ, OpenSSL falls back to certificates and reports a
     * certificate error.  Report the real cause instead. */
    if (reason != NULL && !plain_http && cluster_key_count(SSL_get_SSL_CTX(ssl)) > 0)
        reason = "the other side does not have the same cluster key";
    if (reason != NULL)
        snprintf(out, size, "%s", reason);
    return plain_http;
}

bool tls_why_failed(struct bufferevent *bev, char *out, size_t size)
{
    unsigned long error = 0;
    /* libevent returns the errors newest first, and we want the oldest.  Skip the values for which
     * ERR_GET_LIB is 0: those are results of SSL_get_error, not OpenSSL error codes. */
    unsigned long next = bufferevent_get_openssl_error(bev);
    while (next != 0) {
        if (ERR_GET_LIB(next) != 0)
            error = next;
        next = bufferevent_get_openssl_error(bev);
    }
    return tls_explain_error(bev, error, out, size);
}

/* ---- input and output */

/* An OpenSSL callback that limits how many times one call of tls_read may read the socket.  OpenSSL
 * calls it before and after each operation on the socket.  Once the allowed reads are used up, the
 * callback makes the socket appear empty.  The rest of the input stays in the kernel, so the socket
 * is still readable at the next poll. */
static long limit_socket_reads(BIO *socket, int operation, const char *data, size_t size, int argi,
                               long argl, int result, size_t *processed)
{
    unsigned *reads_left = (void *)BIO_get_callback_arg(socket);
    (void)data, (void)size, (void)argi, (void)argl, (void)processed;
    if (operation != BIO_CB_READ)
        return result;
    if (*reads_left == 0) {
        BIO_clear_retry_flags(socket);
        BIO_set_retry_read(socket);
        return -1;
    }
    *reads_left -= 1;
    return result;
}

struct tls_input tls_read(struct bufferevent *bev, void *buffer)
{
    SSL *ssl = bufferevent_openssl_get_ssl(bev);
    BIO *socket = SSL_get_rbio(ssl);
    unsigned reads_left = SOCKET_READS_MAX;
    ERR_clear_error();
    BIO_set_callback_arg(socket, (char *)&reads_left);
    BIO_set_callback_ex(socket, limit_socket_reads);
    int size = SSL_read(ssl, buffer, TLS_RECORD_MAX);
    BIO_set_callback_ex(socket, NULL);
    BIO_set_callback_arg(socket, NULL);
    switch (SSL_get_error(ssl, size)) {
    case SSL_ERROR_NONE:
        return (struct tls_input){ .status = TLS_INPUT_DATA, .size = (size_t)size };
    case SSL_ERROR_WANT_READ:
        return (struct tls_input){ .status = TLS_INPUT_NEEDS_READ };
    case SSL_ERROR_WANT_WRITE:
        return (struct tls_input){ .status = TLS_INPUT_NEEDS_WRITE };
    case SSL_ERROR_ZERO_RETURN:
        return (struct tls_input){ .status = TLS_INPUT_END };
    default:
        break;
    }
    struct tls_input failure = { .status = TLS_INPUT_FAILED, .error = ERR_peek_error() };
    ERR_clear_error();
    return failure;
}

void tls_write_now(struct bufferevent *bev)
{
    struct evbuffer *bytes = bufferevent_get_output(bev);
    SSL *ssl = bufferevent_openssl_get_ssl(bev);
    size_t size = evbuffer_get_length(bytes);
    if (size == 0 || size > WRITE_MAX || !SSL_is_init_finished(ssl))
        return;
    const unsigned char *data = evbuffer_pullup(bytes, -1);
    require_memory(data != NULL);
    ERR_clear_error();
    /* If SSL_write blocks or fails, leave the output as it is.  libevent then repeats the write
     * from the same first byte, as OpenSSL requires, and reports any failure. */
    if (SSL_write(ssl, data, (int)size) > 0)
        evbuffer_drain(bytes, size);
    ERR_clear_error();
}

uint64_t tls_written(struct bufferevent *bev)
{
    const SSL *ssl = bufferevent_openssl_get_ssl(bev);
    return BIO_number_written(SSL_get_wbio(ssl));
}

void tls_close_notify(struct bufferevent *bev)
{
    SSL *ssl = bufferevent_openssl_get_ssl(bev);
    if (ssl == NULL || !SSL_is_init_finished(ssl) ||
        (SSL_get_shutdown(ssl) & SSL_SENT_SHUTDOWN) != 0)
        return;
    ERR_clear_error();
    (void)SSL_shutdown(ssl);
    ERR_clear_error();
}
