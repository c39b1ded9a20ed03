/* sealed_token.h - encrypts ("seals") a token for use in a cookie, and decrypts it again.
 *
 * The token's id stays unencrypted in the cookie.  A node uses the id to look up the digest and
 * salt that it stores for the token, and derives the decryption key from them. */
#ifndef ADMISSION_SEALED_TOKEN_H
#define ADMISSION_SEALED_TOKEN_H

#include "credential.h"

#include <holdfast/blob.h>
#include <holdfast/slice.h>

/* The inputs for the key that encrypts a token in a cookie.  Every node stores both values for each
 * token, so any node can derive the key and decrypt the cookie. */
struct seal {
    const unsigned char *digest; /* Points to the token's digest, of AUTH_DIGEST_SIZE bytes. */
    /* Points to the salt of the user's password, of AUTH_SALT_SIZE bytes.  The salt is all zeros if
     * the token does not come from a login with a password. */
    const unsigned char *salt;
};

/* Returns a new blob with `id` in the clear and `token` encrypted, or NULL if OpenSSL fails.  Pass
 * 0 as `id` for a root token (an administrator's token from the node's token file). */
struct blob *sealed_token_new(uint64_t id, struct seal seal, struct slice token);
/* Reads the token id from an encrypted token.  The id is not encrypted, so no key is needed.
 * Returns false if `sealed` is too short or too long to be an encrypted token. */
bool sealed_token_id(struct slice sealed, uint64_t *id);
/* Decrypts the token into out->secret.  Returns false if the token was encrypted with a different
 * key, or has been modified. */
bool sealed_token_open(struct slice sealed, struct seal seal, struct authorization *out);

#endif
