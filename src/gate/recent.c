/* recent.c - see recent.h.  Validity is not cached: it is checked for each request. */
#include "recent.h"

enum { PLACES = 64, WORDS = (RECENT_HEADER_SIZE + 7) / 8 };

static _Thread_local struct {
    uint64_t header[WORDS]; /* zero-padded; all zeros: a free slot */
    uint64_t id;
    unsigned char digest[AUTH_DIGEST_SIZE];
} places[PLACES];

/* By the last digits of the token's id. */
static size_t place_of(struct slice authorization)
{
    const unsigned char *bytes = authorization.data;
    return ((size_t)bytes[24] * 7 + bytes[25]) % PLACES;
}

static void read_words(struct slice authorization, uint64_t words[WORDS])
{
    words[WORDS - 1] = 0;
    memcpy(words, authorization.data, RECENT_HEADER_SIZE);
}

bool recent_find(struct slice authorization, struct credential *out)
{
    uint64_t words[WORDS], difference = 0;
    if (authorization.size != RECENT_HEADER_SIZE)
        return false;
    size_t place = place_of(authorization);
    read_words(authorization, words);
    for (int i = 0; i < WORDS; i++) /* constant time */
        difference |= words[i] ^ places[place].header[i];
    if (difference != 0)
        return false;
    out->kind = CREDENTIAL_TOKEN;
    out->id = places[place].id;
    memcpy(out->digest, places[place].digest, sizeof out->digest);
    return true;
}

void recent_keep(struct slice authorization, const struct credential *credential)
{
    if (authorization.size != RECENT_HEADER_SIZE)
        return;
    size_t place = place_of(authorization);
    read_words(authorization, places[place].header);
    places[place].id = credential->id;
    memcpy(places[place].digest, credential->digest, sizeof credential->digest);
}
