/* context.c - the OpenSSL settings that apply both to TLS with certificates and to TLS with cluster
 * keys: protocol versions, ciphers and ALPN.
 *
 * A new context starts with the system's policy from openssl.cnf.  Setting our own lists of ciphers
 * or key exchange groups would replace that policy.  So this file only narrows the policy: it
 * raises the minimum version, and rejects individual ciphers and groups. */
#include <tls/context.h>

#include <openssl/err.h>
#include <string.h>
#include <sys/param.h>

bool tls_reject(struct error_text *why, const char *begin, const char *path)
{
    /* For a file that cannot be opened, the last error only says "system lib". */
    unsigned long first = ERR_peek_error();
    const char *reason = ERR_SYSTEM_ERROR(first) ? strerror(ERR_GET_REASON(first))
                                                 : ERR_reason_error_string(ERR_peek_last_error());
    error_text_set(why, "%s %.400s: %s", begin, path, reason != NULL ? reason : "unknown error");
    ERR_clear_error();
    return false;
}

/* Returns true for the settings of a client port, and false for those of the links between
 * nodes. */
static bool is_for_clients(const struct tls_files *files)
{
    return !files->is_peer_link && !path_is_set(files->cluster_key);
}

/* Chooses the application protocol (ALPN), and prefers HTTP/2 to HTTP/1.1.  A proxy that offers
 * both sends all its requests in the chosen protocol, so choosing HTTP/1.1 would break its gRPC
 * calls, which need HTTP/2. */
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

/* ---- ciphers and groups */

/* OpenSSL's default security callback, which enforces the system's security level.  The callback is
 * the same for all contexts.  It is saved when the first context is created, before other threads
 * use TLS. */
static int (*check_security_level)(const SSL *ssl, const SSL_CTX *context, int operation, int bits,
                                   int nid, void *subject, void *arg);

/* Allows every cipher of TLS 1.3.  For TLS 1.2, allows only ECDHE with AES-GCM or ChaCha20. */
static bool is_allowed_cipher(const SSL_CIPHER *cipher)
{
    int exchange = SSL_CIPHER_get_kx_nid(cipher), encryption = SSL_CIPHER_get_cipher_nid(cipher);
    return exchange == NID_kx_any ||
           (exchange == NID_kx_ecdhe &&
            (encryption == NID_aes_128_gcm || encryption == NID_aes_256_gcm ||
             encryption == NID_chacha20_poly1305));
}

/* We refuse key exchanges in finite-field groups.  The client chooses the group, and a finite-field
 * group costs the server many times as much CPU as any elliptic curve.  A key exchange cannot be
 * interrupted, so unauthenticated clients could stall the event loop with these groups. */
static bool is_finite_field_group(int nid)
{
    return nid == NID_ffdhe2048 || nid == NID_ffdhe3072 || nid == NID_ffdhe4096 ||
           nid == NID_ffdhe6144 || nid == NID_ffdhe8192;
}

/* OpenSSL calls this before it uses a cipher, a group, a key or a protocol version.  Returning 0
 * forbids the use. */
static int check_security(const SSL *ssl, const SSL_CTX *context, int operation, int bits, int nid,
                          void *subject, void *arg)
{
    unsigned kind = (unsigned)operation & SSL_SECOP_OTHER_TYPE;
    if ((kind == SSL_SECOP_OTHER_CIPHER && !is_allowed_cipher(subject)) ||
        (kind == SSL_SECOP_OTHER_CURVE && is_finite_field_group(nid)))
        return 0;
    return check_security_level(ssl, context, operation, bits, nid, subject, arg);
}

/* ---- versions */

static long lowest_version(SSL_CTX *context, const struct tls_files *files)
{
    if (!is_for_clients(files) || files->min_version == TLS_MIN_1_3)
        return TLS1_3_VERSION;
    if (files->min_version == TLS_MIN_1_2)
        return TLS1_2_VERSION;
    long system_lowest = SSL_CTX_get_min_proto_version(context);
    return MAX(system_lowest, TLS1_2_VERSION);
}

static bool set_lowest_version(SSL_CTX *context, const struct tls_files *files,
                               struct error_text *why)
{
    long lowest = lowest_version(context, files);
    /* OpenSSL returns 0 if the system sets no highest version. */
    long system_highest = SSL_CTX_get_max_proto_version(context);
    if (system_highest != 0 && system_highest < lowest)
        return reject(why,
                      "connections of %s need TLS %s, but MaxProtocol in openssl.cnf forbids it: "
                      "raise or remove that setting",
                      is_for_clients(files) ? "clients" : "nodes",
                      lowest == TLS1_2_VERSION ? "1.2" : "1.3");
    return SSL_CTX_set_min_proto_version(context, lowest) == 1 ||
           tls_reject(why, "OpenSSL rejects the lowest version of", "TLS");
}

/* ---- contexts */

/* Session tickets and the session cache are turned off, so that the other side's certificate is
 * verified for each new connection. */
SSL_CTX *context_new(const struct tls_files *files, bool server, struct error_text *why)
{
    SSL_CTX *context = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
    if (context == NULL) {
        tls_reject(why, "OpenSSL rejects the settings for", server ? "servers" : "clients");
        return NULL;
    }
    if (!set_lowest_version(context, files, why)) {
        SSL_CTX_free(context);
        return NULL;
    }
    if (check_security_level == NULL)
        check_security_level = SSL_CTX_get_security_callback(context);
    SSL_CTX_set_security_callback(context, check_security);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                     SSL_OP_NO_TICKET | SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    if (is_for_clients(files))
        SSL_CTX_set_alpn_select_cb(context, choose_protocol, NULL);
    /* Let OpenSSL free the buffers of an idle connection.  Such a connection then takes 19 KiB
     * instead of 33 KiB. */
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    return context;
}
