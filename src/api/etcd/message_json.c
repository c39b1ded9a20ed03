/* message_json.c - converts any message of etcd.proto to and from the JSON of etcd's HTTP gateway.
 * The code follows protobuf-c's field descriptors, so it knows no particular message.
 *
 * In this JSON, 64-bit integers are strings, bytes are base64, enums are names, and zero values are
 * left out:
 *
 *     {"key":"Zm9v","limit":"10","sort_order":"DESCEND"}
 *
 * A request may also use the other spellings of protobuf's JSON mapping: unquoted numbers, 1e3 or
 * 30.0 for an integer, URL-safe or unpadded base64, and member names in camel case.  Unknown
 * members are ignored. */
#include <api/etcd/arena.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/json_scan.h>
#include <api/problem.h>
#include <base/blob.h>
#include <base/encoding/base64.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/slice.h>

#include <cjson/cJSON.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* From this size on, a double may have lost digits, and so may the client that has written one. */
#define EXACT_LIMIT 0x1p53

enum { INTEGER_TEXT_MAX = 24 }; /* A sign, 20 digits and a NUL fit. */

/* Returns the size of one value of this field in the C struct that protobuf-c generates. */
static size_t size_of(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
        return sizeof(uint64_t);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    default:
        return sizeof(uint32_t);
    }
}

/* ---- Writing JSON */

static bool is_zero(const ProtobufCFieldDescriptor *field, const void *value)
{
    static const uint64_t zero;
    if (field->type == PROTOBUF_C_TYPE_BYTES)
        return ((const ProtobufCBinaryData *)value)->len == 0;
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return **(char *const *)value == '\0';
    return memcmp(value, &zero, size_of(field)) == 0;
}

static void write_base64(struct json *out, const char *name, struct slice bytes)
{
    char *text = memory_grow(NULL, 1, BASE64_ENCODED_SIZE(bytes.size) + 1);
    json_string(out, name, slice_of(text, base64_encode(BASE64_STANDARD, bytes, text)));
    free(text);
}

static void write_value(struct json *out, const char *name, const ProtobufCFieldDescriptor *field,
                        const void *value)
{
    const ProtobufCEnumDescriptor *names = field->descriptor;
    char digits[INTEGER_TEXT_MAX];
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT64:
        snprintf(digits, sizeof digits, "%" PRId64, *(const int64_t *)value);
        json_text(out, name, digits);
        break;
    case PROTOBUF_C_TYPE_UINT64:
        snprintf(digits, sizeof digits, "%" PRIu64, *(const uint64_t *)value);
        json_text(out, name, digits);
        break;
    case PROTOBUF_C_TYPE_BOOL:
        json_bool(out, name, *(const protobuf_c_boolean *)value);
        break;
    case PROTOBUF_C_TYPE_ENUM:
        json_text(out, name, names->values[*(const unsigned *)value].name);
        break;
    case PROTOBUF_C_TYPE_STRING:
        json_text(out, name, *(char *const *)value);
        break;
    case PROTOBUF_C_TYPE_BYTES:
        write_base64(out, name, slice_of_field(*(const ProtobufCBinaryData *)value));
        break;
    case PROTOBUF_C_TYPE_MESSAGE:
        message_write_json(out, name, *(void *const *)value);
        break;
    default:
        json_u64(out, name, *(const uint32_t *)value);
    }
}

void message_write_members(struct json *out, const ProtobufCMessage *message)
{
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        const void *value = (const char *)message + field->offset;
        const size_t *n = (const void *)((const char *)message + field->quantifier_offset);
        if (field->label != PROTOBUF_C_LABEL_REPEATED) {
            if (!is_zero(field, value))
                write_value(out, field->name, field, value);
        } else if (*n > 0) {
            json_open(out, field->name, '[');
            for (size_t j = 0; j < *n; j++)
                write_value(out, NULL, field, *(char *const *)value + j * size_of(field));
            json_close(out, ']');
        }
    }
}

void message_write_json(struct json *out, const char *name, const ProtobufCMessage *message)
{
    json_open(out, name, '{');
    message_write_members(out, message);
    json_close(out, '}');
}

/* ---- Reading JSON */

static void *read_message(struct arena *arena, const ProtobufCMessageDescriptor *type,
                          const cJSON *object, struct problem *problem);

static bool read_enum(const ProtobufCEnumDescriptor *type, const char *text, unsigned *out)
{
    const ProtobufCEnumValue *named = protobuf_c_enum_descriptor_get_value_by_name(type, text);
    uint64_t number = named != NULL ? (uint64_t)named->value : UINT64_MAX;
    slice_number(slice_text(text), &number);
    *out = (unsigned)number;
    return number < type->n_values;
}

/* Decodes the base64 in `text`, which is modified.  Line breaks are skipped, because users build
 * requests with the `base64` command, which wraps long lines. */
static bool read_bytes(struct arena *arena, char *text, ProtobufCBinaryData *out)
{
    size_t size = 0;
    for (const char *c = text; *c != '\0'; c++) {
        if (*c == '+' || *c == '/')
            text[size++] = *c == '+' ? '-' : '_';
        else if (*c != '\n' && *c != '\r')
            text[size++] = *c;
    }
    bool is_padded = size >= 4 && size % 4 == 0 && text[size - 1] == '=';
    if (is_padded)
        size -= text[size - 2] == '=' ? 2 : 1;
    out->data = arena_take(arena, BASE64_DECODED_MAX(size));
    return base64_decode(BASE64_URL, slice_of(text, size), out->data, &out->len);
}

/* If `text` is an integer with a fraction or an exponent, such as 30.0 or 1e3, returns it in plain
 * digits, stored in `digits`.  Returns any other text as it is, and "" for NULL. */
static const char *plain_integer(const char *text, char digits[INTEGER_TEXT_MAX])
{
    char *end;
    if (text == NULL || strpbrk(text, ".eE") == NULL || text[strspn(text, "0123456789+-.eE")] != 0)
        return text != NULL ? text : "";
    double number = strtod(text, &end);
    double magnitude = number < 0 ? -number : number;
    if (*end != '\0' || magnitude >= EXACT_LIMIT || magnitude > (double)(uint64_t)magnitude)
        return text;
    snprintf(digits, INTEGER_TEXT_MAX, "%s%" PRIu64, number < 0 ? "-" : "", (uint64_t)magnitude);
    return digits;
}

/* Stores the JSON value `item` in `out`, and returns NULL on success.  If the value does not suit
 * the field's type, returns a description of a valid value for the error message.  Numbers arrive
 * here as strings (see json_scan_next). */
static const char *read_scalar(struct arena *arena, const ProtobufCFieldDescriptor *field,
                               const cJSON *item, void *out)
{
    char *text = cJSON_GetStringValue(item);
    char digits[INTEGER_TEXT_MAX];
    switch (field->type) {
    case PROTOBUF_C_TYPE_BOOL:
        *(protobuf_c_boolean *)out = cJSON_IsTrue(item);
        return cJSON_IsBool(item) ? NULL : "true or false";
    case PROTOBUF_C_TYPE_INT64:
        return json_read_signed(plain_integer(text, digits), out) ? NULL : "a 64-bit integer";
    case PROTOBUF_C_TYPE_UINT64:
        return slice_number(slice_text(plain_integer(text, digits)), out) ? NULL
                                                                          : "an unsigned integer";
    case PROTOBUF_C_TYPE_ENUM:
        return read_enum(field->descriptor, plain_integer(text, digits), out) ? NULL
                                                                              : "a valid enum name";
    case PROTOBUF_C_TYPE_BYTES:
        return text != NULL && read_bytes(arena, text, out) ? NULL : "base64";
    case PROTOBUF_C_TYPE_STRING:
        *(char **)out = arena_copy(arena, slice_text(text != NULL ? text : ""));
        return text != NULL ? NULL : "a string";
    default:
        return field->type == PROTOBUF_C_TYPE_MESSAGE ? "an object" : "omitted";
    }
}

static bool read_value(struct arena *arena, const ProtobufCFieldDescriptor *field,
                       const cJSON *item, void *out, struct problem *problem)
{
    if (field->type == PROTOBUF_C_TYPE_MESSAGE && cJSON_IsObject(item)) {
        void *message = read_message(arena, field->descriptor, item, problem);
        *(void **)out = message;
        return message != NULL;
    }
    const char *wanted = read_scalar(arena, field, item, out);
    if (wanted != NULL && field->type == PROTOBUF_C_TYPE_ENUM)
        return message_refuse_enum(field, problem);
    return wanted == NULL ||
           problem_set(problem, ERR_BAD_REQUEST, "", "\"%s\" must be %s", field->name, wanted);
}

static bool read_field(struct arena *arena, const ProtobufCFieldDescriptor *field,
                       const cJSON *item, char *message, struct problem *problem)
{
    void *slot = message + field->offset;
    size_t *n = (void *)(message + field->quantifier_offset);
    size_t size = size_of(field);
    if (field->label != PROTOBUF_C_LABEL_REPEATED)
        return read_value(arena, field, item, slot, problem);
    if (!cJSON_IsArray(item))
        return problem_set(problem, ERR_BAD_REQUEST, "", "\"%s\" must be an array", field->name);
    for (item = item->child; item != NULL; item = item->next) {
        char *array = arena_grow(arena, *(void **)slot, *n, size);
        char *element = array + *n * size;
        *(void **)slot = array;
        *n += 1;
        if (!read_value(arena, field, item, element, problem))
            return false;
    }
    return true;
}

/* Returns true if the JSON member name `given` means the protobuf field `name`.  Case is ignored
 * and underscores may be omitted, so "range_end", "rangeEnd" and "RangeEnd" all match. */
static bool is_named(const char *name, const char *given)
{
    for (; *name != '\0'; name++) {
        if (*name == '_' && *given != '_')
            continue;
        if (tolower((unsigned char)*name) != tolower((unsigned char)*given))
            return false;
        given++;
    }
    return *given == '\0';
}

static void *read_message(struct arena *arena, const ProtobufCMessageDescriptor *type,
                          const cJSON *object, struct problem *problem)
{
    void *message = message_new(arena, type);
    for (const cJSON *item = object->child; item != NULL; item = item->next)
        for (unsigned i = 0; i < type->n_fields && !cJSON_IsNull(item); i++)
            if (is_named(type->fields[i].name, item->string) &&
                !read_field(arena, &type->fields[i], item, message, problem))
                return NULL;
    return message;
}

void *message_read_json(struct arena *arena, const ProtobufCMessageDescriptor *type,
                        struct slice *text, struct problem *problem)
{
    void *message = NULL;
    struct json_scan scan = json_scan_of(*text);
    if (json_scan_at_end(&scan)) {
        text->size = 0;
        return message_new(arena, type);
    }
    cJSON *root = json_scan_next(text, problem);
    if (root == NULL)
        return NULL;
    if (cJSON_IsObject(root))
        message = read_message(arena, type, root, problem);
    else
        problem_set(problem, ERR_BAD_REQUEST, "", "the body must be a JSON object");
    cJSON_Delete(root);
    return message;
}
