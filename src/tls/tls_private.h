/* tls_private.h - what the files of this folder share: contexts of OpenSSL, made from files. */
#ifndef TLS_PRIVATE_H
#define TLS_PRIVATE_H

#include <holdfast/tls.h>

#include <openssl/ssl.h>

/* Writes "<begin> <path>: <OpenSSL's reason>" to `why`, and clears OpenSSL's errors.  Always
 * returns false. */
bool tls_reject(char *why, const char *begin, const char *path);

/* Creates a server or client context with the settings that certificates and cluster keys share.  A
 * context for a client port also offers HTTP/2, and may accept TLS 1.2.  On failure, returns NULL
 * with the reason in `why`. */
SSL_CTX *context_new(const struct tls_files *files, bool server, char *why);

/* The path of a file that is not configured is NULL or empty. */
static inline bool path_is_set(const char *path)
{
    return path != NULL && path[0] != '\0';
}

/* ---- certificates.c */

SSL_CTX *certificates_context(const struct tls_files *files, bool server, char *why);
/* Returns the earliest expiry time in the context's own certificate chain, in seconds since 1970.
 * Returns 0 if the context has no certificate. */
int64_t certificates_expire(const SSL_CTX *context);
/* Verifies the certificate of an open connection again, against the CA and the revocation list of
 * `context`.  Returns true if the certificate is still accepted. */
bool certificates_accept(SSL_CTX *context, SSL *connection);

/* ---- cluster_key.c */

SSL_CTX *cluster_key_context(const struct tls_files *files, bool server, char *why);
/* Returns true if the context authenticates with cluster keys, and false if it uses
 * certificates. */
bool cluster_key_is_in_context(const SSL_CTX *context);
unsigned cluster_key_count(const SSL_CTX *context);
/* Selects which cluster key a client connection offers.  `slot` is taken modulo the number of
 * keys. */
void cluster_key_choose(SSL *connection, unsigned slot);
/* Returns true if the connection's handshake used a cluster key, even if that key has since been
 * removed from the file. */
bool cluster_key_is_used(const SSL *connection);
bool cluster_key_accepts(const SSL_CTX *context, const SSL *connection);

#endif
