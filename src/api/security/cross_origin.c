/* cross_origin.c - refuses requests that a hostile web page makes through a user's browser.  The
 * browser may be able to reach a node that the attacker cannot reach, such as a node on localhost.
 * There are two attacks.
 *
 * In a cross-origin request, the page sends a request to the node's address.  The browser reveals
 * this in the header Origin or Sec-Fetch-Site.
 *
 * In DNS rebinding, the attacker makes the page's own host name resolve to the node's address.  The
 * browser then treats the node as the page's own server.  A GET or HEAD then reveals the attack
 * only by the unknown name in its Host header.  Requests with other methods still carry an Origin
 * header.  Rebinding does not work with TLS, because the browser would refuse the node's
 * certificate. */
#include <api/security/cross_origin.h>

#include <base/err.h>
#include <base/slice.h>

#include <string.h>
#include <strings.h>

/* Returns true if the comma-separated `list` contains the first `size` bytes of `text`, ignoring
 * case.  If `suffixes` is set, an item that begins with a dot also matches any text that ends with
 * the item. */
static bool list_has(const char *list, const char *text, size_t size, bool suffixes)
{
    for (const char *at = list; *at != '\0';) {
        size_t n = strcspn(at, ",");
        bool ends = suffixes && *at == '.' && size > n && strncasecmp(text + size - n, at, n) == 0;
        if (ends || (n == size && strncasecmp(text, at, n) == 0))
            return true;
        at += n;
        if (*at == ',')
            at++;
    }
    return false;
}

/* Returns the length of the host part of "host:port".  For an IPv6 address, that includes the
 * brackets. */
static size_t host_size(const char *host)
{
    if (*host != '[')
        return strcspn(host, ":");
    const char *bracket = strchr(host, ']');
    return bracket != NULL ? (size_t)(bracket - host) + 1 : strlen(host);
}

/* Returns true if an attacker cannot control this host name through public DNS.  That holds for an
 * IP address, for a name without a dot, and for the private domains listed here. */
static bool is_local_name(const char *host, size_t size)
{
    bool is_ip_address = *host == '[' || strspn(host, "0123456789.") >= size;
    bool has_dot = memchr(host, '.', size) != NULL;
    return is_ip_address || !has_dot ||
           list_has(".svc,.cluster.local,.internal,.localhost,.home.arpa", host, size, true);
}

static bool host_is_known(const struct browser_rules *rules, const char *host)
{
    size_t size = host_size(host);
    /* "example.com." with a trailing dot is the same host as "example.com". */
    if (size > 1 && host[size - 1] == '.')
        size--;
    bool is_this_node =
        size == host_size(rules->own_addr) && strncasecmp(host, rules->own_addr, size) == 0;
    return is_this_node || is_local_name(host, size) || list_has(rules->hosts, host, size, true);
}

/* Returns true if the request could be a DNS rebinding attack, so that its Host must be checked. */
static bool may_be_dns_rebinding(const struct browser_headers *headers)
{
    /* TLS prevents DNS rebinding, but only if the browser itself uses TLS.  A proxy may accept
     * plain HTTP from the browser and still use TLS to reach this node.  So also check which
     * protocol the proxy says that the browser used. */
    const char *proto = headers->forwarded_proto;
    bool tls = headers->tls && (proto == NULL || strcasecmp(proto, "https") == 0);
    return !tls && (headers->origin != NULL || !headers->is_safe_without_origin);
}

/* The wildcard addresses and the IPv6 form of an IPv4 address can lead to a node on localhost.  But
 * a browser does not treat them as local, and so leaves out Sec-Fetch-Site.  Other programs may use
 * them. */
static bool is_disguised_localhost(const struct browser_headers *headers)
{
    const char *host = headers->host;
    return host != NULL && headers->user_agent != NULL &&
           slice_has_prefix(slice_text(headers->user_agent), slice_text("Mozilla/")) &&
           (list_has("0.0.0.0,[::]", host, host_size(host), false) ||
            slice_has_prefix(slice_text(host), slice_text("[::ffff:")));
}

bool cross_origin_is_own(const char *origin, const char *host)
{
    const char *authority = strstr(origin, "://");
    return authority != NULL && host != NULL && strcasecmp(authority + 3, host) == 0;
}

bool cross_origin_is_allowed(const struct browser_rules *rules, const char *origin)
{
    return list_has(rules->origins, origin, strlen(origin), false);
}

bool cross_origin_allows_request(const struct browser_rules *rules,
                                 const struct browser_headers *headers, struct problem *problem)
{
    const char *site = headers->fetch_site;
    if (headers->host != NULL && may_be_dns_rebinding(headers) &&
        !host_is_known(rules, headers->host))
        return problem_set(problem, ERR_FORBIDDEN,
                           "use the node's own address, or start it with --allow-host=NAME",
                           "the name %s in the Host header is not known to this node "
                           "(--allow-host)",
                           problem_quote(slice_text(headers->host)).text);
    if (is_disguised_localhost(headers))
        return problem_set(problem, ERR_FORBIDDEN, "use localhost, or the node's own address",
                           "a browser may not use the address %s",
                           problem_quote(slice_text(headers->host)).text);
    if (headers->origin != NULL) {
        if (cross_origin_is_own(headers->origin, headers->host) ||
            cross_origin_is_allowed(rules, headers->origin))
            return true;
        return problem_set(problem, ERR_FORBIDDEN,
                           "start the node with --allow-origin=ORIGIN to allow it",
                           "pages from %s may not use this node (--allow-origin)",
                           problem_quote(slice_text(headers->origin)).text);
    }
    if (site == NULL || strcmp(site, "same-origin") == 0 || strcmp(site, "none") == 0)
        return true;
    if (headers->fetch_mode != NULL && strcmp(headers->fetch_mode, "navigate") == 0)
        return headers->may_be_linked ||
               problem_set(problem, ERR_FORBIDDEN,
                           "paste the address into a new tab, or link to the console at /ui",
                           "pages from other origins may not link to this path");
    return problem_set(problem, ERR_FORBIDDEN,
                       "start the node with --allow-origin=ORIGIN to allow it",
                       "pages from other origins may not use this node (--allow-origin)");
}
