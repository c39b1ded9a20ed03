/* address.c - parses host:port, connects to such an address, and recognises loopback and wildcard
 * addresses.  The recognition goes through getaddrinfo, so that it accepts every spelling of an IP
 * address. */
#include <base/os/address.h>

#include <base/os/tcp.h>
#include <base/slice.h>

#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define ALPHANUMERICS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

static bool refuse(struct error_text *why, const char *address, const char *what)
{
    return reject(why, "'%.*s' %s", 270, address, what);
}

static bool parse_port(const char *text, bool allows_zero, uint16_t *port)
{
    uint64_t value;
    if (strlen(text) > 5 || !slice_number(slice_text(text), &value))
        return false;
    if (value > 65535 || (value == 0 && !allows_zero))
        return false;
    *port = (uint16_t)value;
    return true;
}

bool address_parse(const char *address, bool port_zero, char host[256], uint16_t *port,
                   struct error_text *why)
{
    static const char bad_syntax[] = "is not an address; write host:port, as in localhost:8001, "
                                     "127.0.0.1:8001 or [::1]:8001";
    bool bracketed = address[0] == '[';
    const char *begin = bracketed ? address + 1 : address;
    const char *end = bracketed ? strchr(begin, ']') : strrchr(begin, ':');
    if (end == NULL)
        return refuse(why, address, bad_syntax);
    size_t size = (size_t)(end - begin);
    const char *colon = bracketed ? end + 1 : end;
    size_t plain_size = strspn(begin, bracketed ? ALPHANUMERICS ":.%" : ALPHANUMERICS ".-_");
    if (*colon != ':' || size == 0 || size >= 256 || plain_size != size)
        return refuse(why, address, bad_syntax);
    if (!parse_port(colon + 1, port_zero, port))
        return refuse(why, address,
                      port_zero ? "needs a port from 0 to 65535" : "needs a port from 1 to 65535");
    memcpy(host, begin, size);
    host[size] = '\0';
    return true;
}

int address_connect(const char *host, const char *port, int timeout_s, int *lookup)
{
    const struct timeval timeout = { .tv_sec = timeout_s };
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM }, *all;
    int connected = -1;
    *lookup = getaddrinfo(host, port, &hints, &all);
    if (*lookup != 0)
        return -1;
    for (const struct addrinfo *one = all; one != NULL && connected < 0; one = one->ai_next) {
        int fd = socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd < 0)
            continue;
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        tcp_setup_client(fd);
        if (connect(fd, one->ai_addr, one->ai_addrlen) == 0)
            connected = fd;
        else
            close(fd);
    }
    freeaddrinfo(all);
    return connected;
}

/* Returns true if the callback `is` accepts every IP address that the host in `address` resolves
 * to.  Returns false if the host cannot be resolved.  `flags` is passed to getaddrinfo. */
static bool all_are(const char *address, int flags, bool (*is)(const struct sockaddr *))
{
    char host[256];
    struct error_text why;
    uint16_t port;
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = flags }, *found = NULL;
    if (!address_parse(address, true, host, &port, &why) ||
        getaddrinfo(host, NULL, &hints, &found) != 0)
        return false;
    bool all = true;
    for (const struct addrinfo *i = found; i != NULL; i = i->ai_next)
        all = all && is(i->ai_addr);
    freeaddrinfo(found);
    return all;
}

static const struct in6_addr *ipv6_of(const struct sockaddr *address)
{
    return &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
}

static uint32_t ipv4_of(const struct sockaddr *address)
{
    return ntohl(((const struct sockaddr_in *)(const void *)address)->sin_addr.s_addr);
}

static bool is_any(const struct sockaddr *address)
{
    return address->sa_family == AF_INET ? ipv4_of(address) == INADDR_ANY
                                         : IN6_IS_ADDR_UNSPECIFIED(ipv6_of(address));
}

static bool is_loopback(const struct sockaddr *address)
{
    return address->sa_family == AF_INET ? ipv4_of(address) >> 24 == IN_LOOPBACKNET
                                         : IN6_IS_ADDR_LOOPBACK(ipv6_of(address));
}

bool address_is_any(const char *address)
{
    return all_are(address, AI_NUMERICHOST, is_any);
}

bool address_next(const char **list, char out[ADDRESS_ENTRY_MAX])
{
    if (*list == NULL)
        return false;
    size_t size = strcspn(*list, ",");
    snprintf(out, ADDRESS_ENTRY_MAX, "%.*s", (int)size, *list);
    *list = (*list)[size] == ',' ? *list + size + 1 : NULL;
    return true;
}

bool address_is_loopback(const char *list, bool look_up)
{
    char address[ADDRESS_ENTRY_MAX];
    while (address_next(&list, address))
        if (strncasecmp(address, "localhost:", 10) != 0 &&
            !all_are(address, look_up ? 0 : AI_NUMERICHOST, is_loopback))
            return false;
    return true;
}
