/* root_tokens.h - the root tokens, which may do everything.  They come from a file on this machine,
 * not from the replicated state, so they work even when the cluster has no other tokens. */
#ifndef ADMISSION_ROOT_TOKENS_H
#define ADMISSION_ROOT_TOKENS_H

#include <auth/auth.h>
#include <base/error_text.h>

enum { ROOT_TOKENS_MAX = 16 };

struct root_digests {
    unsigned n;
    unsigned char at[ROOT_TOKENS_MAX][AUTH_DIGEST_SIZE];
};

struct root_tokens;

/* Reads the tokens from the file at `path`.  If the file cannot be used or has no token, returns
 * false with a message in `why`. */
bool root_tokens_open(const char *path, struct root_tokens **out, struct error_text *why);
void root_tokens_close(struct root_tokens *tokens); /* Does nothing if `tokens` is NULL. */
/* Reads the file again.  An empty file revokes all root tokens.  If the file is unreadable or
 * invalid, the old tokens stay valid, and the function logs an error and returns false with a
 * message in `why`. */
bool root_tokens_reload(struct root_tokens *tokens, struct error_text *why);
/* Copies the digests of all root tokens to *out.  The function first reloads the file if it has
 * changed, but checks for that at most once a second. */
void root_tokens_copy(struct root_tokens *tokens, uint64_t now_ms, struct root_digests *out);
/* Returns true if `digest` is the SHA-256 of a current root token.  The comparison takes constant
 * time.  Like root_tokens_copy, this may first reload the file. */
bool root_tokens_have(struct root_tokens *tokens, const unsigned char digest[AUTH_DIGEST_SIZE],
                      uint64_t now_ms);

#endif
