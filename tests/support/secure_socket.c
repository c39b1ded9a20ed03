/* secure_socket.c - wraps a test client's socket in TLS, with a built-in certificate, behind calls
 * that behave like send and recv. */
#include "secure_socket.h"

#include <base/config/values.h>
#include <base/error_text.h>

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Valid for a hundred years, and for nothing but tests. */
static const char certificate[] =
    "-----BEGIN CERTIFICATE-----\n"
    "MIIBljCCATugAwIBAgIUFEOCfe97FA1wdKT0zBYPho+C31swCgYIKoZIzj0EAwIw\n"
    "ETEPMA0GA1UEAwwGYSB0ZXN0MCAXDTI2MTIyMjE0MDQxNloYDzIxMjYxMTI4MTQw\n"
    "NDE2WjARMQ8wDQYDVQQDDAZhIHRlc3QwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC\n"
    "AATY5GbzmnTzYeNcWIHAuh/ka83byfl5s39BbFydqr2WbaMMmVw616u6jW9r0X7q\n"
    "gbyhr3ImXk+dBBRaEtSHHH+Qo28wbTAdBgNVHQ4EFgQUVIqgFtYOsbYpqtVKsDJg\n"
    "Ysrtt24wHwYDVR0jBBgwFoAUVIqgFtYOsbYpqtVKsDJgYsrtt24wDwYDVR0TAQH/\n"
    "BAUwAwEB/zAaBgNVHREEEzARgglsb2NhbGhvc3SHBH8AAAEwCgYIKoZIzj0EAwID\n"
    "SQAwRgIhAMnNgv1Ut27D9HVthraY4XcuvJ7bBjY8XEZRn9QVS54sAiEA6M5QgTVS\n"
    "sgSUZTuv6wbETcMb45tO0ApdWrhUXgG0S+c=\n"
    "-----END CERTIFICATE-----\n";
static const char key[] = "-----BEGIN PRIVATE KEY-----\n"
                          "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgyySMoRAyab0F+DmF\n"
                          "utF1EEtvBVFKo4A5kqpVnRCO2COhRANCAATY5GbzmnTzYeNcWIHAuh/ka83byfl5\n"
                          "s39BbFydqr2WbaMMmVw616u6jW9r0X7qgbyhr3ImXk+dBBRaEtSHHH+Q\n"
                          "-----END PRIVATE KEY-----\n";

enum { SOCKETS_MAX = 4096 };

static SSL *connections[SOCKETS_MAX];
static SSL_CTX *context;

bool secure_wanted(void)
{
    return getenv("HOLDFAST_TLS") != NULL;
}

static void write_file(char *path, const char *text)
{
    int fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    close(fd);
}

struct tls *secure_server(void)
{
    char certificate_file[] = "/tmp/holdfast-test-XXXXXX", key_file[] = "/tmp/holdfast-test-XXXXXX";
    struct error_text why;
    if (!secure_wanted())
        return NULL;
    write_file(certificate_file, certificate);
    write_file(key_file, key);
    struct tls *tls =
        tls_new(&(struct tls_files){ .certificate = certificate_file, .key = key_file }, &why);
    unlink(certificate_file);
    unlink(key_file);
    ck_assert_msg(tls != NULL, "%s", why.text);
    return tls;
}

void secure_connect(int fd)
{
    if (!secure_wanted())
        return;
    signal(SIGPIPE, SIG_IGN); /* OpenSSL writes without MSG_NOSIGNAL */
    if (context == NULL)
        context = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    ck_assert_int_lt(fd, SOCKETS_MAX);
    SSL_free(connections[fd]);
    connections[fd] = SSL_new(context);
    SSL_set_connect_state(connections[fd]);
    /* The test closes the socket itself. */
    SSL_set0_rbio(connections[fd], BIO_new_socket(fd, BIO_NOCLOSE));
    BIO_up_ref(SSL_get_rbio(connections[fd]));
    SSL_set0_wbio(connections[fd], SSL_get_rbio(connections[fd]));
}

/* As the system calls: -1 with EAGAIN, or another errno when the connection has failed. */
static ssize_t result(SSL *ssl, int done)
{
    int error = done > 0 ? SSL_ERROR_NONE : SSL_get_error(ssl, done);
    ERR_clear_error();
    if (done > 0)
        return done;
    if (error == SSL_ERROR_ZERO_RETURN)
        return 0;
    errno = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? EAGAIN : ECONNRESET;
    return -1;
}

ssize_t secure_send(int fd, const void *data, size_t size)
{
    if (!secure_wanted())
        return send(fd, data, size, MSG_NOSIGNAL);
    ERR_clear_error();
    return result(connections[fd], SSL_write(connections[fd], data, (int)size));
}

ssize_t secure_recv(int fd, void *data, size_t size)
{
    if (!secure_wanted())
        return recv(fd, data, size, 0);
    ERR_clear_error();
    return result(connections[fd], SSL_read(connections[fd], data, (int)size));
}

const char *secure_text(const char *text)
{
    static char out[1024];
    const char *scheme;
    if (!secure_wanted())
        return text;
    out[0] = '\0';
    while ((scheme = strstr(text, "http://")) != NULL) {
        size_t used = strlen(out);
        snprintf(out + used, sizeof out - used, "%.*shttps://", (int)(scheme - text), text);
        text = scheme + strlen("http://");
    }
    strncat(out, text, sizeof out - strlen(out) - 1);
    return out;
}
