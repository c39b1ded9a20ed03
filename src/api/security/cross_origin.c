/* cross_origin.c - a web page has two ways to attack a node that the browser can reach, such as one
 * on localhost.  The page sends a request itself: the browser then adds Origin or Sec-Fetch-Site.
 * Or a name under the control of the page's author resolves to the node's address (DNS rebinding):
 * then only Host shows it.  That does not work with TLS, because the browser would refuse the
 * certificate.  And even such a page reveals itself by Origin, except in a GET or HEAD. */
#include "cross_origin.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>

#include <string.h>
#include <strings.h>

/* With `suffixes` an item ".name" stands for every text that ends with it. */
static bool list_has(const char *list, const char *text, size_t size, bool suffixes)
{
    for (const char *at = list; *at != '\0';) {
        size_t n = strcspn(at, ",");
        bool ends = suffixes && *at == '.' && size > n && strncasecmp(text + size - n, at, n) == 0;
        if (ends || (n == size && strncasecmp(text, at, n) == 0))
            return true;
        at += n + (at[n] == ',');
    }
    return false;
}

/* The host without its port; an IPv6 address keeps its brackets. */
static size_t host_size(const char *host)
{
    return *host == '[' ? strcspn(host, "]") + (strchr(host, ']') != NULL) : strcspn(host, ":");
}

/* Public DNS has neither single-label names nor these domains, and an IP address cannot be
 * rebound. */
static bool is_local_name(const char *host, size_t size)
{
    return *host == '[' || memchr(host, '.', size) == NULL || strspn(host, "0123456789.") >= size ||
           list_has(".svc,.cluster.local,.internal,.localhost,.home.arpa", host, size, true);
}

static bool host_is_known(const struct browser_rules *rules, const char *host)
{
    size_t size = host_size(host);
    size -= size > 1 && host[size - 1] == '.'; /* an absolute name */
    bool own = size == host_size(rules->own_addr) && strncasecmp(host, rules->own_addr, size) == 0;
    return own || is_local_name(host, size) || list_has(rules->hosts, host, size, true);
}

static bool may_be_rebound(const struct browser_headers *headers)
{
    const char *proto = headers->forwarded_proto; /* a proxy may accept plain HTTP for a TLS node */
    bool tls = headers->tls && (proto == NULL || strcasecmp(proto, "https") == 0);
    return !tls && (headers->origin != NULL || !headers->needs_origin);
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

/* A link that the user followed: the page that holds the link sees nothing of the response. */
static bool is_navigation(const struct browser_headers *headers)
{
    return headers->reads && headers->fetch_mode != NULL &&
           strcmp(headers->fetch_mode, "navigate") == 0;
}

bool cross_origin_allows_request(const struct browser_rules *rules,
                                 const struct browser_headers *headers, struct problem *problem)
{
    const char *site = headers->fetch_site;
    if (headers->host != NULL && may_be_rebound(headers) && !host_is_known(rules, headers->host))
        return problem_set(problem, ERR_FORBIDDEN,
                           "use the node's own address, or start it with --allow-host=NAME",
                           "the name %s in the Host header is not known to this node "
                           "(--allow-host)",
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
    if (site == NULL || strcmp(site, "same-origin") == 0 || strcmp(site, "none") == 0 ||
        is_navigation(headers))
        return true;
    return problem_set(problem, ERR_FORBIDDEN,
                       "start the node with --allow-origin=ORIGIN to allow it",
                       "pages from other origins may not use this node (--allow-origin)");
}
