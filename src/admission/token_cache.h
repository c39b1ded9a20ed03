/* token_cache.h - a per-thread cache of recent tokens and their digests.  It removes most of the
 * per-request cost of authentication. */
#ifndef ADMISSION_TOKEN_CACHE_H
#define ADMISSION_TOKEN_CACHE_H

#include <holdfast/admission.h>

/* "Bearer " and a token of the cluster. */
enum { CACHED_HEADER_SIZE = 7 + TOKEN_TEXT_SIZE };

/* False, and nothing written, if the header was not seen. */
bool token_cache_find(struct slice authorization, struct credential *out);
void token_cache_add(struct slice authorization, const struct credential *credential);

#endif
