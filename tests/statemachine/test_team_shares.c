/* test_team_shares.c - a team with many tokens cannot use up the leases or the idempotency keys. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <base/limits.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

enum { GREEDY_TOKENS = 20, OTHER = 100 };
enum resource { LEASES, IDEMPOTENCY_KEYS, RESOURCES };

static uint64_t n_taken;

/* Half of all ids have the highest bit, which the budgets use too. */
static uint64_t id_of(uint64_t token)
{
    return token | token << 63;
}

static void set_token(struct machine *m, uint64_t number, const char *role_name)
{
    static struct auth_role role;
    char name[16];
    snprintf(name, sizeof name, "t%u", (unsigned)number);
    role = (struct auth_role){
        .name = slice_text(role_name),
        .n = 1,
        .permissions = { { .scope = GRANT_PREFIX, .access = ACCESS_WRITE, .key = slice_text("k") } }
    };
    struct auth_token token = {
        .id = id_of(number), .name = slice_text(name), .n_roles = 1, .roles = { role.name }
    };
    memset(token.digest, 7, sizeof token.digest);
    ck_assert_int_eq(machine_apply(m, command_encode_role(&role))->err, OK);
    machine_apply(m, command_encode_delete_token(token.name));
    ck_assert_int_eq(machine_apply(m, command_encode_token(&token))->err, OK);
}

static struct blob *command_that_takes(enum resource resource)
{
    char key[24];
    n_taken++;
    if (resource == LEASES)
        return command_encode_lease(&(struct lease_info){ .id = n_taken, .ttl_ms = 5000 });
    snprintf(key, sizeof key, "%u", (unsigned)n_taken);
    const struct idempotency idempotency = { .key = slice_text(key),
                                             .window_ms = IDEMPOTENCY_WINDOW_MAX_MS };
    struct blob *plain = program_of(op_delete("k"));
    struct blob *command = command_encode_idempotent(&idempotency, blob_slice(plain));
    blob_unref(plain);
    return command;
}

static bool take(struct machine *m, uint64_t token, enum resource resource)
{
    struct blob *plain = command_that_takes(resource);
    enum err err =
        machine_apply(m, command_encode_as_user(id_of(token), 0, blob_slice(plain)))->err;
    blob_unref(plain);
    ck_assert(err == OK || err == (resource == LEASES ? ERR_TOO_LARGE : ERR_IDEMPOTENCY_FULL));
    return err == OK;
}

/* Returns how much the greedy team has got. */
static uint64_t flood(struct machine *m, uint16_t version, enum resource resource)
{
    uint64_t total = 0;
    machine_init(m);
    m->sm->configuration.members.version = version;
    set_token(m, OTHER, "other");
    for (uint64_t token = 1; token <= GREEDY_TOKENS; token++) {
        set_token(m, token, "greedy");
        while (take(m, token, resource))
            total++;
    }
    return total;
}

LOOP_TEST(tokens_with_the_same_roles_leave_an_eighth_for_others, 0, RESOURCES)
{
    struct machine m;
    enum resource resource = (enum resource)_i;
    ck_assert_uint_eq(flood(&m, 3, resource), LEASES_MAX + LEASES_MAX / 3 - LEASES_MAX / 8);
    ck_assert(take(&m, OTHER, resource));
    /* What a token holds follows it to its new team. */
    set_token(&m, GREEDY_TOKENS, "other");
    ck_assert(take(&m, GREEDY_TOKENS, resource));
    ck_assert(!take(&m, GREEDY_TOKENS - 1, resource));
    set_token(&m, 1, "other");
    ck_assert(!take(&m, 1, resource));
    ck_assert(take(&m, GREEDY_TOKENS - 1, resource));
    machine_fini(&m);
}

/* A node of release 0.2.0 applies these entries too. */
TEST(in_cluster_version_2_each_token_has_a_share_of_its_own)
{
    struct machine m;
    ck_assert_uint_eq(flood(&m, 2, LEASES), LEASES_MAX + LEASES_MAX / 3);
    ck_assert(!take(&m, OTHER, LEASES));
    machine_fini(&m);
}
