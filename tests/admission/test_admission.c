/* test_admission.c - credentials, root tokens, rates and the audit log. */
#include "tests/support/test.h"

#include <admission/admission.h>
#include <admission/client_rates.h>
#include <admission/credential.h>
#include <admission/new_credentials.h>
#include <admission/rate_limiter.h>
#include <base/config/values.h>
#include <base/encoding/base64.h>
#include <base/error_text.h>

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static struct error_text why;

static char directory[] = "/tmp/holdfast-auth-XXXXXX", path[64], audit[64];

static void make_directory(void)
{
    if (mkdtemp(directory) == NULL) {
        perror(directory);
        exit(EXIT_FAILURE);
    }
    snprintf(path, sizeof path, "%s/tokens", directory);
    snprintf(audit, sizeof audit, "%s/audit", directory);
}

static void remove_directory(void)
{
    unlink(path);
    unlink(audit);
    rmdir(directory);
}

TEST_SETTINGS(.before_all = make_directory, .after_all = remove_directory);

/* ---- the header */

TEST(an_authorization_header_is_bearer_or_basic)
{
    static const struct {
        const char *header, *name, *secret; /* secret NULL: refused */
    } cases[] = {
        { "Bearer 0123456789abcdef", "", "0123456789abcdef" },
        { "bearer   0123456789abcdef", "", "0123456789abcdef" },
        { "Basic cm9vdDowMTIzNDU2Nzg5YWJjZGVm", "root", "0123456789abcdef" },
        { "Basic OjAxMjM0NTY3ODlhYmNkZWY=", "", "0123456789abcdef" },
        { "", NULL, NULL },
        { "Bearer", NULL, NULL },
        { "Bearer ", NULL, NULL },
        { "Bearer 0123456789abcde", NULL, NULL },
        { "Bearer 0123456789abcdef x", NULL, NULL },
        { "Bearer 0123456789abcdef\t", NULL, NULL },
        { "Bearer 0123456789abc\xc3\xa9g", NULL, NULL },
        { "0123456789abcdef", NULL, NULL },
        { "Digest 0123456789abcdef", NULL, NULL },
        { "BearerX 0123456789abcdef", NULL, NULL },
        { "Basic cm9vdDowMTIzNDU2Nzg5YWJjZGVm=", NULL, NULL },
        { "Basic MDEyMzQ1Njc4OWFiY2RlZg==", NULL, NULL },     /* no colon */
        { "Basic cm8AdDowMTIzNDU2Nzg5YWJjZGVm", NULL, NULL }, /* NUL in the name */
        { "Basic cm9vdDowMTIzNDU2Nzg5YWJjZGUA", NULL, NULL }, /* and in the token */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct authorization parsed;
        bool good = credential_read(cases[i].header, &parsed, &why);
        ck_assert_msg(good == (cases[i].secret != NULL), "\"%s\": %s", cases[i].header,
                      good ? "accepted" : why.text);
        if (good) {
            ck_assert_str_eq(parsed.name, cases[i].name);
            ck_assert_str_eq(parsed.secret, cases[i].secret);
        }
    }
}

TEST(an_authorization_header_of_any_length_is_read_or_refused)
{
    for (size_t size = 0; size < 1024; size++) {
        char text[1024 + 32] = "Bearer ", basic[2048] = "Basic ";
        struct authorization parsed;
        memset(text + 7, 'x', size);
        ck_assert(credential_read(text, &parsed, &why) ==
                  (size >= CREDENTIAL_SECRET_MIN && size <= CREDENTIAL_SECRET_MAX));
        text[6] = ':';
        basic[6 + base64_encode(BASE64_STANDARD, slice_of(text, size + 7), basic + 6)] = '\0';
        ck_assert(credential_read(basic, &parsed, &why) ==
                  (size >= CREDENTIAL_SECRET_MIN && size <= CREDENTIAL_SECRET_MAX));
    }
}

static bool identify_login(struct admission *admission, const char *text, struct credential *out)
{
    char header[8 + LOGIN_TOKEN_SIZE];
    snprintf(header, sizeof header, "Bearer %s", text);
    return admission_identify(admission, header, NULL, 1, out, &why);
}

TEST(a_login_token_expires_when_unused_and_cannot_be_altered)
{
    struct auth_token user = { .id = 5 };
    struct admission *admission, *other;
    struct credential credential, altered;
    char text[LOGIN_TOKEN_SIZE + 1];
    ck_assert(admission_open(&(struct admission_config){ .login_ttl_ms = 300 }, &admission, &why));
    ck_assert(admission_open(&(struct admission_config){ .login_ttl_ms = 300 }, &other, &why));
    ck_assert_int_eq(password_set(&user, slice_text("right")), OK);
    ck_assert_int_eq(password_check(&user, slice_text("right"), 1000, text), OK);
    ck_assert(identify_login(admission, text, &credential));
    ck_assert(credential.id == user.id && auth_same_digest(credential.digest, user.digest));
    ck_assert(!admission_login_expired(admission, &credential, 0)); /* this clock is behind */
    ck_assert(!admission_login_expired(admission, &credential, 1299));
    ck_assert(admission_login_expired(admission, &credential, 1300));
    admission_renew_login(admission, &credential, 1299);
    ck_assert(!admission_login_expired(admission, &credential, 1598));
    admission_renew_login(admission, &credential, 1599); /* too late */
    ck_assert(admission_login_expired(admission, &credential, 1599));
    ck_assert(identify_login(other, text, &credential));
    ck_assert(!admission_login_expired(other, &credential, 1299));
    ck_assert(admission_login_expired(other, &credential, 1300));
    for (size_t i = 0; i < LOGIN_TOKEN_SIZE; i++) {
        char original = text[i];
        text[i] = original == '0' ? '4' : '0';
        ck_assert_msg(!identify_login(admission, text, &altered), "character %zu is not signed", i);
        text[i] = original;
    }
    text[TOKEN_TEXT_SIZE] = '\0'; /* its public key as the secret of a token that never expires */
    ck_assert(!identify_login(admission, text, &altered) ||
              !auth_same_digest(altered.digest, user.digest));
    admission_close(admission);
    admission_close(other);
}

/* Anyone with an expired login token can compute the user's digest, but not the salt. */
TEST(the_digest_of_a_user_does_not_open_a_sealed_login_token)
{
    struct auth_token user = { .id = 5 }, without_salt = user;
    struct admission *admission;
    struct credential credential;
    char text[LOGIN_TOKEN_SIZE + 1], header[sizeof "Bearer " + LOGIN_TOKEN_SIZE];
    ck_assert(admission_open(&(struct admission_config){ .login_ttl_ms = 300 }, &admission, &why));
    ck_assert_int_eq(password_set(&user, slice_text("right")), OK);
    ck_assert_int_eq(password_check(&user, slice_text("right"), 1000, text), OK);
    ck_assert(identify_login(admission, text, &credential));
    memcpy(credential.salt, user.salt, sizeof user.salt); /* as the node does */
    memcpy(without_salt.digest, credential.digest, sizeof credential.digest);
    snprintf(header, sizeof header, "Bearer %s", text);
    struct blob *sealed = admission_seal(header, &credential);

    ck_assert(admission_identify_sealed(admission, sealed, 0, &credential));
    admission_unseal(admission, &credential, &without_salt, 1000);
    ck_assert_ptr_nonnull(credential.sealed);
    admission_unseal(admission, &credential, &user, 1000);
    ck_assert_ptr_null(credential.sealed);
    blob_unref(sealed);
    admission_close(admission);
}

TEST(a_new_token_is_recognised_by_its_text)
{
    struct auth_token token = { 0 }, other = { 0 };
    char text[TOKEN_TEXT_SIZE + 1], second[TOKEN_TEXT_SIZE + 1];
    struct credential credential = { 0 };
    token_make(&token, 0, text);
    token_make(&other, 0, second);
    ck_assert_str_ne(text, second);
    ck_assert(credential_is_token(slice_text(text), &credential));
    ck_assert(credential.id == token.id);
    ck_assert(auth_same_digest(credential.digest, token.digest));
    ck_assert(!auth_same_digest(credential.digest, other.digest));
    text[TOKEN_TEXT_SIZE - 1] = text[TOKEN_TEXT_SIZE - 1] == 'A' ? 'B' : 'A';
    ck_assert(credential_is_token(slice_text(text), &credential));
    ck_assert(!auth_same_digest(credential.digest, token.digest));
    text[0] = 'H';
    ck_assert(!credential_is_token(slice_text(text), &credential));
    ck_assert(!credential_is_token(slice_of(second, TOKEN_TEXT_SIZE - 1), &credential));
}

/* ---- root tokens */

static void write_file(const char *text, mode_t mode)
{
    char fresh[80];
    snprintf(fresh, sizeof fresh, "%s.new", path);
    FILE *file = fopen(fresh, "w");
    ck_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
    ck_assert(chmod(fresh, mode) == 0 && rename(fresh, path) == 0);
}

static enum credential_kind kind_of(struct admission *admission, const char *authorization,
                                    uint64_t now_ms)
{
    struct credential credential;
    return admission_identify(admission, authorization, NULL, now_ms, &credential, &why)
               ? credential.kind
               : CREDENTIAL_UNCHECKED;
}

TEST(root_tokens_can_be_rotated_without_downtime)
{
    struct admission_config config = { .auth = true, .root_token_file = path };
    struct admission *admission;
    write_file("# the first\n0123456789abcdef-old\n", 0600);
    ck_assert_msg(admission_open(&config, &admission, &why), "%s", why.text);
    ck_assert_int_eq(kind_of(admission, "Bearer 0123456789abcdef-old", 10000), CREDENTIAL_ROOT);
    ck_assert_int_eq(kind_of(admission, "Bearer 0123456789abcdef-new", 10000),
                     CREDENTIAL_UNCHECKED);
    write_file("0123456789abcdef-new\r\n0123456789abcdef-old", 0600);
    ck_assert_int_eq(kind_of(admission, "Bearer 0123456789abcdef-new", 11000), CREDENTIAL_ROOT);
    ck_assert_int_eq(kind_of(admission, "Bearer 0123456789abcdef-old", 11000), CREDENTIAL_ROOT);
    write_file("0123456789abcdef-new\n", 0600);
    ck_assert(admission_reload(admission, &why));
    ck_assert_int_eq(kind_of(admission, "Bearer 0123456789abcdef-old", 11001),
                     CREDENTIAL_UNCHECKED);
    write_file("short\n", 0600); /* an invalid file keeps the old tokens */
    ck_assert_int_eq(kind_of(admission, "Bearer 0123456789abcdef-new", 13000), CREDENTIAL_ROOT);
    ck_assert(!admission_reload(admission, &why));
    ck_assert_ptr_nonnull(strstr(why.text, "holdfast keygen"));
    write_file("# none is left\n", 0600); /* the last can be taken back, too */
    ck_assert_int_eq(kind_of(admission, "Bearer 0123456789abcdef-new", 15000),
                     CREDENTIAL_UNCHECKED);
    ck_assert(admission_reload(admission, &why));
    admission_close(admission);
}

TEST(a_bad_root_token_file_is_refused_with_a_hint)
{
    struct admission_config config = { .auth = true, .root_token_file = path };
    struct admission *admission;
    struct auth_token token = { 0 };
    char text[TOKEN_TEXT_SIZE + 1];
    token_make(&token, 0, text);
    const struct {
        const char *text, *help;
    } cases[] = { { "", "holdfast keygen" },
                  { "short\n", "holdfast keygen" },
                  { text, "holdfast keygen" },
                  { "0123456789 abcdef\n", "space" } };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        write_file(cases[i].text, 0600);
        ck_assert(!admission_open(&config, &admission, &why));
        ck_assert_msg(strstr(why.text, cases[i].help) != NULL && strstr(why.text, "01234") == NULL,
                      "%s", why.text);
    }
    const mode_t writable[] = { 0660, 0602, 0666 };
    for (size_t i = 0; i < sizeof writable / sizeof writable[0]; i++) {
        write_file("0123456789abcdef\n", writable[i]);
        ck_assert(!admission_open(&config, &admission, &why));
        ck_assert_msg(strstr(why.text, "may write") != NULL &&
                          strstr(why.text, "chmod 600 ") != NULL,
                      "%s", why.text);
    }
}

/* ---- rates */

TEST(a_rate_limit_allows_a_burst_and_then_a_steady_rate)
{
    struct rate_limiter *limiter = rate_limiter_new(1000, 64);
    for (int i = 0; i < 10; i++) {
        ck_assert(rate_limiter_wait_ms(limiter, 7, 10, 5000) == 0);
        rate_limiter_charge(limiter, 7, 10, 1, 5000);
    }
    uint64_t wait = rate_limiter_wait_ms(limiter, 7, 10, 5000);
    ck_assert(wait > 0 && wait <= 101);
    ck_assert(rate_limiter_wait_ms(limiter, 8, 10, 5000) == 0); /* another sender */
    ck_assert(rate_limiter_wait_ms(limiter, 7, 10, 5000 + wait) == 0);
    rate_limiter_charge(limiter, 7, 10, 100,
                        5000 + wait); /* a large one passes, and is paid for later */
    wait = rate_limiter_wait_ms(limiter, 7, 10, 6000);
    ck_assert(wait > 8000 && wait < 10000);
    rate_limiter_charge(limiter, 7, 10, UINT64_MAX, 6000);
    rate_limiter_charge(limiter, 7, 10, UINT64_MAX, 6000);
    ck_assert(rate_limiter_wait_ms(limiter, 7, 10, 6000) > 1000000);
    rate_limiter_free(limiter);
}

TEST(many_clients_do_not_evict_one_that_is_over_its_limit)
{
    struct rate_limiter *limiter = rate_limiter_new(1000, 64);
    rate_limiter_charge(limiter, 7, 10, 100, 5000);
    for (uint64_t i = 100; i < 10000; i++)
        rate_limiter_charge(limiter, i, 10, 1, 5000);
    ck_assert(rate_limiter_wait_ms(limiter, 7, 10, 5000) > 0);
    rate_limiter_free(limiter);
}

static uint64_t sender_at(struct admission *admission, const char *address)
{
    return admission_client_key(admission, &(struct credential){ .kind = CREDENTIAL_NONE },
                                admission_address_key(admission, address));
}

TEST(addresses_of_one_subnet_share_a_rate_limit)
{
    struct admission *admission;
    ck_assert(admission_open(&(struct admission_config){ .identity_rate = 1 }, &admission, &why));
    ck_assert(sender_at(admission, "10.0.0.1") == sender_at(admission, "::ffff:10.0.0.1"));
    ck_assert(sender_at(admission, "10.0.0.1") != sender_at(admission, "10.0.0.2"));
    ck_assert(sender_at(admission, "2001:db8:1:2::1") ==
              sender_at(admission, "2001:db8:1:2:ffff::9"));
    ck_assert(sender_at(admission, "2001:db8:1:2::1") != sender_at(admission, "2001:db8:1:3::1"));
    ck_assert(sender_at(admission, "fe80::1%eth0") == sender_at(admission, "fe80::2"));
    admission_close(admission);
}

TEST(an_unknown_token_is_rate_limited_by_client_address)
{
    struct admission *admission;
    struct auth_token token = { 0 }, invented = { 0 };
    struct credential verified = { .kind = CREDENTIAL_TOKEN }, unknown = verified;
    char text[TOKEN_TEXT_SIZE + 1];
    ck_assert(admission_open(&(struct admission_config){ .identity_rate = 1 }, &admission, &why));
    uint64_t address = sender_at(admission, "10.0.0.1");
    token_make(&token, 0, text);
    ck_assert(credential_is_token(slice_text(text), &verified));
    ck_assert(admission_client_key(admission, &verified, address) == address);
    admission_set_verified(admission, &verified, true);
    uint64_t own = admission_client_key(admission, &verified, address);
    ck_assert(own != address);
    ck_assert(own == admission_client_key(admission, &verified, sender_at(admission, "10.0.0.2")));
    for (int i = 0; i < 50000; i++) { /* and evicts no other client */
        token_make(&invented, 0, text);
        ck_assert(credential_is_token(slice_text(text), &unknown));
        admission_set_verified(admission, &unknown, false);
        ck_assert(admission_client_key(admission, &unknown, address) == address);
    }
    ck_assert(admission_client_key(admission, &verified, address) == own);
    struct credential with_foreign_id = verified;
    with_foreign_id.id++;
    ck_assert(admission_client_key(admission, &with_foreign_id, address) == address);
    admission_set_verified(admission, &verified, false);
    ck_assert(admission_client_key(admission, &verified, address) == address);
    admission_close(admission);
}

TEST(every_verified_token_has_its_own_rate_limit)
{
    struct admission *admission;
    struct credential credential = { .kind = CREDENTIAL_TOKEN };
    unsigned own = 0;
    ck_assert(admission_open(&(struct admission_config){ .identity_rate = 1 }, &admission, &why));
    uint64_t address = sender_at(admission, "10.0.0.1");
    for (int again = 0; again < 2; again++)
        for (unsigned i = 0; i < TOKENS_MAX; i++) {
            memcpy(credential.digest, &i, sizeof i);
            own += admission_client_key(admission, &credential, address) != address;
            admission_set_verified(admission, &credential, true);
        }
    ck_assert_uint_ge(own, TOKENS_MAX - 20);
    admission_close(admission);
}

static const struct auth_role slow = { .name = { "slow", 4 }, .limits = { 5, 0 } };
static const struct auth_role narrow = { .name = { "narrow", 6 }, .limits = { 0, 2048 } };
static const struct auth_token ann = {
    .id = 1, .name = { "ann", 3 }, .digest = { 1 }, .generation = 1
};
static const struct auth_token bob = { .id = 2, .name = { "bob", 3 }, .digest = { 2 } };
static struct limit_name met;

/* ann gets the limits, and bob has none of his own. */
static void limit_ann(struct admission *admission, const struct auth_role *requests,
                      const struct auth_role *bytes)
{
    admission_set_identity(admission,
                           &(struct auth_limits){ .token = &ann, .roles = { requests, bytes } });
    admission_set_identity(admission, &(struct auth_limits){ .token = &bob });
}

static struct admission *open_with(struct admission_config config, const struct auth_role *requests,
                                   const struct auth_role *bytes)
{
    struct admission *admission;
    ck_assert(admission_open(&config, &admission, &why));
    admission_forget_identities(admission);
    limit_ann(admission, requests, bytes);
    return admission;
}

static uint64_t key_of(struct admission *admission, const struct auth_token *token)
{
    struct credential credential = { .kind = CREDENTIAL_TOKEN, .id = token->id };
    memcpy(credential.digest, token->digest, sizeof credential.digest);
    return admission_client_key(admission, &credential, sender_at(admission, "10.0.0.1"));
}

static uint64_t key_of_certificate(struct admission *admission, const char *name)
{
    struct credential credential = { .kind = CREDENTIAL_CERTIFICATE };
    snprintf(credential.name, sizeof credential.name, "%s", name);
    return admission_client_key(admission, &credential, 0);
}

/* Returns how many of 1,000 requests of `bytes` each are admitted within one millisecond. */
static unsigned admitted(struct admission *admission, uint64_t client_key, uint64_t bytes)
{
    unsigned n = 0;
    for (int i = 0; i < 1000; i++)
        n += client_rates_admit(admission_rates(admission), client_key, bytes, 5000, &met) == 0;
    return n;
}

static unsigned renewed(struct admission *admission, uint64_t client_key, uint64_t bytes)
{
    unsigned n = 0;
    for (int i = 0; i < 1000; i++)
        n += client_rates_admit_spare(admission_rates(admission), client_key, SPARE_RENEWAL, bytes,
                                      5000);
    return n;
}

TEST(renewals_have_a_spare_allowance_that_is_limited_too)
{
    for (uint64_t rate = 3; rate <= 300; rate *= 100) {
        struct admission *admission =
            open_with((struct admission_config){ .identity_rate = rate }, NULL, NULL);
        uint64_t key = key_of(admission, &ann);
        ck_assert_uint_eq(admitted(admission, key, 0), rate);
        ck_assert_uint_eq(renewed(admission, key, 257), 0);
        while (client_rates_admit_spare(admission_rates(admission), key, SPARE_OTHER, 0, 5000))
            ; /* This leaves the renewals' allowance whole. */
        ck_assert_uint_eq(renewed(admission, key, 256), rate == 3 ? 100 : 300);
        ck_assert_uint_eq(renewed(admission, key_of_certificate(admission, "stranger"), 0),
                          rate == 3 ? 100 : 300);
        admission_close(admission);
    }
}

TEST(a_limit_on_bytes_alone_limits_no_renewals)
{
    struct admission *admission = open_with((struct admission_config){ 0 }, NULL, &narrow);
    uint64_t key = key_of(admission, &ann);
    ck_assert_uint_eq(admitted(admission, key, 4096), 1);
    ck_assert_uint_eq(renewed(admission, key, 256), 1000);
    admission_close(admission);
}

/* The bytes are those of the request, or are known only later, as those of a revert. */
LOOP_TEST(what_exceeds_the_limit_of_a_client_delays_no_other_client, 0, 2)
{
    enum { HUGE = 1000 * 1000 };
    struct admission *admission =
        open_with((struct admission_config){ .request_bytes = 4096 }, NULL, &narrow);
    uint64_t key = key_of(admission, &ann);
    if (_i == 0)
        ck_assert_uint_eq(admitted(admission, key, HUGE), 1);
    else
        client_rates_charge(admission_rates(admission), key, HUGE, 5000);
    ck_assert_uint_ge(client_rates_admit(admission_rates(admission), key, 0, 5000, &met), 400000);
    ck_assert_uint_eq(admitted(admission, key_of(admission, &bob), 1024), 2);
    admission_close(admission);
}

TEST(a_deleted_identity_takes_its_limits_along)
{
    struct admission *admission = open_with((struct admission_config){ 0 }, &slow, NULL);
    uint64_t by_name = key_of_certificate(admission, "ann");
    ck_assert_uint_eq(admitted(admission, by_name, 0), 5);
    admission_set_identity(admission, &(struct auth_limits){ .token = &ann, .is_deleted = true });
    ck_assert_uint_eq(admitted(admission, by_name, 0), 1000);
    limit_ann(admission, &slow, NULL);
    admission_forget_identities(admission);
    ck_assert_uint_eq(admitted(admission, by_name, 0), 1000);
    admission_close(admission);
}

TEST(a_refusal_names_the_one_limit_that_it_met)
{
    static const struct {
        struct admission_config config;
        const struct auth_role *requests, *bytes;
        unsigned admitted;
        const char *limit;
    } rows[] = {
        { { .identity_rate = 3, .request_rate = 9 }, NULL, NULL, 3, "--identity-rate=3" },
        { { .identity_bytes = 4096, .identity_rate = 9 }, NULL, NULL, 4, "--identity-bytes=4KiB" },
        { { .request_rate = 4 }, &slow, NULL, 4, "--request-rate=4" },
        { { .request_bytes = 1000 }, &slow, NULL, 1, "--request-bytes=1000" },
        { { .identity_rate = 3 }, &slow, NULL, 5, "--rate=5 of the role slow" },
        { { .identity_rate = 9 }, &slow, NULL, 5, "--rate=5 of the role slow" },
        { { .request_rate = 5 }, &slow, NULL, 5, "--rate=5 of the role slow" },
        { { .identity_bytes = 1 }, &slow, &narrow, 2, "--bytes=2KiB of the role narrow" },
        { { .identity_rate = 1 }, NULL, &narrow, 1, "--identity-rate=1" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct admission *admission = open_with(rows[i].config, rows[i].requests, rows[i].bytes);
        ck_assert_uint_eq(admitted(admission, key_of(admission, &ann), 1024), rows[i].admitted);
        ck_assert_str_eq(met.text, rows[i].limit);
        admission_close(admission);
    }
}

TEST(only_a_change_of_its_own_limit_resets_the_usage_of_an_identity)
{
    const struct auth_role faster = { .name = slow.name, .limits = { 7, 0 } };
    struct admission *admission = open_with((struct admission_config){ 0 }, &slow, NULL);
    uint64_t key = key_of(admission, &ann);
    ck_assert_uint_eq(admitted(admission, key, 0), 5);
    ck_assert_uint_eq(admitted(admission, key_of_certificate(admission, "ann"), 0), 0);
    limit_ann(admission, &slow, &narrow);
    admission_set_limits(admission, &(struct admission_config){ .identity_rate = 100 });
    ck_assert_uint_eq(admitted(admission, key, 0), 0);
    limit_ann(admission, &faster, NULL);
    ck_assert_uint_eq(admitted(admission, key, 0), 7);
    limit_ann(admission, NULL, NULL);
    ck_assert_uint_eq(admitted(admission, key, 0), 100);
    admission_close(admission);
}

TEST(a_flood_of_strangers_neither_frees_nor_locks_out_an_identity)
{
    const uint64_t shared_rates[] = { 0, 100 };
    for (size_t run = 0; run < 2; run++) {
        const struct admission_config config = { .identity_rate = 10,
                                                 .identity_bytes = 10,
                                                 .request_rate = shared_rates[run] };
        struct admission *admission = open_with(config, NULL, &narrow);
        ck_assert_uint_eq(admitted(admission, key_of(admission, &ann), 1024), 2);
        for (unsigned i = 0; i < 200 * 1000; i++) {
            char text[32];
            snprintf(text, sizeof text, "10.%u.%u.%u", i >> 16, i >> 8 & 255, i & 255);
            uint64_t key =
                i % 2 == 0 ? sender_at(admission, text) : key_of_certificate(admission, text);
            /* Each stranger is further over its limit than ann. */
            client_rates_admit(admission_rates(admission), key, 1 << 20, 5000, &met);
        }
        ck_assert_uint_eq(admitted(admission, key_of(admission, &ann), 0), 0);
        ck_assert_uint_eq(admitted(admission, key_of(admission, &bob), 0), 10);
        admission_close(admission);
    }
}

TEST(a_client_over_its_own_limit_leaves_the_shared_limits_to_the_others)
{
    const struct admission_config config = { .request_rate = 100, .request_bytes = 1 << 20 };
    struct admission *admission = open_with(config, &slow, &narrow);
    ck_assert_uint_eq(admitted(admission, key_of(admission, &ann), 1024), 2);
    /* Her open watch keeps sending. */
    client_rates_charge(admission_rates(admission), key_of(admission, &ann), 1 << 30, 5000);
    ck_assert_uint_eq(admitted(admission, key_of(admission, &bob), 1024), 98);
    admission_close(admission);
}

TEST(an_address_with_many_failures_is_slowed_down_for_a_while)
{
    struct admission *admission;
    unsigned n = 0;
    ck_assert(admission_open(&(struct admission_config){ .auth = true }, &admission, &why));
    ck_assert(!admission_has_failures(admission, 1000));
    for (; admission_lockout_ms(admission, "10.0.0.1", 1000) == 0 && n < 1000; n++)
        admission_count_failure(admission, "10.0.0.1", 1000);
    ck_assert_uint_eq(n, 20);
    ck_assert(admission_has_failures(admission, 1000));
    ck_assert(admission_lockout_ms(admission, "10.0.0.2", 1000) == 0);
    ck_assert(admission_lockout_ms(admission, "10.0.0.1", 5000) == 0);
    ck_assert(!admission_has_failures(admission, 200 * 1000));
    admission_close(admission);
}

/* ---- the audit log */

static void expect_audit(const char *text)
{
    char got[256] = "";
    FILE *file = fopen(audit, "r");
    ck_assert_ptr_nonnull(file);
    got[fread(got, 1, sizeof got - 1, file)] = '\0';
    fclose(file);
    ck_assert_str_eq(got, text);
}

TEST(the_audit_log_is_private_and_can_be_reopened)
{
    struct admission_config config = { .audit_log = audit };
    struct admission *admission;
    struct stat about;
    char old[80];
    umask(0);
    ck_assert(admission_open(&config, &admission, &why));
    ck_assert(stat(audit, &about) == 0 && (about.st_mode & 0777) == 0600);
    admission_audit(admission, slice_text("{\"a\":1}\n"));
    admission_close(admission); /* writes what is there */
    expect_audit("{\"a\":1}\n");
    ck_assert(admission_open(&config, &admission, &why));
    snprintf(old, sizeof old, "%s.1", audit);
    ck_assert(rename(audit, old) == 0);
    ck_assert(admission_reload(admission, &why));
    admission_audit(admission, slice_text("{\"b\":2}\n"));
    admission_close(admission);
    expect_audit("{\"b\":2}\n");
    unlink(old);
}

TEST(excess_refusals_are_counted_instead_of_logged)
{
    struct admission *admission;
    unsigned lines = 0;
    ck_assert(admission_open(&(struct admission_config){ .audit_log = audit }, &admission, &why));
    for (int i = 0; i < 10000; i++)
        lines += admission_may_audit(admission, 1, 5000);
    ck_assert_uint_eq(lines, 600);
    ck_assert(admission_may_audit(admission, 2, 5000));
    ck_assert(admission_may_audit(admission, 1, 6000));
    ck_assert_uint_eq(admission_take_omitted(admission, 5000), 0);
    admission_count_omitted(admission);
    ck_assert_uint_eq(admission_take_omitted(admission, 5000), 1);
    admission_count_omitted(admission);
    admission_count_omitted(admission);
    ck_assert_uint_eq(admission_take_omitted(admission, 5999), 0);
    ck_assert_uint_eq(admission_take_omitted(admission, 6000), 2);
    ck_assert_uint_eq(admission_take_omitted(admission, 9000), 0);
    admission_close(admission);
}

TEST(a_full_disk_does_not_block_the_audit_log_callers)
{
    struct admission *admission;
    ck_assert(
        admission_open(&(struct admission_config){ .audit_log = "/dev/full" }, &admission, &why));
    for (int i = 0; i < 200 * 1000; i++)
        admission_audit(
            admission,
            slice_text("{\"what\":\"a line that finds no place on the disk of this machine\"}\n"));
    admission_close(admission);
    ck_assert(!admission_open(&(struct admission_config){ .audit_log = "/nowhere/audit" },
                              &admission, &why));
    ck_assert_ptr_nonnull(strstr(why.text, "/nowhere/audit"));
}
