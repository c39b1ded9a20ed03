/* static_program.c - makes the program of scripts/static independent of the system it runs on. */
#include <netdb.h>
#include <nss.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* nsswitch.conf may name modules, which are built for the system's own C library.  These two
 * sources are built into glibc. */
__attribute__((constructor)) static void use_built_in_name_services(void)
{
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("services", "files");
    __nss_configure_lookup("protocols", "files");
    setenv("RESOLV_MULTI", "on", 0); /* without a host.conf, only a name's first line would count */
}

/* The same holds for the providers and engines that an openssl.cnf may name. */
void *__wrap_dlopen(const char *file, int mode)
{
    (void)file, (void)mode;
    return NULL;
}

int __real_getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                       struct addrinfo **found);

/* Some systems know "localhost" only through such a module, and an empty root has no /etc/hosts. */
int __wrap_getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                       struct addrinfo **found)
{
    int error = __real_getaddrinfo(name, service, hints, found);
    if (error != 0 && name != NULL && strcmp(name, "localhost") == 0)
        return __real_getaddrinfo("127.0.0.1", service, hints, found);
    return error;
}

/* The authorities that the system trusts, unless SSL_CERT_FILE names others. */
const char *__wrap_X509_get_default_cert_file(void)
{
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, Red Hat */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    };
    for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; i++)
        if (access(bundles[i], R_OK) == 0)
            return bundles[i];
    return "/etc/ssl/cert.pem";
}
