/* cross_origin.h - protection against cross-origin requests and DNS rebinding. */
#ifndef API_SECURITY_CROSS_ORIGIN_H
#define API_SECURITY_CROSS_ORIGIN_H

#include "../problem.h"

/* The operator's allow lists, separated by commas; "" for none. */
struct browser_rules {
    const char *own_addr; /* host:port of this node, for clients */
    const char *hosts;    /* names in Host; a leading dot matches every name with that suffix */
    const char *origins;  /* of pages: "https://app.example.com" */
};

/* The headers that a decision needs; NULL: absent. */
struct browser_headers {
    const char *host, *origin;
    const char *fetch_site, *fetch_mode; /* Sec-Fetch-Site, Sec-Fetch-Mode */
    const char *forwarded_proto;         /* X-Forwarded-Proto */
    bool reads;                          /* the method is GET or HEAD */
    bool tls;                            /* it arrived through TLS */
    /* A page cannot abuse this request without an Origin header: browsers always add the header, or
     * the response is public, or a token is required. */
    bool needs_origin;
};

/* False with ERR_FORBIDDEN in `problem`: the request comes from a page of another origin, or
 * may come from one through a name that this node does not know.  Programs such as curl send
 * neither Origin nor Sec-Fetch-Site.  The message names the flag that would allow it. */
bool cross_origin_allows_request(const struct browser_rules *rules,
                                 const struct browser_headers *headers, struct problem *problem);
/* The page comes from `host`, the Host header of its request, which may be NULL. */
bool cross_origin_is_own(const char *origin, const char *host);
/* This origin is in the list, so its pages may read the responses (CORS). */
bool cross_origin_is_allowed(const struct browser_rules *rules, const char *origin);

#endif
