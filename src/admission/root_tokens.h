/* root_tokens.h - the tokens that may do everything, from a file on this machine. */
#ifndef ADMISSION_ROOT_TOKENS_H
#define ADMISSION_ROOT_TOKENS_H

#include <holdfast/auth.h>

enum { ROOT_TOKENS_MAX = 16 };

struct root_digests {
    unsigned n;
    unsigned char at[ROOT_TOKENS_MAX][AUTH_DIGEST_SIZE];
};

struct root_tokens;

/* False with a message in `why`. */
bool root_tokens_open(const char *path, struct root_tokens **out, char *why);
void root_tokens_close(struct root_tokens *tokens); /* NULL is fine */
/* An empty file revokes all root tokens.  One that cannot be used changes nothing: false with a
 * message in `why`, and in the log. */
bool root_tokens_reload(struct root_tokens *tokens, char *why);
/* Copies the digests of all tokens.  First checks whether the file has changed, at most once a
 * second. */
void root_tokens_copy(struct root_tokens *tokens, uint64_t now_ms, struct root_digests *out);
/* Looks up the secret's digest among these, in constant time. */
bool root_tokens_have(struct root_tokens *tokens, const unsigned char digest[AUTH_DIGEST_SIZE],
                      uint64_t now_ms);

#endif
