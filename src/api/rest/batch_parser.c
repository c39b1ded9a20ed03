/* batch_parser.c - parses the operations of POST /batch and POST /txn, such as
 * {"type":"set","key":"a","value":"1"}.
 *
 * The table `members` lists every JSON member that any operation can have, and the table `types`
 * says which of them each type accepts.  The end of the file has a second, faster parser for the
 * simplest batches. */
#include <api/rest/batch_parser.h>

#include <admission/new_credentials.h>
#include <api/json_scan.h>
#include <api/parameters.h>
#include <api/rest/json_reader.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/pattern.h>

#include <cjson/cJSON.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

enum {
    MEMBER_TYPE,
    MEMBER_KEY,
    MEMBER_KEY_B64,
    MEMBER_PREFIX,
    MEMBER_PREFIX_B64,
    MEMBER_VALUE,
    MEMBER_VALUE_B64,
    MEMBER_IF_REVISION,
    MEMBER_IF_MATCH,
    MEMBER_IF_NONE_MATCH,
    MEMBER_BY,
    MEMBER_LIMIT,
    MEMBER_TTL,
    MEMBER_LEASE,
    MEMBER_MIN,
    MEMBER_MAX,
    MEMBER_TO,
    MEMBER_TO_B64,
    MEMBER_MATCH,
    MEMBER_MATCH_B64,
    MEMBER_DELIMITER,
    MEMBER_DELIMITER_B64,
    MEMBERS
};

static const struct json_member_spec members[MEMBERS] = {
    [MEMBER_TYPE] = { "type", JSON_STRING },
    [MEMBER_KEY] = { "key", JSON_STRING },
    [MEMBER_KEY_B64] = { "key_b64", JSON_BASE64 },
    [MEMBER_PREFIX] = { "prefix", JSON_STRING },
    [MEMBER_PREFIX_B64] = { "prefix_b64", JSON_BASE64 },
    [MEMBER_VALUE] = { "value", JSON_STRING },
    [MEMBER_VALUE_B64] = { "value_b64", JSON_BASE64 },
    [MEMBER_IF_REVISION] = { "if_revision", JSON_COUNT },
    [MEMBER_IF_MATCH] = { "if_match", JSON_STRING },
    [MEMBER_IF_NONE_MATCH] = { "if_none_match", JSON_STRING },
    [MEMBER_BY] = { "by", JSON_INTEGER },
    [MEMBER_LIMIT] = { "limit", JSON_COUNT },
    [MEMBER_TTL] = { "ttl", JSON_STRING },
    [MEMBER_LEASE] = { "lease", JSON_STRING },
    [MEMBER_MIN] = { "min", JSON_INTEGER },
    [MEMBER_MAX] = { "max", JSON_INTEGER },
    [MEMBER_TO] = { "to", JSON_STRING },
    [MEMBER_TO_B64] = { "to_b64", JSON_BASE64 },
    [MEMBER_MATCH] = { "match", JSON_STRING },
    [MEMBER_MATCH_B64] = { "match_b64", JSON_BASE64 },
    [MEMBER_DELIMITER] = { "delimiter", JSON_STRING },
    [MEMBER_DELIMITER_B64] = { "delimiter_b64", JSON_BASE64 },
};

#define BIT(member) (1u << (member))
/* A mask with the bits of both a JSON member, such as "key", and its base64 variant, such as
 * "key_b64".  The variant must directly follow the member in the enum. */
#define EITHER(member) (3u << (member))
#define CONDITIONS (BIT(MEMBER_IF_REVISION) | BIT(MEMBER_IF_MATCH) | BIT(MEMBER_IF_NONE_MATCH))
#define EXPIRY (BIT(MEMBER_TTL) | BIT(MEMBER_LEASE))

static const struct {
    const char *name;
    enum kv_op_type type;
    /* MEMBER_KEY if the operation works on one key, or MEMBER_PREFIX if it works on a prefix. */
    unsigned key;
    unsigned allowed; /* The JSON members that this type accepts, as BIT(MEMBER_...). */
} types[] = {
    { "set", KV_SET, MEMBER_KEY, EITHER(MEMBER_KEY) | EITHER(MEMBER_VALUE) | CONDITIONS | EXPIRY },
    { "get", KV_GET, MEMBER_KEY, EITHER(MEMBER_KEY) | CONDITIONS },
    { "delete", KV_DELETE, MEMBER_KEY, EITHER(MEMBER_KEY) | CONDITIONS },
    { "delete_prefix", KV_DELETE, MEMBER_PREFIX, EITHER(MEMBER_PREFIX) },
    { "add", KV_ADD, MEMBER_KEY,
      EITHER(MEMBER_KEY) | BIT(MEMBER_BY) | BIT(MEMBER_MIN) | BIT(MEMBER_MAX) | CONDITIONS |
          EXPIRY },
    { "list", KV_GET, MEMBER_PREFIX,
      EITHER(MEMBER_PREFIX) | BIT(MEMBER_LIMIT) | EITHER(MEMBER_MATCH) | EITHER(MEMBER_DELIMITER) },
    { "append", KV_APPEND, MEMBER_PREFIX, EITHER(MEMBER_PREFIX) | EITHER(MEMBER_VALUE) | EXPIRY },
    { "pop", KV_POP, MEMBER_PREFIX,
      EITHER(MEMBER_PREFIX) | EITHER(MEMBER_TO) | EITHER(MEMBER_VALUE) | EXPIRY },
    { "touch", KV_TOUCH, MEMBER_KEY, EITHER(MEMBER_KEY) | CONDITIONS | BIT(MEMBER_TTL) },
    /* "put" is an alias of "set".  It must come after "set", because batch_type_name uses the first
     * matching row, and responses should say "set". */
    { "put", KV_SET, MEMBER_KEY, EITHER(MEMBER_KEY) | EITHER(MEMBER_VALUE) | CONDITIONS | EXPIRY },
};

enum { TYPES = sizeof types / sizeof types[0] };

/* The state of the parser while it reads one operation. */
struct reading {
    const char *where; /* The start of each error message, such as "operation 3: ". */
    struct json_value values[MEMBERS];
    struct problem *problem;
};

static bool has_either(const struct reading *r, unsigned member)
{
    return r->values[member].present || r->values[member + 1].present;
}

/* Sets *bytes from a JSON member such as "key", or from its base64 variant "key_b64".  Returns
 * false unless exactly one of the two is present. */
static bool read_either(struct reading *r, unsigned member, struct slice *bytes)
{
    const struct json_value *plain = &r->values[member], *coded = &r->values[member + 1];
    const char *plain_name = members[member].name, *coded_name = members[member + 1].name;

    if (plain->present && coded->present)
        return problem_invalid(r->problem, "%sboth \"%s\" and \"%s\" are given; use only one",
                               r->where, plain_name, coded_name);
    if (!plain->present && !coded->present)
        return problem_invalid(r->problem, "%smember \"%s\" or \"%s\" is missing", r->where,
                               plain_name, coded_name);
    *bytes = plain->present ? plain->text : coded->text;
    return true;
}

static bool read_conditions(struct reading *r, struct kv_op *op)
{
    unsigned n_conditions = 0;

    if (r->values[MEMBER_IF_REVISION].present) {
        n_conditions++;
        op->condition = CONDITION_REVISION;
        op->revision = r->values[MEMBER_IF_REVISION].count;
    }
    if (r->values[MEMBER_IF_NONE_MATCH].present) {
        n_conditions++;
        if (!slice_equal(r->values[MEMBER_IF_NONE_MATCH].text, slice_text("*")))
            return problem_invalid(r->problem, "%smember \"if_none_match\" must be \"*\"",
                                   r->where);
        op->condition = CONDITION_REVISION;
        op->revision = 0;
    }
    if (r->values[MEMBER_IF_MATCH].present) {
        n_conditions++;
        struct slice text = r->values[MEMBER_IF_MATCH].text;
        if (slice_equal(text, slice_text("*"))) {
            op->condition = CONDITION_EXISTS;
        } else if (slice_number(text, &op->revision) && op->revision > 0) {
            op->condition = CONDITION_REVISION;
        } else {
            return problem_invalid(
                r->problem,
                "%smember \"if_match\" must be a revision above 0 such as \"58\", or \"*\"",
                r->where);
        }
    }
    return n_conditions <= 1 ||
           problem_invalid(r->problem, "%suse only one of if_revision, if_match and if_none_match",
                           r->where);
}

static bool read_expiry(struct reading *r, struct kv_op *op)
{
    const struct json_value *ttl = &r->values[MEMBER_TTL], *lease = &r->values[MEMBER_LEASE];
    if (ttl->present && lease->present)
        return problem_set(r->problem, ERR_BAD_REQUEST, "a lease has its own time to live",
                           "%smembers \"ttl\" and \"lease\" cannot be combined", r->where);
    if (lease->present && (!text_read_id(lease->text, &op->lease) || op->lease == 0))
        return problem_invalid(r->problem,
                               "%smember \"lease\" must be a lease id, as returned by POST /leases",
                               r->where);
    if (!ttl->present)
        return op->type != KV_TOUCH ||
               problem_invalid(r->problem, "%smember \"ttl\" is missing", r->where);
    op->keep_lease =
        (op->type == KV_SET || op->type == KV_ADD) && slice_equal(ttl->text, slice_text("keep"));
    if (op->keep_lease)
        return parameters_require_kept_key(op, r->where, r->problem);
    op->lease = own_lease_id();
    return parameters_read_ttl(ttl->text, &op->ttl_ms) ||
           problem_invalid(r->problem, "%smember \"ttl\" must be a duration from 1s to 9000000000s",
                           r->where);
}

/* Reads the numeric members: "by", "min" and "max" of an add, and "limit" of a list. */
static bool read_number(struct reading *r, struct kv_op *op)
{
    const struct json_value *by = &r->values[MEMBER_BY], *limit = &r->values[MEMBER_LIMIT];
    if (op->type == KV_ADD)
        op->number = by->present ? (uint64_t)by->integer : 1;
    op->has_min = r->values[MEMBER_MIN].present;
    op->has_max = r->values[MEMBER_MAX].present;
    op->min = r->values[MEMBER_MIN].integer;
    op->max = r->values[MEMBER_MAX].integer;
    if (op->has_min && op->has_max && op->min > op->max)
        return problem_invalid(r->problem, "%smember \"min\" is above \"max\"", r->where);
    if (op->type != KV_GET || op->scope == SCOPE_KEY)
        return true;
    op->number = limit->present ? limit->count : PAGE_KEYS_MAX;
    return (op->number >= 1 && op->number <= PAGE_KEYS_MAX) ||
           problem_invalid(r->problem, "%smember \"limit\" must be from 1 to %d", r->where,
                           PAGE_KEYS_MAX);
}

/* Reads the JSON member "to" of a pop.  A pop with "to" keeps the key that it takes, and creates a
 * claim under the prefix that "to" specifies.  A claim needs a lease, so call this after
 * read_expiry, which sets op->lease. */
static bool read_claim(struct reading *r, struct kv_op *op)
{
    static const char hint[] =
        "as in {\"type\":\"pop\",\"prefix\":\"jobs/\",\"to\":\"running/\",\"ttl\":\"30s\"}";
    if (!has_either(r, MEMBER_TO) && !has_either(r, MEMBER_VALUE) && op->lease == 0)
        return true;
    if (!has_either(r, MEMBER_TO) || op->lease == 0)
        return problem_set(r->problem, ERR_BAD_REQUEST, hint,
                           "%sa claim needs \"to\", and \"lease\" or \"ttl\"", r->where);
    if (!read_either(r, MEMBER_TO, &op->to) ||
        !problem_check_key(r->problem, r->where, op->to, true))
        return false;
    return !kv_op_overlaps_claims(op) ||
           problem_set(r->problem, ERR_BAD_REQUEST, hint,
                       "%sneither of \"prefix\" and \"to\" may begin with the other", r->where);
}

static bool read_list_filters(struct reading *r, struct kv_op *op)
{
    bool has_match = has_either(r, MEMBER_MATCH), has_delimiter = has_either(r, MEMBER_DELIMITER);
    if ((has_match && !read_either(r, MEMBER_MATCH, &op->match)) ||
        (has_delimiter && !read_either(r, MEMBER_DELIMITER, &op->delimiter)))
        return false;
    if (has_match && !pattern_is_valid(op->match))
        return problem_invalid(r->problem,
                               "%smember \"match\" must be a pattern of 1 to %d bytes, such as "
                               "services/*/health, in which each backslash is followed by the "
                               "byte that it quotes",
                               r->where, PATTERN_SIZE_MAX);
    if (has_delimiter && (op->delimiter.size == 0 || op->delimiter.size > PATTERN_SIZE_MAX))
        return problem_invalid(r->problem,
                               "%smember \"delimiter\" must be 1 to %d bytes, such as /", r->where,
                               PATTERN_SIZE_MAX);
    return true;
}

/* Without a separator, a pop of "email" would take the key "email_settings".  The log may have such
 * operations from earlier releases, so the state machine accepts them. */
static bool check_queue(struct reading *r, const struct kv_op *op)
{
    if (op->type != KV_APPEND && op->type != KV_POP)
        return true;
    int last = op->key.size > 0 ? ((const unsigned char *)op->key.data)[op->key.size - 1] : '0';
    return (last < 0x80 && !isalnum(last)) ||
           problem_set(r->problem, ERR_BAD_REQUEST, "as in \"prefix\":\"jobs/\"",
                       "%sthe prefix of a queue must end in a separator, such as \"/\" or \":\"",
                       r->where);
}

static bool reject_type(struct slice type, const char *where, struct problem *problem)
{
    char hint[PROBLEM_TEXT_MAX] = "known types";
    for (unsigned i = 0; i < TYPES; i++)
        text_append(hint, sizeof hint, i == 0 ? ": " : ", ", types[i].name);
    return problem_set(problem, ERR_BAD_REQUEST, hint, "%sunknown type %s", where,
                       problem_quote(type).text);
}

bool batch_read_operation(const struct cJSON *element, const char *where, bool of_txn,
                          struct kv_op *op, struct problem *problem)
{
    struct reading *r = &(struct reading){ .problem = problem, .where = where };

    if (!json_read_object(element, members, MEMBERS, where, r->values, problem))
        return false;
    const struct json_value *type = &r->values[MEMBER_TYPE];
    if (!type->present)
        return problem_invalid(problem, "%smember \"type\" is missing", where);
    unsigned i = 0;
    while (i < TYPES && !slice_equal(type->text, slice_text(types[i].name)))
        i++;
    if (i == TYPES)
        return reject_type(type->text, where, problem);
    for (unsigned member = MEMBER_KEY; member < MEMBERS; member++) {
        if (!r->values[member].present)
            continue;
        if (of_txn && (BIT(member) & CONDITIONS) != 0)
            return problem_set(problem, ERR_BAD_REQUEST,
                               "compare the key in \"if\", as in {\"key\":\"a\",\"revision\":58}",
                               "%smember \"%s\" is not allowed in a transaction", where,
                               members[member].name);
        if ((types[i].allowed & BIT(member)) == 0)
            return problem_invalid(problem, "%sa%s %s does not accept member \"%s\"", where,
                                   strchr("aeiou", types[i].name[0]) != NULL ? "n" : "",
                                   types[i].name, members[member].name);
    }
    memset(op, 0, sizeof *op);
    op->type = types[i].type;
    op->scope = types[i].key == MEMBER_PREFIX ? SCOPE_PREFIX : SCOPE_KEY;
    if (!read_either(r, types[i].key, &op->key))
        return false;
    bool needs_value = op->type == KV_SET || op->type == KV_APPEND || has_either(r, MEMBER_VALUE);
    if (needs_value && !read_either(r, MEMBER_VALUE, &op->value))
        return false;
    if (op->type == KV_APPEND && !problem_check_size(problem, where, "prefix", op->key.size,
                                                     KEY_SIZE_MAX - APPEND_SUFFIX_SIZE))
        return false;
    return check_queue(r, op) && read_conditions(r, op) && read_number(r, op) &&
           read_expiry(r, op) && (op->type != KV_POP || read_claim(r, op)) &&
           read_list_filters(r, op) &&
           problem_check_key(problem, where, op->key, op->scope == SCOPE_PREFIX) &&
           problem_check_size(problem, where, "value", op->value.size, VALUE_SIZE_MAX);
}

bool batch_read(const struct cJSON *tree, struct kv_op *ops, uint32_t *n, struct problem *problem)
{
    static const struct json_member_spec specs[] = { { "operations", JSON_ARRAY } };
    struct json_value operations;

    if (!json_read_object(tree, specs, 1, "", &operations, problem))
        return false;
    if (!operations.present)
        return problem_invalid(problem, "member \"operations\" is missing");
    *n = 0;
    for (const struct cJSON *at = operations.first; at != NULL; at = at->next, ++*n) {
        if (*n == BATCH_OPS_MAX)
            return problem_set(problem, ERR_TOO_LARGE, "split the batch",
                               "the batch has more than %d operations", BATCH_OPS_MAX);
        char where[32];
        snprintf(where, sizeof where, "operation %u: ", *n);
        if (!batch_read_operation(at, where, false, &ops[*n], problem))
            return false;
    }
    return *n > 0 ||
           problem_invalid(problem, "the batch is empty; it must have at least one operation");
}

/* ---- The fast path
 *
 * Building and checking cJSON's tree would cost a batch of sets more than a quarter of its rate
 * ("Speed" in docs/internals/PROCESS.md).  So the simplest batches are read straight from the body.
 * Everything else, including every error, is left to batch_read. */

static bool scan_operation(struct json_scan *s, struct kv_op *op)
{
    struct slice name, type = { NULL, 0 }, key = type, value = type;
    if (!json_scan_char(s, '{'))
        return false;
    do {
        if (!json_scan_plain(s, &name) || !json_scan_char(s, ':'))
            return false;
        struct slice *member = NULL;
        if (slice_equal(name, slice_text("key")))
            member = &key;
        else if (slice_equal(name, slice_text("value")))
            member = &value;
        else if (slice_equal(name, slice_text("type")))
            member = &type;
        if (member == NULL || member->data != NULL || !json_scan_plain(s, member))
            return false;
    } while (json_scan_char(s, ','));
    if (!json_scan_char(s, '}') || key.size == 0 || key.size > KEY_SIZE_MAX ||
        value.size > VALUE_SIZE_MAX)
        return false;
    *op = (struct kv_op){ .type = KV_SET, .key = key, .value = value };
    if (value.data != NULL)
        return slice_equal(type, slice_text("set")) || slice_equal(type, slice_text("put"));
    op->type = slice_equal(type, slice_text("get")) ? KV_GET : KV_DELETE;
    return op->type == KV_GET || slice_equal(type, slice_text("delete"));
}

bool batch_read_fast(struct slice body, struct kv_op *ops, uint32_t *n)
{
    struct json_scan s = json_scan_of(body);
    *n = 0;
    if (!json_scan_char(&s, '{') || !json_scan_name(&s, "operations") || !json_scan_char(&s, '['))
        return false;
    do {
        if (*n == BATCH_OPS_MAX || !scan_operation(&s, &ops[*n]))
            return false;
        (*n)++;
    } while (json_scan_char(&s, ','));
    return json_scan_char(&s, ']') && json_scan_char(&s, '}') && json_scan_at_end(&s);
}

const char *batch_key_member(const struct kv_op *op)
{
    return members[op->scope == SCOPE_PREFIX ? MEMBER_PREFIX : MEMBER_KEY].name;
}

const char *batch_type_name(const struct kv_op *op)
{
    unsigned i = 0, key = op->scope == SCOPE_PREFIX ? MEMBER_PREFIX : MEMBER_KEY;
    while (i < TYPES - 1 && (types[i].type != op->type || types[i].key != key))
        i++;
    return types[i].name;
}
