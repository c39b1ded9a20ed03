/* idempotency.c - reads a write's Idempotency-Key header, and computes the request's fingerprint.
 *
 * The state machine stores a write's result under its idempotency key, and returns that result to a
 * retry.  The fingerprint lets it distinguish a retry from a different request that reuses the key.
 * It is a checksum of the HTTP request and not of the encoded command, because the command may
 * contain random ids that differ in each attempt. */
#include <api/idempotency.h>

#include <api/call.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <wire/checksum.h>
#include <wire/command/command_idempotency.h>

static struct slice header(const struct call *call, const char *name)
{
    const char *text = http_request_header(call->http, name);
    return text != NULL ? slice_text(text) : slice_of(NULL, 0);
}

/* Returns a checksum of everything that decides what the request does.  Parameters that a retry may
 * change, such as the timeout, are left out. */
static uint64_t fingerprint(const struct call *call)
{
    const uint64_t ignored = PARAMS_FORWARDED | PARAM_IDEMPOTENCY | PARAMS_WAIT;
    uint64_t sum = parameters_checksum(call->http, call->parameters.given & ~ignored);
    sum = checksum(sum, http_request_path(call->http));
    sum = checksum(sum, header(call, "If-Match"));
    sum = checksum(sum, header(call, "If-None-Match"));
    sum = checksum(sum, http_request_body(call->http));
    /* A request whose idempotency key and fingerprint match an earlier request's gets that
     * request's stored result.  An attacker can forge a match, because the checksum is not
     * cryptographic.  A handler must not get another route's result, whose format it does not
     * expect.  So the fingerprint's top bits depend on the route alone. */
    enum { ROUTE_BITS = 16 };
    uint64_t route_sum = checksum(call->route->methods, slice_text(call->route->path));
    return route_sum << (64 - ROUTE_BITS) | sum >> ROUTE_BITS;
}

bool idempotency_read(struct call *call, struct problem *problem)
{
    if ((call->route->parameters & PARAM_IDEMPOTENCY) == 0)
        return true;
    struct slice key = header(call, "Idempotency-Key"), done = header(call, "Idempotency-Done");
    bool has_window = (call->parameters.given & PARAM_IDEMPOTENCY) != 0;
    if ((key.data != NULL || has_window) && !idempotency_key_valid(key))
        return problem_set(problem, ERR_BAD_REQUEST, "curl -H \"Idempotency-Key: $(uuidgen)\" ...",
                           "header Idempotency-Key must have 1 to %d visible ASCII characters",
                           IDEMPOTENCY_KEY_MAX);
    if (!idempotency_done_valid(done))
        return problem_invalid(
            problem,
            "header Idempotency-Done takes at most %d keys, with one space between "
            "them",
            IDEMPOTENCY_DONE_MAX);
    call->idempotency.done = done;
    if (key.size == 0)
        return true;
    call->idempotency.key = key;
    call->idempotency.fingerprint = fingerprint(call);
    call->idempotency.window_ms = call->worker->api->defaults.idempotency_window_ms;
    if (has_window && call->parameters.idempotency_window_ms < call->idempotency.window_ms)
        call->idempotency.window_ms = (uint32_t)call->parameters.idempotency_window_ms;
    return true;
}
