/* gate.c - combines the gate's parts and maps requests to senders. */
#include <holdfast/gate.h>

#include "audit.h"
#include "credential.h"
#include "known.h"
#include "rates.h"
#include "recent.h"
#include "root_tokens.h"

#include <holdfast/clock.h>
#include <holdfast/limits.h>
#include <holdfast/values.h>

#include <arpa/inet.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <xxhash.h>

enum {
    SECOND_MS = 1000,
    FAILURES = 20,
    FAILURES_MS = 60 * 1000,
    REFUSALS = 600,
    REFUSALS_MS = 60 * 1000
};

struct gate {
    bool auth;
    uint64_t seed; /* random, so that clients cannot construct hash collisions */
    struct root_tokens *root_tokens; /* these may be NULL */
    struct audit *audit;
    struct rates *requests, *bytes, *identity_requests, *identity_bytes;
    struct rates *failures, *refusals; /* refusals: lines about them in the audit log */
    struct known *known;
    atomic_uint_fast64_t failures_until_ms; /* all failures have expired by then */
    atomic_uint_fast64_t left_out, left_out_ms; /* count since the last report; its time */
};

static bool given(const char *path)
{
    return path != NULL && path[0] != '\0';
}

bool gate_open(const struct gate_config *config, struct gate **out, char *why)
{
    struct gate *gate = memory_new(sizeof *gate);
    gate->auth = config->auth;
    random_bytes(&gate->seed, sizeof gate->seed);
    gate->requests = rates_new(config->request_rate, SECOND_MS, 1);
    gate->bytes = rates_new(config->request_bytes, SECOND_MS, 1);
    gate->identity_requests = rates_new(config->identity_rate, SECOND_MS, SENDERS_MAX);
    gate->identity_bytes = rates_new(config->identity_bytes, SECOND_MS, SENDERS_MAX);
    gate->failures = rates_new(FAILURES, FAILURES_MS, SENDERS_MAX);
    gate->refusals = rates_new(REFUSALS, REFUSALS_MS, SENDERS_MAX);
    gate->known = known_new();
    if ((!given(config->root_token_file) ||
         root_tokens_open(config->root_token_file, &gate->root_tokens, why)) &&
        (!given(config->audit_log) || audit_open(config->audit_log, &gate->audit, why))) {
        *out = gate;
        return true;
    }
    gate_close(gate);
    return false;
}

void gate_close(struct gate *gate)
{
    if (gate == NULL)
        return;
    root_tokens_close(gate->root_tokens);
    audit_close(gate->audit);
    rates_free(gate->requests);
    rates_free(gate->bytes);
    rates_free(gate->identity_requests);
    rates_free(gate->identity_bytes);
    rates_free(gate->failures);
    rates_free(gate->refusals);
    known_free(gate->known);
    free(gate);
}

bool gate_reload(struct gate *gate, char *why)
{
    if (gate->audit != NULL)
        audit_reopen(gate->audit);
    return gate->root_tokens == NULL || root_tokens_reload(gate->root_tokens, why);
}

void gate_tune(struct gate *gate, const struct gate_config *config)
{
    rates_set_limit(gate->requests, config->request_rate);
    rates_set_limit(gate->bytes, config->request_bytes);
    rates_set_limit(gate->identity_requests, config->identity_rate);
    rates_set_limit(gate->identity_bytes, config->identity_bytes);
}

/* ---- credentials */

bool gate_is_closed(const struct gate *gate)
{
    return gate->auth;
}

static bool is_root_name(const char *name)
{
    return name[0] == '\0' || strcmp(name, AUTH_ROOT) == 0;
}

bool gate_is_root(struct gate *gate, const struct credential *credential, uint64_t now_ms)
{
    return gate->root_tokens != NULL &&
           root_tokens_have(gate->root_tokens, credential->digest, now_ms);
}

bool gate_identify(struct gate *gate, const char *authorization, const char *certificate,
                   uint64_t now_ms, struct credential *out, char *why)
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
    if (recent_find(slice_text(authorization), out))
        return true;
    if (!credential_read(authorization, &parsed, why))
        return false;
    struct slice secret = slice_of(parsed.secret, parsed.size);
    bool token = credential_is_token(secret, out);
    if (!token)
        credential_digest(secret, out->digest);
    bool root = !token && is_root_name(parsed.name) && gate_is_root(gate, out, now_ms);
    explicit_bzero(parsed.secret, parsed.size);
    if (!token && !root)
        return reject(why, "this is neither a token of the cluster nor a root token of this node");
    out->kind = token ? CREDENTIAL_TOKEN : CREDENTIAL_ROOT;
    if (token && parsed.name[0] == '\0')
        recent_keep(slice_text(authorization), out);
    if (token)
        memcpy(out->name, parsed.name, strlen(parsed.name) + 1);
    return true;
}

/* ---- rate limits */

static uint64_t number_of(const struct gate *gate, enum credential_kind kind, const void *bytes,
                          size_t size)
{
    return XXH3_64bits_withSeed(bytes, size, gate->seed + (uint64_t)kind);
}

/* The IPv4 address, or the IPv6 network, since one customer usually gets a whole network. */
static uint64_t number_of_address(const struct gate *gate, const char *address)
{
    static const unsigned char mapped[12] = { [10] = 0xff, [11] = 0xff };
    unsigned char ip[16];
    char text[INET6_ADDRSTRLEN];
    size_t size = strcspn(address, "%"); /* a scope may follow */
    if (size >= sizeof text)
        return 0;
    memcpy(text, address, size);
    text[size] = '\0';
    if (inet_pton(AF_INET, text, ip) == 1)
        return number_of(gate, CREDENTIAL_NONE, ip, 4);
    if (inet_pton(AF_INET6, text, ip) != 1)
        return 0;
    if (memcmp(ip, mapped, sizeof mapped) == 0)
        return number_of(gate, CREDENTIAL_NONE, ip + 12, 4);
    return number_of(gate, CREDENTIAL_NONE, ip, 8);
}

/* Keyed by the secret, so that knowing a token's id is not enough to use up its limit. */
static uint64_t number_of_token(const struct gate *gate, const struct credential *credential)
{
    return number_of(gate, CREDENTIAL_TOKEN, credential->digest, sizeof credential->digest);
}

void gate_learn(struct gate *gate, const struct credential *credential, bool is_known)
{
    if (credential->kind == CREDENTIAL_TOKEN)
        known_set(gate->known, number_of_token(gate, credential), is_known);
}

uint64_t gate_sender(const struct gate *gate, const struct credential *credential,
                     const char *address)
{
    uint64_t token;
    switch (credential->kind) {
    case CREDENTIAL_ROOT:
        return number_of(gate, credential->kind, "", 0);
    case CREDENTIAL_TOKEN:
        token = number_of_token(gate, credential);
        if (known_has(gate->known, token))
            return token;
        break;
    case CREDENTIAL_CERTIFICATE:
        return number_of(gate, credential->kind, credential->name, strlen(credential->name));
    case CREDENTIAL_UNCHECKED:
    case CREDENTIAL_NONE:
    case CREDENTIAL_NODE:
        break;
    }
    return number_of_address(gate, address);
}

static uint64_t longer(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

uint64_t gate_admit(struct gate *gate, uint64_t sender, size_t bytes, uint64_t now_ms)
{
    uint64_t wait = longer(rates_wait_ms(gate->identity_requests, sender, now_ms),
                           rates_wait_ms(gate->identity_bytes, sender, now_ms));
    wait = longer(wait, rates_wait_ms(gate->requests, 0, now_ms));
    wait = longer(wait, rates_wait_ms(gate->bytes, 0, now_ms));
    if (wait > 0)
        return wait;
    rates_use(gate->identity_requests, sender, 1, now_ms);
    rates_use(gate->requests, 0, 1, now_ms);
    gate_charge(gate, sender, bytes, now_ms);
    return 0;
}

void gate_charge(struct gate *gate, uint64_t sender, uint64_t bytes, uint64_t now_ms)
{
    rates_use(gate->identity_bytes, sender, bytes, now_ms);
    rates_use(gate->bytes, 0, bytes, now_ms);
}

bool gate_has_limits(const struct gate *gate)
{
    return rates_are_limited(gate->requests) || rates_are_limited(gate->bytes) ||
           rates_are_limited(gate->identity_requests) || rates_are_limited(gate->identity_bytes);
}

bool gate_has_failures(const struct gate *gate, uint64_t now_ms)
{
    return now_ms < atomic_load_explicit(&gate->failures_until_ms, memory_order_relaxed);
}

void gate_count_failure(struct gate *gate, const char *address, uint64_t now_ms)
{
    atomic_store_explicit(&gate->failures_until_ms, now_ms + 2 * FAILURES_MS, memory_order_relaxed);
    rates_use(gate->failures, number_of_address(gate, address), 1, now_ms);
}

uint64_t gate_failed_often(struct gate *gate, const char *address, uint64_t now_ms)
{
    return rates_wait_ms(gate->failures, number_of_address(gate, address), now_ms);
}

/* Names fall into a few groups, so that inventing names gains little. */
uint64_t gate_guesser(const struct gate *gate, const char *address, struct slice name)
{
    enum { GROUPS = 16 };
    const uint64_t both[] = { number_of_address(gate, address),
                              number_of(gate, CREDENTIAL_NONE, name.data, name.size) % GROUPS };
    return number_of(gate, CREDENTIAL_NONE, both, sizeof both);
}

void gate_count_guess(struct gate *gate, uint64_t guesser, uint64_t now_ms)
{
    rates_use(gate->failures, guesser, 1, now_ms);
}

bool gate_may_guess(struct gate *gate, uint64_t guesser, uint64_t now_ms)
{
    return rates_wait_ms(gate->failures, guesser, now_ms) == 0;
}

/* ---- the audit log */

bool gate_has_audit(const struct gate *gate)
{
    return gate->audit != NULL;
}

void gate_audit(struct gate *gate, struct slice line)
{
    audit_add(gate->audit, line);
}

bool gate_may_audit(struct gate *gate, uint64_t sender, uint64_t now_ms)
{
    if (rates_wait_ms(gate->refusals, sender, now_ms) > 0)
        return false;
    rates_use(gate->refusals, sender, 1, now_ms);
    return true;
}

void gate_leave_out(struct gate *gate)
{
    atomic_fetch_add_explicit(&gate->left_out, 1, memory_order_relaxed);
}

uint64_t gate_left_out(struct gate *gate, uint64_t now_ms)
{
    uint_fast64_t said_ms = atomic_load_explicit(&gate->left_out_ms, memory_order_relaxed);
    if (atomic_load_explicit(&gate->left_out, memory_order_relaxed) == 0 ||
        now_ms < said_ms + SECOND_MS ||
        !atomic_compare_exchange_strong(&gate->left_out_ms, &said_ms, now_ms))
        return 0;
    return atomic_exchange(&gate->left_out, 0);
}
