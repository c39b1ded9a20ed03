/* admission.h - what happens to a client's request before the node sees it: its credential is
 * extracted, and the rate limits are applied.  This module also writes the audit log.
 *
 * The module knows neither HTTP nor the node.  src/api calls it, and the node later verifies the
 * credential against the replicated roles and tokens (auth.h).
 *
 * All functions are thread-safe, except admission_open and admission_close.  The caller supplies
 * the time: `now_ms` is from a monotonic clock, and `wall_ms` is milliseconds since 1970. */
#ifndef ADMISSION_ADMISSION_H
#define ADMISSION_ADMISSION_H

#include <auth/auth.h>
#include <base/blob.h>
#include <base/error_text.h>
#include <base/slice.h>

struct admission_config {
    bool auth; /* True if clients must authenticate (--auth). */
    /* The path of the file with the root tokens, which have every permission.  With NULL or "",
     * there are no root tokens. */
    const char *root_token_file;
    /* A login token, which a user gets for a password, expires when it is unused for this long. */
    uint64_t login_ttl_ms;
    /* The path of the audit log.  With NULL or "", no audit log is written. */
    const char *audit_log;
    const char *audit_reads; /* The value of --audit-reads, or NULL. */
    /* The requests and the bytes per second that all clients together may use.  0 means
     * unlimited. */
    uint64_t request_rate, request_bytes;
    /* The requests and the bytes per second that each identity may use, unless its roles have
     * limits.  For anonymous clients, these limits apply to each address.  0 means unlimited. */
    uint64_t identity_rate, identity_bytes;
};

struct admission;
struct audited_prefixes;
struct client_rates;

/* Creates the module's state in *out.  If the root token file or the audit log cannot be used,
 * returns false and writes a message to `why`. */
bool admission_open(const struct admission_config *config, struct admission **out,
                    struct error_text *why);
/* Fails if admission_open would, but keeps nothing open, and does not create the audit log. */
bool admission_check(const struct admission_config *config, struct error_text *why);
/* Flushes the audit log, and frees `admission`, which no thread may still be using.  Does nothing
 * if `admission` is NULL. */
void admission_close(struct admission *admission);
/* Reads the root token file again, and reopens the audit log, which may have been rotated.  If the
 * root token file cannot be used, the old root tokens stay valid, and the function returns false
 * with a message in `why`. */
bool admission_reload(struct admission *admission, struct error_text *why);
/* Applies the four rate limits in `config`, and ignores its other fields. */
void admission_set_limits(struct admission *admission, const struct admission_config *config);
/* Applies `config->audit_reads`, if there is an audit log.  Only one thread may call this. */
void admission_set_audited_prefixes(struct admission *admission,
                                    const struct admission_config *config);
/* Returns the present --identity-rate or --identity-bytes. */
uint64_t admission_identity_limit(const struct admission *admission, enum auth_rate rate);

/* ---- credentials */

bool admission_requires_auth(const struct admission *admission);

/* Extracts a request's credential into *out.  `authorization` is the value of the Authorization
 * header, or NULL.  `certificate` is the name in a verified client certificate, or NULL, and
 * is used only if there is no header.
 *
 * If there is a header, it must hold a token from --root-token-file, or something that looks like a
 * token issued by the cluster.  For any other header the function returns false, with a message in
 * `why`.  Whether the cluster has really issued the token is checked later, by the node. */
bool admission_identify(struct admission *admission, const char *authorization,
                        const char *certificate, uint64_t now_ms, struct credential *out,
                        struct error_text *why);

/* Returns true if the root token in `credential` is still in the root token file.  Long requests,
 * such as watches, call this again, so that they end when their token is removed. */
bool admission_is_root(struct admission *admission, const struct credential *credential,
                       uint64_t now_ms);

/* A login token expires on this node `login_ttl_ms` after it was issued or last renewed here.
 *
 * admission_login_expired returns true if `credential` is a login token that has expired.
 * admission_renew_login renews the token.  Call it on each use of the token, once the node has
 * verified that the token is genuine.  Both functions ignore other kinds of credential. */
bool admission_login_expired(const struct admission *admission, const struct credential *credential,
                             uint64_t wall_ms);
void admission_renew_login(struct admission *admission, const struct credential *credential,
                           uint64_t wall_ms);

/* ---- sealed (encrypted) tokens
 *
 * A browser authenticates its watches with a cookie.  The cookie holds the token in encrypted form,
 * so that a thief of the cookie cannot put the token into an Authorization header.  The encryption
 * key is derived from the digest and the salt that the nodes store for the token. */

enum { SEALED_TOKEN_MAX = 292 }; /* The maximum size of an encrypted token, in bytes. */

/* Encrypts the token in the Authorization header `authorization`, for use in a cookie.  Returns
 * a blob that the caller owns, or NULL if memory is exhausted.
 *
 * `credential` must be the result of admission_identify for that header.  Unless the token is from
 * --root-token-file, `credential` must also have passed through the node's check_permissions
 * (access.c).  That check sets `credential->salt`, which the encryption needs. */
struct blob *admission_seal(const char *authorization, const struct credential *credential);
/* Like admission_identify, but takes an encrypted token from a cookie.  Returns false if `sealed`
 * is invalid.
 *
 * A token from --root-token-file is decrypted at once.  Any other token can only be decrypted
 * later, by admission_unseal, because that needs data from the node's state.  Until then, *out
 * keeps a pointer to `sealed`, and does not authenticate the client. */
bool admission_identify_sealed(struct admission *admission, const struct blob *sealed,
                               uint64_t now_ms, struct credential *out);
/* Decrypts the cookie `credential->sealed`, and fills in `credential` from the token inside.
 * Changes nothing if decrypting fails, or if the cookie holds an expired login token.
 *
 * `stored` is the cluster's record of the identity `credential->id`, an id that the cookie carries
 * unencrypted.  The decryption key is derived from `stored->digest` and `stored->salt`. */
void admission_unseal(struct admission *admission, struct credential *credential,
                      const struct auth_token *stored, uint64_t wall_ms);

/* ---- rate limits */

/* Records whether the node has found the token in `credential` to be valid.  A valid token gets a
 * rate limit of its own.  Requests with any other token count as anonymous
 * (admission_client_key). */
void admission_set_verified(struct admission *admission, const struct credential *credential,
                            bool is_verified);
/* Returns the number that identifies a request's client in the rate limits.  It is a hash of the
 * client's identity, or `address_key` for an anonymous client.  A client with a token counts as
 * anonymous until the node has found the token valid.  Otherwise a client could escape its limit by
 * making up tokens. */
uint64_t admission_client_key(const struct admission *admission,
                              const struct credential *credential, uint64_t address_key);
/* Returns the key (a hash of the IP address) under which the rate limiter counts the requests of
 * all anonymous clients at `address`. */
uint64_t admission_address_key(const struct admission *admission, const char *address);
/* These keep this module's copy of the cluster's identities and their roles' limits. */
void admission_forget_identities(struct admission *admission);
void admission_set_identity(struct admission *admission, const struct auth_limits *identity);
/* Returns the limits on requests and bytes per second (client_rates.h). */
struct client_rates *admission_rates(const struct admission *admission);

/* An address is locked out after this many failed authentications in a minute. */
enum { AUTH_FAILURES_MAX = 20 };

/* Returns false if certainly no address is locked out for failed authentications.  This is a cheap
 * check to make before admission_lockout_ms. */
bool admission_has_failures(const struct admission *admission, uint64_t now_ms);
/* Counts a failed authentication.  Too many failures in a short time lock the address out. */
void admission_count_failure(struct admission *admission, const char *address, uint64_t now_ms);
/* Returns the remaining time of the address's lockout, or 0 if it has none.  During a lockout, the
 * caller answers a wrong token by asking the client to wait, but still accepts a valid token. */
uint64_t admission_lockout_ms(struct admission *admission, const char *address, uint64_t now_ms);

/* Returns the key under which failed password logins are counted.  The key depends on both the
 * address and the user's name, so that one client with a wrong password does not lock out all users
 * on its machine. */
uint64_t admission_login_key(const struct admission *admission, const char *address,
                             struct slice name);
/* Returns a hash that identifies one login attempt (a "guess"): this password, for this user, from
 * this address.  The hash also covers the user's stored digest, so it changes when the user gets a
 * new password.
 *
 * If admission_guess_has_failed returns true for the hash, the same attempt has already failed.
 * The caller can then refuse the login without the slow password hashing.  It need not count
 * another failed login, because repeating a wrong password reveals nothing to an attacker. */
uint64_t admission_guess_key(const struct admission *admission, uint64_t login_key,
                             struct slice name, const struct auth_token *user,
                             struct slice password);
bool admission_guess_has_failed(const struct admission *admission, uint64_t guess_key);
/* Records a login with a wrong password.  The failure counts toward locking out this user at
 * this address (`login_key`).  The attempt's hash (`guess_key`) is remembered, so that
 * admission_guess_has_failed recognizes a repetition. */
void admission_count_bad_login(struct admission *admission, uint64_t login_key, uint64_t guess_key,
                               uint64_t now_ms);
/* Returns false while `login_key` is locked out after too many failed logins. */
bool admission_may_log_in(struct admission *admission, uint64_t login_key, uint64_t now_ms);

/* ---- the audit log */

bool admission_has_audit(const struct admission *admission);
/* Returns the present --audit-reads, which stays valid until admission_close.  The list is empty
 * if there is no audit log. */
const struct audited_prefixes *admission_audited_prefixes(const struct admission *admission);
/* Queues one line of JSON for the audit log.  `line` must include its line feed.  The function
 * never waits for the disk.  If the queue is full, the line is dropped, and the node's ordinary log
 * reports the loss. */
void admission_audit(struct admission *admission, struct slice line);
/* Like admission_audit, for a line that may be long.  The line is queued only if the queue stays at
 * most half full, so that long lines never crowd out short ones.  Otherwise returns false, and the
 * caller should pass a shorter line to admission_audit. */
bool admission_try_audit_long(struct admission *admission, struct slice line);

/* Returns true if a refused request of this client may be written to the audit log.  Returns false
 * if the client has caused too many such lines recently.  The caller then omits the line, and calls
 * admission_count_omitted. */
bool admission_may_audit(struct admission *admission, uint64_t client_key, uint64_t now_ms);
void admission_count_omitted(struct admission *admission);
/* Returns the number of audit lines that were omitted (admission_count_omitted), and resets the
 * count.  For one second after returning a nonzero count, the function returns 0 and keeps
 * counting.  So the caller reports omissions at most once a second. */
uint64_t admission_take_omitted(struct admission *admission, uint64_t now_ms);

#endif
