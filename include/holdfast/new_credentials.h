/* new_credentials.h - creates the cluster's tokens, sets users' passwords, and exchanges a
 * password for a login token.  src/admission/credential.c explains the format of the tokens. */
#ifndef HOLDFAST_NEW_CREDENTIALS_H
#define HOLDFAST_NEW_CREDENTIALS_H

#include <holdfast/auth.h>
#include <holdfast/err.h>
#include <holdfast/slice.h>

/* Returns a random id for a token or a lease.  The id is positive even as a signed number. */
uint64_t random_id(void);
/* Returns an id for the lease of one key with a time to live.  The ids that one thread makes
 * ascend, so the rows of keys that are put together share pages of the state's file.  With fully
 * random ids, each such key would cost extra page writes, both when it is put and when it expires.
 * The low bits are random, so that one id does not reveal the next. */
uint64_t own_lease_id(void);
/* token_make creates a token with a random id and secret, and fills in token->id and token->digest.
 * `text` receives the string that clients send to authenticate.  That string is shown to the user
 * once, and is stored nowhere. */
enum { TOKEN_TEXT_SIZE = 63 }; /* A token has the form hf_ID_SECRET. */
void token_make(struct auth_token *token, char text[TOKEN_TEXT_SIZE + 1]);

/* ---- passwords
 *
 * Both functions hash the password for tens of milliseconds, so do not call them on an event loop.
 * They return ERR_OVERLOADED if there is not enough memory for hashing. */

/* Sets user->salt to a new random value, and user->digest to the digest for `password`.  An empty
 * password gives a digest that no login can match. */
enum err password_set(struct auth_token *user, struct slice password);
/* password_check verifies a user's password, and writes a new login token to `text`, which the
 * client then sends instead of the password.  It returns ERR_UNAUTHENTICATED if the password is
 * wrong, or the user has none. */
enum { LOGIN_TOKEN_SIZE = 159 };
enum err password_check(const struct auth_token *user, struct slice password, uint64_t wall_ms,
                        char text[LOGIN_TOKEN_SIZE + 1]);

#endif
