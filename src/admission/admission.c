/* admission.c - extracts a request's credential, and identifies its client to the rate limits.
 *
 * The rate limiter tells clients apart by a "client key".  This is a hash of the client's identity,
 * or of its address if it is anonymous.  The hash has a random seed, so a client cannot choose its
 * client key. */
#include <admission/admission.h>

#include <admission/audit_writer.h>
#include <admission/audited_prefixes.h>
#include <admission/client_rates.h>
#include <admission/credential.h>
#include <admission/new_credentials.h>
#include <admission/rate_limiter.h>
#include <admission/recent_keys.h>
#include <admission/root_tokens.h>
#include <admission/sealed_token.h>
#include <base/arithmetic.h>
#include <base/budget.h>
#include <base/limits.h>
#include <base/os/random.h>

#include <arpa/inet.h>
#include <sha256.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

enum {
    SECOND_MS = 1000,
    AUTH_FAILURES_PERIOD_MS = 60 * 1000,
    /* The audit log records at most this many refused requests per client in each period. */
    AUDITED_REFUSALS_MAX = 600,
    AUDITED_REFUSALS_PERIOD_MS = 60 * 1000
};

struct admission {
    bool auth;
    /* The seed of the fast hash in client_hash_of.  It is random, so clients cannot construct
     * collisions. */
    uint64_t seed;
    /* Random bytes that keyed_hash_of mixes into its SHA-256, so clients cannot predict that
     * hash. */
    unsigned char secret[16];
    uint64_t login_ttl_ms;
    /* `root_tokens` is NULL without a root token file, and `audit` is NULL without an audit log. */
    struct root_tokens *root_tokens;
    struct audit *audit;
    struct audited_prefixes *_Atomic audited_prefixes;
    struct client_rates *rates;
    _Atomic uint64_t identity_limits[AUTH_RATES];
    /* `failures` limits the rate of failed authentications.  `refusals` limits how often a client's
     * refused requests are written to the audit log. */
    struct rate_limiter *failures, *refusals;
    /* The tokens that the node has recently found valid. */
    struct recent_keys verified;
    /* Like `verified`, but for tokens that browsers send encrypted in a cookie.  This is a separate
     * cache, because one client can create any number of cookies, which would evict other clients'
     * tokens from `verified`. */
    struct recent_keys verified_cookies;
    /* The login tokens that were used here, with the time of the last use. */
    struct recent_keys logins;
    /* The combinations of user, address and wrong password that were recently tried, as hashes from
     * admission_guess_key. */
    struct recent_keys bad_guesses;
    /* The time after which no address is locked out any more.  Once this time has passed, requests
     * skip the check for a lockout. */
    atomic_uint_fast64_t lockouts_end_ms;
    /* `omitted` counts the refused requests that were left out of the audit log since
     * admission_take_omitted last reported the count.  `omitted_reported_ms` is the time of that
     * report. */
    atomic_uint_fast64_t omitted, omitted_reported_ms;
};

static bool given(const char *path)
{
    return path != NULL && path[0] != '\0';
}

bool admission_open(const struct admission_config *config, struct admission **out,
                    struct error_text *why)
{
    struct admission *admission = memory_new(sizeof *admission);
    admission->auth = config->auth;
    random_bytes(&admission->seed, sizeof admission->seed);
    random_bytes(admission->secret, sizeof admission->secret);
    admission->login_ttl_ms = config->login_ttl_ms;
    admission->rates = client_rates_new();
    admission_set_limits(admission, config);
    admission->failures = rate_limiter_new(AUTH_FAILURES_PERIOD_MS, SENDERS_MAX);
    admission->refusals = rate_limiter_new(AUDITED_REFUSALS_PERIOD_MS, SENDERS_MAX);
    bool ok = true;
    if (given(config->root_token_file))
        ok = root_tokens_open(config->root_token_file, &admission->root_tokens, why);
    if (ok && given(config->audit_log))
        ok = audit_open(config->audit_log, &admission->audit, why);
    if (ok) {
        admission_set_audited_prefixes(admission, config);
        *out = admission;
        return true;
    }
    admission_close(admission);
    return false;
}

bool admission_check(const struct admission_config *config, struct error_text *why)
{
    struct root_tokens *tokens = NULL;
    if (given(config->root_token_file) && !root_tokens_open(config->root_token_file, &tokens, why))
        return false;
    root_tokens_close(tokens);
    return !given(config->audit_log) || audit_check(config->audit_log, why);
}

void admission_close(struct admission *admission)
{
    if (admission == NULL)
        return;
    root_tokens_close(admission->root_tokens);
    audit_close(admission->audit);
    audited_prefixes_free(admission->audited_prefixes);
    client_rates_free(admission->rates);
    rate_limiter_free(admission->failures);
    rate_limiter_free(admission->refusals);
    free(admission);
}

bool admission_reload(struct admission *admission, struct error_text *why)
{
    if (admission->audit != NULL)
        audit_reopen(admission->audit);
    return admission->root_tokens == NULL || root_tokens_reload(admission->root_tokens, why);
}

void admission_set_limits(struct admission *admission, const struct admission_config *config)
{
    const uint64_t shared[AUTH_RATES] = { config->request_rate, config->request_bytes };
    const uint64_t each[AUTH_RATES] = { config->identity_rate, config->identity_bytes };
    client_rates_set_flags(admission->rates, shared, each);
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++)
        admission->identity_limits[rate] = each[rate];
}

void admission_set_audited_prefixes(struct admission *admission,
                                    const struct admission_config *config)
{
    bool audits_reads = admission->audit != NULL && given(config->audit_reads);
    admission->audited_prefixes = audited_prefixes_replace(admission->audited_prefixes,
                                                           audits_reads ? config->audit_reads : "");
}

uint64_t admission_identity_limit(const struct admission *admission, enum auth_rate rate)
{
    return admission->identity_limits[rate];
}

/* ---- the cache of Authorization headers
 *
 * Each thread remembers the token id and the digest for recent headers, which saves a SHA-256 for
 * each request.  The cache does not say whether a token is valid.  The node checks that for each
 * request. */

/* Only Authorization headers of exactly this size are cached: "Bearer " (7 bytes), followed by a
 * token that the cluster has issued. */
enum { CACHED_HEADER_SIZE = 7 + TOKEN_TEXT_SIZE };
enum { SLOTS = 64, WORDS = (CACHED_HEADER_SIZE + 7) / 8 };

static thread_local struct {
    /* The value of the Authorization header, padded with zeros.  All zeros in an unused slot. */
    uint64_t header[WORDS];
    uint64_t id;
    unsigned char digest[AUTH_DIGEST_SIZE];
} slots[SLOTS];

/* Chooses the cache slot for a header "Bearer hf_ID_SECRET", from the last two digits of the ID.
 * Ids are random, so these digits spread the tokens over the slots. */
static size_t slot_of(struct slice authorization)
{
    const unsigned char *bytes = authorization.data;
    const size_t id_end = sizeof "Bearer hf_0123456789abcdef" - 1;
    return ((size_t)bytes[id_end - 2] * 7 + bytes[id_end - 1]) % SLOTS;
}

static bool token_cache_find(struct slice authorization, struct credential *out)
{
    uint64_t words[WORDS] = { 0 }, difference = 0;
    if (authorization.size != CACHED_HEADER_SIZE)
        return false;
    size_t slot = slot_of(authorization);
    memcpy(words, authorization.data, CACHED_HEADER_SIZE);
    /* Compare all words without stopping at a difference, so that the timing reveals nothing about
     * the cached token. */
    for (int i = 0; i < WORDS; i++)
        difference |= words[i] ^ slots[slot].header[i];
    if (difference != 0)
        return false;
    out->kind = CREDENTIAL_TOKEN;
    out->id = slots[slot].id;
    memcpy(out->digest, slots[slot].digest, sizeof out->digest);
    return true;
}

static void token_cache_add(struct slice authorization, const struct credential *credential)
{
    if (authorization.size != CACHED_HEADER_SIZE)
        return;
    size_t slot = slot_of(authorization);
    memcpy(slots[slot].header, authorization.data, CACHED_HEADER_SIZE);
    slots[slot].id = credential->id;
    memcpy(slots[slot].digest, credential->digest, sizeof credential->digest);
}

/* ---- credentials */

bool admission_requires_auth(const struct admission *admission)
{
    return admission->auth;
}

static bool is_root_name(const char *name)
{
    return name[0] == '\0' || strcmp(name, AUTH_ROOT) == 0;
}

bool admission_is_root(struct admission *admission, const struct credential *credential,
                       uint64_t now_ms)
{
    return admission->root_tokens != NULL &&
           root_tokens_have(admission->root_tokens, credential->digest, now_ms);
}

/* Returns a nonzero 64-bit hash of the `n` parts.  It is taken from a SHA-256 of the parts and this
 * process's random secret.  Use it instead of the faster client_hash_of wherever a collision would
 * wrongly grant or deny access. */
static uint64_t keyed_hash_of(const struct admission *admission, const struct slice *parts,
                              size_t n)
{
    unsigned char digest[AUTH_DIGEST_SIZE];
    SHA256_CTX sha256;
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, admission->secret, sizeof admission->secret);
    for (size_t i = 0; i < n; i++) {
        SHA256_Update(&sha256, (const unsigned char *)&parts[i].size, sizeof parts[i].size);
        SHA256_Update(&sha256, parts[i].data, parts[i].size);
    }
    SHA256_Final(digest, &sha256);
    return max_u64(big_endian_get(digest, 8), 1);
}

/* Returns true, and fills in *out, if `text` is a correctly signed login token.  Verifying a
 * signature is slow, so the check is skipped if the token is cached in `admission->logins`.  An
 * earlier request has then already verified it. */
static bool is_login_token(const struct admission *admission, struct slice text,
                           struct credential *out)
{
    if (!login_token_read(text, out))
        return false;
    uint64_t key = keyed_hash_of(admission, &text, 1);
    if (recent_keys_get(&admission->logins, key) != 0 || login_token_is_signed(text))
        out->login.key = key;
    return out->login.key != 0;
}

bool admission_login_expired(const struct admission *admission, const struct credential *credential,
                             uint64_t wall_ms)
{
    if (credential->login.key == 0)
        return false;
    uint64_t used_ms = max_u64(credential->login.issued_ms,
                               recent_keys_get(&admission->logins, credential->login.key));
    return wall_ms > used_ms && wall_ms - used_ms >= admission->login_ttl_ms;
}

/* Extends the lifetime of a login token, unless the token has already expired.  A long request,
 * such as a watch, may still call this function after the expiry, and must not make the token valid
 * again. */
void admission_renew_login(struct admission *admission, const struct credential *credential,
                           uint64_t wall_ms)
{
    if (credential->login.key != 0 && !admission_login_expired(admission, credential, wall_ms))
        recent_keys_set(&admission->logins, credential->login.key, wall_ms);
}

bool admission_identify(struct admission *admission, const char *authorization,
                        const char *certificate, uint64_t now_ms, struct credential *out,
                        struct error_text *why)
{
    struct authorization parsed;
    *out = (struct credential){ .kind = CREDENTIAL_NONE };
    if (authorization == NULL) {
        if (certificate == NULL || certificate[0] == '\0' ||
            strlen(certificate) > IDENTITY_NAME_MAX)
            return true;
        out->kind = CREDENTIAL_CERTIFICATE;
        memcpy(out->name, certificate, strlen(certificate) + 1);
        return true;
    }
    if (token_cache_find(slice_text(authorization), out))
        return true;
    if (!credential_read(authorization, &parsed, why))
        return false;
    struct slice secret = slice_of(parsed.secret, parsed.size);
    bool token = credential_is_token(secret, out) || is_login_token(admission, secret, out);
    if (!token)
        credential_digest(secret, out->digest);
    bool root = !token && is_root_name(parsed.name) && admission_is_root(admission, out, now_ms);
    explicit_bzero(parsed.secret, parsed.size);
    if (!token && !root)
        return reject(why, "this is neither a token of the cluster nor a root token of this node");
    out->kind = token ? CREDENTIAL_TOKEN : CREDENTIAL_ROOT;
    if (token && parsed.name[0] == '\0')
        token_cache_add(slice_text(authorization), out);
    if (token)
        memcpy(out->name, parsed.name, strlen(parsed.name) + 1);
    return true;
}

/* ---- sealed tokens */

struct blob *admission_seal(const char *authorization, const struct credential *credential)
{
    struct authorization parsed;
    struct error_text why;
    if (!credential_read(authorization, &parsed, &why))
        return NULL;
    uint64_t id = credential->kind == CREDENTIAL_ROOT ? 0 : credential->id;
    struct blob *sealed =
        sealed_token_new(id, (struct seal){ credential->digest, credential->salt },
                         slice_of(parsed.secret, parsed.size));
    explicit_bzero(parsed.secret, parsed.size);
    return sealed;
}

/* Decrypts the root token in the cookie `sealed`, and returns true if the token is still valid. */
static bool unseal_root_token(struct admission *admission, struct slice sealed, uint64_t now_ms,
                              struct credential *out)
{
    static const unsigned char no_salt[AUTH_SALT_SIZE];
    struct root_digests digests = { 0 };
    struct authorization parsed;
    bool is_open = false;
    if (admission->root_tokens != NULL)
        root_tokens_copy(admission->root_tokens, now_ms, &digests);
    /* `sealed` is a root token from a cookie, encrypted with a key derived from that token's own
     * digest (sealed_token.c).  The cookie does not say which root token it contains.  So try the
     * digest of each one. */
    for (unsigned i = 0; !is_open && i < digests.n; i++)
        is_open = sealed_token_open(sealed, (struct seal){ digests.at[i], no_salt }, &parsed);
    if (is_open)
        credential_digest(slice_of(parsed.secret, parsed.size), out->digest);
    explicit_bzero(&parsed, sizeof parsed);
    return is_open && admission_is_root(admission, out, now_ms);
}

bool admission_identify_sealed(struct admission *admission, const struct blob *sealed,
                               uint64_t now_ms, struct credential *out)
{
    const struct slice bytes = blob_slice(sealed);
    uint64_t id;
    *out = (struct credential){ .kind = CREDENTIAL_NONE };
    if (!sealed_token_id(bytes, &id))
        return false;
    if (id != 0)
        *out = (struct credential){ .kind = CREDENTIAL_TOKEN,
                                    .id = id,
                                    .sealed = sealed,
                                    .cookie_key = keyed_hash_of(admission, &bytes, 1) };
    else if (unseal_root_token(admission, bytes, now_ms, out))
        out->kind = CREDENTIAL_ROOT;
    return out->kind != CREDENTIAL_NONE;
}

void admission_unseal(struct admission *admission, struct credential *credential,
                      const struct auth_token *stored, uint64_t wall_ms)
{
    const struct seal seal = { stored->digest, stored->salt };
    struct credential unsealed = { .kind = CREDENTIAL_TOKEN, .cookie_key = credential->cookie_key };
    struct authorization parsed;
    if (sealed_token_open(blob_slice(credential->sealed), seal, &parsed)) {
        struct slice token = slice_of(parsed.secret, parsed.size);
        bool is_token =
            credential_is_token(token, &unsealed) || is_login_token(admission, token, &unsealed);
        if (is_token && unsealed.id == credential->id &&
            !admission_login_expired(admission, &unsealed, wall_ms))
            *credential = unsealed;
    }
    explicit_bzero(&parsed, sizeof parsed);
}

/* ---- rate limits */

/* Returns the hash that identifies a client to the rate limits.  The bit CLIENT_AUTHENTICATED_BIT
 * is set in the hash of an authenticated client, and clear in the hash of an anonymous client. */
static uint64_t client_hash_of(const struct admission *admission, enum credential_kind kind,
                               const void *bytes, size_t size)
{
    uint64_t hash = XXH3_64bits_withSeed(bytes, size, admission->seed + (uint64_t)kind);
    return kind == CREDENTIAL_NONE ? hash & ~CLIENT_AUTHENTICATED_BIT
                                   : hash | CLIENT_AUTHENTICATED_BIT;
}

/* Hashes a whole IPv4 address, but only the /64 network of an IPv6 address.  One customer usually
 * gets a whole /64, and could otherwise escape the limits by changing addresses. */
uint64_t admission_address_key(const struct admission *admission, const char *address)
{
    static const unsigned char mapped[12] = { [10] = 0xff, [11] = 0xff };
    unsigned char ip[16];
    char text[INET6_ADDRSTRLEN] = "";
    /* Ignore the zone that may follow an IPv6 address, as in "fe80::1%eth0". */
    size_t size = strcspn(address, "%");
    if (size >= sizeof text)
        return 0;
    memcpy(text, address, size);
    if (inet_pton(AF_INET, text, ip) == 1)
        return client_hash_of(admission, CREDENTIAL_NONE, ip, 4);
    if (inet_pton(AF_INET6, text, ip) != 1)
        return 0;
    if (memcmp(ip, mapped, sizeof mapped) == 0)
        return client_hash_of(admission, CREDENTIAL_NONE, ip + 12, 4);
    return client_hash_of(admission, CREDENTIAL_NONE, ip, 8);
}

/* Returns the key under which `admission->verified` remembers a valid token.  A request that
 * matches a remembered token counts against that token's rate limit. */
static uint64_t hash_of_token(const struct admission *admission,
                              const struct credential *credential)
{
    /* Hash the secret's digest as well as the id.  Otherwise an attacker could send the id with a
     * wrong secret, and use up the real token's rate limit. */
    unsigned char bytes[sizeof credential->id + AUTH_DIGEST_SIZE];
    memcpy(mempcpy(bytes, &credential->id, sizeof credential->id), credential->digest,
           AUTH_DIGEST_SIZE);
    return client_hash_of(admission, CREDENTIAL_TOKEN, bytes, sizeof bytes);
}

void admission_set_verified(struct admission *admission, const struct credential *credential,
                            bool is_verified)
{
    if (credential->cookie_key != 0)
        recent_keys_set(&admission->verified_cookies, credential->cookie_key, is_verified);
    else if (credential->kind == CREDENTIAL_TOKEN)
        recent_keys_set(&admission->verified, hash_of_token(admission, credential), is_verified);
}

static bool was_verified(const struct admission *admission, const struct credential *credential)
{
    if (credential->cookie_key != 0)
        return recent_keys_get(&admission->verified_cookies, credential->cookie_key) != 0;
    return recent_keys_get(&admission->verified, hash_of_token(admission, credential)) != 0;
}

uint64_t admission_client_key(const struct admission *admission,
                              const struct credential *credential, uint64_t address_key)
{
    if (credential->kind == CREDENTIAL_ROOT)
        return client_hash_of(admission, credential->kind, "", 0);
    if (credential->kind == CREDENTIAL_CERTIFICATE)
        return client_hash_of(admission, credential->kind, credential->name,
                              strlen(credential->name));
    if (credential->kind != CREDENTIAL_TOKEN || !was_verified(admission, credential))
        return address_key;
    /* Hash the token's id, not the secret or cookie that the client has sent, so that a token
     * and all browser cookies made from it share one rate limit. */
    return client_hash_of(admission, CREDENTIAL_TOKEN, &credential->id, sizeof credential->id);
}

void admission_forget_identities(struct admission *admission)
{
    uint64_t root_key = client_hash_of(admission, CREDENTIAL_ROOT, "", 0);
    client_rates_forget_all(admission->rates);
    client_rates_set_known(admission->rates, root_key, root_key, &(struct auth_limits){ 0 });
}

void admission_set_identity(struct admission *admission, const struct auth_limits *identity)
{
    const struct auth_token *token = identity->token;
    uint64_t id_key = client_hash_of(admission, CREDENTIAL_TOKEN, &token->id, sizeof token->id);
    uint64_t name_key =
        client_hash_of(admission, CREDENTIAL_CERTIFICATE, token->name.data, token->name.size);
    if (identity->is_deleted) {
        client_rates_forget(admission->rates, id_key);
        client_rates_forget(admission->rates, name_key);
        return;
    }
    if (token->certificate || token->generation != 0)
        client_rates_set_known(admission->rates, name_key, id_key, identity);
    if (token->certificate)
        return;
    client_rates_set_known(admission->rates, id_key, id_key, identity);
    /* Otherwise the token's first request would count as anonymous, and a flood of anonymous
     * requests could keep it from ever reaching the node. */
    struct credential credential = { .kind = CREDENTIAL_TOKEN, .id = token->id };
    memcpy(credential.digest, token->digest, sizeof credential.digest);
    admission_set_verified(admission, &credential, true);
}

struct client_rates *admission_rates(const struct admission *admission)
{
    return admission->rates;
}

bool admission_has_failures(const struct admission *admission, uint64_t now_ms)
{
    return now_ms < atomic_load_explicit(&admission->lockouts_end_ms, memory_order_relaxed);
}

void admission_count_failure(struct admission *admission, const char *address, uint64_t now_ms)
{
    /* An upper bound on how long an address with too many failed authentications stays locked out.
     * A lockout normally lasts at most AUTH_FAILURES_PERIOD_MS.  The factor 2 is a margin: requests
     * that began before the lockout may still fail, and prolong it. */
    uint64_t lockout_max_ms = 2 * AUTH_FAILURES_PERIOD_MS;
    /* Requests are checked for a lockout only until `lockouts_end_ms`, so extend that time. */
    atomic_store_explicit(&admission->lockouts_end_ms, now_ms + lockout_max_ms,
                          memory_order_relaxed);
    rate_limiter_charge(admission->failures, admission_address_key(admission, address),
                        AUTH_FAILURES_MAX, 1, now_ms);
}

uint64_t admission_lockout_ms(struct admission *admission, const char *address, uint64_t now_ms)
{
    return rate_limiter_wait_ms(admission->failures, admission_address_key(admission, address),
                                AUTH_FAILURES_MAX, now_ms);
}

/* Returns the key under which failed logins are rate-limited.  It combines the address and the user
 * name.  The name is first hashed to one of only 16 groups, so that an attacker who invents names
 * gets at most 16 times the limit from one address. */
uint64_t admission_login_key(const struct admission *admission, const char *address,
                             struct slice name)
{
    enum { GROUPS = 16 };
    const uint64_t both[] = { admission_address_key(admission, address),
                              client_hash_of(admission, CREDENTIAL_NONE, name.data, name.size) %
                                  GROUPS };
    return client_hash_of(admission, CREDENTIAL_NONE, both, sizeof both);
}

uint64_t admission_guess_key(const struct admission *admission, uint64_t login_key,
                             struct slice name, const struct auth_token *user,
                             struct slice password)
{
    const struct slice parts[] = { slice_of(&login_key, sizeof login_key), name,
                                   slice_of(user->digest, sizeof user->digest), password };
    return keyed_hash_of(admission, parts, sizeof parts / sizeof parts[0]);
}

bool admission_guess_has_failed(const struct admission *admission, uint64_t guess_key)
{
    return recent_keys_get(&admission->bad_guesses, guess_key) != 0;
}

void admission_count_bad_login(struct admission *admission, uint64_t login_key, uint64_t guess_key,
                               uint64_t now_ms)
{
    recent_keys_set(&admission->bad_guesses, guess_key, max_u64(now_ms, 1));
    rate_limiter_charge(admission->failures, login_key, AUTH_FAILURES_MAX, 1, now_ms);
}

bool admission_may_log_in(struct admission *admission, uint64_t login_key, uint64_t now_ms)
{
    return rate_limiter_wait_ms(admission->failures, login_key, AUTH_FAILURES_MAX, now_ms) == 0;
}

/* ---- the audit log */

bool admission_has_audit(const struct admission *admission)
{
    return admission->audit != NULL;
}

const struct audited_prefixes *admission_audited_prefixes(const struct admission *admission)
{
    return admission->audited_prefixes;
}

void admission_audit(struct admission *admission, struct slice line)
{
    audit_add(admission->audit, line);
}

bool admission_try_audit_long(struct admission *admission, struct slice line)
{
    return audit_try_add(admission->audit, line);
}

bool admission_may_audit(struct admission *admission, uint64_t client_key, uint64_t now_ms)
{
    if (rate_limiter_wait_ms(admission->refusals, client_key, AUDITED_REFUSALS_MAX, now_ms) > 0)
        return false;
    rate_limiter_charge(admission->refusals, client_key, AUDITED_REFUSALS_MAX, 1, now_ms);
    return true;
}

void admission_count_omitted(struct admission *admission)
{
    atomic_fetch_add_explicit(&admission->omitted, 1, memory_order_relaxed);
}

uint64_t admission_take_omitted(struct admission *admission, uint64_t now_ms)
{
    uint_fast64_t reported_ms =
        atomic_load_explicit(&admission->omitted_reported_ms, memory_order_relaxed);
    if (atomic_load_explicit(&admission->omitted, memory_order_relaxed) == 0 ||
        now_ms < reported_ms + SECOND_MS ||
        !atomic_compare_exchange_strong(&admission->omitted_reported_ms, &reported_ms, now_ms))
        return 0;
    return atomic_exchange(&admission->omitted, 0);
}
