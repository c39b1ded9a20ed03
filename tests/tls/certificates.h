/* certificates.h - makes certificates for tests, good ones and bad ones. */
#ifndef TESTS_SUPPORT_CERTIFICATES_H
#define TESTS_SUPPORT_CERTIFICATES_H

/* All files are DIR/NAME.crt and DIR/NAME.key; `issuer` is a name, or that of the certificate
 * itself. `host` may be NULL.  The certificate expires in `days` days, which may be negative. */
void certificate_make(const char *dir, const char *name, const char *issuer, const char *host,
                      int days);
/* A CA below `issuer`.  The files of the certificates that it issues include its own. */
void certificate_make_intermediate(const char *dir, const char *name, const char *issuer);
/* DIR/ISSUER.crl, a list with one revoked certificate. */
void certificate_revoke(const char *dir, const char *name, const char *issuer);

#endif
