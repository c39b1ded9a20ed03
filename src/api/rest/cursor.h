/* cursor.h - opaque cursors that mark where the next page of a list begins. */
#ifndef API_CURSOR_H
#define API_CURSOR_H

#include "../problem.h"

#include <holdfast/json.h>
#include <holdfast/node.h>

/* version, digest of the query, revision of the list, last key, checksum; in base64 */
enum {
    CURSOR_BYTES_MAX = 1 + 8 + 8 + KEY_SIZE_MAX + 8,
    CURSOR_TEXT_MAX = (CURSOR_BYTES_MAX + 2) / 3 * 4,
};

/* Binds a cursor to its list: the cluster, and the prefix, start, end, delimiter, match and order
 * of `query`.  The page size and `keys_only` may change between pages. */
uint64_t cursor_digest(uint64_t cluster, const struct list_query *query);

/* Returns the characters written to `out`; no NUL. */
size_t cursor_encode(uint64_t digest, uint64_t revision, struct slice last_key,
                     char out[CURSOR_TEXT_MAX]);

/* The same, as the member "cursor". */
void cursor_write(struct json *out, uint64_t digest, uint64_t revision, struct slice last_key);

/* `key` must hold KEY_SIZE_MAX or text.size bytes; *after is set to the part that is used.  All
 * pages show the same revision. */
bool cursor_decode(uint64_t digest, struct slice text, unsigned char *key, struct slice *after,
                   uint64_t *revision, struct problem *problem);

#endif
