/* context.h - creates OpenSSL contexts with the settings that are common to both kinds of
 * authentication: certificates and cluster keys (pre-shared keys). */
#ifndef TLS_CONTEXT_H
#define TLS_CONTEXT_H

#include <base/error_text.h>
#include <tls/tls.h>

#include <openssl/ssl.h>

/* Writes "<begin> <path>: <OpenSSL's reason>" to `why`, and clears OpenSSL's errors.  Always
 * returns false. */
bool tls_reject(struct error_text *why, const char *begin, const char *path);

/* Creates an OpenSSL context for accepting connections if `server` is true, and otherwise for
 * opening them.  Applies only the general settings.  The caller adds the authentication, by
 * certificates or by a shared key.  On failure, returns NULL with the reason in `why`.
 *
 * Links between nodes (files->is_peer_link or files->cluster_key is set) require TLS 1.3.  Any
 * other context also offers HTTP/2, and takes its lowest TLS version from files->min_version. */
SSL_CTX *context_new(const struct tls_files *files, bool server, struct error_text *why);

static inline bool path_is_set(const char *path)
{
    return path != NULL && path[0] != '\0';
}

#endif
