/* admission.h - admission control for client requests: credentials, rate limits and the
 * audit log.
 *
 * Independent of HTTP and of the node: src/api calls it, and the node verifies the credentials
 * against the replicated roles and tokens (auth.h).  Thread-safe, except admission_open and
 * admission_close. The caller supplies the time, in milliseconds of a monotonic clock unless it is
 * named `wall_ms`. */
#ifndef HOLDFAST_ADMISSION_H
#define HOLDFAST_ADMISSION_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/err.h>

struct admission_config {
    bool auth;                              /* requests need an identity */
    const char *root_token_file;            /* NULL or "": there is no root token */
    uint64_t login_ttl_ms;                  /* see admission_login_expired */
    const char *audit_log;                  /* NULL or "": none is written */
    uint64_t request_rate, request_bytes;   /* per second, for all clients; 0: unlimited */
    uint64_t identity_rate, identity_bytes; /* per identity, or per anonymous address */
};

struct admission;

/* False with a message in `why` (WHY_MAX of values.h): a file cannot be used. */
bool admission_open(const struct admission_config *config, struct admission **out, char *why);
/* Flushes the audit log.  It must no longer be in use.  NULL is fine. */
void admission_close(struct admission *admission);
/* Reads the root tokens again, and reopens the audit log, which may have been rotated.  False with
 * a message in `why`: the old root tokens stay valid. */
bool admission_reload(struct admission *admission, char *why);
/* Updates only the four rate limits. */
void admission_set_limits(struct admission *admission, const struct admission_config *config);

/* ---- credentials */

bool admission_requires_auth(const struct admission *admission); /* `auth` was set */

/* Extracts a request's credential. `authorization` is that header or NULL, `certificate` the common
 * name in a verified client certificate or NULL.  False with a message in `why`: the header is
 * malformed, or no such token can exist. */
bool admission_identify(struct admission *admission, const char *authorization,
                        const char *certificate, uint64_t now_ms, struct credential *out,
                        char *why);

/* Whether this root token is still in the file.  Used to recheck long-running requests. */
bool admission_is_root(struct admission *admission, const struct credential *credential,
                       uint64_t now_ms);

/* A login token expires on this node `login_ttl_ms` after it was issued or last used here.  Other
 * credentials are not affected by these two.  Only renew a token that the cluster knows. */
bool admission_login_expired(const struct admission *admission, const struct credential *credential,
                             uint64_t wall_ms);
void admission_renew_login(struct admission *admission, const struct credential *credential,
                           uint64_t wall_ms);

/* ---- sealed tokens.  The watch cookie holds its token encrypted, so that a thief of the cookie
 * cannot put the token into an Authorization header.  The key is derived from the token's stored
 * digest and salt. */

enum { SEALED_TOKEN_MAX = 292 }; /* bytes */

/* Seals the token in an Authorization header, which admission_identify has turned into
 * `credential`.  Unless it is a root token, the node must have checked `credential`.  NULL: there
 * is no memory for that. */
struct blob *admission_seal(const char *authorization, const struct credential *credential);
/* As admission_identify.  A root token is decrypted at once.  For a token of the cluster, `out`
 * borrows `sealed`, and matches no identity until admission_unseal has succeeded. */
bool admission_identify_sealed(struct admission *admission, const struct blob *sealed,
                               uint64_t now_ms, struct credential *out);
/* Decrypts credential->sealed with the token that the cluster stores for credential->id.  If that
 * fails, or yields a login token that has expired, `credential` stays as it is. */
void admission_unseal(struct admission *admission, struct credential *credential,
                      const struct auth_token *stored, uint64_t wall_ms);

/* A random, nonzero id for a token or a lease. */
uint64_t random_id(void);
/* A new secret: fills in `id` and `digest`; the text is shown once and stored nowhere. */
enum { TOKEN_TEXT_SIZE = 63 }; /* hf_ID_SECRET */
void token_make(struct auth_token *token, char text[TOKEN_TEXT_SIZE + 1]);

/* ---- passwords.  Both hash for tens of milliseconds: not for an event loop.
 * ERR_OVERLOADED: there is no memory for that. */

/* Fills in a new `salt`, and `digest`.  An empty password allows no login. */
enum err password_set(struct auth_token *user, struct slice password);
/* A new login token.  ERR_UNAUTHENTICATED: the password is wrong, or the user has none. */
enum { LOGIN_TOKEN_SIZE = 159 };
enum err password_check(const struct auth_token *user, struct slice password, uint64_t wall_ms,
                        char text[LOGIN_TOKEN_SIZE + 1]);

/* ---- rate limits */

/* Records whether the cluster recognised the token.  Only a recognised token has its own limit. */
void admission_set_verified(struct admission *admission, const struct credential *credential,
                            bool is_verified);
/* The rate-limit key of a request: an identity or an address.  A token counts against its address
 * until the cluster has recognised it, since any client can make up tokens. */
uint64_t admission_client_key(const struct admission *admission,
                              const struct credential *credential, uint64_t address_key);
uint64_t admission_address_key(const struct admission *admission, const char *address);
/* Milliseconds that this client must wait; 0: the request is admitted and charged `bytes`. */
uint64_t admission_admit(struct admission *admission, uint64_t client_key, size_t bytes,
                         uint64_t now_ms);
/* Counts bytes of a response or of copied values, which may delay later requests. */
void admission_charge(struct admission *admission, uint64_t client_key, uint64_t bytes,
                      uint64_t now_ms);
/* Rechecks a request that was admitted with `own` bytes; 0: it is still admitted. */
uint64_t admission_bytes_wait_ms(struct admission *admission, uint64_t client_key, size_t own,
                                 uint64_t now_ms);
bool admission_limits_bytes(const struct admission *admission);
bool admission_has_limits(
    const struct admission *admission); /* else the above need not be called */

/* Authentication failures per address.  After too many in a short time, the response is "wait"
 * instead of "wrong"; admission_lockout_ms returns the wait in milliseconds. */
bool admission_has_failures(const struct admission *admission,
                            uint64_t now_ms); /* false: none is blocked */
void admission_count_failure(struct admission *admission, const char *address, uint64_t now_ms);
uint64_t admission_lockout_ms(struct admission *admission, const char *address, uint64_t now_ms);

/* The same for passwords, by address and name, so that one client's wrong password does not lock
 * out all users on its machine. */
uint64_t admission_login_key(const struct admission *admission, const char *address,
                             struct slice name);
/* Names one attempt to log in, for as long as the user keeps its password.  One that has failed
 * before needs no hashing and is not counted again: repeating it is not a guess. */
uint64_t admission_guess_key(const struct admission *admission, uint64_t login_key,
                             struct slice name, const struct auth_token *user,
                             struct slice password);
bool admission_guess_has_failed(const struct admission *admission, uint64_t guess_key);
void admission_count_bad_login(struct admission *admission, uint64_t login_key, uint64_t guess_key,
                               uint64_t now_ms);
bool admission_may_log_in(struct admission *admission, uint64_t login_key, uint64_t now_ms);

/* ---- the audit log */

bool admission_has_audit(const struct admission *admission);
/* Queues one line of JSON, including its line feed.  Never waits for the disk: if the queue is full
 * the line is dropped, and the log reports the loss. */
void admission_audit(struct admission *admission, struct slice line);
/* The same for a line that may be long.  It may use only the first half of the queue, so that long
 * lines never displace others.  False: it does not fit; pass a brief one to admission_audit. */
bool admission_audit_if_room(struct admission *admission, struct slice line);

/* Whether to log a refusal.  False if this client caused too many; call admission_count_omitted
 * then. */
bool admission_may_audit(struct admission *admission, uint64_t client_key, uint64_t now_ms);
void admission_count_omitted(struct admission *admission);
/* Refusals omitted since the last report.  Nonzero at most once a second. */
uint64_t admission_take_omitted(struct admission *admission, uint64_t now_ms);

#endif
