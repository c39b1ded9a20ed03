/* sealed_token.h - a token that is encrypted with a key derived from its own stored digest. */
#ifndef ADMISSION_SEALED_TOKEN_H
#define ADMISSION_SEALED_TOKEN_H

#include "credential.h"

/* `id` and `digest` are those under which the token is stored; a root token has the id 0.  NULL:
 * OpenSSL has failed. */
struct blob *sealed_token_new(uint64_t id, const unsigned char digest[AUTH_DIGEST_SIZE],
                              struct slice token);
/* Reads the id, which is not encrypted.  False: no sealed token has this size. */
bool sealed_token_id(struct slice sealed, uint64_t *id);
/* Decrypts the token into out->secret.  False: it was sealed for another digest, or changed. */
bool sealed_token_open(struct slice sealed, const unsigned char digest[AUTH_DIGEST_SIZE],
                       struct authorization *out);

#endif
