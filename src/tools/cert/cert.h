/* cert.h - a small certificate authority in a directory: ca.crt, ca.key, and NAME.crt and NAME.key
 * for each node and client. */
#ifndef TOOLS_CERT_CERT_H
#define TOOLS_CERT_CERT_H

#include <holdfast/limits.h>

#include <openssl/x509.h>
#include <stdbool.h>
#include <stdint.h>

enum { CERT_PATH_MAX = 4096, CERT_NAMES_MAX = 32 };

struct cert_options {
    const char *dir;
    uint64_t valid_ms; /* 0: the default of the subcommand */
    bool renew;
};

/* A certificate's subject: a common name, and host names and addresses (subjectAltName). */
struct cert_names {
    bool serves; /* a node's; otherwise client-only, and cannot join a cluster */
    char name[NODE_NAME_MAX + 1];
    unsigned n;
    char hosts[CERT_NAMES_MAX][256]; /* "DNS:db1", "IP:10.0.0.1" */
};

/* False with a message in `why` (WHY_MAX bytes). */
bool cert_names_add(struct cert_names *names, const char *host, char *why);
/* The hosts of a certificate that exists. */
void cert_names_of(X509 *certificate, struct cert_names *names);

/* Each returns the exit status of the program, and reports its errors. */
int cert_init(const struct cert_options *options, const char *dir);
int cert_issue(const struct cert_options *options, int argc, char **argv);
int cert_show(const char *what);
int cert_revoke(const struct cert_options *options, const char *name);

/* OpenSSL's last error, to append to a message. */
const char *cert_reason(void);

#endif
