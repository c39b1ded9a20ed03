/* cursor.h - a cursor is the opaque text with which a client asks for the next page of a list.
 *
 * The cursor holds the last key of the previous page and the revision of the first page.  So any
 * node can continue the list at the same revision, and the server keeps no state between pages. */
#ifndef API_REST_CURSOR_H
#define API_REST_CURSOR_H

#include <api/problem.h>
#include <base/encoding/json.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/statemachine_reads.h>

/* A cursor is the URL-safe base64 of these fields:
 *   - the format version (1 byte)
 *   - the query's checksum, from cursor_digest (8 bytes)
 *   - the revision at which the list is read (8 bytes)
 *   - the last key of the page
 *   - a checksum of all the preceding bytes (8 bytes) */
enum {
    CURSOR_BYTES_MAX = 1 + 8 + 8 + KEY_SIZE_MAX + 8,
    CURSOR_TEXT_MAX = (CURSOR_BYTES_MAX + 2) / 3 * 4,
};

/* Returns a checksum of a list request, so that a pagination cursor is accepted only for the query
 * that produced it.  The checksum covers the cluster id and the prefix, start, end, delimiter,
 * match and order of `query`.  It leaves out the page size and `keys_only`, which may change
 * between pages. */
uint64_t cursor_digest(uint64_t cluster, const struct list_query *query);

/* Writes the cursor's text to `out`, without a terminating NUL, and returns its length. */
size_t cursor_encode(uint64_t digest, uint64_t revision, struct slice last_key,
                     char out[CURSOR_TEXT_MAX]);

void cursor_write(struct json *out, uint64_t digest, uint64_t revision, struct slice last_key);

/* Decodes the pagination cursor `text`.  Sets *revision to the revision at which the list is read.
 * Copies the last key of the previous page into the buffer `key`, and points *after to that copy.
 * The buffer needs KEY_SIZE_MAX or text.size bytes, whichever is less.
 *
 * `digest` is the hash of the current query, from cursor_digest.  Returns false, with the error in
 * `problem`, if the cursor is damaged or was made for another query. */
bool cursor_decode(uint64_t digest, struct slice text, unsigned char *key, struct slice *after,
                   uint64_t *revision, struct problem *problem);

#endif
