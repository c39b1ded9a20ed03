/* cluster_key.h - creates OpenSSL contexts that authenticate with the *cluster key*, a secret that
 * all nodes share. */
#ifndef TLS_CLUSTER_KEY_H
#define TLS_CLUSTER_KEY_H

#include <base/error_text.h>
#include <tls/tls.h>

#include <openssl/ssl.h>

/* Creates a server or client context that authenticates with a cluster key.  files->cluster_key is
 * the path of a file with one or two such keys.  On failure, returns NULL with the reason in
 * `why`. */
SSL_CTX *cluster_key_context(const struct tls_files *files, bool server, struct error_text *why);
/* Returns the number of cluster keys of the context, which is 0 if it uses certificates. */
unsigned cluster_key_count(const SSL_CTX *context);
/* Selects which cluster key a client connection offers in its handshake.  `slot` is the index of
 * the key, modulo the number of keys. */
void cluster_key_choose(SSL *connection, unsigned slot);
/* Returns true if the connection's handshake used a cluster key, even if that key has since been
 * removed from the key file. */
bool cluster_key_is_used(const SSL *connection);
/* Returns true if the cluster key that the connection's handshake used is among the keys of
 * `context`.  Returns false if it is not, for example because the key was removed from the key file
 * and the file was reloaded. */
bool cluster_key_accepts(const SSL_CTX *context, const SSL *connection);

#endif
