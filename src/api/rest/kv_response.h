/* kv_response.h - writes keys and values as the JSON of REST responses. */
#ifndef API_REST_KV_RESPONSE_H
#define API_REST_KV_RESPONSE_H

#include <holdfast/slice.h>

struct call;
struct json;
struct key_lease;
struct kv_item;

/* Writes a key, its value or value size, and its revisions as a JSON object.  If `lease` is not
 * NULL, also writes the time to live of the key's lease. */
void kv_write_item(struct json *out, const struct kv_item *item, bool with_value,
                   const struct key_lease *lease);
/* Writes the keys of the encoded `items` as JSON arrays.  Keys that are valid text go into the
 * array `name`, and any others, in base64, into `name_b64`.  With `only_prefixes`, writes only the
 * common prefixes that a list with ?delimiter= has produced. */
void kv_write_keys(struct json *out, const char *name, const char *name_b64, struct slice items,
                   bool only_prefixes);
/* Answers a GET with the key and value in call->op.get.item.  If the key has a lease, this function
 * may first ask the leader for the lease's remaining time to live. */
void kv_reply_item(struct call *call);

#endif
