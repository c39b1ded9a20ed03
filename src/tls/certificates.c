/* certificates.c - builds OpenSSL contexts that authenticate with X.509 certificates.
 *
 * It loads our certificate and private key, the certificate authority (CA) and the revocation list,
 * and explains the usual mistakes in those files.  When those files have been reloaded, it can
 * check the certificates of already open connections against the new CA and revocation list. */
#include <tls/certificates.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/os/file_user.h>
#include <base/os/secret_file.h>
#include <tls/context.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

/* ---- reading the files */

/* OpenSSL calls this for an encrypted private key.  Without this callback, OpenSSL would ask for
 * the passphrase on the terminal.  Setting *asked lets the caller explain the failure. */
static int refuse_passphrase(char *out, int size, int writing, void *asked)
{
    (void)out, (void)size, (void)writing;
    *(bool *)asked = true;
    return -1;
}

static bool use_key(SSL_CTX *context, const char *path, bool *asked, struct error_text *why)
{
    static const size_t max = 64 * 1024;
    char *text = memory_new(max + 1);
    size_t size;
    why->text[0] = '\0';
    if (!secret_file_protect_and_read(path, max, text, &size, why)) {
        free(text);
        return false;
    }
    BIO *file = BIO_new_mem_buf(text, (int)size);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(file, NULL, refuse_passphrase, asked);
    bool good = key != NULL && SSL_CTX_use_PrivateKey(context, key) == 1 &&
                SSL_CTX_check_private_key(context) == 1;
    EVP_PKEY_free(key);
    BIO_free(file);
    OPENSSL_cleanse(text, size);
    free(text);
    return good;
}

static bool load_identity(SSL_CTX *context, const struct tls_files *files, struct error_text *why)
{
    bool asked = false;
    if (SSL_CTX_use_certificate_chain_file(context, files->certificate) != 1)
        return tls_reject(why, "cannot read the certificate", files->certificate);
    if (use_key(context, files->key, &asked, why))
        return true;
    if (why->text[0] != '\0')
        return false;
    unsigned long error = ERR_peek_last_error();
    if (asked)
        error_text_set(
            why,
            "the key %.200s needs a passphrase, which a server cannot ask for; to remove it: "
            "openssl pkey -in %s -out plain.key",
            files->key, SHELL_PATH(files->key));
    else if (ERR_GET_REASON(error) == X509_R_KEY_VALUES_MISMATCH ||
             ERR_GET_REASON(error) == X509_R_KEY_TYPE_MISMATCH)
        error_text_set(why, "the key %.300s does not belong to the certificate %.300s", files->key,
                       files->certificate);
    else
        return tls_reject(why, "cannot read the key", files->key);
    ERR_clear_error();
    return false;
}

/* OpenSSL calls this during certificate verification.  The callback ignores two errors about the
 * certificate revocation list (CRL): an expired CRL is still used, and a CA without a CRL is taken
 * to have revoked nothing.  Otherwise every connection would be refused until a new CRL was
 * installed, and the cluster would stop. */
static int on_verified(int good, X509_STORE_CTX *verification)
{
    int error = X509_STORE_CTX_get_error(verification);
    if (!good && (error == X509_V_ERR_CRL_HAS_EXPIRED || error == X509_V_ERR_UNABLE_TO_GET_CRL)) {
        X509_STORE_CTX_set_error(verification, X509_V_OK);
        return 1;
    }
    return good;
}

static bool load_ca(SSL_CTX *context, const struct tls_files *files, bool server,
                    struct error_text *why)
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    if (SSL_CTX_load_verify_file(context, files->ca) != 1)
        return tls_reject(why, "cannot read the CA's certificate", files->ca);
    if (server) {
        STACK_OF(X509_NAME) *names = SSL_load_client_CA_file(files->ca);
        if (names == NULL)
            return tls_reject(why, "cannot read the CA's certificate", files->ca);
        SSL_CTX_set_client_CA_list(context, names);
    }
    if (path_is_set(files->crl)) {
        X509_LOOKUP *lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file());
        if (lookup == NULL || (X509_load_crl_file(lookup, files->crl, X509_FILETYPE_PEM) <= 0 &&
                               X509_load_crl_file(lookup, files->crl, X509_FILETYPE_ASN1) <= 0))
            return tls_reject(why, "cannot read the certificate revocation list", files->crl);
        /* If the list is in DER format, the attempt to read it as PEM has left an error behind. */
        ERR_clear_error();
        /* Check the whole chain against the list, so that revoking an intermediate CA revokes all
         * certificates that it has issued. */
        X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
    }
    /* On a link between nodes, even the connecting side must present a certificate that is valid
     * for a TLS server.  Without this rule, anyone with a client certificate from the same CA could
     * join the cluster. */
    if (files->is_peer_link && SSL_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER) != 1)
        return tls_reject(why, "cannot use the CA's certificate", files->ca);
    int mode = SSL_VERIFY_PEER;
    if (files->required || files->is_peer_link)
        mode |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    SSL_CTX_set_verify(context, mode, on_verified);
    return true;
}

/* Fails if our certificate may not be used by a server.  Every client would refuse such a
 * certificate, so report the mistake when the files are loaded. */
static bool check_server_purpose(SSL_CTX *context, const struct tls_files *files,
                                 struct error_text *why)
{
    if (X509_check_purpose(SSL_CTX_get0_certificate(context), X509_PURPOSE_SSL_SERVER, 0) == 1)
        return true;
    return reject(why,
                  "the certificate %.300s is for a client; issue a node certificate with its "
                  "host names: holdfast cert issue NAME HOST...",
                  files->certificate);
}

SSL_CTX *certificates_context(const struct tls_files *files, bool server, struct error_text *why)
{
    static const unsigned char name[] = "holdfast";
    SSL_CTX *context = context_new(files, server, why);
    if (context == NULL)
        return NULL;
    file_user_suspend();
    bool loaded = load_identity(context, files, why) && check_server_purpose(context, files, why) &&
                  (!path_is_set(files->ca) || load_ca(context, files, server, why));
    file_user_resume();
    if (loaded && SSL_CTX_set_session_id_context(context, name, sizeof name - 1) == 1)
        return context;
    SSL_CTX_free(context);
    return NULL;
}

/* ---- inspecting certificates */

static int64_t expiry_of(const X509 *certificate)
{
    struct tm time;
    if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &time) != 1)
        return INT64_MAX;
    return timegm(&time);
}

int64_t certificates_earliest_expiry(const SSL_CTX *context)
{
    STACK_OF(X509) *chain = NULL;
    const X509 *own = SSL_CTX_get0_certificate(context);
    if (own == NULL)
        return 0;
    int64_t first = expiry_of(own);
    SSL_CTX_get0_chain_certs((SSL_CTX *)context, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++)
        first = MIN(first, expiry_of(sk_X509_value(chain, i)));
    return first;
}

bool certificates_accept(SSL_CTX *context, SSL *connection)
{
    X509 *certificate = SSL_get0_peer_certificate(connection);
    if (certificate == NULL)
        return (SSL_CTX_get_verify_mode(context) & SSL_VERIFY_FAIL_IF_NO_PEER_CERT) == 0;
    X509_STORE_CTX *verification = X509_STORE_CTX_new();
    bool good = verification != NULL &&
                X509_STORE_CTX_init(verification, SSL_CTX_get_cert_store(context), certificate,
                                    SSL_get_peer_cert_chain(connection)) == 1 &&
                X509_STORE_CTX_set_default(
                    verification, SSL_is_server(connection) ? "ssl_client" : "ssl_server") == 1 &&
                X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(verification),
                                       SSL_CTX_get0_param(context)) == 1;
    if (good) {
        X509_STORE_CTX_set_verify_cb(verification, on_verified);
        good = X509_verify_cert(verification) == 1;
    }
    X509_STORE_CTX_free(verification);
    ERR_clear_error();
    return good;
}
