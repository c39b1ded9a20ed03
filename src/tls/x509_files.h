/* x509_files.h - reads certificates, keys and revocation lists into OpenSSL's objects.
 *
 * A file is taken whole or not at all.  On failure, each function returns NULL or false, with the
 * cause in `why`.  The caller frees what is returned. */
#ifndef TLS_X509_FILES_H
#define TLS_X509_FILES_H

#include <base/error_text.h>

#include <openssl/ssl.h>
#include <stddef.h>

/* Returns at least one certificate. */
STACK_OF(X509) *x509_read_certificates(const char *path, struct error_text *why);
/* Returns at least one list.  The file is PEM, or one list in DER, as authorities publish them. */
STACK_OF(X509_CRL) *x509_read_lists(const char *path, struct error_text *why);
/* Returns the line at which a list begins in its file. */
size_t x509_line_of_list(X509_CRL *list);
/* Like x509_read_certificates, but also adds the file's readable revocation lists to `lists`, even
 * if it fails. */
STACK_OF(X509) *x509_read_authorities(const char *path, STACK_OF(X509_CRL) *lists,
                                      struct error_text *why);
/* `read` is text_file_read or one of secret_file.h, which differ in the permissions that they
 * demand. */
EVP_PKEY *x509_read_key(const char *path,
                        bool (*read)(const char *path, size_t max, char *out, size_t *size,
                                     struct error_text *why),
                        struct error_text *why);

/* Makes `context` present the certificate of `key`, and the others in the file `path` as its chain.
 * They may be in any order. */
bool x509_use_identity(SSL_CTX *context, const char *path, EVP_PKEY *key, const char *key_path,
                       struct error_text *why);
/* Makes each certificate a trust anchor, whether it is a root or not, as Go and libcurl
 * do.  A server names them when it asks for a client's certificate. */
bool x509_use_authorities(SSL_CTX *context, const STACK_OF(X509) *authorities);
/* Does so with the certificates in a file. */
bool x509_trust(SSL_CTX *context, const char *path, struct error_text *why);

#endif
