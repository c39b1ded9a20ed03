/* context.c - the OpenSSL settings that certificates and cluster keys share: protocol versions,
 * ciphers and ALPN. */
#include "tls_private.h"

#include <holdfast/values.h>

#include <openssl/err.h>

bool tls_reject(char *why, const char *begin, const char *path)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    reject(why, "%s %.400s: %s", begin, path, reason != NULL ? reason : "unknown error");
    ERR_clear_error();
    return false;
}

/* A proxy that offers both protocols uses the chosen one for everything, and gRPC needs HTTP/2. */
static int choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *size,
                           const unsigned char *offered, unsigned offered_size, void *arg)
{
    static const unsigned char ours[] = "\x02h2\x08http/1.1";
    unsigned char *chosen;
    (void)ssl, (void)arg;
    if (SSL_select_next_proto(&chosen, size, ours, sizeof ours - 1, offered, offered_size) !=
        OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_NOACK;
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

/* No session is resumed: the other side's certificate is verified for each connection. */
SSL_CTX *context_new(bool server, bool for_clients, char *why)
{
    SSL_CTX *context = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
    if (context == NULL ||
        SSL_CTX_set_min_proto_version(context, for_clients ? TLS1_2_VERSION : TLS1_3_VERSION) !=
            1 ||
        SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20") != 1 ||
        SSL_CTX_set_num_tickets(context, 0) != 1) {
        tls_reject(why, "OpenSSL rejects the settings for", server ? "servers" : "clients");
        SSL_CTX_free(context);
        return NULL;
    }
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                     SSL_OP_NO_TICKET | SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    if (for_clients)
        SSL_CTX_set_alpn_select_cb(context, choose_protocol, NULL);
    /* An idle connection keeps no buffers: 19 KiB instead of 33. */
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    return context;
}
