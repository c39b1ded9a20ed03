/* watch_cookie.c - authenticates a browser's EventSource.
 *
 * The page first sends its token to POST /watch/cookie, which returns the token in a cookie that
 * scripts cannot read.  Browsers also send that cookie to other servers on the same host, so the
 * token in it is encrypted (src/admission/sealed_token.c).  Nodes keep no record of the cookie, so
 * the cookie is valid on every node that accepts the token.
 *
 * A browser also sends the cookie when a hostile page makes the request.  That is harmless here.
 * The cookie is accepted only for server-sent events, which change nothing, and only after the
 * page's origin has been checked (cross_origin.c).
 *
 * The cookie has no Path attribute, so the browser derives the path from the request's URL.  It
 * then sends the cookie only below /watch, even behind a proxy that adds a path prefix. */
#include <api/security/watch_cookie.h>

#include <admission/admission.h>
#include <api/call.h>
#include <api/respond.h>
#include <api/security/cross_origin.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/encoding/base64.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/http.h>
#include <wire/checksum.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum { VALUE_MAX = BASE64_ENCODED_SIZE(SEALED_TOKEN_MAX), ATTRIBUTES_MAX = 128 };
enum { COOKIE_NAME_MAX = 32 };

/* Writes the cookie's name to `out`, and returns `out`.  The name depends on the web page's origin,
 * so that two web applications neither share nor overwrite each other's cookie.
 *
 * For a page that this node serves itself, a browser sends the Origin header with a POST but not
 * with a GET.  Both requests must get the same name, so a missing Origin and the node's own origin
 * both count as "". */
static const char *name_for(const struct http_request *request, char out[COOKIE_NAME_MAX])
{
    const char *origin = http_request_header(request, "Origin");
    /* Two tests recognize a page that this node has served.  cross_origin_is_own compares Origin
     * with Host, but fails if a proxy has rewritten Host.  So also accept the browser's own
     * verdict, "Sec-Fetch-Site: same-origin". */
    const char *site = http_request_header(request, "Sec-Fetch-Site");
    if (origin == NULL || (site != NULL && strcmp(site, "same-origin") == 0) ||
        cross_origin_is_own(origin, http_request_header(request, "Host")))
        origin = "";
    snprintf(out, COOKIE_NAME_MAX, "holdfast_watch_%016" PRIx64, checksum(0, slice_text(origin)));
    return out;
}

/* Answers the call with a Set-Cookie header for the encrypted token.  If `sealed_token` is empty,
 * the header deletes the cookie. */
static void reply_cookie(struct call *call, struct slice sealed_token)
{
    const char *proto = http_request_header(call->http, "X-Forwarded-Proto");
    bool tls = proto != NULL ? strcasecmp(proto, "https") == 0 : call->is_secure;
    char name[COOKIE_NAME_MAX], value[VALUE_MAX], cookie[VALUE_MAX + ATTRIBUTES_MAX];
    struct json out;
    int size = (int)base64_encode(BASE64_URL, sealed_token, value);
    /* If the web page comes from another site than the node, browsers accept only a cookie with the
     * attribute Partitioned, which requires TLS.  So without TLS, the cookie works only for pages
     * on the node's own site. */
    snprintf(cookie, sizeof cookie, "%s=%.*s; HttpOnly; %s%s", name_for(call->http, name), size,
             value, tls ? "Secure; SameSite=None; Partitioned" : "SameSite=Strict",
             size == 0 ? "; Max-Age=0" : "");
    call->cookie = cookie;
    json_init_object(&out);
    json_bool(&out, "cookie", size > 0);
    call_reply_object(call, 200, &out);
}

void watch_cookie_post(struct call *call)
{
    const char *header = http_request_header(call->http, "Authorization");
    if (header == NULL || call->op.credential.kind == CREDENTIAL_UNCHECKED) {
        /* The request did not need a token, so the browser's watches need no cookie either. */
        reply_cookie(call, slice_text(""));
        return;
    }
    struct blob *sealed = admission_seal(header, &call->op.credential);
    if (sealed != NULL)
        reply_cookie(call, blob_slice(sealed));
    else
        call_fail_err(call, ERR_OVERLOADED, "this node has no memory to encrypt the token");
    blob_unref(sealed);
}

void watch_cookie_delete(struct call *call)
{
    reply_cookie(call, slice_text(""));
}

struct blob *watch_cookie_read(const struct http_request *request)
{
    struct slice value;
    size_t size;
    char name[COOKIE_NAME_MAX];
    unsigned char sealed[BASE64_DECODED_MAX(VALUE_MAX)];
    if (!http_request_cookie(request, name_for(request, name), &value) || value.size > VALUE_MAX ||
        !base64_decode(BASE64_URL, value, sealed, &size))
        return NULL;
    return blob_copy(slice_of(sealed, size));
}
