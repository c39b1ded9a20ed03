/* credential.h - parses the Authorization header, and the tokens in it. */
#ifndef ADMISSION_CREDENTIAL_H
#define ADMISSION_CREDENTIAL_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/limits.h>

enum { CREDENTIAL_SECRET_MIN = 16, CREDENTIAL_SECRET_MAX = 256 };

struct authorization {
    char name[IDENTITY_NAME_MAX + 1]; /* of Basic; "": none is given */
    size_t size;                      /* of the secret: SECRET_MIN..SECRET_MAX visible characters */
    char secret[CREDENTIAL_SECRET_MAX + 1];
};

/* "Bearer SECRET", or "Basic" with base64 of NAME:SECRET.  False with a message in `why`:
 * neither. */
bool credential_read(const char *authorization, struct authorization *out, char *why);

/* The secret has the form of a token of the cluster: fills in `id` and `digest`. */
bool credential_is_token(struct slice secret, struct credential *out);
void credential_digest(struct slice secret, unsigned char out[AUTH_DIGEST_SIZE]);

/* If the text looks like a login token, fills in `id`, `digest` and `login.issued_ms`.  Do not
 * trust them before the signature is verified. */
bool login_token_read(struct slice text, struct credential *out);
bool login_token_is_signed(struct slice text); /* takes about 0.1 ms */

#endif
