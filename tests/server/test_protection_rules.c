/* test_protection_rules.c - every combination of protections, for a start, a restore and a join.
 *
 * The expectations do not use the product's facts.  They say who could read the data. */
#include "tests/support/test.h"

#include <auth/protection_rules.h>
#include <peer/peer.h>
#include <server/directory/protections.h>
#include <server/options/options.h>

#include <stdio.h>
#include <string.h>

enum client_tls { PLAIN, HTTPS, ACCEPTS_CERTIFICATES, NEEDS_CERTIFICATES };

struct flags {
    enum client_tls tls;
    bool auth, key, optional_auth, optional_tls, optional_key, insecure, witness, root_token;
};

enum { N_FLAGS = 1 << 10, N_FLAGS_WITHOUT_TOKEN = 1 << 9 };

static struct flags flags_of(unsigned n)
{
    return (struct flags){ n & 3, n & 4, n & 8, n & 16, n & 32, n & 64, n & 128, n & 256, n & 512 };
}

static struct options *options_of(struct flags flags)
{
    static struct options options;
    strcpy(options.id, "node");
    char *addresses[] = { options.http_addr, options.http_listen, options.raft_addr,
                          options.raft_listen };
    for (size_t i = 0; i < 4; i++)
        snprintf(addresses[i], ADDRESS_MAX, "127.0.0.1:1");
    options.peers.n = options.join.n = 0;
    options.tls_cert[0] = flags.tls >= HTTPS ? 'x' : '\0';
    options.tls_client_ca[0] = flags.tls >= ACCEPTS_CERTIFICATES ? 'x' : '\0';
    options.tls_client_required = flags.tls == NEEDS_CERTIFICATES;
    options.cluster_key_file[0] = flags.key ? 'x' : '\0';
    options.root_token_file[0] = flags.root_token ? 'x' : '\0';
    options.auth = flags.auth;
    options.insecure = flags.insecure;
    options.witness = flags.witness;
    options.optional = (struct optional_protections){ .peer_tls = flags.optional_key,
                                                      .client_tls = flags.optional_tls,
                                                      .auth = flags.optional_auth };
    return &options;
}

/* ---- what the flags mean */

static bool enforces_roles(struct flags flags)
{
    return flags.auth && !flags.optional_auth;
}

static bool needs_certificate(struct flags flags)
{
    return flags.tls == NEEDS_CERTIFICATES && !flags.optional_tls;
}

static bool serves_strangers(struct flags flags)
{
    return !enforces_roles(flags) && !needs_certificate(flags);
}

static bool offers_login(struct flags flags)
{
    return flags.auth || flags.tls == NEEDS_CERTIFICATES;
}

static bool checks_peers(struct flags flags)
{
    return flags.key && !flags.optional_key;
}

static bool trusts_peers(struct flags flags)
{
    return checks_peers(flags) || flags.insecure;
}

static bool is_complete(struct flags flags)
{
    return (flags.auth || !flags.optional_auth) && (flags.key || !flags.optional_key) &&
           (flags.tls != PLAIN || !flags.optional_tls) &&
           (flags.tls != ACCEPTS_CERTIFICATES || flags.auth);
}

static bool may_have_peers(struct flags flags)
{
    return serves_strangers(flags) || trusts_peers(flags);
}

/* ---- a start */

enum start { ALONE, WITH_PEERS, JOINS, STARTS };

static bool should_start(struct flags flags, enum start start, bool exposes_clients,
                         bool exposes_raft)
{
    bool leaks_tokens = flags.auth && (flags.tls == PLAIN || flags.optional_tls);
    bool is_exposed = (exposes_clients && (serves_strangers(flags) || leaks_tokens)) ||
                      (exposes_raft && !checks_peers(flags));
    bool has_idle_token = flags.root_token && !offers_login(flags) && !flags.witness;
    bool is_careless = is_exposed || (start != JOINS && has_idle_token);
    return is_complete(flags) && (!is_careless || flags.insecure) &&
           (start == ALONE || may_have_peers(flags));
}

TEST(a_first_start_is_refused_if_strangers_could_get_in)
{
    for (unsigned n = 0; n < N_FLAGS * STARTS * 16; n++) {
        struct flags flags = flags_of(n % N_FLAGS);
        enum start start = n / N_FLAGS % STARTS;
        unsigned exposed = n / N_FLAGS / STARTS;
        struct options *options = options_of(flags);
        char *addresses[] = { options->http_addr, options->http_listen, options->raft_addr,
                              options->raft_listen };
        for (unsigned i = 0; i < 4; i++)
            if ((exposed & 1U << i) != 0)
                snprintf(addresses[i], ADDRESS_MAX, "192.0.2.1:1");
        options->peers.n = start == WITH_PEERS;
        options->join.n = start == JOINS;
        struct error_text why = { "" };
        const struct protected_data none = { .is_new = start != JOINS };
        bool starts =
            protections_check_flags(options, &why) && protections_check(options, none, &why);
        if (starts != should_start(flags, start, exposed & 3, exposed & 12) ||
            strchr(why.text, '{') != NULL)
            ck_abort_msg("flags %u, start %d, exposed %u: %s", n % N_FLAGS, start, exposed,
                         starts ? "starts" : why.text);
    }
}

/* ---- a later start, and a restore */

/* `then` are the flags with which the data was last served. */
static bool keeps_or_gives_up(struct flags then, struct flags now, bool is_auth_enabled)
{
    bool keeps_roles = !enforces_roles(then) || now.auth;
    bool keeps_login = serves_strangers(then) || offers_login(now);
    bool is_secret = is_auth_enabled || !serves_strangers(then);
    bool opens_on_purpose = offers_login(now) && serves_strangers(now);
    bool keeps_key = !checks_peers(then) || !is_secret || now.key || opens_on_purpose;
    return keeps_key && (is_auth_enabled || (keeps_roles && keeps_login));
}

TEST(data_never_loses_a_protection_by_a_restart_or_a_restore)
{
    for (unsigned t = 0; t < N_FLAGS_WITHOUT_TOKEN; t++) {
        struct flags then = flags_of(t);
        if (!is_complete(then) || then.insecure || then.witness) /* Neither is recorded. */
            continue;
        uint64_t recorded = protections_required(options_of(then));
        for (unsigned n = 0; n < N_FLAGS * 4; n++) {
            struct flags now = flags_of(n % N_FLAGS);
            if (!is_complete(now))
                continue;
            const struct protected_data data = { .recorded = recorded,
                                                 .state_requires_auth = n / N_FLAGS & 1,
                                                 .has_peers = n / N_FLAGS & 2 };
            struct error_text why;
            const struct options *options = options_of(now);
            bool is_kept = keeps_or_gives_up(then, now, data.state_requires_auth);
            bool starts = protections_check(options, data, &why);
            if (starts != (is_kept && (!data.has_peers || may_have_peers(now))))
                ck_abort_msg("then %u, now %u: %s", t, n, starts ? "starts" : why.text);
            /* `restore --running` knows only what the waiting node has told it. */
            const struct protection_rule *rule =
                protection_refusal(protections_of_data(protections_covered(options), data));
            if ((rule == NULL) != is_kept || (rule != NULL && rule->advice == NULL))
                ck_abort_msg("then %u, now %u: %s", t, n, rule == NULL ? "restores" : rule->text);
        }
    }
}

/* ---- peers */

static bool would_leak(struct flags from, struct flags to, bool compares_roles)
{
    return !from.witness && !to.witness &&
           ((!serves_strangers(from) && !offers_login(to)) ||
            (compares_roles && enforces_roles(from) && !to.auth));
}

static bool agree(struct flags a, struct flags b, bool compares_roles)
{
    return !would_leak(a, b, compares_roles) && !would_leak(b, a, compares_roles);
}

static bool admits(struct flags own, uint64_t more, struct flags peer, uint64_t kept,
                   enum auth_stance stated)
{
    enum auth_stance theirs =
        (enum auth_stance)(protections_of_flags(options_of(peer)) & kept) | stated;
    uint64_t facts = protections_of_flags(options_of(own)) | more;
    return protection_refusal(protection_of_peer(facts, theirs)) == NULL;
}

static void check_pair(struct flags own, struct flags peer, unsigned n)
{
    const uint64_t all = STANCE_OF_FLAGS, of_last_release = STANCE_LOGIN | STANCE_OPEN;
    bool is_same = agree(own, peer, true), has_same_login = agree(own, peer, false);
    const struct {
        const char *name;
        bool is_admitted, should_be;
    } scenes[] = {
        { "a join", admits(own, AT_JOIN, peer, all, 0), is_same },
        { "a join during an upgrade",
          admits(own, AT_JOIN | (uint64_t)STANCE_UPGRADING, peer, all, 0), is_same },
        { "a join after auth enable", admits(own, AT_JOIN | (uint64_t)STANCE_WAIVED, peer, all, 0),
          trusts_peers(own) },
        { "a link", admits(own, 0, peer, all, 0), is_same },
        { "a link after auth enable", admits(own, STANCE_WAIVED, peer, all, 0), true },
        { "a link to a node that has missed auth enable", admits(own, 0, peer, all, STANCE_WAIVED),
          true },
        { "a link from 0.3.0", admits(own, 0, peer, of_last_release, 0), has_same_login },
        { "a link during an upgrade", admits(own, STANCE_UPGRADING, peer, all, STANCE_UPGRADING),
          has_same_login },
        { "a link from a node that alone claims an upgrade",
          admits(own, 0, peer, all, STANCE_UPGRADING), is_same },
    };
    for (size_t i = 0; i < sizeof scenes / sizeof scenes[0]; i++)
        if (scenes[i].is_admitted != (scenes[i].should_be && may_have_peers(own)))
            ck_abort_msg("pair %u: %s is %s", n, scenes[i].name,
                         scenes[i].is_admitted ? "admitted" : "refused");
}

TEST(no_peer_serves_data_to_clients_that_the_other_refuses)
{
    for (unsigned n = 0; n < N_FLAGS_WITHOUT_TOKEN * N_FLAGS_WITHOUT_TOKEN; n++) {
        struct flags own = flags_of(n / N_FLAGS_WITHOUT_TOKEN);
        struct flags peer = flags_of(n % N_FLAGS_WITHOUT_TOKEN);
        if (is_complete(own) && is_complete(peer))
            check_pair(own, peer, n);
    }
}

TEST(the_last_release_finds_its_header_unchanged)
{
    struct stance_headers headers =
        auth_stance_headers(STANCE_LOGIN | STANCE_ROLES | STANCE_WAIVED | STANCE_UPGRADING);
    ck_assert_str_eq(headers.text, "Holdfast-Auth: required, waived\r\n"
                                   "Holdfast-Roles: enforced, waived, upgrading\r\n");
    headers = auth_stance_headers(STANCE_OPEN | STANCE_NO_ROLES | STANCE_UPGRADING);
    ck_assert_str_eq(headers.text, "Holdfast-Auth: open\r\nHoldfast-Roles: ignored, upgrading\r\n");
    headers = auth_stance_headers(STANCE_WAIVED);
    ck_assert_str_eq(headers.text, "");
}
