/* idempotency.h - the idempotency key of one call, which makes it safe to send a write
 * again. */
#ifndef CLIENT_IDEMPOTENCY_H
#define CLIENT_IDEMPOTENCY_H

#include <client/handle.h>
#include <client/outgoing_request.h>
#include <holdfast/client.h>

enum { DONE_PER_WRITE = 16 };

struct idempotency {
    /* The Idempotency-Key header, or "" if the request is sent without one. */
    char key[HOLDFAST_IDEMPOTENCY_KEY_MAX + 1];
    /* The Idempotency-Done header: the keys of earlier, finished writes, which the cluster may now
     * forget. */
    char done[DONE_PER_WRITE * (GENERATED_KEY_SIZE + 1)];
    /* The client's authentication token when the call began.  The cluster stores idempotency keys
     * per identity, so all attempts that may be applied must use this token, even if the
     * application replaces it meanwhile. */
    char token[TOKEN_MAX + 1];
    uint32_t window_s; /* For how long the cluster is asked to remember the idempotency key. */
    /* True if the library generated the key, and false if the application supplied it. */
    bool is_generated;
    /* True if an earlier attempt of this call may have been applied, or may still be. */
    bool outcome_unknown;
};

/* Chooses the idempotency key for a call, and stores it in *out, which must be zeroed.  `given` is
 * the application's own key, or NULL.  Returns NULL on success, or a message that says why `given`
 * is refused. */
const char *idempotency_begin(struct holdfast *db, const struct request *request, const char *given,
                              uint32_t timeout_ms, struct idempotency *out);
/* What the retry loop does after an attempt to write:
 *   KEY_USUAL_RULES   applies its usual rules for retries
 *   KEY_SEND_AGAIN    repeats the write with the same idempotency key
 *   KEY_SEND_WITHOUT  repeats the write without an idempotency key, because the cluster
 *                     cannot store any more of those keys, and the response holds no data */
enum idempotency_action { KEY_USUAL_RULES, KEY_SEND_AGAIN, KEY_SEND_WITHOUT };
/* Decides whether and how to repeat a write.  Call it after each attempt, with the attempt's result
 * in `r`. */
enum idempotency_action idempotency_next_action(struct idempotency *key,
                                                const struct request *request,
                                                const struct holdfast_result *r);
/* Call this after the last attempt of a write.  Sets `r->outcome` to HOLDFAST_UNKNOWN if an earlier
 * attempt may have been applied, and the last response does not say whether it was.
 *
 * If the idempotency key is no longer needed, adds it to `db->done`. */
void idempotency_end(struct holdfast *db, const struct request *request, struct idempotency *key,
                     struct holdfast_result *r);
/* Returns true if `db->done` may have the key of a response that is too large to leave behind. */
bool idempotency_has_large_done(struct holdfast *db);

#endif
