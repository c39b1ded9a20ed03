/* sealed_token.h - a token that is encrypted with a key derived from its stored form. */
#ifndef ADMISSION_SEALED_TOKEN_H
#define ADMISSION_SEALED_TOKEN_H

#include "credential.h"

#include <holdfast/blob.h>

/* What the nodes store of a token, and derive its key from. */
struct seal {
    const unsigned char *digest; /* AUTH_DIGEST_SIZE bytes */
    const unsigned char *salt;   /* AUTH_SALT_SIZE bytes; zeros unless the token is a user's */
};

/* A root token has the id 0.  NULL: OpenSSL has failed. */
struct blob *sealed_token_new(uint64_t id, struct seal seal, struct slice token);
/* Reads the id, which is not encrypted.  False: no sealed token has this size. */
bool sealed_token_id(struct slice sealed, uint64_t *id);
/* Decrypts the token into out->secret.  False: it has another seal, or was changed. */
bool sealed_token_open(struct slice sealed, struct seal seal, struct authorization *out);

#endif
