/* json_reader.h - reads JSON bodies: known members of the right type, each once, nothing else. */
#ifndef API_REST_JSON_READER_H
#define API_REST_JSON_READER_H

#include "../problem.h"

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

/* One member that an object may have. */
struct json_member_spec {
    const char *name;
    enum json_type type;
};

struct json_value {
    bool present;
    struct slice text;         /* STRING, and BASE64 decoded; lives as long as the tree */
    uint64_t count;            /* COUNT: a whole number, not negative, below 2^53; BOOL: 0 or 1 */
    int64_t integer;           /* INTEGER: a whole number between -2^53 and 2^53, or a larger one in
                                * a string */
    const struct cJSON *first; /* ARRAY: its first element or NULL */
    const struct cJSON *any;   /* ANY: for json_read_any, or json_read_object for an object */
};

/* Parses a whole body, whose outermost value must be an object.  NULL: `problem` says why. */
struct cJSON *json_parse(struct slice body, struct problem *problem);

/* Reads the members of `object` into `values`, in the order of the specs.  An unknown or
 * repeated member or a wrong type is a problem; an absent one is not.  `where` begins the
 * message ("operation 3: ", or "").  Reads each object once: base64 is decoded in place. */
bool json_read_object(const struct cJSON *object, const struct json_member_spec *specs, size_t n,
                      const char *where, struct json_value *values, struct problem *problem);
/* Removes the members of a parsed body that json_read_object would call unknown. */
void json_drop_unknown(struct cJSON *object, const struct json_member_spec *specs, size_t n);

/* Reads a JSON_ANY value as `type`. */
bool json_read_any(const struct cJSON *any, enum json_type type, const char *where,
                   struct json_value *value, struct problem *problem);

/* An array's element that must be a string. */
bool json_read_text(const struct cJSON *element, const char *where, struct slice *out,
                    struct problem *problem);

/* Parses the body of a PUT: {"value": text} or {"value_b64": base64}.  *value points into *tree,
 * which the caller frees with cJSON_Delete even after a failure. */
bool json_read_value(struct slice body, struct cJSON **tree, struct slice *value,
                     struct problem *problem);

/* True if the first byte that is not white space is '{'. */
bool json_looks_like_object(struct slice body);

#endif
