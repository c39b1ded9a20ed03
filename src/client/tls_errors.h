/* tls_errors.h - checks the client's token and TLS files, passes the TLS settings to libcurl, and
 * explains TLS failures. */
#ifndef CLIENT_TLS_ERRORS_H
#define CLIENT_TLS_ERRORS_H

#include <base/error_text.h>
#include <client/exchange.h>
#include <holdfast/client.h>

#include <curl/curl.h>

/* Returns true if the token has at most TOKEN_MAX characters, all of them visible ASCII.  The token
 * goes into an HTTP header, where a line break would start another header. */
bool token_is_valid(const char *token);
/* Returns false, with a message in `why`, if one of the handle's TLS files cannot be read, or if
 * only one of the certificate and its key was given. */
bool tls_check_files(const struct holdfast *db, struct error_text *why);
void tls_set_curl_options(CURL *curl, const struct holdfast *db);
/* Writes to `out->error` and `out->hint` that the node was addressed by http:// but expects TLS. */
void tls_explain_required(const char *node, struct exchange *out);
/* `code` is libcurl's error for a failed request.  Returns true if TLS caused the failure.  In that
 * case the node has not executed the request, and `out->error` and `out->hint` explain the
 * failure. */
bool tls_explain_failure(const struct holdfast *db, const char *node, CURLcode code,
                         struct exchange *out);

#endif
