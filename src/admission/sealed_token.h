/* sealed_token.h - encrypts ("seals") a token for use in a cookie, and decrypts it again.
 *
 * The token's id stays unencrypted in the cookie.  A node uses the id to look up the digest and
 * salt that it stores for the token, and derives the decryption key from them. */
#ifndef ADMISSION_SEALED_TOKEN_H
#define ADMISSION_SEALED_TOKEN_H

#include <admission/credential.h>
#include <base/blob.h>
#include <base/slice.h>

/* The encryption key is derived from these two values.  Every node stores them for each token, so
 * any node can decrypt the cookie. */
struct seal {
    const unsigned char *digest; /* Points to the token's digest, of AUTH_DIGEST_SIZE bytes. */
    /* Points to AUTH_SALT_SIZE bytes.  If a user got the token by logging in with a password, they
     * are the salt of that password.  For any other token they are zeros. */
    const unsigned char *salt;
};

/* Encrypts `token` with the key derived from `seal`.  Returns a new blob that also has the token's
 * `id` in the clear, or NULL if OpenSSL fails.  Pass 0 as `id` for a root token. */
struct blob *sealed_token_new(uint64_t id, struct seal seal, struct slice token);
/* Reads the token id from an encrypted token.  Returns false if `sealed` is too short or too long
 * to be an encrypted token. */
bool sealed_token_id(struct slice sealed, uint64_t *id);
/* Decrypts the token into out->secret.  Returns false if the token was encrypted with a different
 * key, or has been modified. */
bool sealed_token_open(struct slice sealed, struct seal seal, struct authorization *out);

#endif
