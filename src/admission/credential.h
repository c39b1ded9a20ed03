/* credential.h - parses the Authorization header, and recognises the two kinds of token that the
 * cluster issues: ordinary tokens with a random secret, and login tokens that users get for a
 * password. */
#ifndef ADMISSION_CREDENTIAL_H
#define ADMISSION_CREDENTIAL_H

#include <auth/auth.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/slice.h>

enum { CREDENTIAL_SECRET_MIN = 16, CREDENTIAL_SECRET_MAX = 256 };

struct authorization {
    /* The user name of Basic authentication, or "" if the header gives no name. */
    char name[IDENTITY_NAME_MAX + 1];
    /* The length of `secret`, from CREDENTIAL_SECRET_MIN to CREDENTIAL_SECRET_MAX.  The secret has
     * only visible characters. */
    size_t size;
    char secret[CREDENTIAL_SECRET_MAX + 1];
};

/* Parses the value of an Authorization header: "Bearer SECRET" or "Basic base64(NAME:SECRET)".  For
 * anything else, returns false with a message in `why`. */
bool credential_read(const char *authorization, struct authorization *out, struct error_text *why);

/* Returns true if `token` has the form "hf_<id>_<random secret>", and then fills in out->id and
 * out->digest.  It does not check whether the token exists. */
bool credential_is_token(struct slice token, struct credential *out);
void credential_digest(struct slice secret, unsigned char out[AUTH_DIGEST_SIZE]);

/* Returns true if `text` has the form of a login token, and then fills in out->id, out->digest and
 * out->login.issued_ms.  Do not trust these fields until login_token_is_signed has returned
 * true. */
bool login_token_read(struct slice text, struct credential *out);
/* Returns true if the login token's signature is valid.  The check takes about 0.1 ms. */
bool login_token_is_signed(struct slice text);

/* Finds each token, login token and key from `holdfast keygen` in text[0..size), also if its end is
 * missing, and overwrites its secret with asterisks. */
void credential_hide_secrets(char *text, size_t size);

#endif
