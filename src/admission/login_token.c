/* login_token.c - a login token proves that a node saw the user's password at a certain time.
 *
 * The password's hash is an Ed25519 private key, and the cluster stores the digest of the public
 * key.  A token is hf_ID_REST, where REST has the public key, the time, and a signature of id and
 * time.  So any node can check it and a login writes nothing, yet neither an old token nor a backup
 * is enough to make a new one. */
#include "login_token.h"

#include <holdfast/base64.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <sha256.h>
#include <stdio.h>

struct fields {
    unsigned char public_key[LOGIN_KEY_SIZE];
    unsigned char issued_ms[8];
    unsigned char signature[64];
};

enum { ID_AT = 3, ID_SIZE = 16, FIELDS_AT = ID_AT + ID_SIZE + 1, MESSAGE_SIZE = 16 };
_Static_assert(FIELDS_AT + (4 * sizeof(struct fields) + 2) / 3 == LOGIN_TOKEN_SIZE,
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
    SHA256_CTX sha256;
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, fields->public_key, sizeof fields->public_key);
    SHA256_Final(out, &sha256);
}

bool login_token_make(uint64_t user, const unsigned char key[LOGIN_KEY_SIZE], uint64_t wall_ms,
                      char text[LOGIN_TOKEN_SIZE + 1], unsigned char digest[AUTH_DIGEST_SIZE])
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
    base64_encode(BASE64_URL, slice_of(&fields, sizeof fields), text + FIELDS_AT);
    text[LOGIN_TOKEN_SIZE] = '\0';
    digest_key(&fields, digest);
    return true;
}

static bool decode(struct slice token, uint64_t *user, struct fields *fields)
{
    const char *text = token.data;
    unsigned char bytes[BASE64_DECODED_MAX(LOGIN_TOKEN_SIZE - FIELDS_AT)];
    size_t size;
    if (token.size != LOGIN_TOKEN_SIZE || memcmp(text, "hf_", ID_AT) != 0 ||
        text[FIELDS_AT - 1] != '_' || !text_read_id(slice_of(text + ID_AT, ID_SIZE), user) ||
        !base64_decode(BASE64_URL, slice_of(text + FIELDS_AT, token.size - FIELDS_AT), bytes,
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
