/* response_parser.h - turns the JSON that a node sends into the struct holdfast_result that the
 * application gets.  Error responses and watch events are parsed here too. */
#ifndef CLIENT_RESPONSE_PARSER_H
#define CLIENT_RESPONSE_PARSER_H

#include <client/buffer.h>
#include <client/result_memory.h>
#include <holdfast/client.h>

#include <cjson/cJSON.h>

/* Maps each enum holdfast_op_type to the name that a batch's JSON uses as the operation's
 * "type". */
extern const char *const op_type_names[];
/* Parses a response body.  Returns NULL unless the body is exactly one JSON object.  The caller
 * frees the tree with cJSON_Delete. */
struct cJSON *response_parse(const struct buffer *body);
/* Moves `body` into the blank `result`, and parses its JSON into `result->tree`.  For `is_packed`,
 * see struct exchange. */
void response_take_body(struct result *result, struct buffer *body, bool is_packed);
/* Reads the member "key" or "key_b64" of `json` into *out, whose bytes `result` owns.  Returns
 * false if the key is missing or empty. */
bool response_read_key(struct result *result, const struct cJSON *json, struct holdfast_bytes *out);
/* Returns true if `text`, which may be NULL, is 16 hexadecimal digits, as a lease's id and a poll's
 * "resume" are.  It may then become part of a URL. */
bool response_is_id(const char *text);
/* Returns true if `json` is a node's error for a plain HTTP request to its TLS port.  The node has
 * not processed such a request. */
bool response_requires_tls(const struct cJSON *json);
/* Fills `result` from a node's error response, and sets *retryable if the node allows a retry.
 * Returns false if `json` is not an error in Holdfast's format. */
bool response_read_error(struct result *result, const struct cJSON *json, bool *retryable);
/* Reads the "events" of one line of a watch response into `change`.  `result` owns their memory.
 * Returns false if they are malformed, or if memory ran out. */
bool response_read_events(struct result *result, const struct cJSON *json,
                          struct holdfast_change *change);
/* Which JSON members response_fill expects.  RESPONSE_DOCUMENT expects none. */
enum response_kind {
    RESPONSE_DOCUMENT,
    RESPONSE_GET,
    RESPONSE_PUT,
    RESPONSE_DELETE,
    RESPONSE_LIST,
    RESPONSE_HISTORY,
    RESPONSE_COMPACT,
    RESPONSE_REVERT,
    RESPONSE_BATCH,
    RESPONSE_STATUS,
    RESPONSE_INFO,
    RESPONSE_LOCK_STATE,
};
/* Fills in the fields of `result` from the `tree` of a successful response.  If a
 * required JSON member is missing or malformed, the result's error becomes
 * HOLDFAST_BROKEN_ANSWER. */
void response_fill(struct result *result, enum response_kind kind);

#endif
