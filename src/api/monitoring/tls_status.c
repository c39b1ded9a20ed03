/* tls_status.c - reports the node's TLS setup: the URL scheme, the member "tls" of /status, and
 * the earliest certificate expiry, for the alarm and the metric. */
#include "tls_status.h"

#include <holdfast/text.h>
#include <holdfast/tls.h>

enum { DAY_S = 24 * 60 * 60 };

const char *api_url_scheme(const struct api *api, bool secure)
{
    bool https = tls_is_optional(api->config.tls) ? secure : api->config.tls != NULL;
    return https ? "https://" : "http://";
}

/* Seconds since 1970; 0: there is none, or no TLS. */
static int64_t expiry(const struct tls *tls)
{
    return tls != NULL ? tls_expires(tls) : 0;
}

int64_t tls_status_expiry(const struct api *api)
{
    int64_t clients = expiry(api->config.tls), peers = expiry(api->config.peer_tls);
    return clients == 0 || (peers != 0 && peers < clients) ? peers : clients;
}

int64_t tls_status_days_left(const struct api *api, uint64_t wall_ms)
{
    int64_t first = tls_status_expiry(api), left = first - (int64_t)(wall_ms / 1000);
    return first == 0 ? INT64_MAX : left < 0 ? -1 - -left / DAY_S : left / DAY_S;
}

static const char *kind(const struct tls *tls)
{
    return tls == NULL ? "none" : tls_expires(tls) != 0 ? "certificate" : "cluster_key";
}

void tls_status_write(struct json *out, const struct api *api, uint64_t wall_ms)
{
    int64_t first = tls_status_expiry(api), days = tls_status_days_left(api, wall_ms);
    char text[TEXT_TIME_MAX];
    json_open(out, "tls", '{');
    json_text(out, "clients", kind(api->config.tls));
    json_text(out, "peers", kind(api->config.peer_tls));
    if (first > 0) {
        text_time((uint64_t)first * 1000, text);
        json_text(out, "expires", text);
        json_u64(out, "days_left", days > 0 ? (uint64_t)days : 0);
    } else {
        json_null(out, "expires");
        json_null(out, "days_left");
    }
    json_close(out, '}');
}
