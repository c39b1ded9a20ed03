/* json_reader.h - reads the JSON bodies of REST requests strictly.
 *
 * A handler lists the members that an object may have, with their types.  An unknown member, a
 * repeated member or a wrong type is an error, so a client's typo is never silently ignored.  Every
 * function that fails puts a message for the client into `problem`. */
#ifndef API_REST_JSON_READER_H
#define API_REST_JSON_READER_H

#include <api/problem.h>
#include <base/slice.h>

#include <cjson/cJSON.h>

enum json_type {
    JSON_STRING,
    JSON_BASE64,
    JSON_COUNT,
    JSON_INTEGER,
    JSON_BOOL,
    JSON_ARRAY,
    JSON_ANY
};

struct json_member_spec {
    const char *name;
    enum json_type type;
};

/* The value of one member of a JSON object.  The `type` in the member's json_member_spec decides
 * which field is set. */
struct json_value {
    bool present;  /* False if the member is missing or null. */
    bool is_named; /* True for a null too. */
    /* The text of a JSON_STRING, or the decoded bytes of a JSON_BASE64.  Points into the cJSON
     * tree. */
    struct slice text;
    /* The value of a JSON_COUNT, which is a whole number from 0 to 2^53 - 1.  A JSON_BOOL is stored
     * here as 0 or 1. */
    uint64_t count;
    /* The value of a JSON_INTEGER.  Clients must send it as a string if its magnitude is 2^53 or
     * more. */
    int64_t integer;
    /* The first element of a JSON_ARRAY, or NULL if the array is empty. */
    const struct cJSON *first;
    /* For JSON_ANY, the cJSON item, which has not been validated yet.  Pass it to json_read_any or
     * json_read_object. */
    const struct cJSON *any;
};

/* Parses a whole body, whose outermost value must be an object.  The caller frees the tree with
 * cJSON_Delete.  Returns NULL, with the error in `problem`, if the body is invalid. */
struct cJSON *json_parse(struct slice body, struct problem *problem);

/* Reads the members of `object` into `values`, so that values[i] belongs to specs[i].  Returns
 * false if a member is unknown, repeated or of the wrong type.  A missing member is no error, and
 * has `present` false.  `where` begins each error message, and is "" or a location such as
 * "operation 3: ".
 *
 * Read each object only once, because base64 is decoded in place. */
bool json_read_object(const struct cJSON *object, const struct json_member_spec *specs, size_t n,
                      const char *where, struct json_value *values, struct problem *problem);
/* Removes the members that `specs` does not list from `object`, so that json_read_object then
 * ignores them. */
void json_drop_unknown(struct cJSON *object, const struct json_member_spec *specs, size_t n);

/* Reads a member that was first read as JSON_ANY, now that the caller knows which `type` it must
 * have. */
bool json_read_any(const struct cJSON *any, enum json_type type, const char *where,
                   struct json_value *value, struct problem *problem);

/* Points *out to the text of an array element.  Returns false if the element is not a string. */
bool json_read_text(const struct cJSON *element, const char *where, struct slice *out,
                    struct problem *problem);

/* Parses the body of a PUT: {"value": text} or {"value_b64": base64}.  *value points into *tree,
 * which the caller frees with cJSON_Delete even after a failure.  If the value `is_optional` and
 * absent, *value stays as it is. */
bool json_read_value(struct slice body, bool is_optional, struct cJSON **tree, struct slice *value,
                     struct problem *problem);

/* Returns true if the body is empty, {} or null. */
bool json_is_empty(struct slice body);
/* The same, for a request that takes no body. */
bool json_require_empty(struct slice body, struct problem *problem);

/* Returns true if the body begins with '{', apart from white space. */
bool json_looks_like_object(struct slice body);

#endif
