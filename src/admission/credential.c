/* credential.c - parses the Authorization header, creates the cluster's tokens, and checks
 * passwords.
 *
 * There are two kinds of token.  An ordinary token has the form hf_ID_SECRET.  The node uses ID to
 * find the token in the replicated state, which stores only the SHA-256 of SECRET.  SECRET is 32
 * random bytes and cannot be guessed, so it needs neither a salt nor a slow hash.
 *
 * A login token contains an Ed25519 signature instead of a random secret (see "login tokens"
 * below). */
#include <admission/credential.h>

#include <admission/new_credentials.h>
#include <auth/token_expiry.h>
#include <base/encoding/base64.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/os/random.h>
#include <base/os/secret_file.h>
#include <base/panic.h>

#include <ctype.h>
#include <inttypes.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <sha256.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum {
    /* The length of "hf_", with which every token of the form hf_ID_SECRET begins. */
    PREFIX_SIZE = 3,
    ID_SIZE = 16,
    SECRET_AT = PREFIX_SIZE + ID_SIZE + 1,
    SECRET_SIZE = 43,
    SECRET_BYTES = 32,
    BASIC_MAX = IDENTITY_NAME_MAX + 1 + CREDENTIAL_SECRET_MAX,
};
static_assert((int)SECRET_AT + (int)SECRET_SIZE == (int)TOKEN_TEXT_SIZE,
              "the length must match admission.h");

/* ---- the cluster's tokens */

void credential_digest(struct slice secret, unsigned char out[AUTH_DIGEST_SIZE])
{
    SHA256_CTX sha256;
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, secret.data, secret.size);
    SHA256_Final(out, &sha256);
}

/* Parses the prefix "hf_<id>_" of an ordinary token or a login token, and stores the id in *id.
 * Returns false if `text` has no such prefix. */
static bool read_id(const char *text, uint64_t *id)
{
    return memcmp(text, "hf_", PREFIX_SIZE) == 0 && text[SECRET_AT - 1] == '_' &&
           text_read_id(slice_of(text + PREFIX_SIZE, ID_SIZE), id);
}

static bool is_secret_character(char c)
{
    return (isascii(c) && isalnum(c)) || c == '-' || c == '_';
}

bool credential_is_token(struct slice token, struct credential *out)
{
    const char *text = token.data;
    if (token.size != TOKEN_TEXT_SIZE || !read_id(text, &out->id))
        return false;
    for (const char *c = text + SECRET_AT; c < text + TOKEN_TEXT_SIZE; c++)
        if (!is_secret_character(*c))
            return false;
    credential_digest(slice_of(text + SECRET_AT, SECRET_SIZE), out->digest);
    return true;
}

/* Returns the offset of the secret if text[0..size) begins like a token or a key, and else 0. */
static size_t secret_offset(const char *text, size_t size)
{
    const struct slice key_prefix = slice_text(CLUSTER_KEY_PREFIX);
    if (size >= SECRET_AT && read_id(text, &(uint64_t){ 0 }))
        return SECRET_AT;
    return slice_has_prefix(slice_of(text, size), key_prefix) ? key_prefix.size : 0;
}

void credential_hide_secrets(char *text, size_t size)
{
    const char *end = text + size;
    for (char *at = text; (at = memchr(at, 'h', (size_t)(end - at))) != NULL;) {
        size_t offset = secret_offset(at, (size_t)(end - at));
        if (offset == 0) {
            at++;
            continue;
        }
        for (at += offset; at < end && is_secret_character(*at); at++)
            *at = '*';
    }
}

uint64_t random_id(void)
{
    uint64_t id;
    random_bytes(&id, sizeof id);
    /* Clear bit 63, because etcd's clients treat ids as signed numbers.  Set bit 62, so that the id
     * is never 0 or small. */
    return id >> 2 | UINT64_C(1) << 62;
}

uint64_t own_lease_id(void)
{
    enum { SEQUENCE_BITS = 62 - OWN_LEASE_RANDOM_BITS };
    static thread_local uint64_t sequence;
    uint64_t sequence_mask = ((UINT64_C(1) << SEQUENCE_BITS) - 1) << OWN_LEASE_RANDOM_BITS;
    sequence = sequence != 0 ? sequence + 1 : random_id();
    return (random_id() & ~sequence_mask) | ((sequence << OWN_LEASE_RANDOM_BITS) & sequence_mask);
}

void token_make(struct auth_token *token, uint64_t ttl_ms, char text[TOKEN_TEXT_SIZE + 1])
{
    unsigned char secret[SECRET_BYTES];
    token->id = token_id_for(random_id(), ttl_ms);
    random_bytes(secret, sizeof secret);
    snprintf(text, TOKEN_TEXT_SIZE + 1, "hf_%016" PRIx64 "_", token->id);
    size_t size = base64_encode(BASE64_URL, slice_of(secret, SECRET_BYTES), text + SECRET_AT);
    ASSERT(size == SECRET_SIZE);
    text[TOKEN_TEXT_SIZE] = '\0';
    credential_digest(slice_of(text + SECRET_AT, SECRET_SIZE), token->digest);
}

/* ---- login tokens
 *
 * A login token proves that a node saw the user's password at a certain time.
 *
 * The password's scrypt hash is used as an Ed25519 private key, and the cluster stores the digest
 * of the public key.  A login token has the form hf_ID_REST.  REST contains the public key, the
 * time of the login, and a signature of the user's id and that time.
 *
 * So any node can verify a login token, and a login writes nothing to the cluster.  Neither an old
 * token nor a backup contains the private key, so neither is enough to make a new token. */

enum { LOGIN_KEY_SIZE = 32, MESSAGE_SIZE = 16 };

/* A login token is "hf_ID_" followed by the base64 encoding of this struct. */
struct login_fields {
    unsigned char public_key[LOGIN_KEY_SIZE];
    unsigned char issued_ms[8];
    unsigned char signature[64];
};

static_assert(SECRET_AT + (4 * sizeof(struct login_fields) + 2) / 3 == LOGIN_TOKEN_SIZE,
              "the length must match admission.h");

static void write_message(uint64_t user, const struct login_fields *fields,
                          unsigned char out[MESSAGE_SIZE])
{
    big_endian_put(out, user, 8);
    memcpy(out + 8, fields->issued_ms, sizeof fields->issued_ms);
}

/* Computes the digest that the cluster stores for a user with a password.  A key pair is derived
 * from the password, and the digest is the SHA-256 of the public key.
 *
 * For a token without a password, the same field stores the SHA-256 of the token's secret.  An
 * attacker still cannot pass off a public key as such a secret, because a secret must have 43 bytes
 * and the key has 32. */
static void digest_key(const struct login_fields *fields, unsigned char out[AUTH_DIGEST_SIZE])
{
    credential_digest(slice_of(fields->public_key, sizeof fields->public_key), out);
}

/* Writes a login token for the user with the id `user` to `text`.  `key` is the hash of the user's
 * password, and serves as the private key that signs the token.  `digest` receives the digest of
 * the matching public key, which is what the cluster stores for the user.  Returns false if memory
 * is exhausted. */
static bool login_token_make(uint64_t user, const unsigned char key[LOGIN_KEY_SIZE],
                             uint64_t wall_ms, char text[LOGIN_TOKEN_SIZE + 1],
                             unsigned char digest[AUTH_DIGEST_SIZE])
{
    struct login_fields fields;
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

static bool decode(struct slice token, uint64_t *user, struct login_fields *fields)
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
    struct login_fields fields;
    if (!decode(text, &out->id, &fields))
        return false;
    digest_key(&fields, out->digest);
    out->login.issued_ms = big_endian_get(fields.issued_ms, sizeof fields.issued_ms);
    return true;
}

bool login_token_is_signed(struct slice text)
{
    struct login_fields fields;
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
    /* Clear OpenSSL's error queue.  It belongs to the thread, so an error left there would be
     * blamed on the next TLS connection that this thread serves. */
    ERR_clear_error();
    return valid;
}

/* ---- passwords */

/* Derives a key pair from `password` and the user's salt.  Writes to `text` a login token that is
 * signed with the private key, and writes to `digest` the digest of the public key.
 *
 * The function does not check the password.  For that, the caller compares `digest` with
 * user->digest.  For an empty password the key pair is random, so the digests never match. */
static enum err derive(const struct auth_token *user, struct slice password, uint64_t wall_ms,
                       char text[LOGIN_TOKEN_SIZE + 1], unsigned char digest[AUTH_DIGEST_SIZE])
{
    /* With these parameters, scrypt needs 16 MiB.  Changing them invalidates all stored
     * passwords. */
    enum { N = 1 << 14, R = 8, P = 1 };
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
    if (err != OK)
        return err;
    return auth_same_digest(digest, user->digest) ? OK : ERR_UNAUTHENTICATED;
}

/* ---- the header */

static bool read_secret(const char *text, size_t size, struct authorization *out,
                        struct error_text *why)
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

static bool read_basic(struct slice text, struct authorization *out, struct error_text *why)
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

bool credential_read(const char *authorization, struct authorization *out, struct error_text *why)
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
