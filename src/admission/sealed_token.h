/* sealed_token.h - encrypts ("seals") a token for use in a cookie, and decrypts it again.  The
 * encryption key is derived from two values that every node stores for the token: its digest and
 * its salt. */
#ifndef ADMISSION_SEALED_TOKEN_H
#define ADMISSION_SEALED_TOKEN_H

#include "credential.h"

#include <holdfast/blob.h>
#include <holdfast/slice.h>

/* The inputs for the key that encrypts a token in a cookie.  Every node stores both values for each
 * token, so any node can derive the key and decrypt the cookie. */
struct seal {
    const unsigned char *digest; /* Points to the token's digest, of AUTH_DIGEST_SIZE bytes. */
    /* Points to the AUTH_SALT_SIZE bytes of the password's salt.  They are all zero for a token
     * without a password. */
    const unsigned char *salt;
};

/* Encrypts `token`, and returns a new blob that also holds `id` in unencrypted form.  Pass the id 0
 * for a root token.  Returns NULL if OpenSSL fails. */
struct blob *sealed_token_new(uint64_t id, struct seal seal, struct slice token);
/* Reads the token id from an encrypted token.  The id is not encrypted, so no key is needed.
 * Returns false if `sealed` is too short or too long to be an encrypted token. */
bool sealed_token_id(struct slice sealed, uint64_t *id);
/* Decrypts the token into out->secret.  Returns false if the token was encrypted with a different
 * key, or has been modified. */
bool sealed_token_open(struct slice sealed, struct seal seal, struct authorization *out);

#endif
