/* retry.h - tries a request on one node after another, until it succeeds or must be given
 * up. */
#ifndef CLIENT_RETRY_H
#define CLIENT_RETRY_H

#include <client/outgoing_request.h>
#include <client/result_memory.h>
#include <holdfast/client.h>

/* Sends the request, with retries, and fills the fields that every result has, such as `error`,
 * `outcome`, `message` and `json`.
 *
 * `error` is HOLDFAST_OK only after a 2xx response whose body is a JSON object.  If the request has
 * `sink` or `wants_raw_response` set, the response may have any body. */
void call_run(struct holdfast *db, const struct request *request, const struct holdfast_call *call,
              struct result *result);

#endif
