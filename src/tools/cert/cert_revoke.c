/* cert_revoke.c - holdfast cert revoke: adds a certificate to the authority's list of revoked ones.
 */
#include "cert.h"

#include <holdfast/secret_file.h>

#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <time.h>

enum { LIST_DAYS = 3650 };

static X509_CRL *read_list(const char *path)
{
    FILE *file = fopen(path, "re");
    X509_CRL *list = file != NULL ? PEM_read_X509_CRL(file, NULL, NULL, NULL) : NULL;
    if (file != NULL)
        fclose(file);
    return list;
}

static bool add(X509_CRL *list, X509 *certificate, ASN1_TIME *now)
{
    X509_REVOKED *there = NULL, *entry = X509_REVOKED_new();
    if (X509_CRL_get0_by_cert(list, &there, certificate) == 1) {
        X509_REVOKED_free(entry);
        return true;
    }
    if (X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(certificate)) == 1 &&
        X509_REVOKED_set_revocationDate(entry, now) == 1 && X509_CRL_add0_revoked(list, entry) == 1)
        return true;
    X509_REVOKED_free(entry);
    return false;
}

static bool sign(X509_CRL *list, X509 *ca, EVP_PKEY *key, ASN1_TIME *now)
{
    ASN1_TIME *next = X509_gmtime_adj(NULL, 0);
    bool ok = next != NULL && X509_time_adj_ex(next, LIST_DAYS, 0, NULL) != NULL &&
              X509_CRL_set_version(list, X509_CRL_VERSION_2) == 1 &&
              X509_CRL_set_issuer_name(list, X509_get_subject_name(ca)) == 1 &&
              X509_CRL_set1_lastUpdate(list, now) == 1 &&
              X509_CRL_set1_nextUpdate(list, next) == 1 && X509_CRL_sort(list) == 1 &&
              X509_CRL_sign(list, key, EVP_sha256()) > 0;
    ASN1_TIME_free(next);
    return ok;
}

static bool write_list(const char *path, X509_CRL *list, char *why)
{
    BIO *bio = BIO_new(BIO_s_mem());
    char *text;
    PEM_write_bio_X509_CRL(bio, list);
    long size = BIO_get_mem_data(bio, &text);
    bool ok = size > 0 && file_write_whole(path, text, (size_t)size, 0644, true, why);
    BIO_free(bio);
    return ok;
}

int cert_revoke(const struct cert_options *options, const char *name)
{
    char crt[CERT_PATH_MAX], crl[CERT_PATH_MAX], why[WHY_MAX];
    struct cert_authority authority;
    cert_path(crt, options->dir, name, "crt");
    cert_path(crl, options->dir, "ca", "crl");
    X509 *certificate = cert_read(crt);
    if (certificate == NULL)
        return usage_error(
            "there is no certificate %s; revoke takes the name that it was issued to", crt);
    if (!cert_open_authority(options->dir, &authority, why)) {
        X509_free(certificate);
        return usage_error("%s", why);
    }
    if (X509_verify(certificate, X509_get0_pubkey(authority.certificate)) != 1) {
        X509_free(certificate);
        cert_close_authority(&authority);
        return usage_error("another authority has issued %s, so %s cannot revoke it; revoke it "
                           "there, or revoke that authority if it is an intermediate one",
                           crt, crl);
    }
    ASN1_TIME *now = X509_gmtime_adj(NULL, 0);
    X509_CRL *list = read_list(crl);
    if (list == NULL)
        list = X509_CRL_new();
    bool ok = add(list, certificate, now) && sign(list, authority.certificate, authority.key, now);
    if (!ok)
        reject(why, "cannot create the revocation list: %s", cert_reason());
    ok = ok && write_list(crl, list, why);
    ASN1_TIME_free(now);
    X509_CRL_free(list);
    X509_free(certificate);
    cert_close_authority(&authority);
    if (!ok)
        return usage_error("%s", why);
    printf("%s: %s is revoked.  Copy this list to the nodes and set:\n"
           "  --tls-client-crl=%s for clients, --peer-crl=%s for nodes\n"
           "Delete %s and its key before you issue another certificate to this name.\n",
           crl, name, crl, crl, crt);
    return COMMAND_OK;
}
