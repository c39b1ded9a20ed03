/* parameters.c - parses and validates query parameters, and the headers If-Match and If-None-Match.
 *
 * One table gives each parameter's name, its PARAM_ bit, its parser and its field in struct
 * parameters.  A parameter that the route does not accept is an error, so a typo is never silently
 * ignored. */
#include <api/parameters.h>

#include <api/wrong_guesses.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/pattern.h>
#include <wire/checksum.h>

#include <stdio.h>
#include <string.h>

const char *const consistency_names[] = { "linearizable", "lease", "stale", "serializable",
                                          "available" };

/* The argument of each parser below: the query parameter that is being parsed, and where its value
 * goes. */
struct reading {
    const struct parameter *parameter;
    struct slice value;
    const struct parameter_defaults *defaults;
    struct parameters *out;
    /* Where the parser stores the value, such as &out->limit.  Each parser casts this pointer to
     * the type that it produces. */
    void *to;
    struct problem *problem;
    bool is_put;
};

struct parameter {
    const char *name;
    uint64_t bit;
    bool (*read)(const struct reading *);
    size_t to;
    const char *expected; /* What read_id and read_number say that the value must be. */
};

static bool fail_invalid(const struct reading *r, const char *expected)
{
    return problem_invalid(r->problem, "parameter \"%s\" is %s; it must be %s%s",
                           r->parameter->name, problem_quote(r->value).text, expected,
                           value_comma_note(r->value));
}

static bool read_flag(const struct reading *r)
{
    bool *flag = r->to;
    *flag = true;
    return r->value.size == 0 || value_is_flag(r->value, flag) ||
           fail_invalid(r, "1 or 0 (no value means 1)");
}

/* Parses a key, a prefix or a bound of a range, which may be any bytes up to KEY_SIZE_MAX.  An
 * empty value is accepted here, and read_key rejects it for keys. */
static bool read_bytes(const struct reading *r)
{
    if (r->value.size > KEY_SIZE_MAX)
        return problem_set(r->problem, ERR_TOO_LARGE, "",
                           "parameter \"%s\" has %zu bytes; at most %d are allowed",
                           r->parameter->name, r->value.size, KEY_SIZE_MAX);
    *(struct slice *)r->to = r->value;
    return true;
}

static bool read_key(const struct reading *r)
{
    return read_bytes(r) && problem_check_key(r->problem, "", r->value, false);
}

static bool read_delimiter(const struct reading *r)
{
    r->out->delimiter = r->value;
    return (r->value.size > 0 && r->value.size <= PATTERN_SIZE_MAX) ||
           fail_invalid(r, "1 to 1024 bytes, such as /");
}

static bool read_match(const struct reading *r)
{
    r->out->match = r->value;
    return pattern_is_valid(r->value) ||
           fail_invalid(r, "a pattern of 1 to 1024 bytes, such as services/*/health, in which each "
                           "backslash is followed by the byte that it quotes");
}

static bool read_cursor(const struct reading *r)
{
    r->out->cursor = r->value;
    return true;
}

static bool read_timeout(const struct reading *r)
{
    uint64_t ms;
    if (!text_read_duration(r->value, &ms) || ms == 0)
        return fail_invalid(r, "a duration such as 500ms or 30s");
    /* A timeout above the maximum is reduced and not refused, because a client cannot know each
     * node's maximum. */
    uint32_t max_ms = r->defaults->timeout_max_ms;
    r->out->timeout_ms = ms < max_ms ? (uint32_t)ms : max_ms;
    return true;
}

static bool read_duration(const struct reading *r)
{
    return text_read_duration(r->value, r->to) ||
           fail_invalid(r, "a duration such as 500ms or 30s");
}

/* Parses ?heartbeat=, ?wait= and ?poll=.  All say how long the server may stay silent while nothing
 * happens. */
static bool read_wait(const struct reading *r)
{
    uint64_t ms;
    if (!text_read_duration(r->value, &ms) || ms < WATCH_HEARTBEAT_MIN_MS || ms > WATCH_WAIT_MAX_MS)
        return fail_invalid(r, "a duration from 100ms to 10m, such as 30s");
    *(uint32_t *)r->to = (uint32_t)ms;
    return true;
}

bool parameters_read_ttl(struct slice text, uint64_t *ms)
{
    return text_read_duration(text, ms) && *ms >= LEASE_TTL_MIN_MS && *ms <= LEASE_TTL_MAX_MS;
}

static bool read_ttl(const struct reading *r)
{
    return parameters_read_ttl(r->value, r->to) ||
           fail_invalid(r, "a duration from 1s to 9000000000s, such as 30s");
}

static bool read_key_ttl(const struct reading *r)
{
    r->out->keep_ttl = r->is_put && value_is(r->value, "keep");
    return r->out->keep_ttl || read_ttl(r);
}

static bool read_id(const struct reading *r)
{
    const uint64_t *id = r->to;
    return (text_read_id(r->value, r->to) && *id != 0) || fail_invalid(r, r->parameter->expected);
}

static bool read_consistency(const struct reading *r)
{
    for (r->out->consistency = 0; r->out->consistency <= CONSISTENCY_STALE; r->out->consistency++)
        if (value_is(r->value, consistency_names[r->out->consistency]))
            return true;
    return fail_invalid(r, "linearizable, lease or stale");
}

static bool read_revision(const struct reading *r)
{
    const uint64_t *revision = r->to;
    return (slice_number(r->value, r->to) && *revision > 0 && *revision < UINT64_MAX) ||
           fail_invalid(r, "a revision above 0, such as 58");
}

static bool read_at(const struct reading *r)
{
    struct error_text why;
    return when_parse(r->value, r->to, &why) ||
           problem_invalid(r->problem, "parameter \"%s\": %s", r->parameter->name, why.text);
}

static bool read_number(const struct reading *r)
{
    return slice_number(r->value, r->to) || fail_invalid(r, r->parameter->expected);
}

static bool read_number_up_to(const struct reading *r, int max)
{
    uint64_t limit;
    if (!slice_number(r->value, &limit) || limit == 0 || limit > (uint64_t)max) {
        char expected[64];
        snprintf(expected, sizeof expected, "a number from 1 to %d", max);
        return fail_invalid(r, expected);
    }
    *(uint32_t *)r->to = (uint32_t)limit;
    return true;
}

static bool read_limit(const struct reading *r)
{
    return read_number_up_to(r, PAGE_KEYS_MAX);
}

static bool read_depth(const struct reading *r)
{
    return read_number_up_to(r, KEY_SIZE_MAX);
}

static bool read_holders(const struct reading *r)
{
    if (read_number_up_to(r, LOCK_HOLDERS_MAX))
        return true;
    snprintf(r->problem->hint, sizeof r->problem->hint,
             "for more holders, use POST /txn?wait= with a count");
    return false;
}

static bool read_order(const struct reading *r)
{
    r->out->descending = value_is(r->value, "desc");
    return r->out->descending || value_is(r->value, "asc") || fail_invalid(r, "asc or desc");
}

#define TO(member) .to = offsetof(struct parameters, member)
static const struct parameter table[] = {
    { "timeout", PARAM_TIMEOUT, read_timeout, TO(timeout_ms) },
    { "redirect", PARAM_REDIRECT, read_flag, TO(redirect) },
    { "consistency", PARAM_CONSISTENCY, read_consistency, TO(consistency) },
    { "max_stale", PARAM_MAX_STALE, read_duration, TO(max_stale_ms) },
    { "min_revision", PARAM_MIN_REVISION, read_number, TO(min_revision), "a revision, such as 58" },
    { "if_revision", PARAM_IF_REVISION, read_number, TO(if_revision),
      "a revision, such as 58, or 0 for a key that must not exist" },
    { "key", PARAM_KEY, read_key, TO(key) },
    { "raw", PARAM_RAW, read_flag, TO(raw) },
    { "prefix", PARAM_PREFIX, read_bytes, TO(prefix) },
    { "start", PARAM_START, read_bytes, TO(start) },
    { "end", PARAM_END, read_bytes, TO(end) },
    { "delimiter", PARAM_DELIMITER, read_delimiter, TO(delimiter) },
    { "match", PARAM_MATCH, read_match, TO(match) },
    { "client", PARAM_CLIENT, read_bytes, TO(client) },
    { "limit", PARAM_LIMIT, read_limit, TO(limit) },
    { "limit", PARAM_HOLDERS, read_holders, TO(holders) },
    { "depth", PARAM_DEPTH, read_depth, TO(depth) },
    { "cursor", PARAM_CURSOR, read_cursor, TO(cursor) },
    { "keys_only", PARAM_KEYS_ONLY, read_flag, TO(keys_only) },
    { "order", PARAM_ORDER, read_order, TO(descending) },
    { "count_only", PARAM_COUNT_ONLY, read_flag, TO(count_only) },
    { "verbose", PARAM_VERBOSE, read_flag, TO(verbose) },
    { "serializable", PARAM_SERIALIZABLE, read_flag, TO(serializable) },
    { "exclude", PARAM_EXCLUDE, .read = NULL },
    { "force", PARAM_FORCE, read_flag, TO(force) },
    { "until_restart", PARAM_UNTIL_RESTART, read_flag, TO(until_restart) },
    { "from_revision", PARAM_FROM_REVISION, read_revision, TO(from_revision) },
    { "timeline", PARAM_TIMELINE, read_id, TO(timeline), "a timeline, as returned by GET /watch" },
    { "revision", PARAM_REVISION, read_revision, TO(revision) },
    { "at", PARAM_AT, read_at, TO(at) },
    { "after", PARAM_AFTER, read_number, TO(after), "the index of a log entry, such as 58" },
    { "stored", PARAM_STORED, read_flag, TO(stored) },
    { "initial", PARAM_INITIAL, read_flag, TO(initial) },
    { "previous", PARAM_PREVIOUS, read_flag, TO(previous) },
    { "heartbeat", PARAM_HEARTBEAT, read_wait, TO(heartbeat_ms) },
    { "wait", PARAM_WAIT, read_wait, TO(wait_ms) },
    { "poll", PARAM_POLL, read_wait, TO(poll_ms) },
    { "resume", PARAM_RESUME, read_id, TO(resume),
      "the member \"resume\" of a response with the status 202" },
    { "ttl", PARAM_TTL, read_key_ttl, TO(ttl_ms) },
    { "lease", PARAM_LEASE, read_id, TO(lease), "a lease id, as returned by POST /leases" },
    { "idempotency_window", PARAM_IDEMPOTENCY, read_ttl, TO(idempotency_window_ms) },
};

enum { PARAMETERS = sizeof table / sizeof table[0] };

static bool refuse_unknown(const struct http_request *request, uint64_t accepted,
                           struct problem *problem)
{
    const char *known[PARAMETERS + 1];
    char hint[PROBLEM_TEXT_MAX] = "known parameters:";
    size_t n = 0;
    for (size_t i = 0; i < PARAMETERS; i++) {
        if ((accepted & table[i].bit) == 0)
            continue;
        text_append(hint, sizeof hint, n > 0 ? ", " : " ", table[i].name);
        known[n++] = table[i].name;
    }
    known[n] = NULL;
    const char *unknown = http_request_unknown_query(request, known);
    if (unknown == NULL)
        return true;
    const char *advice = wrong_guesses_parameter_hint(unknown);
    problem_set(problem, ERR_BAD_REQUEST, advice != NULL ? advice : "", "unknown parameter %s",
                problem_quote(slice_text(unknown)).text);
    text_append(problem->hint, sizeof problem->hint, "; ",
                n > 0 ? hint : "this path takes no parameters");
    return false;
}

const char *parameters_name(uint64_t bit)
{
    for (size_t i = 0; i < PARAMETERS; i++)
        if (table[i].bit == bit)
            return table[i].name;
    return NULL;
}

/* Rejects parameters that contradict each other, and fills in the values that one parameter implies
 * for another. */
static bool check_combination(struct parameters *o, struct problem *problem)
{
    if (o->given & PARAM_MAX_STALE) {
        if ((o->given & PARAM_CONSISTENCY) == 0)
            o->consistency = CONSISTENCY_STALE;
        else if (o->consistency != CONSISTENCY_STALE)
            return problem_invalid(problem, "parameter \"max_stale\" requires consistency=stale");
    }
    if ((o->given & PARAM_TTL) && (o->given & PARAM_LEASE))
        return problem_set(problem, ERR_BAD_REQUEST, "a lease has its own time to live",
                           "parameters \"ttl\" and \"lease\" cannot be combined");
    if ((o->given & PARAMS_PAST) == PARAMS_PAST)
        return problem_invalid(problem, "parameters \"at\" and \"revision\" cannot be combined");
    if (o->stored && (o->given & PARAM_AFTER) == 0)
        return problem_invalid(problem, "parameter \"stored\" requires \"after\"");
    if (o->count_only && (o->given & PARAM_CURSOR))
        return problem_invalid(problem,
                               "parameters \"count_only\" and \"cursor\" cannot be combined");
    return true;
}

bool parameters_parse(const struct http_request *request, uint64_t accepted,
                      const struct parameter_defaults *defaults, struct parameters *out,
                      struct problem *problem)
{
    *out = (struct parameters){
        .timeout_ms = defaults->timeout_ms,
        .redirect = defaults->redirect && (accepted & PARAM_REDIRECT) != 0,
        .max_stale_ms = UINT64_MAX,
        .limit = PAGE_KEYS_MAX,
        .holders = 1,
    };
    struct slice target = http_request_target(request);
    if (memchr(target.data, '?', target.size) == NULL)
        return true;
    if (!refuse_unknown(request, accepted, problem))
        return false;
    struct reading reading = { .defaults = defaults, .out = out, .problem = problem };
    reading.is_put = http_request_method(request) == HTTP_PUT;
    for (size_t i = 0; i < PARAMETERS; i++) {
        if ((accepted & table[i].bit) == 0 ||
            !http_request_query(request, table[i].name, &reading.value))
            continue;
        out->given |= table[i].bit;
        reading.parameter = &table[i];
        reading.to = (char *)out + table[i].to;
        if (table[i].read != NULL && !table[i].read(&reading))
            return false;
    }
    return check_combination(out, problem);
}

uint64_t parameters_checksum(const struct http_request *request, uint64_t bits)
{
    uint64_t sum = 0;
    struct slice value;
    for (size_t i = 0; i < PARAMETERS; i++)
        if ((bits & table[i].bit) != 0 && http_request_query(request, table[i].name, &value))
            sum += checksum(checksum(0, slice_text(table[i].name)), value);
    return sum;
}

/* ---- The condition of a write */

/* Parses the value of If-Match into the condition of `op`.  The value is * (the key must exist), or
 * one ETag such as "58" or "58-raw". */
static bool read_if_match(struct slice text, struct kv_op *op, struct problem *problem)
{
    const char *bytes = text.data;

    if (slice_equal(text, slice_text("*"))) {
        op->condition = CONDITION_EXISTS;
        return true;
    }
    size_t suffix_size = strlen(ETAG_RAW_END);
    bool is_raw_etag = text.size > suffix_size &&
                       memcmp(bytes + text.size - suffix_size, ETAG_RAW_END, suffix_size) == 0;
    if (!is_raw_etag)
        suffix_size = strlen("\"");
    bool is_quoted = text.size > 1 + suffix_size && bytes[0] == '"' && bytes[text.size - 1] == '"';
    if (is_quoted &&
        slice_number(slice_of(bytes + 1, text.size - 1 - suffix_size), &op->revision) &&
        op->revision > 0) {
        op->condition = CONDITION_REVISION;
        return true;
    }
    return problem_set(problem, ERR_BAD_REQUEST,
                       "a revision above 0 in double quotes, as in the ETag of a GET: If-Match: "
                       "\"58\"; or * for any; for a key that must not exist: If-None-Match: *",
                       "If-Match is %s; it must be one revision in double quotes, or *",
                       problem_quote(text).text);
}

bool parameters_condition(const struct http_request *request, const struct parameters *parameters,
                          struct kv_op *op, struct problem *problem)
{
    const char *if_match = http_request_header(request, "If-Match");
    const char *if_none_match = http_request_header(request, "If-None-Match");
    struct kv_op found[3] = { 0 };
    size_t n = 0;

    if (if_match != NULL) {
        if (!read_if_match(slice_text(if_match), &found[n], problem))
            return false;
        n++;
    }
    if (if_none_match != NULL) {
        if (strcmp(if_none_match, "*") != 0)
            return problem_set(problem, ERR_BAD_REQUEST,
                               "If-None-Match: * means that the key must not exist",
                               "If-None-Match is %s; on a write it must be *",
                               problem_quote(slice_text(if_none_match)).text);
        /* The expected revision stays 0, which means that the key must not exist. */
        found[n++].condition = CONDITION_REVISION;
    }
    if (parameters->given & PARAM_IF_REVISION) {
        found[n].condition = CONDITION_REVISION;
        found[n++].revision = parameters->if_revision;
    }
    for (size_t i = 1; i < n; i++) {
        if (found[i].condition != found[0].condition || found[i].revision != found[0].revision)
            return problem_set(problem, ERR_BAD_REQUEST,
                               "use only one of If-Match, If-None-Match and ?if_revision",
                               "the request's conditions contradict each other");
    }
    op->condition = found[0].condition;
    op->revision = found[0].revision;
    return parameters_require_kept_key(op, "", problem);
}

bool parameters_require_kept_key(struct kv_op *op, const char *where, struct problem *problem)
{
    if (!op->keep_lease)
        return true;
    if (op->condition == CONDITION_NONE)
        op->condition = CONDITION_EXISTS;
    return op->condition == CONDITION_EXISTS || op->revision != 0 ||
           problem_set(problem, ERR_BAD_REQUEST, "give a new key a time to live, such as 30s",
                       "%sthe ttl \"keep\" needs a key that exists, but the condition needs it to "
                       "be absent",
                       where);
}
