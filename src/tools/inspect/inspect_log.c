/* inspect_log.c - `holdfast inspect log` prints one line of text or JSON for each Raft log entry.
 * It also reports damaged and missing entries, and continues after them. */
#include <tools/inspect/inspect_log.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <tools/inspect/inspect_auth.h>
#include <tools/inspect/inspect_line.h>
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
    static const char *const names[KV_OP_LAST + 1][SCOPE_RANGE + 1] = {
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

static void write_op(struct inspect_line *line, const struct kv_op *op)
{
    line_begin_item(line);
    line_word(line, "op", op_name(op));
    if (op->type != KV_SKIP)
        line_bytes(line, op->scope == SCOPE_PREFIX ? "prefix" : "key", op->key);
    if (op->type == KV_ADD)
        line_i64(line, "by", (int64_t)op->number);
    if (op->has_min)
        line_i64(line, "min", op->min);
    if (op->has_max)
        line_i64(line, "max", op->max);
    if (op->type == KV_GET && op->number != 0)
        line_u64(line, "limit", op->number);
    if (op->undo)
        line_u64(line, "undo", op->as_of + 1);
    else if (op->as_of != 0)
        line_u64(line, "revision", op->as_of);
    if (op->type == KV_REVERT && op->revision != 0)
        line_u64(line, "if_unchanged_since", op->revision);
    if (op->scope == SCOPE_RANGE)
        line_bytes(line, "end", op->end);
    else if (op->to.size > 0)
        line_bytes(line, kv_op_is_list(op) ? "delimiter" : "to", op->to);
    if (op->type == KV_GUARD || op->type == KV_SKIP)
        line_u64(line, "skip", op->skip);
    if (op->aspect != 0) {
        line_text(line, "aspect", aspects[op->aspect]);
        line_word(line, "relation", relations[op->relation]);
        if (op->aspect != ASPECT_VALUE)
            line_i64(line, "number", (int64_t)op->number);
    }
    if (op->type == KV_SET || op->aspect == ASPECT_VALUE || op->value.size > 0)
        line_bytes(line, kv_op_is_list(op) ? "match" : "value", op->value);
    if (op->keep_value)
        line_bool(line, "keep_value", true);
    if (op->keep_lease)
        line_bool(line, "keep_lease", true);
    if (op->lease != 0)
        line_id(line, "lease", op->lease);
    if (op->ttl_ms != 0)
        line_u64(line, "ttl_ms", op->ttl_ms);
    if (op->condition == CONDITION_REVISION)
        line_u64(line, "if_revision", op->revision);
    if (op->condition == CONDITION_EXISTS)
        line_bool(line, "if_exists", true);
    line_end_item(line);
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

static void write_configuration(struct inspect_line *line, const struct configuration *c)
{
    line_bool(line, "joint", c->members.joint);
    line_begin_list(line, "members");
    for (uint32_t i = 0; i < c->members.n; i++) {
        line_begin_item(line);
        line_id(line, "id", c->members.at[i].id);
        line_name(line, "raft_addr", slice_text(c->raft_addr[i]));
        line_word(line, "role", role_of(&c->members.at[i]));
        line_bool(line, "old_voter", c->members.at[i].old_voter);
        line_bool(line, "stays_learner", c->stays[i]);
        if (c->replaces[i] != 0)
            line_id(line, "replaces", c->replaces[i]);
        line_end_item(line);
    }
    line_end_list(line);
}

/* ---- Decoding and formatting a whole log entry */

struct decoded {
    enum { NOOP, COMMAND, CONFIGURATION, UNKNOWN, DAMAGED } kind;
    struct command command;
    struct configuration configuration;
};

static const char *command_name(const struct command *command)
{
    switch (command->type) {
    case COMMAND_PROGRAM:
        return "program";
    case COMMAND_ANNOUNCE:
        return "announce";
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
    case COMMAND_SET_QUOTA:
    case COMMAND_DELETE_QUOTA:
    case COMMAND_COUNT_QUOTA:
        return "quota";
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
        [NOOP] = "noop", [CONFIGURATION] = "members", [UNKNOWN] = "unknown", [DAMAGED] = "damaged"
    };
    return decoded->kind == COMMAND ? command_name(&decoded->command) : names[decoded->kind];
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
    } else {
        out->kind = command_decode(record->payload, ops, &out->command) == OK ? COMMAND : UNKNOWN;
    }
}

static void write_ops(struct inspect_line *line, const struct command *command)
{
    uint32_t shown = line->is_json || command->n < OPS_SHOWN_MAX ? command->n : OPS_SHOWN_MAX;
    line_begin_list(line, "ops");
    for (uint32_t i = 0; i < shown; i++)
        write_op(line, &command->ops[i]);
    if (shown < command->n)
        line_remark(line, "and %" PRIu32 " more", command->n - shown);
    line_end_list(line);
}

/* The header may name a client's token and an idempotency key.  An announcement has none. */
static void write_header(struct inspect_line *line, const struct command *command)
{
    if (command->as != 0)
        line_id(line, "by_token", command->as);
    if (command->by_root)
        line_bool(line, "by_root", true);
    if (command->idempotency.done.size > 0)
        line_name(line, "idempotency_done", command->idempotency.done);
    if (command->idempotency.key.size > 0)
        line_name(line, "idempotency_key", command->idempotency.key);
}

static void write_command(struct inspect_line *line, const struct command *command)
{
    if (command->type != COMMAND_ANNOUNCE)
        write_header(line, command);
    switch (command->type) {
    case COMMAND_PROGRAM:
        write_ops(line, command);
        break;
    case COMMAND_ANNOUNCE:
        inspect_write_member(line, &command->member);
        break;
    case COMMAND_COMPACT:
        line_u64(line, "compact", command->revision);
        break;
    case COMMAND_IMPORT:
        line_u64(line, "import_bytes", command->import.items.size);
        break;
    case COMMAND_LIMITS:
        line_u64(line, "charge_limit", command->charge_limit);
        line_u64(line, "quota", command->quota);
        break;
    case COMMAND_SET_QUOTA:
        line_name(line, "set_quota", command->subject);
        line_u64(line, "max_bytes", command->quota);
        line_u64(line, "max_keys", command->max_keys);
        break;
    case COMMAND_DELETE_QUOTA:
        line_name(line, "delete_quota", command->subject);
        break;
    case COMMAND_COUNT_QUOTA:
        line_remark(line, "a step of a new quota's first count");
        break;
    case COMMAND_JUMP:
        line_u64(line, "min_revision", command->min_revision);
        break;
    case COMMAND_DELETE_ROLE:
        line_name(line, "delete_role", command->subject);
        break;
    case COMMAND_DELETE_TOKEN:
        line_name(line, "delete_token", command->subject);
        break;
    case COMMAND_BACKUP_VERIFIED:
        line_remark(line, "a backup was verified");
        break;
    case COMMAND_RENEW_LEASE:
        line_remark(line, "a keepalive that must be logged");
        break;
    case COMMAND_EXPIRE:
        line_remark(line, "%s",
                    command->named_keys.size > 0
                        ? "expiry of named keys"
                        : "clock update for leases, and expiry of any due keys");
        break;
    case COMMAND_TIME:
        line_remark(line, "clock update for token expiry");
        break;
    default:
        inspect_write_auth(line, command);
    }
}

static void write_contents(struct inspect_line *line, const struct decoded *decoded)
{
    switch (decoded->kind) {
    case NOOP:
        line_remark(line, "a leader's first entry");
        break;
    case COMMAND:
        write_command(line, &decoded->command);
        break;
    case CONFIGURATION:
        write_configuration(line, &decoded->configuration);
        break;
    case UNKNOWN:
        line_remark(line, "a command unknown to this version");
        break;
    case DAMAGED:
        line_bool(line, "damaged", true);
        line_remark(line, "(does not match its checksum)");
        break;
    }
}

/* The fields that all entries have.  In text they are columns. */
static void write_head(struct inspect_line *line, const struct readonly_entry *entry,
                       const char *kind)
{
    char time[TEXT_TIME_MAX] = "-", term[24] = "-";
    if (entry->err == OK) {
        text_time(entry->record.time_ms, time);
        snprintf(term, sizeof term, "%" PRIu64, entry->record.term);
    }
    if (!line->is_json) {
        fprintf(line->out, "%-8" PRIu64 "  term %-4s %-8s  %-24s  %9s  ", entry->index, term, kind,
                time, SIZE_TEXT(entry->bytes.size));
        return;
    }
    line_u64(line, "index", entry->index);
    line_text(line, "kind", kind);
    line_u64(line, "size", entry->bytes.size);
    if (entry->err == OK) {
        line_u64(line, "term", entry->record.term);
        line_u64(line, "time_ms", entry->record.time_ms);
        line_text(line, "time", time);
    }
}

void inspect_write_entry(FILE *out, bool json, const struct readonly_entry *entry,
                         struct kv_op *ops)
{
    struct decoded decoded;
    struct inspect_line line;
    decode(entry, ops, &decoded);
    line_begin(&line, out, json, PREVIEW_MAX);
    write_head(&line, entry, kind_name(&decoded));
    if (entry->err == OK && record_is_step(&entry->record))
        line_u64(&line, "stepped_from_ms", entry->record.stepped_from_ms);
    write_contents(&line, &decoded);
    line_end(&line);
}

/* ---- Scanning the log */

static void write_missing(struct inspect *inspect, raft_index from, raft_index to)
{
    struct inspect_line line;
    inspect->damaged += to - from + 1;
    line_begin(&line, inspect->out, inspect->json, PREVIEW_MAX);
    if (inspect->json)
        line_u64(&line, "index", from);
    else
        fprintf(inspect->out, "%-8" PRIu64 "  ", from);
    line_word(&line, "kind", "missing");
    line_u64(&line, "up_to", to);
    line_bool(&line, "damaged", true);
    line_end(&line);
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
    return inspect_close(inspect, readonly, err, status);
}
