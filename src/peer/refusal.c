/* refusal.c - converts a refusal to and from JSON. */
#include <peer/refusal.h>

#include <base/encoding/json_tree.h>

#include <cjson/cJSON.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const char *const kind_names[REFUSED_KINDS] = {
    [REFUSED_OTHER] = "refused",       [REFUSED_OUTDATED] = "outdated",
    [REFUSED_DUPLICATE] = "duplicate", [REFUSED_REPLACED] = "replaced",
    [REFUSED_REMOVED] = "removed",     [REFUSED_STILL_LISTED] = "still_listed",
    [REFUSED_MAY_JOIN] = "may_join",
};

void refusal_set(struct refusal *refusal, enum refusal_kind kind, const char *format, ...)
{
    va_list args;
    *refusal = (struct refusal){ .kind = kind };
    va_start(args, format);
    vsnprintf(refusal->why.text, ERROR_TEXT_MAX, format, args);
    va_end(args);
}

const char *refusal_kind_name(enum refusal_kind kind)
{
    return kind_names[kind];
}

enum refusal_kind refusal_kind_of(const char *name)
{
    for (enum refusal_kind kind = 0; name != NULL && kind < REFUSED_KINDS; kind++)
        if (strcmp(name, kind_names[kind]) == 0)
            return kind;
    return REFUSED_OTHER;
}

void refusal_encode(const struct refusal *refusal, struct json *out)
{
    json_init_object(out);
    json_open(out, "error", '{');
    json_text(out, "code", refusal_kind_name(refusal->kind));
    json_text(out, "message", refusal->why.text);
    if (refusal->kind == REFUSED_REMOVED) {
        json_text(out, "cause", removal_name(refusal->cause));
        json_u64(out, "voters", refusal->voters);
    }
    if (refusal->lineage.founded_ms != 0) {
        char lineage[LINEAGE_TEXT_MAX];
        lineage_text(refusal->lineage, lineage);
        json_text(out, "lineage", lineage);
        json_text(out, "raft_addr", refusal->raft_addr);
    }
    if (refusal->lineage.purpose != PURPOSE_UNSTATED)
        json_text(out, "purpose", recovery_purpose_name(refusal->lineage.purpose));
    json_close(out, '}');
    json_close(out, '}');
}

static void read_fields(const cJSON *error, struct refusal *out)
{
    refusal_set(out, refusal_kind_of(tree_text(error, "code")), "%s",
                tree_text_or_empty(error, "message"));
    /* The peer's sentence is copied into the log, between double quotes. */
    for (char *c = out->why.text; *c != '\0'; c++)
        if (*c < ' ' || *c > '~' || *c == '"' || *c == '\\')
            *c = ' ';
    uint64_t voters = tree_number(error, "voters", 0);
    out->voters = voters <= VOTERS_MAX ? (uint32_t)voters : 0;
    out->cause = removal_parse(tree_text_or_empty(error, "cause"));
    out->lineage.purpose = recovery_purpose_of(tree_text_or_empty(error, "purpose"));
    if (!lineage_parse(tree_text_or_empty(error, "lineage"), &out->lineage))
        out->lineage = (struct lineage){ 0 };
    const char *raft_addr = tree_text_or_empty(error, "raft_addr");
    if (strlen(raft_addr) < sizeof out->raft_addr)
        strcpy(out->raft_addr, raft_addr);
}

bool refusal_decode(struct slice body, struct refusal *out)
{
    cJSON *json = body.size <= REFUSAL_BODY_MAX
                      ? cJSON_ParseWithLength((const char *)body.data, body.size)
                      : NULL;
    const cJSON *error = tree_get(json, "error");
    bool is_error = tree_text(error, "code") != NULL;
    read_fields(error, out);
    cJSON_Delete(json);
    return is_error;
}
