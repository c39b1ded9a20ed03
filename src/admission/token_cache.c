/* token_cache.c - remembers the digests of recent Authorization headers, to save a SHA-256 per
 * request.  Validity is not cached: it is checked for each request. */
#include "token_cache.h"

enum { SLOTS = 64, WORDS = (CACHED_HEADER_SIZE + 7) / 8 };

static _Thread_local struct {
    uint64_t header[WORDS]; /* zero-padded; all zeros: a free slot */
    uint64_t id;
    unsigned char digest[AUTH_DIGEST_SIZE];
} slots[SLOTS];

/* By the last digits of the token's id. */
static size_t slot_of(struct slice authorization)
{
    const unsigned char *bytes = authorization.data;
    return ((size_t)bytes[24] * 7 + bytes[25]) % SLOTS;
}

static void read_words(struct slice authorization, uint64_t words[WORDS])
{
    words[WORDS - 1] = 0;
    memcpy(words, authorization.data, CACHED_HEADER_SIZE);
}

bool token_cache_find(struct slice authorization, struct credential *out)
{
    uint64_t words[WORDS], difference = 0;
    if (authorization.size != CACHED_HEADER_SIZE)
        return false;
    size_t slot = slot_of(authorization);
    read_words(authorization, words);
    for (int i = 0; i < WORDS; i++) /* constant time */
        difference |= words[i] ^ slots[slot].header[i];
    if (difference != 0)
        return false;
    out->kind = CREDENTIAL_TOKEN;
    out->id = slots[slot].id;
    memcpy(out->digest, slots[slot].digest, sizeof out->digest);
    return true;
}

void token_cache_add(struct slice authorization, const struct credential *credential)
{
    if (authorization.size != CACHED_HEADER_SIZE)
        return;
    size_t slot = slot_of(authorization);
    read_words(authorization, slots[slot].header);
    slots[slot].id = credential->id;
    memcpy(slots[slot].digest, credential->digest, sizeof credential->digest);
}
