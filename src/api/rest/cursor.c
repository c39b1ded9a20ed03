/* cursor.c - encodes and decodes the pagination cursor of a list request (cursor.h has the format).
 * The cursor's checksum detects damage, but uses no secret key.  A client can forge a cursor, so
 * treat its content as untrusted input. */
#include <api/rest/cursor.h>

#include <base/encoding/base64.h>
#include <base/err.h>
#include <base/panic.h>
#include <wire/checksum.h>

#include <string.h>

enum { CURSOR_VERSION = 2, CURSOR_HEAD = 1 + 8 + 8, CURSOR_OVERHEAD = CURSOR_HEAD + 8 };

uint64_t cursor_digest(uint64_t cluster, const struct list_query *query)
{
    const struct slice parts[] = { query->prefix, query->start, query->end, query->delimiter,
                                   query->match };
    const uint64_t descending_salt = 0x9e3779b97f4a7c15u; /* Any constant but 0 would do. */
    uint64_t digest = cluster ^ (query->descending ? descending_salt : 0);

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        digest = checksum(digest + parts[i].size, parts[i].size > 0 ? parts[i] : slice_of("", 0));
    return digest;
}

size_t cursor_encode(uint64_t digest, uint64_t revision, struct slice last_key,
                     char out[CURSOR_TEXT_MAX])
{
    unsigned char bytes[CURSOR_BYTES_MAX];
    size_t size = CURSOR_HEAD;

    ASSERT(last_key.size > 0 && last_key.size <= KEY_SIZE_MAX);
    bytes[0] = CURSOR_VERSION;
    little_endian_put(bytes + 1, digest, 8);
    little_endian_put(bytes + 1 + 8, revision, 8);
    memcpy(bytes + size, last_key.data, last_key.size);
    size += last_key.size;
    little_endian_put(bytes + size, checksum(CURSOR_VERSION, slice_of(bytes, size)), 8);
    return base64_encode(BASE64_URL, slice_of(bytes, size + 8), out);
}

void cursor_write(struct json *out, uint64_t digest, uint64_t revision, struct slice last_key)
{
    char text[CURSOR_TEXT_MAX];
    json_string(out, "cursor", slice_of(text, cursor_encode(digest, revision, last_key, text)));
}

bool cursor_decode(uint64_t digest, struct slice text, unsigned char *key, struct slice *after,
                   uint64_t *revision, struct problem *problem)
{
    unsigned char bytes[BASE64_DECODED_MAX(CURSOR_TEXT_MAX)];
    size_t size = 0;

    bool is_base64 = text.size <= CURSOR_TEXT_MAX && base64_decode(BASE64_URL, text, bytes, &size);
    bool is_well_formed = is_base64 && size > CURSOR_OVERHEAD && size <= CURSOR_BYTES_MAX &&
                          bytes[0] == CURSOR_VERSION;
    bool is_intact = is_well_formed && little_endian_get(bytes + size - 8, 8) ==
                                           checksum(CURSOR_VERSION, slice_of(bytes, size - 8));
    if (!is_intact)
        return problem_set(
            problem, ERR_BAD_REQUEST,
            "pass the previous page's \"cursor\" unchanged, or omit it to start over",
            "parameter \"cursor\" is not a valid cursor for this store");
    if (little_endian_get(bytes + 1, 8) != digest)
        return problem_set(problem, ERR_BAD_REQUEST,
                           "use the same prefix, start, end, delimiter, match and order as the "
                           "request that returned the cursor",
                           "parameter \"cursor\" belongs to another list");
    *revision = little_endian_get(bytes + 1 + 8, 8);
    memcpy(key, bytes + CURSOR_HEAD, size - CURSOR_OVERHEAD);
    *after = slice_of(key, size - CURSOR_OVERHEAD);
    return true;
}
