/* inspect_log.c - `holdfast inspect log` prints one line of text or JSON for each Raft log entry.
 * It also reports damaged and missing entries, and continues after them. */
#include <tools/inspect/inspect_log.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <tools/inspect/inspect_auth.h>
#include <tools/inspect/inspect_output.h>
#include <tools/inspect/inspect_state.h>
#include <tools/readonly_walk.h>
#include <wire/command/command.h>
#include <wire/configuration.h>
#include <wire/log_record.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { OPS_SHOWN_MAX = 8, PREVIEW_MAX = 48 };

/* ---- Formatting the operations of a write, such as set, delete and compare */

static const char *op_name(const struct kv_op *op)
{
    static const char *const names[][SCOPE_RANGE + 1] = {
        [KV_SET] = { "set" },
        [KV_ADD] = { "add" },
        [KV_TOUCH] = { "touch" },
        [KV_DELETE] = { "delete", "delete-prefix", "delete-range" },
        [KV_GET] = { "get", "list", "range" },
        [KV_GUARD] = { "guard", "guard", "guard" },
        [KV_SKIP] = { "skip" },
        [KV_REVERT] = { "revert", "revert-prefix", "revert-range" },
        [KV_APPEND] = { [SCOPE_PREFIX] = "append" },
        [KV_POP] = { [SCOPE_PREFIX] = "pop" },
    };
    return names[op->type][op->scope];
}

static const char *const aspects[] = {
    [ASPECT_EXISTS] = "exists",     [ASPECT_VALUE] = "value",
    [ASPECT_REVISION] = "revision", [ASPECT_CREATE_REVISION] = "create_revision",
    [ASPECT_VERSION] = "version",   [ASPECT_LEASE] = "lease",
    [ASPECT_NUMBER] = "number",     [ASPECT_COUNT] = "count"
};
static const char *const relations[] = {
    [RELATION_EQ] = "=",   [RELATION_NE] = "!=", [RELATION_LT] = "<",
    [RELATION_LTE] = "<=", [RELATION_GT] = ">",  [RELATION_GTE] = ">="
};

static void write_keys(FILE *out, const struct kv_op *op)
{
    text_quote(out, op->key, PREVIEW_MAX);
    if (op->scope == SCOPE_RANGE)
        fputs("..", out);
    else if (op->to.size > 0)
        fputs(kv_op_is_list(op) ? " delimiter " : " to ", out);
    if (op->end.size > 0)
        text_quote(out, op->end, PREVIEW_MAX);
}

static void write_comparison(FILE *out, const struct kv_op *op)
{
    fputs(op->scope != SCOPE_KEY && op->aspect != ASPECT_COUNT ? "each " : "", out);
    write_keys(out, op);
    if (op->aspect == ASPECT_EXISTS) {
        fputs(op->number != 0 ? " exists" : " is absent", out);
        return;
    }
    fprintf(out, " %s %s ", aspects[op->aspect], relations[op->relation]);
    if (op->aspect == ASPECT_VALUE)
        text_quote(out, op->value, PREVIEW_MAX);
    else
        fprintf(out, "%" PRId64, (int64_t)op->number);
}

static void write_op(FILE *out, const struct kv_op *op)
{
    if (op->type == KV_GUARD || op->type == KV_SKIP)
        fprintf(out, op->type == KV_GUARD ? "skip %u unless " : "skip %u", op->skip);
    if (op->type == KV_SKIP)
        return;
    if (op->aspect != 0) {
        write_comparison(out, op);
        return;
    }
    fprintf(out, "%s ", op_name(op));
    write_keys(out, op);
    if (op->type == KV_ADD)
        fprintf(out, " %+" PRId64, (int64_t)op->number);
    if (op->has_min)
        fprintf(out, " min %" PRId64, op->min);
    if (op->has_max)
        fprintf(out, " max %" PRId64, op->max);
    if (kv_op_is_list(op) && op->match.size > 0) {
        fputs(" match ", out);
        text_quote(out, op->match, PREVIEW_MAX);
    } else if (op->type == KV_SET || op->value.size > 0) {
        fprintf(out, " = %s ", SIZE_TEXT(op->value.size));
        text_quote(out, op->value, PREVIEW_MAX);
    }
    if (op->as_of != 0)
        fprintf(out, " %s revision %" PRIu64, op->type == KV_REVERT ? "to" : "at", op->as_of);
    if (op->type == KV_REVERT && op->revision != 0)
        fprintf(out, " if unchanged since revision %" PRIu64, op->revision);
    if (op->keep_value && op->keep_lease)
        fputs(" keeping its value and lease", out);
    else if (op->keep_value)
        fputs(" keeping its value", out);
    else if (op->keep_lease)
        fputs(" keeping its lease", out);
    if (op->lease != 0)
        fprintf(out, " with lease %016" PRIx64, op->lease);
    if (op->ttl_ms != 0)
        fprintf(out, " %s %" PRIu64 " ms", op->lease != 0 ? "of" : "for", op->ttl_ms);
    if (op->condition == CONDITION_EXISTS)
        fputs(" if it exists", out);
    else if (op->condition == CONDITION_REVISION && op->revision == 0)
        fputs(" if absent", out);
    else if (op->condition == CONDITION_REVISION)
        fprintf(out, " if at revision %" PRIu64, op->revision);
}

static void write_signed(struct json *json, const char *name, uint64_t number)
{
    char digits[24];
    snprintf(digits, sizeof digits, "%" PRId64, (int64_t)number);
    json_digits(json, name, slice_text(digits));
}

static void write_op_json(struct json *json, const struct kv_op *op)
{
    json_open(json, NULL, '{');
    json_text(json, "op", op_name(op));
    if (op->type != KV_SKIP)
        json_bytes(json, op->scope == SCOPE_PREFIX ? "prefix" : "key", op->key);
    if (op->type == KV_ADD)
        write_signed(json, "by", op->number);
    if (op->has_min)
        write_signed(json, "min", (uint64_t)op->min);
    if (op->has_max)
        write_signed(json, "max", (uint64_t)op->max);
    if (op->type == KV_GET && op->number != 0)
        json_u64(json, "limit", op->number);
    if (op->as_of != 0)
        json_u64(json, "revision", op->as_of);
    if (op->type == KV_REVERT && op->revision != 0)
        json_u64(json, "if_unchanged_since", op->revision);
    if (op->scope == SCOPE_RANGE)
        json_bytes(json, "end", op->end);
    else if (op->to.size > 0)
        json_bytes(json, kv_op_is_list(op) ? "delimiter" : "to", op->to);
    if (op->type == KV_GUARD || op->type == KV_SKIP)
        json_u64(json, "skip", op->skip);
    if (op->aspect != 0) {
        json_text(json, "aspect", aspects[op->aspect]);
        json_text(json, "relation", relations[op->relation]);
        if (op->aspect != ASPECT_VALUE)
            write_signed(json, "number", op->number);
    }
    if (op->type == KV_SET || op->aspect == ASPECT_VALUE || op->value.size > 0)
        json_bytes(json, kv_op_is_list(op) ? "match" : "value", op->value);
    if (op->keep_value)
        json_bool(json, "keep_value", true);
    if (op->keep_lease)
        json_bool(json, "keep_lease", true);
    if (op->lease != 0)
        json_id(json, "lease", op->lease);
    if (op->ttl_ms != 0)
        json_u64(json, "ttl_ms", op->ttl_ms);
    if (op->condition == CONDITION_REVISION)
        json_u64(json, "if_revision", op->revision);
    if (op->condition == CONDITION_EXISTS)
        json_bool(json, "if_exists", true);
    json_close(json, '}');
}

/* ---- Formatting the cluster's membership */

static const char *role_of(const struct raft_member *member)
{
    if (member->leaving)
        return "leaving";
    if (!member->voter)
        return "learner";
    return member->witness ? "witness" : "voter";
}

static void write_configuration(FILE *out, const struct configuration *c)
{
    fputs(c->members.joint ? "joint:" : "members:", out);
    for (uint32_t i = 0; i < c->members.n; i++) {
        const struct raft_member *member = &c->members.at[i];
        fprintf(out, "%s %016" PRIx64 " %s %s", i > 0 ? "," : "", member->id, c->raft_addr[i],
                role_of(member));
        if (member->old_voter)
            fputs(" old-voter", out);
        if (c->stays[i])
            fputs(" stays-learner", out);
        if (c->replaces[i] != 0)
            fprintf(out, " replaces %016" PRIx64, c->replaces[i]);
    }
}

static void write_configuration_json(struct json *json, const struct configuration *c)
{
    json_bool(json, "joint", c->members.joint);
    json_open(json, "members", '[');
    for (uint32_t i = 0; i < c->members.n; i++) {
        json_open(json, NULL, '{');
        json_id(json, "id", c->members.at[i].id);
        json_text(json, "raft_addr", c->raft_addr[i]);
        json_text(json, "role", role_of(&c->members.at[i]));
        json_bool(json, "old_voter", c->members.at[i].old_voter);
        json_bool(json, "stays_learner", c->stays[i]);
        if (c->replaces[i] != 0)
            json_id(json, "replaces", c->replaces[i]);
        json_close(json, '}');
    }
    json_close(json, ']');
}

/* ---- Decoding and formatting a whole log entry */

struct decoded {
    enum { NOOP, PROGRAM, ANNOUNCE, OTHER, CONFIGURATION, UNKNOWN, DAMAGED } kind;
    struct command command;
    struct configuration configuration;
};

static const char *other_command_name(const struct command *command)
{
    switch (command->type) {
    case COMMAND_SET_LEASE:
    case COMMAND_END_LEASE:
    case COMMAND_RENEW_LEASE:
    case COMMAND_EXPIRE:
        return "lease";
    case COMMAND_BACKUP_VERIFIED:
        return "backup";
    case COMMAND_IMPORT:
        return "import";
    case COMMAND_LIMITS:
        return "limits";
    case COMMAND_COMPACT:
        return "compact";
    case COMMAND_TIME:
        return "time";
    case COMMAND_JUMP:
        return "jump";
    default:
        return "auth";
    }
}

static const char *kind_name(const struct decoded *decoded)
{
    static const char *const names[] = {
        [NOOP] = "noop",         [PROGRAM] = "program",
        [ANNOUNCE] = "announce", [CONFIGURATION] = "members",
        [UNKNOWN] = "unknown",   [DAMAGED] = "damaged",
    };
    return decoded->kind == OTHER ? other_command_name(&decoded->command) : names[decoded->kind];
}

static void decode(const struct readonly_entry *entry, struct kv_op *ops, struct decoded *out)
{
    const struct record *record = &entry->record;
    if (entry->err != OK) {
        out->kind = DAMAGED;
    } else if (!record_type_is_known(record)) {
        out->kind = UNKNOWN;
    } else if (record->kind == RAFT_NOOP) {
        out->kind = NOOP;
    } else if (record->kind == RAFT_MEMBERS) {
        enum err err = configuration_decode(record->payload, &out->configuration);
        out->kind = err == OK ? CONFIGURATION : UNKNOWN;
    } else if (command_decode(record->payload, ops, &out->command) != OK) {
        out->kind = UNKNOWN;
    } else if (out->command.type == COMMAND_PROGRAM) {
        out->kind = PROGRAM;
    } else if (out->command.type == COMMAND_ANNOUNCE) {
        out->kind = ANNOUNCE;
    } else {
        out->kind = OTHER;
    }
}

static void write_other_command(FILE *out, const struct command *command)
{
    switch (command->type) {
    case COMMAND_SET_ROLE:
    case COMMAND_SET_TOKEN:
    case COMMAND_SET_LEASE:
    case COMMAND_END_LEASE:
        fputs(command->type == COMMAND_END_LEASE ? "end " : "set ", out);
        /* fall through */
    case COMMAND_EDIT_AUTH:
        inspect_write_auth(out, NULL, command);
        break;
    case COMMAND_DELETE_ROLE:
    case COMMAND_DELETE_TOKEN:
        fprintf(out, "delete %s %.*s", command->type == COMMAND_DELETE_ROLE ? "role" : "token",
                (int)command->subject.size, (const char *)command->subject.data);
        break;
    case COMMAND_JUMP:
        fprintf(out, "revision jumps, to at least %" PRIu64, command->min_revision);
        break;
    case COMMAND_IMPORT:
        fprintf(out, "step of an import, %s", COUNTED(command->import.items.size, "byte"));
        break;
    case COMMAND_COMPACT:
        fprintf(out, "compact at revision %" PRIu64, command->revision);
        break;
    case COMMAND_LIMITS:
        fprintf(out, "charge limit %" PRIu64 ", quota %" PRIu64, command->charge_limit,
                command->quota);
        break;
    case COMMAND_BACKUP_VERIFIED:
        fputs("a backup was verified", out);
        break;
    case COMMAND_RENEW_LEASE:
        fputs("a keepalive that must be logged", out);
        break;
    case COMMAND_EXPIRE:
        fputs(command->named_keys.size > 0 ? "expiry of named keys"
                                           : "expiry of the keys that are due",
              out);
        break;
    default:
        fputs("clock update for token expiry", out);
    }
}

static void write_other_command_json(struct json *json, const struct command *command)
{
    if (command->type == COMMAND_COMPACT)
        json_u64(json, "compact", command->revision);
    else if (command->type == COMMAND_IMPORT)
        json_u64(json, "import_bytes", command->import.items.size);
    else if (command->type == COMMAND_LIMITS)
        json_u64(json, "charge_limit", command->charge_limit);
    else if (command->type == COMMAND_JUMP)
        json_u64(json, "min_revision", command->min_revision);
    else if (command->type == COMMAND_DELETE_ROLE || command->type == COMMAND_DELETE_TOKEN)
        json_bytes(json, command->type == COMMAND_DELETE_ROLE ? "delete_role" : "delete_token",
                   command->subject);
    else
        inspect_write_auth(NULL, json, command);
}

static void write_ops(FILE *out, const struct command *command)
{
    for (uint32_t i = 0; i < command->n && i < OPS_SHOWN_MAX; i++) {
        fputs(i > 0 ? "; " : "", out);
        write_op(out, &command->ops[i]);
    }
    if (command->n > OPS_SHOWN_MAX)
        fprintf(out, "; and %" PRIu32 " more", command->n - OPS_SHOWN_MAX);
}

/* Returns true if the entry is a command whose header may name a client's token and an idempotency
 * key. */
static bool may_have_header(const struct decoded *decoded)
{
    return decoded->kind == PROGRAM || decoded->kind == OTHER;
}

static void write_description(FILE *out, const struct decoded *decoded)
{
    const struct command *command = &decoded->command;
    if (may_have_header(decoded) && command->as != 0)
        fprintf(out, "by token %016" PRIx64 ": ", command->as);
    switch (decoded->kind) {
    case NOOP:
        fputs("a leader's first entry", out);
        break;
    case PROGRAM:
        write_ops(out, command);
        break;
    case ANNOUNCE:
        fprintf(out, "%016" PRIx64 " is ", command->member.id);
        text_quote(out, command->member.name, PREVIEW_MAX);
        fprintf(out, ", raft %.*s, http %.*s", (int)command->member.raft_addr.size,
                (const char *)command->member.raft_addr.data, (int)command->member.http_addr.size,
                (const char *)command->member.http_addr.data);
        break;
    case OTHER:
        write_other_command(out, command);
        break;
    case CONFIGURATION:
        write_configuration(out, &decoded->configuration);
        break;
    case UNKNOWN:
        fputs("a command unknown to this version; it changes nothing", out);
        break;
    case DAMAGED:
        fputs("does not match its checksum", out);
        break;
    }
    if (may_have_header(decoded) && command->idempotency.key.size > 0)
        fprintf(out, "  idempotency key %.*s", (int)command->idempotency.key.size,
                (const char *)command->idempotency.key.data);
}

static void write_json(FILE *out, const struct readonly_entry *entry, const struct decoded *decoded)
{
    struct json json;
    json_init_object(&json);
    json_u64(&json, "index", entry->index);
    json_text(&json, "kind", kind_name(decoded));
    json_u64(&json, "size", entry->bytes.size);
    if (decoded->kind == DAMAGED) {
        json_bool(&json, "damaged", true);
    } else {
        json_u64(&json, "term", entry->record.term);
        json_u64(&json, "time_ms", entry->record.time_ms);
        json_text(&json, "time", TIME_TEXT(entry->record.time_ms));
        if (record_is_step(&entry->record))
            json_u64(&json, "stepped_from_ms", entry->record.stepped_from_ms);
    }
    const struct command *command = &decoded->command;
    if (may_have_header(decoded) && command->as != 0)
        json_id(&json, "by_token", command->as);
    if (may_have_header(decoded) && command->idempotency.done.size > 0)
        json_string(&json, "idempotency_done", command->idempotency.done);
    if (may_have_header(decoded) && command->idempotency.key.size > 0)
        json_string(&json, "idempotency_key", command->idempotency.key);
    if (decoded->kind == PROGRAM) {
        json_open(&json, "ops", '[');
        for (uint32_t i = 0; i < command->n; i++)
            write_op_json(&json, &command->ops[i]);
        json_close(&json, ']');
    } else if (decoded->kind == ANNOUNCE) {
        inspect_write_member_json(&json, &command->member);
    } else if (decoded->kind == OTHER) {
        write_other_command_json(&json, &decoded->command);
    } else if (decoded->kind == CONFIGURATION) {
        write_configuration_json(&json, &decoded->configuration);
    }
    json_print_object(&json, out);
}

void inspect_write_entry(FILE *out, bool json, const struct readonly_entry *entry,
                         struct kv_op *ops)
{
    struct decoded decoded;
    decode(entry, ops, &decoded);
    if (json) {
        write_json(out, entry, &decoded);
    } else {
        char time[TEXT_TIME_MAX] = "-", term[24] = "-";
        if (entry->err == OK) {
            text_time(entry->record.time_ms, time);
            snprintf(term, sizeof term, "%" PRIu64, entry->record.term);
        }
        fprintf(out, "%-8" PRIu64 "  term %-4s %-8s  %-24s  %9s  ", entry->index, term,
                kind_name(&decoded), time, SIZE_TEXT(entry->bytes.size));
        write_description(out, &decoded);
        fputc('\n', out);
    }
}

/* ---- Scanning the log */

static void write_missing(struct inspect *inspect, raft_index from, raft_index to)
{
    struct json json;
    inspect->damaged += to - from + 1;
    if (!inspect->json) {
        fprintf(inspect->out, "%-8" PRIu64 "  missing up to %" PRIu64 "\n", from, to);
        return;
    }
    json_init_object(&json);
    json_u64(&json, "index", from);
    json_text(&json, "kind", "missing");
    json_u64(&json, "up_to", to);
    json_bool(&json, "damaged", true);
    json_print_object(&json, inspect->out);
}

static bool on_entry(void *arg, const struct readonly_entry *entry, raft_index expected,
                     raft_term term)
{
    struct inspect *inspect = arg;
    (void)term;
    if (entry->index > expected && expected <= inspect->to)
        write_missing(inspect, expected,
                      entry->index > inspect->to ? inspect->to : entry->index - 1);
    if (entry->index > inspect->to)
        return false;
    if (entry->err != OK)
        inspect->damaged++;
    inspect_write_entry(inspect->out, inspect->json, entry, inspect->ops);
    inspect->shown++;
    return inspect->shown < inspect->limit && entry->index < inspect->to;
}

/* Checks --first and --last against the log, and lowers inspect->to to the log's last entry.
 * Returns false if there is nothing to print.  If the flags ask for a range in which the log has no
 * entries, also prints an error and sets *status. */
static bool find_range(struct inspect *inspect, struct readonly *readonly, int *status)
{
    raft_index first, last;
    uint64_t base = 0;
    /* If the log is damaged, its range is unknown.  Print whatever entries can still be read. */
    if (readonly_bounds(readonly, &first, &last) != OK) {
        inspect->damaged++;
        return true;
    }
    readonly_number(readonly, "base_index", &base);
    /* The log is empty, and neither --first nor --last was given.  There is nothing to print, but
     * that is no error: the node has no entries yet, or has dropped them all after applying
     * them. */
    if (last == 0 && inspect->from == 0 && inspect->to == UINT64_MAX)
        return false;
    if (last > 0 && inspect->from <= last && inspect->to > base) {
        inspect->to = inspect->to < last ? inspect->to : last;
        return true;
    }
    if (last == 0)
        *status = usage_error("the log is empty, so --first and --last select nothing%s",
                              base > 0 ? " (its former entries are in the state)" : "");
    else
        *status = usage_error("the log holds entries %" PRIu64 " to %" PRIu64
                              "; choose --first and --last in that range%s",
                              first, last, base > 0 ? " (earlier entries are in the state)" : "");
    return false;
}

int inspect_log(struct inspect *inspect)
{
    int status = COMMAND_OK;
    struct readonly *readonly = inspect_open(inspect, READONLY_LOG, &status);
    if (readonly == NULL)
        return status;
    struct walk walk = { .readonly = readonly, .arg = inspect, .after_txn = inspect_print };
    enum err err = readonly_begin(readonly);
    bool any = err == OK && find_range(inspect, readonly, &status);
    readonly_end(readonly);
    inspect->ops = memory_new_array(PROGRAM_OPS_MAX, sizeof *inspect->ops);
    if (any)
        err = walk_log(&walk, inspect->from, on_entry);
    free(inspect->ops);
    return inspect_close(inspect, readonly, "log", err, status);
}
