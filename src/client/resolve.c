/* resolve.c - looks up a node's host name for libcurl, before the timeouts of a request begin.
 *
 * We avoid libcurl's own lookup for two reasons.  First, libcurl counts the lookup toward the
 * connect timeout.  If the first name server is dead, the answer from the second one comes after
 * that timeout, so every attempt to connect would fail.  Second, libcurl caches addresses for a
 * minute, during which a node that has moved cannot be reached. */
#include <client/resolve.h>

#include <client/buffer.h>
#include <holdfast/client.h>

#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

/* Returns the "host:port" part of a node's base URL. */
static const char *authority_of(const char *node)
{
    return strstr(node, "://") + 3;
}

static void copy_host(const char *node, char host[HOLDFAST_URL_MAX])
{
    const char *authority = authority_of(node);
    snprintf(host, HOLDFAST_URL_MAX, "%.*s", (int)strcspn(authority, ":"), authority);
}

bool resolve_is_needed(const char *node)
{
    char host[HOLDFAST_URL_MAX];
    struct in_addr ignored;
    copy_host(node, host);
    return host[0] != '[' && inet_pton(AF_INET, host, &ignored) != 1 &&
           /* libcurl resolves "localhost" by itself, without a name server. */
           strcmp(host, "localhost") != 0;
}

struct curl_slist *resolve_forget(const char *node)
{
    char entry[HOLDFAST_URL_MAX + 1];
    snprintf(entry, sizeof(entry), "-%s", authority_of(node));
    return curl_slist_append(NULL, entry);
}

CURLcode resolve_node(const char *node, struct curl_slist **out, char *error, size_t error_size)
{
    char host[HOLDFAST_URL_MAX], number[INET6_ADDRSTRLEN];
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM }, *found;
    struct buffer entry = { 0 };
    const char *separator = ":";
    copy_host(node, host);
    int code = getaddrinfo(host, NULL, &hints, &found);
    if (code != 0) {
        snprintf(error, error_size, "cannot resolve the name %s: %s", host, gai_strerror(code));
        return CURLE_COULDNT_RESOLVE_HOST;
    }
    buffer_text(&entry, authority_of(node));
    for (const struct addrinfo *i = found; i != NULL; i = i->ai_next) {
        if (getnameinfo(i->ai_addr, i->ai_addrlen, number, sizeof(number), NULL, 0,
                        NI_NUMERICHOST) != 0 ||
            strchr(number, '%') != NULL)
            /* Skip an address with an IPv6 zone, as in "fe80::1%eth0", because CURLOPT_RESOLVE
             * cannot express it. */
            continue;
        buffer_format(&entry, i->ai_family == AF_INET6 ? "%s[%s]" : "%s%s", separator, number);
        separator = ",";
    }
    freeaddrinfo(found);
    /* If no address was usable, *out is NULL, and libcurl then resolves the name itself. */
    bool any = separator[0] == ',';
    *out = any && !entry.failed ? curl_slist_append(NULL, entry.data) : NULL;
    buffer_free(&entry);
    return any && *out == NULL ? CURLE_OUT_OF_MEMORY : CURLE_OK;
}
