/* client_rates.c - looks up a client's limits, and counts its usage in rate limiters.
 *
 * The HTTP threads cannot read the replicated roles, so this module has a copy of each identity's
 * limits.  The node reports each identity whose limits may have changed.
 *
 * There are at most TOKENS_MAX identities, but any number of strangers: addresses, and certificates
 * that match no identity.  So the two groups are counted in separate limiters.  A flood of
 * strangers can then neither evict an identity's bucket nor use up the identities' shared
 * limits. */
#include <admission/client_rates.h>

#include <admission/rate_limiter.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/rb_tree.h>

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { SECOND_MS = 1000, SPARE_REQUESTS_MIN = 100, SPARE_BYTES_MAX = 256 };

struct client {
    RB_ENTRY(client) link;
    uint64_t client_key, identity_key, team;
    uint64_t limits[AUTH_RATES];
    struct blob *role_names[AUTH_RATES]; /* NULL where no role sets a limit. */
};

struct group {
    struct rate_limiter *own[AUTH_RATES], *shared[AUTH_RATES], *spare;
};

struct client_rates {
    /* False if there is no limit at all.  Requests then take no lock. */
    atomic_bool has_limits;
    atomic_uint_fast64_t known_version; /* Grows whenever `known` changes. */
    /* Protects the rest.  It is held from the lookup of a limit until the usage is counted, because
     * counting against an outdated limit would reset the bucket. */
    pthread_mutex_t mutex;
    uint64_t shared[AUTH_RATES], each[AUTH_RATES];
    RB_HEAD(client_tree, client) known;
    size_t n_role_limits; /* How many limits the known clients have from their roles. */
    struct group identities, strangers;
};

/* One limit as it applies to one client. */
struct meter {
    struct rate_limiter *limiter;
    uint64_t key, limit;
    const char *flag;             /* The server's flag, which sets the limit unless a role does. */
    const struct blob *role_name; /* That role, or NULL. */
};

struct meters {
    struct meter own[AUTH_RATES], shared[AUTH_RATES], spare;
};

/* ---- the limits */

static int compare_clients(const struct client *a, const struct client *b)
{
    return (a->client_key > b->client_key) - (a->client_key < b->client_key);
}

RB_GENERATE_PRIVATE(client_tree, client, link, compare_clients)

static struct client *find_known(struct client_rates *rates, uint64_t client_key)
{
    return RB_FIND(client_tree, &rates->known, &(struct client){ .client_key = client_key });
}

static void remove_known(struct client_rates *rates, struct client *client)
{
    if (client == NULL)
        return;
    RB_REMOVE(client_tree, &rates->known, client);
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++) {
        rates->n_role_limits -= client->role_names[rate] != NULL;
        blob_unref(client->role_names[rate]);
    }
    free(client);
}

static void group_init(struct group *group)
{
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++) {
        group->own[rate] = rate_limiter_new(SECOND_MS, SENDERS_MAX);
        group->shared[rate] = rate_limiter_new(SECOND_MS, 1);
    }
    group->spare = rate_limiter_new(SECOND_MS, SENDERS_MAX);
}

static void group_fini(struct group *group)
{
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++) {
        rate_limiter_free(group->own[rate]);
        rate_limiter_free(group->shared[rate]);
    }
    rate_limiter_free(group->spare);
}

struct client_rates *client_rates_new(void)
{
    struct client_rates *rates = memory_new(sizeof *rates);
    pthread_mutex_init(&rates->mutex, NULL);
    group_init(&rates->identities);
    group_init(&rates->strangers);
    return rates;
}

void client_rates_free(struct client_rates *rates)
{
    group_fini(&rates->identities);
    group_fini(&rates->strangers);
    client_rates_forget_all(rates);
    pthread_mutex_destroy(&rates->mutex);
    free(rates);
}

static void update_has_limits(struct client_rates *rates)
{
    bool has_limits = rates->n_role_limits > 0;
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++)
        has_limits = has_limits || rates->shared[rate] != 0 || rates->each[rate] != 0;
    rates->has_limits = has_limits;
}

void client_rates_set_flags(struct client_rates *rates, const uint64_t shared[AUTH_RATES],
                            const uint64_t each[AUTH_RATES])
{
    pthread_mutex_lock(&rates->mutex);
    memcpy(rates->shared, shared, sizeof rates->shared);
    memcpy(rates->each, each, sizeof rates->each);
    update_has_limits(rates);
    pthread_mutex_unlock(&rates->mutex);
}

/* Ends a change of the known clients. */
static void unlock_known(struct client_rates *rates)
{
    rates->known_version++;
    update_has_limits(rates);
    pthread_mutex_unlock(&rates->mutex);
}

void client_rates_set_known(struct client_rates *rates, uint64_t client_key, uint64_t identity_key,
                            const struct auth_limits *identity)
{
    struct client *client = memory_new(sizeof *client);
    *client = (struct client){ .client_key = client_key,
                               .identity_key = identity_key,
                               .team = identity->team };
    pthread_mutex_lock(&rates->mutex);
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++) {
        if (identity->roles[rate] == NULL)
            continue;
        client->limits[rate] = identity->roles[rate]->limits[rate];
        client->role_names[rate] = blob_copy(identity->roles[rate]->name);
        rates->n_role_limits++;
    }
    remove_known(rates, find_known(rates, client_key));
    RB_INSERT(client_tree, &rates->known, client);
    unlock_known(rates);
}

void client_rates_forget(struct client_rates *rates, uint64_t client_key)
{
    pthread_mutex_lock(&rates->mutex);
    remove_known(rates, find_known(rates, client_key));
    unlock_known(rates);
}

void client_rates_forget_all(struct client_rates *rates)
{
    pthread_mutex_lock(&rates->mutex);
    while (!RB_EMPTY(&rates->known))
        remove_known(rates, RB_ROOT(&rates->known));
    unlock_known(rates);
}

static uint64_t team_of(void *arg, uint64_t client_key)
{
    struct client_rates *rates = arg;
    pthread_mutex_lock(&rates->mutex);
    const struct client *client = find_known(rates, client_key);
    uint64_t team = client != NULL ? client->team : 0;
    pthread_mutex_unlock(&rates->mutex);
    return team;
}

static uint64_t teams_version(void *arg)
{
    const struct client_rates *rates = arg;
    return rates->known_version;
}

struct budget_teams client_rates_teams(struct client_rates *rates)
{
    return (struct budget_teams){ team_of, teams_version, rates };
}

/* ---- counting */

/* Returns false if there are no limits.  Otherwise fills *out and locks the mutex. */
static bool lock_meters(struct client_rates *rates, uint64_t client_key, struct meters *out)
{
    static const char *const each_flags[AUTH_RATES] = { "identity-rate", "identity-bytes" };
    static const char *const shared_flags[AUTH_RATES] = { "request-rate", "request-bytes" };
    if (!rates->has_limits)
        return false;
    pthread_mutex_lock(&rates->mutex);
    const struct client stranger = { .identity_key = client_key };
    const struct client *known = find_known(rates, client_key);
    const struct client *client = known != NULL ? known : &stranger;
    const struct group *group = known != NULL ? &rates->identities : &rates->strangers;
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++) {
        out->own[rate] = (struct meter){
            .limiter = group->own[rate],
            .key = client->identity_key,
            .limit = client->limits[rate] != 0 ? client->limits[rate] : rates->each[rate],
            .flag = each_flags[rate],
            .role_name = client->role_names[rate],
        };
        out->shared[rate] = (struct meter){ .limiter = group->shared[rate],
                                            .limit = rates->shared[rate],
                                            .flag = shared_flags[rate] };
    }
    const struct meter *requests = &out->own[RATE_REQUESTS];
    uint64_t limit = requests->limit != 0 ? requests->limit : rates->shared[RATE_REQUESTS];
    out->spare = (struct meter){ .limiter = group->spare,
                                 .key = requests->key,
                                 .limit = limit != 0 ? MAX(limit, SPARE_REQUESTS_MIN) : 0 };
    return true;
}

static uint64_t wait_ms_of(const struct meter *meter, uint64_t counted, uint64_t now_ms)
{
    return meter->limit == 0 ? 0
                             : rate_limiter_recheck_wait_ms(meter->limiter, meter->key,
                                                            meter->limit, counted, now_ms);
}

static void charge(const struct meter *meter, uint64_t units, uint64_t now_ms)
{
    if (meter->limit != 0)
        rate_limiter_charge(meter->limiter, meter->key, meter->limit, units, now_ms);
}

/* Writes the limit as the operator would set it, such as --identity-bytes=10MiB. */
static void name_limit(const struct meter *meter, enum auth_rate rate, struct limit_name *out)
{
    char digits[TEXT_NUMBER_MAX], size[TEXT_SIZE_MAX];
    const char *number = rate == RATE_BYTES ? text_exact_size(meter->limit, size)
                                            : (const char *)text_number(meter->limit, digits).data;
    if (meter->role_name == NULL)
        snprintf(out->text, sizeof out->text, "--%s=%s", meter->flag, number);
    else
        snprintf(out->text, sizeof out->text, "--%s=%s of the role %.*s", auth_rate_name(rate),
                 number, (int)meter->role_name->size, (const char *)meter->role_name->data);
}

/* Checks the rates from `first` on, and returns the longest wait, whose limit it names. */
static uint64_t longest_wait_ms(const struct meter meters[AUTH_RATES], enum auth_rate first,
                                uint64_t counted, uint64_t now_ms, struct limit_name *met)
{
    uint64_t longest_ms = 0;
    for (enum auth_rate rate = first; rate < AUTH_RATES; rate++) {
        uint64_t wait_ms = wait_ms_of(&meters[rate], counted, now_ms);
        if (wait_ms > longest_ms) {
            longest_ms = wait_ms;
            name_limit(&meters[rate], rate, met);
        }
    }
    return longest_ms;
}

static uint64_t check(const struct meters *meters, enum auth_rate first, uint64_t counted,
                      uint64_t now_ms, struct limit_name *met)
{
    uint64_t wait_ms = longest_wait_ms(meters->own, first, counted, now_ms, met);
    return wait_ms > 0 ? wait_ms : longest_wait_ms(meters->shared, first, counted, now_ms, met);
}

static void charge_request(const struct meter meters[AUTH_RATES], uint64_t bytes, uint64_t now_ms)
{
    charge(&meters[RATE_REQUESTS], 1, now_ms);
    charge(&meters[RATE_BYTES], bytes, now_ms);
}

/* Returns how many of a client's `bytes` count against the limit for all clients.  A request may
 * exceed the client's own limit by any amount, and only that client must wait for the excess. */
static uint64_t shared_part_of(const struct meters *meters, uint64_t bytes)
{
    uint64_t own_limit = meters->own[RATE_BYTES].limit;
    return own_limit != 0 ? MIN(bytes, own_limit) : bytes;
}

uint64_t client_rates_admit(struct client_rates *rates, uint64_t client_key, uint64_t bytes,
                            uint64_t now_ms, struct limit_name *met)
{
    struct meters meters;
    if (!lock_meters(rates, client_key, &meters))
        return 0;
    uint64_t wait_ms = check(&meters, RATE_REQUESTS, 0, now_ms, met);
    if (wait_ms == 0) {
        charge_request(meters.own, bytes, now_ms);
        charge_request(meters.shared, shared_part_of(&meters, bytes), now_ms);
    }
    pthread_mutex_unlock(&rates->mutex);
    return wait_ms;
}

bool client_rates_admit_spare(struct client_rates *rates, uint64_t client_key, enum spare spare,
                              uint64_t bytes, uint64_t now_ms)
{
    struct meters meters;
    if (!lock_meters(rates, client_key, &meters))
        return true;
    meters.spare.key ^= spare; /* Each allowance has its own bucket. */
    bool is_admitted = bytes <= SPARE_BYTES_MAX && wait_ms_of(&meters.spare, 0, now_ms) == 0;
    if (is_admitted)
        charge(&meters.spare, 1, now_ms);
    pthread_mutex_unlock(&rates->mutex);
    return is_admitted;
}

void client_rates_charge(struct client_rates *rates, uint64_t client_key, uint64_t bytes,
                         uint64_t now_ms)
{
    struct meters meters;
    if (!lock_meters(rates, client_key, &meters))
        return;
    /* Open watches and parallel reads still send bytes after the client has exceeded its own limit.
     * Only that client waits for those bytes. */
    const struct meter *shared = &meters.shared[RATE_BYTES];
    if (shared->limit != 0 && wait_ms_of(&meters.own[RATE_BYTES], 0, now_ms) == 0)
        charge(shared, shared_part_of(&meters, bytes), now_ms);
    charge(&meters.own[RATE_BYTES], bytes, now_ms);
    pthread_mutex_unlock(&rates->mutex);
}

void client_rates_charge_late(struct client_rates *rates, uint64_t client_key, uint64_t bytes,
                              uint64_t now_ms)
{
    struct meters meters;
    if (!lock_meters(rates, client_key, &meters))
        return;
    charge_request(meters.own, bytes, now_ms);
    pthread_mutex_unlock(&rates->mutex);
}

uint64_t client_rates_recheck_bytes(struct client_rates *rates, uint64_t client_key,
                                    uint64_t counted_bytes, uint64_t now_ms, struct limit_name *met)
{
    struct meters meters;
    if (!lock_meters(rates, client_key, &meters))
        return 0;
    uint64_t wait_ms = check(&meters, RATE_BYTES, counted_bytes, now_ms, met);
    pthread_mutex_unlock(&rates->mutex);
    return wait_ms;
}

bool client_rates_limit_bytes(struct client_rates *rates, uint64_t client_key)
{
    struct meters meters;
    if (!lock_meters(rates, client_key, &meters))
        return false;
    pthread_mutex_unlock(&rates->mutex);
    return meters.own[RATE_BYTES].limit != 0 || meters.shared[RATE_BYTES].limit != 0;
}
