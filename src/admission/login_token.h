/* login_token.h - the tokens that logins return. */
#ifndef ADMISSION_LOGIN_TOKEN_H
#define ADMISSION_LOGIN_TOKEN_H

#include <holdfast/admission.h>

enum { LOGIN_KEY_SIZE = 32 };

/* Signs a token with the user's private `key`.  `digest` is what the cluster stores for that key.
 * False: there is no memory. */
bool login_token_make(uint64_t user, const unsigned char key[LOGIN_KEY_SIZE], uint64_t wall_ms,
                      char text[LOGIN_TOKEN_SIZE + 1], unsigned char digest[AUTH_DIGEST_SIZE]);
/* If the text looks like a login token, fills in `id`, `digest` and `login.issued_ms`.  Do not
 * trust them before the signature is verified. */
bool login_token_read(struct slice text, struct credential *out);
bool login_token_is_signed(struct slice text); /* takes about 0.1 ms */

#endif
