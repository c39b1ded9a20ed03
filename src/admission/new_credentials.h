/* new_credentials.h - creates the cluster's tokens, sets users' passwords, and exchanges a
 * password for a login token.  src/admission/credential.c explains the format of the tokens. */
#ifndef ADMISSION_NEW_CREDENTIALS_H
#define ADMISSION_NEW_CREDENTIALS_H

#include <auth/auth.h>
#include <base/err.h>
#include <base/slice.h>

/* Returns a random id for a token or a lease.  The id is positive even as a signed number. */
uint64_t random_id(void);
/* Returns an id for the lease of a single key that has a time to live.
 *
 * Leases are stored in the order of their ids.  With fully random ids, each lease would land on a
 * different page of the state's file, and cost extra page writes when it is created and when it
 * expires.  So each thread hands out ascending ids, and leases that are created at about the same
 * time share a page.  The low bits are random, so that one id does not reveal the next. */
uint64_t own_lease_id(void);
/* token_make creates a token with a random id and secret, and fills in token->id and token->digest.
 * `text` receives the string that clients send to authenticate.  That string is shown to the user
 * once, and is stored nowhere.  `ttl_ms` is its time to live, or 0 (token_expiry.h). */
enum { TOKEN_TEXT_SIZE = 63 }; /* A token has the form hf_ID_SECRET. */
void token_make(struct auth_token *token, uint64_t ttl_ms, char text[TOKEN_TEXT_SIZE + 1]);

/* ---- passwords
 *
 * Both functions hash the password for tens of milliseconds, so do not call them on an event loop.
 * They return ERR_OVERLOADED if there is not enough memory for hashing. */

/* Sets user->salt to a new random value, and user->digest to the digest for `password`.  An empty
 * password gives a digest that no login can match. */
enum err password_set(struct auth_token *user, struct slice password);
enum { LOGIN_TOKEN_SIZE = 159 };
/* Verifies `password` against `user`, the user's stored record.  Writes a new login token, issued
 * at the time `wall_ms`, to `text`.  The client then sends that token instead of the password.
 * Returns ERR_UNAUTHENTICATED if the password is wrong, or if the user has no password. */
enum err password_check(const struct auth_token *user, struct slice password, uint64_t wall_ms,
                        char text[LOGIN_TOKEN_SIZE + 1]);

#endif
