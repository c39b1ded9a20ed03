/* tls_private.h - what the files of this folder share: contexts of OpenSSL, made from files. */
#ifndef TLS_PRIVATE_H
#define TLS_PRIVATE_H

#include <holdfast/tls.h>

#include <openssl/ssl.h>

/* Writes "<begin>: <OpenSSL's reason>" to `why`, and clears OpenSSL's errors.  Returns false. */
bool tls_reject(char *why, const char *begin, const char *path);

/* Setup shared by certificates and cluster keys.  A port for clients also accepts HTTP/2, and may
 * accept TLS 1.2.  NULL with a message in `why`. */
SSL_CTX *context_new(const struct tls_files *files, bool server, char *why);

/* The path of a file that is not configured is NULL or empty. */
static inline bool path_is_set(const char *path)
{
    return path != NULL && path[0] != '\0';
}

/* ---- certificates.c */

SSL_CTX *certificates_context(const struct tls_files *files, bool server, char *why);
/* When the first of the context's own certificates expires. */
int64_t certificates_expire(const SSL_CTX *context);
/* Whether this context would accept the other side's certificate now. */
bool certificates_accept(SSL_CTX *context, SSL *connection);

/* ---- cluster_key.c */

SSL_CTX *cluster_key_context(const struct tls_files *files, bool server, char *why);
/* Its connections are made with keys, not with certificates. */
bool cluster_key_context_is(const SSL_CTX *context);
unsigned cluster_key_count(const SSL_CTX *context);
/* Selects the key that a client uses. */
void cluster_key_choose(SSL *connection, unsigned slot);
/* The connection was made with a key, whether it is still in use or not. */
bool cluster_key_is_used(const SSL *connection);
bool cluster_key_accepts(const SSL_CTX *context, const SSL *connection);

#endif
