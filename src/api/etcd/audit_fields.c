/* audit_fields.c - copies keys, leases and names from an etcd request into its audit line.  Only
 * the fields of this table are logged, so a new field cannot put a value or a password into the
 * log. */
#include "audit_fields.h"

static const struct {
    const char *method; /* a part of its name */
    const char *field, *label;
} table[] = {
    /* The first match counts. */
    { "Auth/Role", "name", "role" },
    { "v3lockpb", "name", "lock" },
    { "v3electionpb", "name", "lock" },
    { "Cluster/Member", "ID", "member" },
    { "KV/Compact", "revision", "revision" },
    { "", "key", "key" },
    { "", "range_end", "end" },
    { "", "ID", "lease" },
    { "", "lease", "lease" },
    { "", "name", "name" },
    { "", "user", "name" },
    { "", "role", "role" },
    { "", "permType", "access" },
    { "", "targetID", "member" },
    { "", "peerURLs", "raft_addr" },
};

static const char *audit_name_of(const char *method, const char *field)
{
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
        if (strcmp(table[i].field, field) == 0 && strstr(method, table[i].method) != NULL)
            return table[i].label;
    return NULL;
}

static void add_number(struct audit_line *line, const char *name, uint64_t number)
{
    if (strcmp(name, "lease") == 0)
        audit_lease(line, number);
    else if (strcmp(name, "member") == 0)
        json_id(&line->json, name, number);
    else
        json_u64(&line->json, name, number);
}

static void add_field(struct audit_line *line, const char *name,
                      const ProtobufCFieldDescriptor *field, const void *value)
{
    const ProtobufCEnumDescriptor *names = field->descriptor;
    struct slice bytes = { 0 };
    if (field->type == PROTOBUF_C_TYPE_BYTES)
        bytes = slice_of_field(*(const ProtobufCBinaryData *)value);
    else if (field->type == PROTOBUF_C_TYPE_STRING)
        bytes = slice_text(*(char *const *)value);
    else if (field->type == PROTOBUF_C_TYPE_ENUM)
        bytes = slice_text(names->values[*(const unsigned *)value].name);
    else if (field->type == PROTOBUF_C_TYPE_INT64 || field->type == PROTOBUF_C_TYPE_UINT64)
        add_number(line, name, *(const uint64_t *)value);
    if (bytes.size > 0)
        audit_bytes(line, name, bytes);
}

void audit_fields(struct audit_line *line, const char *method, const ProtobufCMessage *request)
{
    const char *base = (const char *)request;
    for (unsigned i = 0; i < request->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &request->descriptor->fields[i];
        const char *name = audit_name_of(method, field->name);
        const void *value = base + field->offset;
        bool repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            /* A transaction's operations are logged from its command. */
            if (!repeated && *(void *const *)value != NULL)
                audit_fields(line, method, *(void *const *)value);
        } else if (name != NULL && !repeated) {
            add_field(line, name, field, value);
        } else if (name != NULL &&
                   *(const size_t *)(const void *)(base + field->quantifier_offset)) {
            add_field(line, name, field, *(void *const *)value); /* the first one */
        }
    }
}
