/* version_table.c - lists the commands, operations and rules that each cluster version introduced,
 * and computes the version that a command needs.  cluster_version.h explains how to add a feature.
 *
 * Never change the row of a released version: nodes of that release would then disagree with this
 * program about which log entries are valid. */
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/panic.h>
#include <base/slice.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_private.h>
#include <wire/command/command_program.h>

#define BIT(number) (UINT64_C(1) << (number))

enum {
    /* An upper bound for the values of enum kv_op_type, used as an array size. */
    OP_TYPES = 16,
    /* A bit in `fields[t]` below.  It means that operation type t is new in that cluster version.
     * The other bits of `fields[t]` are FIELD_* bits, so NEW_TYPE must differ from all of them. */
    NEW_TYPE = 1 << 30
};

/* What one cluster version adds to the versions before it. */
struct version {
    /* A bit mask of the commands that this version adds: BIT(type) for each enum command_type. */
    uint64_t commands;
    /* Element t is a bit mask of the fields (enum field) that this version adds to the operation
     * type t (enum kv_op_type).  The bit NEW_TYPE is set if the type itself is new. */
    unsigned fields[OP_TYPES];
    /* A bit mask of the comparisons that this version adds to transactions: BIT(aspect) for each
     * enum kv_aspect.  An aspect is what is compared, such as a key's value or its revision. */
    uint64_t aspects;
    struct version_rules rules;
};

enum {
    KEYS = FIELD_KEY | FIELD_SCOPE | FIELD_END,
    CONDITION = FIELD_CONDITION | FIELD_REVISION,
};

static const struct version versions[CLUSTER_VERSION_NEWEST + 1] = {
    [2] = {
        .commands = BIT(COMMAND_PROGRAM) | BIT(COMMAND_ANNOUNCE) | BIT(COMMAND_SET_ROLE) |
                    BIT(COMMAND_DELETE_ROLE) | BIT(COMMAND_SET_TOKEN) | BIT(COMMAND_DELETE_TOKEN) |
                    BIT(COMMAND_TIME) | BIT(COMMAND_COMPACT) | BIT(COMMAND_SET_LEASE) |
                    BIT(COMMAND_END_LEASE) | BIT(COMMAND_KEEP_LEASE) | BIT(COMMAND_EDIT_AUTH) |
                    BIT(COMMAND_RENEW_LEASE) | BIT(COMMAND_EXPIRE) |
                    BIT(COMMAND_BACKUP_VERIFIED) | BIT(COMMAND_JUMP) | BIT(COMMAND_IMPORT) |
                    BIT(COMMAND_LIMITS),
        .fields = {
            [KV_SET] = NEW_TYPE | FIELD_KEY | CONDITION | FIELD_VALUE | FIELD_LEASE | FIELD_TTL |
                       FIELD_KEEP_VALUE | FIELD_KEEP_LEASE,
            [KV_ADD] = NEW_TYPE | FIELD_KEY | CONDITION | FIELD_NUMBER | FIELD_MIN | FIELD_MAX |
                       FIELD_LEASE | FIELD_TTL | FIELD_KEEP_LEASE,
            [KV_DELETE] = NEW_TYPE | KEYS | CONDITION,
            [KV_GET] = NEW_TYPE | KEYS | CONDITION | FIELD_NUMBER | FIELD_DEFERRABLE |
                       FIELD_AS_OF | FIELD_VALUE,
            [KV_GUARD] = NEW_TYPE | KEYS | FIELD_COMPARISON | FIELD_SKIP | FIELD_HOLDS_IF_EMPTY |
                         FIELD_VALUE | FIELD_NUMBER,
            [KV_SKIP] = NEW_TYPE | FIELD_SKIP,
            [KV_REVERT] = NEW_TYPE | KEYS | FIELD_AS_OF | FIELD_REVISION | FIELD_DRY_RUN,
            [KV_APPEND] = NEW_TYPE | FIELD_KEY | FIELD_SCOPE | FIELD_VALUE | FIELD_LEASE |
                          FIELD_TTL,
            [KV_POP] = NEW_TYPE | KEYS | FIELD_VALUE | FIELD_LEASE | FIELD_TTL | FIELD_NUMBER |
                       FIELD_DRY_RUN,
            [KV_TOUCH] = NEW_TYPE | FIELD_KEY | CONDITION | FIELD_LEASE | FIELD_TTL,
        },
        .aspects = BIT(ASPECT_EXISTS) | BIT(ASPECT_VALUE) | BIT(ASPECT_REVISION) |
                   BIT(ASPECT_CREATE_REVISION) | BIT(ASPECT_VERSION) | BIT(ASPECT_LEASE) |
                   BIT(ASPECT_NUMBER) | BIT(ASPECT_COUNT),
        .rules = { .operations_max = 10241 },
    },
    [3] = {
        .commands = BIT(COMMAND_SET_QUOTA) | BIT(COMMAND_DELETE_QUOTA) | BIT(COMMAND_COUNT_QUOTA),
        .fields = { [KV_REVERT] = FIELD_UNDO },
        .rules = { .operations_max = 10241,
                   .jump_spares_own_leases = true,
                   .records_authors = true,
                   .quotas_judge_net_effect = true,
                   .budgets_have_teams = true,
                   .roles_have_limits = true },
    },
    [4] = {
        .rules = { .operations_max = 10241,
                   .jump_spares_own_leases = true,
                   .records_authors = true,
                   .quotas_judge_net_effect = true,
                   .budgets_have_teams = true,
                   .roles_have_limits = true,
                   .teams_share_idempotency_keys = true,
                   .quotas_report_need = true },
    },
};

const struct version_rules *version_rules(uint16_t version)
{
    ASSERT(version >= CLUSTER_VERSION_FIRST);
    return &versions[min_u64(version, CLUSTER_VERSION_NEWEST)].rules;
}

/* Returns the lowest cluster version that supports the type of `op`, the fields that it uses, and
 * the property that it compares (op->aspect).  Returns UINT16_MAX if no version supports them
 * all. */
static unsigned version_of_op(const struct kv_op *op)
{
    unsigned fields = NEW_TYPE | (command_op_fields(op) & ~(unsigned)FIELD_OPTIONS);
    uint64_t aspects = op->aspect != 0 ? BIT(op->aspect) : 0;
    for (unsigned v = CLUSTER_VERSION_FIRST; v <= CLUSTER_VERSION_NEWEST; v++) {
        fields &= ~versions[v].fields[op->type];
        aspects &= ~versions[v].aspects;
        if (fields == 0 && aspects == 0)
            return v;
    }
    return UINT16_MAX;
}

static unsigned version_of_type(enum command_type type, uint32_t operations)
{
    uint64_t commands = 0;
    if (type == COMMAND_NEXT)
        return CLUSTER_VERSION_NEWEST + 1;
    for (unsigned v = CLUSTER_VERSION_FIRST; v <= CLUSTER_VERSION_NEWEST; v++) {
        commands |= versions[v].commands;
        if ((commands & BIT(type)) != 0 && operations <= versions[v].rules.operations_max)
            return v;
    }
    return UINT16_MAX;
}

static unsigned version_of_role(struct slice encoded)
{
    struct auth_role role;
    unsigned v = CLUSTER_VERSION_FIRST;
    if (role_decode(encoded, &role) && auth_role_has_limits(&role))
        while (!versions[v].rules.roles_have_limits)
            v++;
    return v;
}

uint16_t version_of_command(enum command_type type, const struct command *command)
{
    uint64_t version = version_of_type(type, command->n);
    for (uint32_t i = 0; i < command->n; i++)
        version = max_u64(version, version_of_op(&command->ops[i]));
    if (type == COMMAND_SET_ROLE)
        version = max_u64(version, version_of_role(command->subject));
    while (command->by_root && version <= CLUSTER_VERSION_NEWEST &&
           !versions[version].rules.records_authors)
        version++;
    return (uint16_t)version;
}
