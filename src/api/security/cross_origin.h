/* cross_origin.h - decides from a request's headers whether a hostile web page may have sent it, by
 * a cross-origin request or by DNS rebinding. */
#ifndef API_SECURITY_CROSS_ORIGIN_H
#define API_SECURITY_CROSS_ORIGIN_H

#include "../problem.h"

/* What the operator allows web pages to do.  Each list is separated by commas, and may be "". */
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
    /* True if the Host header needs checking only when the request has an Origin header.  That
     * applies to etcd's methods, because they use POST, to which browsers always add Origin.  It
     * also applies to routes that reveal no secrets, and to routes that require a token. */
    bool is_safe_without_origin;
};

/* Returns false if the request comes from a web page whose origin is not allowed.  Also returns
 * false if its Host header is unknown to this node, which may indicate a DNS rebinding attack.
 * `problem` is then set to ERR_FORBIDDEN, with a message that names the flag that would allow the
 * request.  Programs such as curl send neither Origin nor Sec-Fetch-Site, so only their Host is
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
