/* gate.h - the checks between clients and the API handlers: credentials, rate limits and the audit
 * log.
 *
 * Independent of HTTP and of the node: src/api calls it, and the node verifies the credentials
 * against the replicated roles and tokens (auth.h).  Thread-safe, except gate_open and gate_close.
 * The caller supplies the time, in milliseconds of a monotonic clock. */
#ifndef HOLDFAST_GATE_H
#define HOLDFAST_GATE_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>

struct gate_config {
    bool auth;                              /* requests need an identity */
    const char *root_token_file;            /* NULL or "": there is no root token */
    const char *audit_log;                  /* NULL or "": none is written */
    uint64_t request_rate, request_bytes;   /* per second, for all clients; 0: unlimited */
    uint64_t identity_rate, identity_bytes; /* per identity, or per anonymous address */
};

struct gate;

/* False with a sentence in `why` (WHY_MAX of values.h): a file cannot be used. */
bool gate_open(const struct gate_config *config, struct gate **out, char *why);
/* Flushes the audit log.  The gate must no longer be in use.  NULL is fine. */
void gate_close(struct gate *gate);
/* Reads the root tokens again, and reopens the audit log, which may have been rotated.  False with
 * a sentence in `why`: the old root tokens stay valid. */
bool gate_reload(struct gate *gate, char *why);
/* Updates only the four rate limits. */
void gate_tune(struct gate *gate, const struct gate_config *config);

/* ---- credentials */

bool gate_is_closed(const struct gate *gate); /* `auth` was set */

/* Extracts a request's credential. `authorization` is that header or NULL, `certificate` the common
 * name in a verified client certificate or NULL.  False with a sentence in `why`: the header is
 * malformed, or no such token can exist. */
bool gate_identify(struct gate *gate, const char *authorization, const char *certificate,
                   uint64_t now_ms, struct credential *out, char *why);

/* Whether this root token is still in the file.  Used to recheck long-running requests. */
bool gate_is_root(struct gate *gate, const struct credential *credential, uint64_t now_ms);

/* A random, nonzero id for a token or a lease. */
uint64_t gate_new_id(void);
/* A new secret: fills in `id` and `digest`; the text is shown once and stored nowhere. */
enum { TOKEN_TEXT_SIZE = 63 }; /* hf_ID_SECRET */
void token_make(struct auth_token *token, char text[TOKEN_TEXT_SIZE + 1]);

/* ---- passwords.  Both hash for tens of milliseconds: not for an event loop.
 * ERR_OVERLOADED: there is no memory for that. */

/* Fills in a new `salt`, and `digest`.  An empty password allows no login. */
enum err password_set(struct auth_token *user, struct slice password);
/* The user's token.  ERR_UNAUTHENTICATED: the password is wrong, or the user has none. */
enum err password_check(const struct auth_token *user, struct slice password,
                        char text[TOKEN_TEXT_SIZE + 1]);

/* ---- rate limits */

/* Records whether the cluster recognised the token.  Only a recognised token has its own limit. */
void gate_learn(struct gate *gate, const struct credential *credential, bool is_known);
/* The rate-limit key of a request: an identity or an address.  A token counts against its address
 * until the cluster has recognised it, since any client can make up tokens. */
uint64_t gate_sender(const struct gate *gate, const struct credential *credential,
                     const char *address);
/* Milliseconds that this sender must wait; 0: the request is admitted and charged `bytes`. */
uint64_t gate_admit(struct gate *gate, uint64_t sender, size_t bytes, uint64_t now_ms);
/* Counts bytes of an answer, which may delay later requests. */
void gate_charge(struct gate *gate, uint64_t sender, uint64_t bytes, uint64_t now_ms);
bool gate_has_limits(const struct gate *gate); /* else the above need not be called */

/* Authentication failures per address.  After too many in a short time, the response is "wait"
 * instead of "wrong"; gate_failed_often returns the wait in milliseconds. */
bool gate_has_failures(const struct gate *gate, uint64_t now_ms); /* false: none is blocked */
void gate_count_failure(struct gate *gate, const char *address, uint64_t now_ms);
uint64_t gate_failed_often(struct gate *gate, const char *address, uint64_t now_ms);

/* The same for passwords, by address and name, so that one client's wrong password does not lock
 * out all users on its machine. */
uint64_t gate_guesser(const struct gate *gate, const char *address, struct slice name);
void gate_count_guess(struct gate *gate, uint64_t guesser, uint64_t now_ms);
bool gate_may_guess(struct gate *gate, uint64_t guesser, uint64_t now_ms);

/* ---- the audit log */

bool gate_has_audit(const struct gate *gate);
/* Queues one line of JSON, including its line feed.  Never waits for the disk: if the queue is full
 * the line is dropped, and the log reports the loss. */
void gate_audit(struct gate *gate, struct slice line);

/* Whether to log a refusal.  False if this sender caused too many; call gate_leave_out then. */
bool gate_may_audit(struct gate *gate, uint64_t sender, uint64_t now_ms);
void gate_leave_out(struct gate *gate);
/* Refusals omitted since the last report.  Nonzero at most once a second. */
uint64_t gate_left_out(struct gate *gate, uint64_t now_ms);

#endif
