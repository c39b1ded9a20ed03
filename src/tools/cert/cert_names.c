/* cert_names.c - collects the host names and IP addresses of a certificate, from the command line
 * or from an existing certificate. */
#include <tools/cert/cert_names.h>

#include <arpa/inet.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

/* Returns true for a DNS name such as "db1.example.com", or a wildcard such as "*.example.com".
 * Underscores are allowed too. */
static bool is_host(const char *text)
{
    enum { DNS_NAME_SIZE_MAX = 253 };
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
    size_t size = strlen(text);
    const char *rest = strncmp(text, "*.", 2) == 0 ? text + 2 : text;
    bool starts_well = rest[0] != '\0' && rest[0] != '.' && rest[0] != '-';
    return size <= DNS_NAME_SIZE_MAX && starts_well && rest[strspn(rest, allowed)] == '\0';
}

static bool is_address(const char *text)
{
    unsigned char address[sizeof(struct in6_addr)];
    return inet_pton(AF_INET, text, address) == 1 || inet_pton(AF_INET6, text, address) == 1;
}

bool cert_names_add(struct cert_names *names, const char *host, struct error_text *why)
{
    char entry[256];
    bool address = is_address(host);
    if (!address && !is_host(host))
        return reject(
            why,
            "\"%.100s\" is not a host: write a name or an IP address without a port, such as "
            "db1.example.com or 10.0.0.1",
            host);
    snprintf(entry, sizeof entry, "%s:%s", address ? "IP" : "DNS", host);
    for (unsigned i = 0; i < names->n; i++) {
        if (strcmp(names->hosts[i], entry) == 0)
            return true;
    }
    if (names->n == CERT_NAMES_MAX)
        return reject(why, "a certificate can have at most %d names", CERT_NAMES_MAX);
    memcpy(names->hosts[names->n++], entry, sizeof entry);
    return true;
}

static void add_general(struct cert_names *names, const GENERAL_NAME *name)
{
    char text[256] = "";
    struct error_text why;
    int kind;
    const void *value = GENERAL_NAME_get0_value(name, &kind);
    const unsigned char *data =
        kind == GEN_DNS || kind == GEN_IPADD ? ASN1_STRING_get0_data(value) : NULL;
    if (kind == GEN_DNS)
        snprintf(text, sizeof text, "%.*s", ASN1_STRING_length(value), (const char *)data);
    else if (kind == GEN_IPADD)
        inet_ntop(ASN1_STRING_length(value) == 4 ? AF_INET : AF_INET6, data, text, sizeof text);
    if (text[0] != '\0')
        cert_names_add(names, text, &why);
}

void cert_names_of(X509 *certificate, struct cert_names *names)
{
    GENERAL_NAMES *all = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(all); i++)
        add_general(names, sk_GENERAL_NAME_value(all, i));
    GENERAL_NAMES_free(all);
}
