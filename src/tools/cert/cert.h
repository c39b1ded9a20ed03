/* cert.h - `holdfast cert` is a small certificate authority that keeps its files in one directory:
 * ca.crt and ca.key for itself, and NAME.crt and NAME.key for each node and client. */
#ifndef TOOLS_CERT_CERT_H
#define TOOLS_CERT_CERT_H

#include <holdfast/limits.h>

#include <openssl/x509.h>
#include <stdbool.h>
#include <stdint.h>

enum { CERT_PATH_MAX = 4096, CERT_NAMES_MAX = 32 };

struct cert_options {
    const char *dir;
    uint64_t valid_ms; /* The value of --ttl, or 0 to use the subcommand's default. */
    bool renew;
};

/* The names that a certificate is issued to: its common name in `name`, and its subject alternative
 * names in `hosts`. */
struct cert_names {
    /* True for a node's certificate, which is valid for both ends of a TLS connection.  False for a
     * client's certificate, with which nothing can join the cluster. */
    bool serves;
    char name[NODE_NAME_MAX + 1];
    unsigned n;
    char hosts[CERT_NAMES_MAX][256]; /* Each has OpenSSL's form: "DNS:db1" or "IP:10.0.0.1". */
};

/* Adds a host name or IP address to names->hosts, unless it is already there.  Returns false with a
 * message in `why` (WHY_MAX bytes) if `host` is invalid or the list is full. */
bool cert_names_add(struct cert_names *names, const char *host, char *why);
/* Adds the host names and IP addresses of `certificate` to names->hosts. */
void cert_names_of(X509 *certificate, struct cert_names *names);

/* These four functions run the subcommands of `holdfast cert`.  Each prints its own errors, and
 * returns the program's exit status. */
int cert_init(const struct cert_options *options, const char *dir);
int cert_issue(const struct cert_options *options, int argc, char **argv);
int cert_show(const char *what);
int cert_revoke(const struct cert_options *options, const char *name);

/* Returns the text of OpenSSL's last error, for use in a message. */
const char *cert_reason(void);

#endif
