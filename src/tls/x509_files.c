/* x509_files.c - parses what pem.h has read. */
#include <tls/x509_files.h>

#include <base/blob.h>
#include <base/encoding/pem.h>
#include <base/encoding/text.h>
#include <base/panic.h>
#include <tls/context.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

enum { KEY_FILE_MAX = 64 * 1024 };

/* Without a passphrase, OpenSSL would ask for one on the terminal. */
static char no_passphrase[] = "";

static BIO *bio_of(const char *text)
{
    BIO *bio = BIO_new_mem_buf(text, -1);
    require_memory(bio != NULL);
    return bio;
}

/* Parses each block of `text` with `add`.  Returns the line of the first damaged one, or 0. */
static size_t parse_blocks(const char *text, bool (*add)(BIO *block, size_t line, void *stack),
                           void *stack)
{
    BIO *bio = bio_of(text);
    const char *end = text + strlen(text);
    size_t line = 1;
    bool ok = true;
    while (ok && BIO_pending(bio) > 0) {
        for (const char *block = end - BIO_pending(bio); text < block || *text == '\n'; text++)
            line += *text == '\n';
        ok = add(bio, line, stack);
    }
    BIO_free(bio);
    ERR_clear_error();
    return ok ? 0 : line;
}

static bool add_certificate(BIO *block, size_t, void *stack)
{
    X509 *certificate = PEM_read_bio_X509_AUX(block, NULL, NULL, no_passphrase);
    require_memory(certificate == NULL || sk_X509_push((STACK_OF(X509) *)stack, certificate) > 0);
    return certificate != NULL;
}

static STACK_OF(X509) *parse_certificates(const char *path, char *bytes, size_t size,
                                          struct error_text *why)
{
    if (!pem_select(path, PEM_CERTIFICATES, bytes, &size, why))
        return NULL;
    STACK_OF(X509) *certificates = sk_X509_new_null();
    size_t damaged_line = parse_blocks(bytes, add_certificate, certificates);
    if (damaged_line == 0)
        return certificates;
    /* Some authorities label PKCS #7 as CERTIFICATE. */
    error_text_set(why,
                   "%.200s:%zu: this certificate is damaged; if it is PKCS #7, convert it: openssl "
                   "pkcs7 -print_certs -in %s -out converted.crt",
                   path, damaged_line, SHELL_PATH(path));
    sk_X509_pop_free(certificates, X509_free);
    return NULL;
}

STACK_OF(X509) *x509_read_certificates(const char *path, struct error_text *why)
{
    size_t size;
    char *bytes = pem_read_bytes(path, &size, why);
    STACK_OF(X509) *certificates =
        bytes != NULL ? parse_certificates(path, bytes, size, why) : NULL;
    free(bytes);
    return certificates;
}

static bool push_list(X509_CRL *list, STACK_OF(X509_CRL) *lists)
{
    require_memory(list == NULL || sk_X509_CRL_push(lists, list) > 0);
    return list != NULL;
}

static bool add_list(BIO *block, size_t line, void *stack)
{
    X509_CRL *list = PEM_read_bio_X509_CRL(block, NULL, NULL, no_passphrase);
    /* A list has no other place for an application's data, and OpenSSL's own method uses none. */
    if (list != NULL)
        X509_CRL_set_meth_data(list, (void *)line); /* NOLINT(performance-no-int-to-ptr) */
    return push_list(list, stack);
}

size_t x509_line_of_list(X509_CRL *list)
{
    size_t line = (size_t)X509_CRL_get_meth_data(list);
    return line > 0 ? line : 1;
}

static bool parse_list_blocks(const char *path, const char *text, STACK_OF(X509_CRL) *lists,
                              struct error_text *why)
{
    size_t damaged_line = parse_blocks(text, add_list, lists);
    return damaged_line == 0 ||
           reject(why, "%.300s:%zu: this revocation list is damaged", path, damaged_line);
}

static bool parse_lists(const char *path, char *bytes, size_t size, STACK_OF(X509_CRL) *lists,
                        struct error_text *why)
{
    const unsigned char *rest = (const unsigned char *)bytes;
    if (push_list(d2i_X509_CRL(NULL, &rest, (long)size), lists))
        return (const char *)rest == bytes + size ||
               reject(why,
                      "%.300s goes on after its first list in DER; convert each list before you "
                      "join them: openssl crl -in LIST >> all.crl",
                      path);
    ERR_clear_error();
    if (!pem_select(path, PEM_REVOCATION_LISTS, bytes, &size, why)) {
        error_text_append(why, "; nor is it a whole list in DER");
        return false;
    }
    return parse_list_blocks(path, bytes, lists, why);
}

STACK_OF(X509_CRL) *x509_read_lists(const char *path, struct error_text *why)
{
    size_t size;
    char *bytes = pem_read_bytes(path, &size, why);
    if (bytes == NULL)
        return NULL;
    STACK_OF(X509_CRL) *lists = sk_X509_CRL_new_null();
    bool ok = parse_lists(path, bytes, size, lists, why);
    free(bytes);
    if (ok)
        return lists;
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
    return NULL;
}

STACK_OF(X509) *x509_read_authorities(const char *path, STACK_OF(X509_CRL) *lists,
                                      struct error_text *why)
{
    size_t size;
    char *bytes = pem_read_bytes(path, &size, why);
    if (bytes == NULL)
        return NULL;
    char *copy = memcpy(memory_new(size + 1), bytes, size);
    STACK_OF(X509) *authorities = parse_certificates(path, bytes, size, why);
    struct error_text ignored, *why_lists = authorities != NULL ? why : &ignored;
    if (!pem_select(path, PEM_REVOCATION_LISTS_IF_ANY, copy, &size, why_lists) ||
        !parse_list_blocks(path, copy, lists, why_lists)) {
        sk_X509_pop_free(authorities, X509_free);
        authorities = NULL;
    }
    free(copy);
    free(bytes);
    return authorities;
}

EVP_PKEY *x509_read_key(const char *path,
                        bool (*read)(const char *path, size_t max, char *out, size_t *size,
                                     struct error_text *why),
                        struct error_text *why)
{
    char *text = memory_new(KEY_FILE_MAX + 1);
    size_t size = SIZE_MAX;
    EVP_PKEY *key = NULL;
    if (!read(path, KEY_FILE_MAX, text, &size, why)) {
        if (size != SIZE_MAX) /* The file was opened, so its contents were refused. */
            pem_suggest_conversions(path, PEM_KEY, why);
    } else if (pem_select(path, PEM_KEY, text, &size, why)) {
        BIO *bio = bio_of(text);
        key = PEM_read_bio_PrivateKey(bio, NULL, NULL, no_passphrase);
        BIO_free(bio);
        ERR_clear_error();
        if (key == NULL)
            error_text_set(why,
                           "%.300s:%zu: cannot read the key; it is damaged, or of an unknown kind",
                           path, strspn(text, "\n") + 1);
    }
    OPENSSL_cleanse(text, KEY_FILE_MAX + 1);
    free(text);
    return key;
}

/* Returns the index of the issuer of `subject`, or 0 if there is none. */
static int find_issuer(const STACK_OF(X509) *certificates, X509 *subject)
{
    for (int i = 0; i < sk_X509_num(certificates); i++) {
        if (X509_check_issued(sk_X509_value(certificates, i), subject) == X509_V_OK)
            return i;
    }
    return 0;
}

/* Empties `others` into the chain, each issuer after its subject, as TLS 1.2 demands. */
static bool use_chain(SSL_CTX *context, STACK_OF(X509) *others)
{
    X509 *last = SSL_CTX_get0_certificate(context);
    while (sk_X509_num(others) > 0) {
        last = sk_X509_delete(others, find_issuer(others, last));
        if (SSL_CTX_add0_chain_cert(context, last) != 1) {
            X509_free(last);
            return false;
        }
    }
    return true;
}

bool x509_use_identity(SSL_CTX *context, const char *path, EVP_PKEY *key, const char *key_path,
                       struct error_text *why)
{
    STACK_OF(X509) *certificates = x509_read_certificates(path, why);
    if (certificates == NULL)
        return false;
    X509 *own = NULL;
    for (int i = 0; own == NULL && i < sk_X509_num(certificates); i++) {
        if (X509_check_private_key(sk_X509_value(certificates, i), key) == 1)
            own = sk_X509_delete(certificates, i);
    }
    ERR_clear_error();
    bool ok = own != NULL || reject(why, "the key %.300s does not belong to the certificate %.300s",
                                    key_path, path);
    if (ok && (SSL_CTX_use_certificate(context, own) != 1 ||
               SSL_CTX_use_PrivateKey(context, key) != 1 || !use_chain(context, certificates)))
        ok = tls_reject(why, "cannot use the certificate", path);
    X509_free(own);
    sk_X509_pop_free(certificates, X509_free);
    return ok;
}

bool x509_use_authorities(SSL_CTX *context, const STACK_OF(X509) *authorities)
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    bool ok =
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN) == 1;
    for (int i = 0; ok && i < sk_X509_num(authorities); i++) {
        X509 *authority = sk_X509_value(authorities, i);
        ok = X509_STORE_add_cert(store, authority) == 1 &&
             SSL_CTX_add_client_CA(context, authority) == 1;
    }
    return ok;
}

bool x509_trust(SSL_CTX *context, const char *path, struct error_text *why)
{
    STACK_OF(X509) *authorities = x509_read_certificates(path, why);
    if (authorities == NULL)
        return false;
    bool ok = x509_use_authorities(context, authorities);
    sk_X509_pop_free(authorities, X509_free);
    return ok || tls_reject(why, "cannot use the CA's certificate", path);
}
