/* verified_tokens.h - the tokens that the cluster has verified; each has its own rate limit.
 *
 * Only a verified token can evict another, so invalid tokens cannot flush the table. */
#ifndef ADMISSION_VERIFIED_TOKENS_H
#define ADMISSION_VERIFIED_TOKENS_H

#include <stdbool.h>
#include <stdint.h>

struct verified_tokens;

struct verified_tokens *verified_tokens_new(void);
void verified_tokens_free(struct verified_tokens *verified); /* NULL is fine */
bool verified_tokens_contain(const struct verified_tokens *verified, uint64_t client_key);
void verified_tokens_set(struct verified_tokens *verified, uint64_t client_key, bool is_verified);

#endif
