/* tls_status.h - TLS details reported to clients: https in URLs, and when certificates expire. */
#ifndef API_MONITORING_TLS_STATUS_H
#define API_MONITORING_TLS_STATUS_H

#include "../http_worker.h"

#include <holdfast/json.h>

/* "https://" or "http://".  Assumes that all nodes accept the same scheme.  While TLS is optional,
 * a client keeps the one that it uses; `secure`: its request arrived through TLS. */
const char *api_url_scheme(const struct api *api, bool secure);
/* Days until the first certificate of this node expires, negative from then on; INT64_MAX: it has
 * none. */
int64_t tls_status_days_left(const struct api *api, uint64_t wall_ms);
/* The member "tls" of /status. */
void tls_status_write(struct json *out, const struct api *api, uint64_t wall_ms);
/* When the first certificate expires, in seconds since 1970; 0: there is none. */
int64_t tls_status_expiry(const struct api *api);

#endif
