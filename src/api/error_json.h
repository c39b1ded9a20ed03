/* error_json.h - writes the JSON object with which the REST API reports an error. */
#ifndef API_ERROR_JSON_H
#define API_ERROR_JSON_H

#include <api/problem.h>
#include <base/encoding/json.h>
#include <http/http.h>

/* `has_key` says whether the request had an Idempotency-Key. */
void error_json_write(struct json *out, const struct failure *failure, bool has_key);
/* Writes the JSON body of an error that the HTTP server reports before any handler runs, such as a
 * malformed request. */
http_error_body_fn error_json_for_http;

#endif
