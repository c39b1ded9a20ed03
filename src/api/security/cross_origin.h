/* cross_origin.h - decides from a request's headers whether a hostile web page may have sent it, by
 * a cross-origin request or by DNS rebinding. */
#ifndef API_SECURITY_CROSS_ORIGIN_H
#define API_SECURITY_CROSS_ORIGIN_H

#include "../problem.h"

/* The operator's rules for which web pages may use this node from a browser.  `hosts` and `origins`
 * are comma-separated lists, and may be "". */
struct browser_rules {
    const char *own_addr; /* This node's own client address, as host:port. */
    /* The further names that the Host header may have (--allow-host).  A name with a leading dot
     * matches every name with that suffix. */
    const char *hosts;
    /* The origins whose pages may use the node (--allow-origin), such as
     * "https://app.example.com". */
    const char *origins;
};

/* The facts about a request that the checks need.  A header that the request lacks is NULL. */
struct browser_headers {
    const char *host, *origin;
    const char *fetch_site, *fetch_mode; /* The headers Sec-Fetch-Site and Sec-Fetch-Mode. */
    const char *forwarded_proto;         /* X-Forwarded-Proto, in which a proxy names the scheme. */
    bool reads;                          /* True if the method is GET or HEAD. */
    bool tls;
    /* True if a DNS rebinding attack on this request would either send an Origin header or gain
     * nothing.  The check of the Host header is then skipped for a request without Origin.  The
     * field is true in three cases:
     *   - The request calls etcd's API.  That API uses POST, and browsers add Origin to every POST.
     *   - The route reveals no secrets.
     *   - The route requires a token, which a hostile web page cannot supply. */
    bool is_safe_without_origin;
};

/* Returns false if the request comes from a web page whose origin is not allowed.  Also returns
 * false if the request's Host header is unknown to this node, which may indicate a DNS rebinding
 * attack.  In both cases, sets `problem` to ERR_FORBIDDEN, and its message names the flag that
 * would allow the request.
 *
 * Programs such as curl send neither Origin nor Sec-Fetch-Site, so only their Host header is
 * checked. */
bool cross_origin_allows_request(const struct browser_rules *rules,
                                 const struct browser_headers *headers, struct problem *problem);
/* Returns true if the request comes from one of the node's own pages, which means that its Origin
 * header names the same host as its Host header.  `host` may be NULL. */
bool cross_origin_is_own(const char *origin, const char *host);
/* Returns true if the operator has allowed this origin, so that its pages may read the node's
 * responses (CORS). */
bool cross_origin_is_allowed(const struct browser_rules *rules, const char *origin);

#endif
