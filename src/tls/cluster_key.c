/* cluster_key.c - builds OpenSSL contexts that authenticate with a cluster key.
 *
 * The key is used as an external pre-shared key of TLS 1.3.  OpenSSL accepts a pre-shared key only
 * in the form of a session.  So for each handshake, we build a session whose secret is the key.
 *
 * The client identifies its key to the server by sending the key's name in plain text.  The name
 * is derived from a SHA-256 digest of the key, so it does not reveal the key. */
#include <tls/cluster_key.h>

#include <base/encoding/base64.h>
#include <base/os/secret_file.h>
#include <base/panic.h>
#include <base/slice.h>
#include <tls/context.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

enum { KEYS_MAX = 2, SECRET_SIZE = 32, NAME_SIZE = 8, FILE_MAX = 4096 };
enum { ENCODED_SIZE = 43 }; /* SECRET_SIZE bytes take 43 characters in unpadded base64. */

struct cluster_key {
    unsigned char secret[SECRET_SIZE], name[NAME_SIZE];
};

struct cluster_keys {
    unsigned n;
    struct cluster_key at[KEYS_MAX];
};

/* The indexes under which we attach data to OpenSSL's objects ("ex_data").  A context stores its
 * keys under `keys_index`, and a connection stores the name of its key under `name_index`. */
static int keys_index, name_index;
static pthread_once_t once = PTHREAD_ONCE_INIT;

static void free_keys(void *context, void *keys, CRYPTO_EX_DATA *data, int slot, long argl,
                      void *arg)
{
    (void)context, (void)data, (void)slot, (void)argl, (void)arg;
    if (keys != NULL)
        OPENSSL_clear_free(keys, sizeof(struct cluster_keys));
}

static void free_name(void *connection, void *name, CRYPTO_EX_DATA *data, int slot, long argl,
                      void *arg)
{
    (void)connection, (void)data, (void)slot, (void)argl, (void)arg;
    free(name);
}

static void make_indexes(void)
{
    keys_index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, free_keys);
    name_index = SSL_get_ex_new_index(0, NULL, NULL, NULL, free_name);
    require_memory(keys_index >= 0 && name_index >= 0);
}

/* ---- reading the key file */

static bool read_key(const char *line, size_t size, const char *scope, struct cluster_key *out)
{
    static const char label[] = "holdfast cluster key";
    unsigned char digest[EVP_MAX_MD_SIZE], text[sizeof label + SECRET_SIZE];
    size_t decoded, prefix_size = sizeof CLUSTER_KEY_PREFIX - 1;
    unsigned char secret[BASE64_DECODED_MAX(64)];
    if (size != prefix_size + ENCODED_SIZE || memcmp(line, CLUSTER_KEY_PREFIX, prefix_size) != 0 ||
        !base64_decode(BASE64_URL, slice_of(line + prefix_size, size - prefix_size), secret,
                       &decoded) ||
        decoded != SECRET_SIZE)
        return false;
    memcpy(out->secret, secret, SECRET_SIZE);
    bool good =
        scope == NULL || HMAC(EVP_sha256(), secret, SECRET_SIZE, (const unsigned char *)scope,
                              strlen(scope), out->secret, NULL) != NULL;
    memcpy(text, label, sizeof label);
    memcpy(text + sizeof label, out->secret, SECRET_SIZE);
    good &= EVP_Digest(text, sizeof text, digest, NULL, EVP_sha256(), NULL) == 1;
    memcpy(out->name, digest, NAME_SIZE);
    OPENSSL_cleanse(text, sizeof text);
    OPENSSL_cleanse(secret, sizeof secret);
    return good;
}

static bool read_keys(const char *path, const char *scope, struct cluster_keys *out,
                      struct error_text *why)
{
    char text[FILE_MAX + 1];
    size_t size_read;
    if (!secret_file_protect_and_read(path, FILE_MAX, text, &size_read, why))
        return false;
    bool good = true;
    out->n = 0;
    size_t number = 0;
    for (char *rest = text, *line; good && (line = secret_file_next(&rest, &number)) != NULL;) {
        good = out->n < KEYS_MAX && read_key(line, strlen(line), scope, &out->at[out->n]);
        if (good)
            out->n++;
    }
    OPENSSL_cleanse(text, sizeof text);
    if (good && out->n > 0)
        return true;
    if (good)
        return reject(why, "%.300s holds no cluster key; make one: holdfast keygen FILE", path);
    return reject(why,
                  "%.300s is not a cluster key file (line %zu): expected one or two lines that "
                  "begin with %s; make a new one: holdfast keygen FILE",
                  path, number, CLUSTER_KEY_PREFIX);
}

/* ---- the handshake */

static bool make_session(SSL *connection, const struct cluster_key *key, SSL_SESSION **out)
{
    static const unsigned char aes_128_gcm_sha256[] = { 0x13, 0x01 };
    const SSL_CIPHER *cipher = SSL_CIPHER_find(connection, aes_128_gcm_sha256);
    SSL_SESSION *session = SSL_SESSION_new();
    void *name = malloc(NAME_SIZE);
    if (cipher != NULL && session != NULL && name != NULL &&
        SSL_SESSION_set1_master_key(session, key->secret, SECRET_SIZE) == 1 &&
        SSL_SESSION_set_cipher(session, cipher) == 1 &&
        SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1) {
        memcpy(name, key->name, NAME_SIZE);
        free(SSL_get_ex_data(connection, name_index));
        if (SSL_set_ex_data(connection, name_index, name) == 1) {
            *out = session;
            return true;
        }
        SSL_set_ex_data(connection, name_index, NULL);
    }
    free(name);
    SSL_SESSION_free(session);
    return false;
}

static const struct cluster_keys *keys_of(const SSL_CTX *context)
{
    return SSL_CTX_get_ex_data(context, keys_index);
}

static const struct cluster_key *find(const struct cluster_keys *keys, const void *name)
{
    for (unsigned i = 0; i < keys->n; i++)
        if (CRYPTO_memcmp(keys->at[i].name, name, NAME_SIZE) == 0)
            return &keys->at[i];
    return NULL;
}

/* On the server, OpenSSL calls this with the name of the key that the client offers.  For an
 * unknown name, we report success without a session.  The handshake then fails later, because the
 * server has no certificate to fall back on. */
static int on_find_session(SSL *connection, const unsigned char *name, size_t size,
                           SSL_SESSION **out)
{
    const struct cluster_keys *keys = keys_of(SSL_get_SSL_CTX(connection));
    const struct cluster_key *key = size == NAME_SIZE ? find(keys, name) : NULL;
    *out = NULL;
    return key == NULL || make_session(connection, key, out);
}

/* On the client, OpenSSL calls this to get the pre-shared key to offer to the server.  If the
 * server has asked for a second ClientHello, `digest` is the hash function that the server chose.
 * Our keys work only with SHA-256, so no key is offered if the server chose another one. */
static int on_use_session(SSL *connection, const EVP_MD *digest, const unsigned char **name,
                          size_t *size, SSL_SESSION **out)
{
    const struct cluster_keys *keys = keys_of(SSL_get_SSL_CTX(connection));
    const struct cluster_key *key = &keys->at[(uintptr_t)SSL_get_app_data(connection) % keys->n];
    *out = NULL;
    *name = key->name;
    *size = NAME_SIZE;
    if (digest != NULL && !EVP_MD_is_a(digest, "SHA256"))
        return 1;
    return make_session(connection, key, out);
}

SSL_CTX *cluster_key_context(const struct tls_files *files, bool server, struct error_text *why)
{
    const char *path = files->cluster_key;
    pthread_once(&once, make_indexes);
    struct cluster_keys *keys = OPENSSL_zalloc(sizeof *keys);
    require_memory(keys != NULL);
    SSL_CTX *context =
        read_keys(path, files->key_scope, keys, why) ? context_new(files, server, why) : NULL;
    if (context == NULL || SSL_CTX_set_ex_data(context, keys_index, keys) != 1) {
        OPENSSL_clear_free(keys, sizeof *keys);
        SSL_CTX_free(context);
        return NULL;
    }
    /* Allow only a cipher suite with SHA-256.  If a suite with SHA-384 were chosen, the server
     * would ignore the pre-shared key. */
    if (SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") != 1) {
        tls_reject(why, "OpenSSL rejects the settings for", path);
        SSL_CTX_free(context);
        return NULL;
    }
    if (server) {
        SSL_CTX_set_psk_find_session_callback(context, on_find_session);
    } else {
        /* A server that knows the pre-shared key sends no certificate.  A server that lacks the key
         * could send a certificate instead, and by default OpenSSL would accept it unchecked.  So
         * turn verification on.  The client trusts no CA, so every certificate fails. */
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
        SSL_CTX_set_psk_use_session_callback(context, on_use_session);
    }
    return context;
}

unsigned cluster_key_count(const SSL_CTX *context)
{
    pthread_once(&once, make_indexes);
    const struct cluster_keys *keys = keys_of(context);
    return keys != NULL ? keys->n : 0;
}

void cluster_key_choose(SSL *connection, unsigned slot)
{
    SSL_set_app_data(connection, (void *)(uintptr_t)slot);
}

bool cluster_key_is_used(const SSL *connection)
{
    pthread_once(&once, make_indexes);
    return SSL_get_ex_data(connection, name_index) != NULL;
}

bool cluster_key_accepts(const SSL_CTX *context, const SSL *connection)
{
    const struct cluster_keys *keys = keys_of(context);
    const void *name = SSL_get_ex_data(connection, name_index);
    return keys != NULL && name != NULL && find(keys, name) != NULL;
}
