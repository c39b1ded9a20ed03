/* credential.c - from a header to a name and a secret, and the form of the cluster's own tokens.
 *
 * A token is hf_ID_SECRET: the id finds it in the replicated state, where only the digest of SECRET
 * is stored. 32 random bytes need no salt and no slow hash.  A user has a password instead, whose
 * scrypt hash signs its login tokens. */
#include "credential.h"

#include <holdfast/admission.h>
#include <holdfast/base64.h>
#include <holdfast/clock.h>
#include <holdfast/err.h>
#include <holdfast/panic.h>
#include <holdfast/text.h>
#include <holdfast/values.h>

#include <ctype.h>
#include <inttypes.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <sha256.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum {
    PREFIX_SIZE = 3, /* hf_ */
    ID_SIZE = 16,
    SECRET_AT = PREFIX_SIZE + ID_SIZE + 1,
    SECRET_SIZE = 43,
    SECRET_BYTES = 32,
    BASIC_MAX = IDENTITY_NAME_MAX + 1 + CREDENTIAL_SECRET_MAX,
};
_Static_assert((int)SECRET_AT + (int)SECRET_SIZE == (int)TOKEN_TEXT_SIZE,
               "the length must match admission.h");

/* ---- the cluster's tokens */

void credential_digest(struct slice secret, unsigned char out[AUTH_DIGEST_SIZE])
{
    SHA256_CTX sha256;
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, secret.data, secret.size);
    SHA256_Final(out, &sha256);
}

/* Both kinds of token begin with hf_ID_. */
static bool read_id(const char *text, uint64_t *id)
{
    return memcmp(text, "hf_", PREFIX_SIZE) == 0 && text[SECRET_AT - 1] == '_' &&
           text_read_id(slice_of(text + PREFIX_SIZE, ID_SIZE), id);
}

bool credential_is_token(struct slice secret, struct credential *out)
{
    const char *text = secret.data;
    if (secret.size != TOKEN_TEXT_SIZE || !read_id(text, &out->id))
        return false;
    for (const char *c = text + SECRET_AT; c < text + TOKEN_TEXT_SIZE; c++)
        if (!(isascii(*c) && isalnum(*c)) && *c != '-' && *c != '_')
            return false;
    credential_digest(slice_of(text + SECRET_AT, SECRET_SIZE), out->digest);
    return true;
}

uint64_t random_id(void)
{
    uint64_t id;
    random_bytes(&id, sizeof id);
    return id >> 2 | UINT64_C(1) << 62; /* etcd's clients take ids as signed numbers */
}

void token_make(struct auth_token *token, char text[TOKEN_TEXT_SIZE + 1])
{
    unsigned char secret[SECRET_BYTES];
    token->id = random_id();
    random_bytes(secret, sizeof secret);
    snprintf(text, TOKEN_TEXT_SIZE + 1, "hf_%016" PRIx64 "_", token->id);
    size_t size = base64_encode(BASE64_URL, slice_of(secret, SECRET_BYTES), text + SECRET_AT);
    ASSERT(size == SECRET_SIZE);
    text[TOKEN_TEXT_SIZE] = '\0';
    credential_digest(slice_of(text + SECRET_AT, SECRET_SIZE), token->digest);
}

/* ---- A login token proves that a node saw the user's password at a certain time.
 *
 * The password's hash is an Ed25519 private key, and the cluster stores the digest of the public
 * key.  A token is hf_ID_REST, where REST has the public key, the time, and a signature of id and
 * time.  So any node can check it and a login writes nothing, yet neither an old token nor a backup
 * is enough to make a new one. */

enum { LOGIN_KEY_SIZE = 32, MESSAGE_SIZE = 16 };

struct fields {
    unsigned char public_key[LOGIN_KEY_SIZE];
    unsigned char issued_ms[8];
    unsigned char signature[64];
};

_Static_assert(SECRET_AT + (4 * sizeof(struct fields) + 2) / 3 == LOGIN_TOKEN_SIZE,
               "the length must match admission.h");

static void write_message(uint64_t user, const struct fields *fields,
                          unsigned char out[MESSAGE_SIZE])
{
    big_endian_put(out, user, 8);
    memcpy(out + 8, fields->issued_ms, sizeof fields->issued_ms);
}

/* No other token has this digest, since the secret of one is longer than a key. */
static void digest_key(const struct fields *fields, unsigned char out[AUTH_DIGEST_SIZE])
{
    credential_digest(slice_of(fields->public_key, sizeof fields->public_key), out);
}

/* Signs a token with the user's private `key`.  `digest` is what the cluster stores for that key.
 * False: there is no memory. */
static bool login_token_make(uint64_t user, const unsigned char key[LOGIN_KEY_SIZE],
                             uint64_t wall_ms, char text[LOGIN_TOKEN_SIZE + 1],
                             unsigned char digest[AUTH_DIGEST_SIZE])
{
    struct fields fields;
    unsigned char message[MESSAGE_SIZE];
    size_t key_size = sizeof fields.public_key, signature_size = sizeof fields.signature;
    big_endian_put(fields.issued_ms, wall_ms, sizeof fields.issued_ms);
    write_message(user, &fields, message);
    EVP_PKEY *pair = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, key, LOGIN_KEY_SIZE);
    EVP_MD_CTX *signer = EVP_MD_CTX_new();
    bool made =
        pair != NULL && signer != NULL &&
        EVP_PKEY_get_raw_public_key(pair, fields.public_key, &key_size) == 1 &&
        EVP_DigestSignInit(signer, NULL, NULL, NULL, pair) == 1 &&
        EVP_DigestSign(signer, fields.signature, &signature_size, message, sizeof message) == 1;
    EVP_MD_CTX_free(signer);
    EVP_PKEY_free(pair);
    if (!made)
        return false;
    snprintf(text, LOGIN_TOKEN_SIZE + 1, "hf_%016" PRIx64 "_", user);
    base64_encode(BASE64_URL, slice_of(&fields, sizeof fields), text + SECRET_AT);
    text[LOGIN_TOKEN_SIZE] = '\0';
    digest_key(&fields, digest);
    return true;
}

static bool decode(struct slice token, uint64_t *user, struct fields *fields)
{
    const char *text = token.data;
    unsigned char bytes[BASE64_DECODED_MAX(LOGIN_TOKEN_SIZE - SECRET_AT)];
    size_t size;
    if (token.size != LOGIN_TOKEN_SIZE || !read_id(text, user) ||
        !base64_decode(BASE64_URL, slice_of(text + SECRET_AT, token.size - SECRET_AT), bytes,
                       &size))
        return false;
    memcpy(fields, bytes, sizeof *fields);
    return true;
}

bool login_token_read(struct slice text, struct credential *out)
{
    struct fields fields;
    if (!decode(text, &out->id, &fields))
        return false;
    digest_key(&fields, out->digest);
    out->login.issued_ms = big_endian_get(fields.issued_ms, sizeof fields.issued_ms);
    return true;
}

bool login_token_is_signed(struct slice text)
{
    struct fields fields;
    unsigned char message[MESSAGE_SIZE];
    uint64_t user;
    if (!decode(text, &user, &fields))
        return false;
    write_message(user, &fields, message);
    EVP_PKEY *key =
        EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, fields.public_key, LOGIN_KEY_SIZE);
    EVP_MD_CTX *verifier = EVP_MD_CTX_new();
    bool valid = key != NULL && verifier != NULL &&
                 EVP_DigestVerifyInit(verifier, NULL, NULL, NULL, key) == 1 &&
                 EVP_DigestVerify(verifier, fields.signature, sizeof fields.signature, message,
                                  sizeof message) == 1;
    EVP_MD_CTX_free(verifier);
    EVP_PKEY_free(key);
    ERR_clear_error(); /* TLS connections on this thread share the queue */
    return valid;
}

/* ---- passwords */

static enum err derive(const struct auth_token *user, struct slice password, uint64_t wall_ms,
                       char text[LOGIN_TOKEN_SIZE + 1], unsigned char digest[AUTH_DIGEST_SIZE])
{
    enum { N = 1 << 14, R = 8, P = 1 }; /* 16 MiB; stored digests depend on them */
    unsigned char secret[LOGIN_KEY_SIZE];
    if (password.size == 0)
        random_bytes(secret, sizeof secret);
    else if (EVP_PBE_scrypt(password.data, password.size, user->salt, sizeof user->salt, N, R, P, 0,
                            secret, sizeof secret) != 1)
        return ERR_OVERLOADED;
    bool made = login_token_make(user->id, secret, wall_ms, text, digest);
    explicit_bzero(secret, sizeof secret);
    return made ? OK : ERR_OVERLOADED;
}

enum err password_set(struct auth_token *user, struct slice password)
{
    char text[LOGIN_TOKEN_SIZE + 1];
    random_bytes(user->salt, sizeof user->salt);
    enum err err = derive(user, password, 0, text, user->digest);
    explicit_bzero(text, sizeof text);
    return err;
}

enum err password_check(const struct auth_token *user, struct slice password, uint64_t wall_ms,
                        char text[LOGIN_TOKEN_SIZE + 1])
{
    unsigned char digest[AUTH_DIGEST_SIZE];
    enum err err = derive(user, password, wall_ms, text, digest);
    return err != OK || auth_same_digest(digest, user->digest) ? err : ERR_UNAUTHENTICATED;
}

/* ---- the header */

static bool read_secret(const char *text, size_t size, struct authorization *out, char *why)
{
    for (size_t i = 0; i < size; i++)
        if (text[i] <= ' ' || text[i] > '~')
            return reject(why,
                          "the token in the Authorization header contains an invalid character");
    if (size < CREDENTIAL_SECRET_MIN || size > CREDENTIAL_SECRET_MAX)
        return reject(why,
                      "the token in the Authorization header has %s; a token must have %d to %d",
                      COUNTED(size, "character"), CREDENTIAL_SECRET_MIN, CREDENTIAL_SECRET_MAX);
    memcpy(out->secret, text, size);
    out->secret[size] = '\0';
    out->size = size;
    return true;
}

static bool read_basic(struct slice text, struct authorization *out, char *why)
{
    unsigned char bytes[BASE64_DECODED_MAX(BASE64_ENCODED_SIZE(BASIC_MAX))];
    size_t size;
    if (text.size > BASE64_ENCODED_SIZE(BASIC_MAX) ||
        !base64_decode(BASE64_STANDARD, text, bytes, &size))
        return reject(why,
                      "Basic in the Authorization header must be followed by base64 of NAME:TOKEN");
    const unsigned char *colon = memchr(bytes, ':', size);
    size_t name = colon != NULL ? (size_t)(colon - bytes) : size;
    if (colon == NULL || name > IDENTITY_NAME_MAX || memchr(bytes, '\0', name) != NULL)
        return reject(why, "Basic in the Authorization header must contain NAME:TOKEN, as sent by "
                           "curl -u NAME:TOKEN");
    memcpy(out->name, bytes, name);
    out->name[name] = '\0';
    if (size - name - 1 < CREDENTIAL_SECRET_MIN)
        return reject(why, "this is too short for a token; to get a token for a password, use "
                           "POST /v3/auth/authenticate");
    return read_secret((const char *)bytes + name + 1, size - name - 1, out, why);
}

bool credential_read(const char *authorization, struct authorization *out, char *why)
{
    size_t scheme = strcspn(authorization, " ");
    const char *rest = authorization + scheme + strspn(authorization + scheme, " ");
    out->name[0] = '\0';
    if (scheme == 6 && strncasecmp(authorization, "Bearer", scheme) == 0)
        return read_secret(rest, strlen(rest), out, why);
    if (scheme == 5 && strncasecmp(authorization, "Basic", scheme) == 0)
        return read_basic(slice_text(rest), out, why);
    return reject(why,
                  "the Authorization header must be \"Bearer TOKEN\", or what curl -u NAME:TOKEN "
                  "sends");
}
