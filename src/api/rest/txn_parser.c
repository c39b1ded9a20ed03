/* txn_parser.c - parses the body of POST /txn: the comparisons in "if", and the operations in
 * "then" and "else".
 *
 * Each comparison becomes a KV_GUARD operation, which tests one property (aspect) of a key with one
 * operator.  So one JSON object may become several guards: {"key":"a","revision":{"gte":5,"lt":9}}
 * gives one for "gte" and one for "lt". */

#include <api/problem.h>
#include <api/rest/batch_parser.h>
#include <api/rest/json_reader.h>
#include <base/err.h>
#include <base/limits.h>
#include <wire/command/command_program.h>

#include <cjson/cJSON.h>
#include <stdio.h>

enum {
    MEMBER_KEY,
    MEMBER_KEY_B64,
    MEMBER_PREFIX,
    MEMBER_PREFIX_B64,
    MEMBER_EXISTS,
    MEMBER_LEASED,
    MEMBER_VALUE,
    MEMBER_VALUE_B64,
    MEMBER_REVISION,
    MEMBER_CREATE_REVISION,
    MEMBER_VERSION,
    MEMBER_NUMBER,
    MEMBER_COUNT,
    MEMBERS
};

static const struct json_member_spec members[MEMBERS] = {
    [MEMBER_KEY] = { "key", JSON_STRING },
    [MEMBER_KEY_B64] = { "key_b64", JSON_BASE64 },
    [MEMBER_PREFIX] = { "prefix", JSON_STRING },
    [MEMBER_PREFIX_B64] = { "prefix_b64", JSON_BASE64 },
    [MEMBER_EXISTS] = { "exists", JSON_BOOL },
    [MEMBER_LEASED] = { "leased", JSON_BOOL },
    [MEMBER_VALUE] = { "value", JSON_ANY },
    [MEMBER_VALUE_B64] = { "value_b64", JSON_ANY },
    [MEMBER_REVISION] = { "revision", JSON_ANY },
    [MEMBER_CREATE_REVISION] = { "create_revision", JSON_ANY },
    [MEMBER_VERSION] = { "version", JSON_ANY },
    [MEMBER_NUMBER] = { "number", JSON_ANY },
    [MEMBER_COUNT] = { "count", JSON_ANY },
};

/* In a condition such as {"key":"a","version":3}, "version" is the aspect.  This table maps each
 * JSON member that names an aspect to that aspect, and to the JSON type of the member's value. */
static const struct {
    enum kv_aspect aspect;
    enum json_type type;
} aspects[MEMBERS] = {
    [MEMBER_VALUE] = { ASPECT_VALUE, JSON_STRING },
    [MEMBER_VALUE_B64] = { ASPECT_VALUE, JSON_BASE64 },
    [MEMBER_REVISION] = { ASPECT_REVISION, JSON_COUNT },
    [MEMBER_CREATE_REVISION] = { ASPECT_CREATE_REVISION, JSON_COUNT },
    [MEMBER_VERSION] = { ASPECT_VERSION, JSON_COUNT },
    [MEMBER_NUMBER] = { ASPECT_NUMBER, JSON_INTEGER },
    [MEMBER_COUNT] = { ASPECT_COUNT, JSON_COUNT },
};

/* The JSON names of the values of enum kv_relation.  They are in the enum's order, starting at
 * RELATION_EQ. */
static const char *const relations[] = { "eq", "ne", "lt", "lte", "gt", "gte" };
enum { RELATIONS = sizeof relations / sizeof relations[0] };

struct reading {
    char where[32]; /* The start of each error message, such as "comparison 3: ". */
    struct txn *txn;
    /* One JSON object can yield several comparisons.  Each starts as a copy of this template, which
     * holds their common key and scope. */
    struct kv_op op;
    struct problem *problem;
};

static uint32_t count(const struct txn *txn)
{
    return txn->n_if + txn->n_then + txn->n_else;
}

static bool check_capacity(const struct txn *txn, struct problem *problem)
{
    return count(txn) < BATCH_OPS_MAX ||
           problem_set(problem, ERR_TOO_LARGE, "split the transaction",
                       "the transaction has more than %d comparisons and operations",
                       BATCH_OPS_MAX);
}

static bool add_comparison(struct reading *r, enum kv_aspect aspect, enum kv_relation relation,
                           const struct json_value *value)
{
    if (!check_capacity(r->txn, r->problem) ||
        !problem_check_size(r->problem, r->where, "value", value->text.size, VALUE_SIZE_MAX))
        return false;
    struct kv_op *op = &r->txn->ops[r->txn->n_if];
    r->txn->n_if++;
    *op = r->op;
    op->aspect = aspect;
    op->relation = relation;
    op->value = value->text;
    op->number = aspect == ASPECT_NUMBER ? (uint64_t)value->integer : value->count;
    /* `holds_if_empty` makes a comparison true for a prefix without keys.  That is right for "all
     * values equal x", but would be wrong for "the number of keys is above 5". */
    if (aspect == ASPECT_COUNT)
        op->holds_if_empty = false;
    return true;
}

/* Adds the comparisons for one JSON member of a condition, such as "revision".  A bare value, as in
 * "revision":5, tests for equality.  An object, as in "revision":{"gte":5,"lt":9}, gives one
 * comparison for each relation. */
static bool read_aspect(struct reading *r, unsigned member, const struct cJSON *any)
{
    struct json_member_spec specs[RELATIONS];
    struct json_value values[RELATIONS], value;
    char where[64];
    bool some = false;

    if (!cJSON_IsObject(any))
        return json_read_any(any, aspects[member].type, r->where, &value, r->problem) &&
               add_comparison(r, aspects[member].aspect, RELATION_EQ, &value);
    snprintf(where, sizeof where, "%s\"%s\": ", r->where, members[member].name);
    for (unsigned i = 0; i < RELATIONS; i++)
        specs[i] = (struct json_member_spec){ relations[i], aspects[member].type };
    if (!json_read_object(any, specs, RELATIONS, where, values, r->problem))
        return false;
    for (unsigned i = 0; i < RELATIONS; i++) {
        if (!values[i].present)
            continue;
        some = true;
        enum kv_relation relation = (enum kv_relation)(RELATION_EQ + i);
        if (!add_comparison(r, aspects[member].aspect, relation, &values[i]))
            return false;
    }
    return some || problem_set(r->problem, ERR_BAD_REQUEST, "as in {\"gte\":5}",
                               "%sthe object is empty; it needs one of eq, ne, lt, lte, gt and "
                               "gte",
                               where);
}

/* Initializes r->op with the key or prefix that the condition tests.  Exactly one of "key",
 * "key_b64", "prefix" and "prefix_b64" must be given. */
static bool read_key(struct reading *r, const struct json_value values[MEMBERS])
{
    unsigned given = MEMBERS, n = 0;
    for (unsigned i = MEMBER_KEY; i <= MEMBER_PREFIX_B64; i++) {
        if (values[i].present) {
            n++;
            given = i;
        }
    }
    if (n != 1)
        return problem_invalid(r->problem, "%s%s", r->where,
                               n == 0 ? "member \"key\" or \"prefix\" is missing"
                                      : "use only one of key, key_b64, prefix and prefix_b64");
    bool prefix = given >= MEMBER_PREFIX;
    r->op = (struct kv_op){ .type = KV_GUARD,
                            .scope = prefix ? SCOPE_PREFIX : SCOPE_KEY,
                            .holds_if_empty = prefix,
                            .key = values[given].text };
    return problem_check_key(r->problem, r->where, r->op.key, prefix);
}

static bool read_comparison(struct reading *r, const struct cJSON *element)
{
    struct json_value values[MEMBERS];
    uint32_t before = r->txn->n_if;

    if (!json_read_object(element, members, MEMBERS, r->where, values, r->problem) ||
        !read_key(r, values))
        return false;
    if (values[MEMBER_COUNT].present && r->op.scope == SCOPE_KEY)
        return problem_set(r->problem, ERR_BAD_REQUEST,
                           "as in {\"prefix\":\"slots/\",\"count\":{\"lt\":3}}",
                           "%smember \"count\" needs a prefix, not a key", r->where);
    if (values[MEMBER_EXISTS].present &&
        !add_comparison(r, ASPECT_EXISTS, RELATION_EQ, &values[MEMBER_EXISTS]))
        return false;
    if (values[MEMBER_LEASED].present &&
        !add_comparison(r, ASPECT_LEASE, values[MEMBER_LEASED].count ? RELATION_NE : RELATION_EQ,
                        &(struct json_value){ 0 }))
        return false;
    for (unsigned i = MEMBER_VALUE; i < MEMBERS; i++)
        if (values[i].present && !read_aspect(r, i, values[i].any))
            return false;
    return r->txn->n_if > before ||
           problem_set(r->problem, ERR_BAD_REQUEST, "as in {\"key\":\"a\",\"revision\":58}",
                       "%snothing to compare; specify exists, leased, value, revision, "
                       "create_revision, version, number or count",
                       r->where);
}

static bool read_operations(struct txn *txn, const char *name, const struct cJSON *first,
                            uint32_t *n, struct problem *problem)
{
    for (const struct cJSON *at = first; at != NULL; at = at->next) {
        char where[40];
        snprintf(where, sizeof where, "\"%s\", operation %u: ", name, *n);
        if (!check_capacity(txn, problem) ||
            !batch_read_operation(at, where, true, &txn->ops[count(txn)], problem))
            return false;
        ++*n;
    }
    return true;
}

bool txn_read(const struct cJSON *tree, struct txn *txn, struct problem *problem)
{
    static const struct json_member_spec specs[] = { { "if", JSON_ARRAY },
                                                     { "then", JSON_ARRAY },
                                                     { "else", JSON_ARRAY } };
    struct reading reading = { .txn = txn, .problem = problem };
    struct json_value parts[3];
    uint32_t number = 0;

    txn->n_if = txn->n_then = txn->n_else = 0;
    if (!json_read_object(tree, specs, 3, "", parts, problem))
        return false;
    for (const struct cJSON *at = parts[0].first; at != NULL; at = at->next) {
        snprintf(reading.where, sizeof reading.where, "comparison %u: ", number);
        number++;
        if (!read_comparison(&reading, at))
            return false;
    }
    return read_operations(txn, "then", parts[1].first, &txn->n_then, problem) &&
           read_operations(txn, "else", parts[2].first, &txn->n_else, problem);
}
