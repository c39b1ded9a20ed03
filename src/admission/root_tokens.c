/* root_tokens.c - reads the file that --root-token-file names.  The file has one token on each
 * line, so that an operator can add a new token before removing the old one.
 *
 * Only the digests of the tokens stay in memory.  The node checks the file for changes at most once
 * a second, and only while a root token is in use by a request or an open watch.  So a removed
 * token stops working within a second, and an idle node never touches the file. */
#include <admission/root_tokens.h>

#include <admission/credential.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/log.h>
#include <base/os/file_user.h>
#include <base/os/secret_file.h>
#include <base/slice.h>

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

enum { FILE_SIZE_MAX = ROOT_TOKENS_MAX * (CREDENTIAL_SECRET_MAX + 2), CHECK_INTERVAL_MS = 1000 };

struct root_tokens {
    pthread_mutex_t mutex; /* Protects all other fields. */
    char *path;
    struct root_digests digests;
    /* The stat of the file when it was last read.  has_changed compares it with the file's current
     * stat. */
    struct stat seen;
    uint64_t checked_ms;
};

static bool add_line(struct slice line, const char *path, size_t number, struct root_digests *out,
                     struct error_text *why)
{
    const char *text = line.data;
    struct credential credential;
    if (out->n == ROOT_TOKENS_MAX)
        return reject(why, "%.300s:%zu: the file contains more than %d tokens", path, number,
                      ROOT_TOKENS_MAX);
    for (size_t i = 0; i < line.size; i++)
        if (text[i] <= ' ' || text[i] > '~')
            return reject(why,
                          "%.300s:%zu: a token must have only visible characters, and no spaces",
                          path, number);
    if (line.size < CREDENTIAL_SECRET_MIN || line.size > CREDENTIAL_SECRET_MAX)
        return reject(why,
                      "%.300s:%zu: a token must have %d to %d characters, not %zu; to make one: "
                      "holdfast keygen",
                      path, number, CREDENTIAL_SECRET_MIN, CREDENTIAL_SECRET_MAX, line.size);
    if (credential_is_token(line, &credential))
        return reject(why,
                      "%.300s:%zu: this is a token issued by the cluster; to make one for root: "
                      "holdfast keygen",
                      path, number);
    credential_digest(line, out->at[out->n++]);
    return true;
}

static bool load(const char *path, struct root_digests *out, struct stat *seen,
                 struct error_text *why)
{
    char text[FILE_SIZE_MAX + 1];
    /* Get the file's status before reading the file.  If the file changes in between, the saved
     * status is then out of date, and the next check reads the file again. */
    if (file_user_stat(path, seen) != 0)
        memset(seen, 0, sizeof *seen);
    size_t size;
    bool good = secret_file_protect_and_read(path, FILE_SIZE_MAX, text, &size, why);
    out->n = 0;
    size_t number = 0;
    for (char *rest = text, *line; good && (line = secret_file_next(&rest, &number)) != NULL;)
        good = add_line(slice_text(line), path, number, out, why);
    explicit_bzero(text, sizeof text);
    return good;
}

bool root_tokens_open(const char *path, struct root_tokens **out, struct error_text *why)
{
    struct root_tokens *tokens = memory_new(sizeof *tokens);
    pthread_mutex_init(&tokens->mutex, NULL);
    tokens->path = memory_strdup(path);
    bool ok = load(path, &tokens->digests, &tokens->seen, why);
    if (ok && tokens->digests.n == 0)
        ok = reject(why, "%.300s contains no token; to make one: holdfast keygen > %s", path,
                    SHELL_PATH(path));
    if (ok) {
        *out = tokens;
        return true;
    }
    root_tokens_close(tokens);
    return false;
}

void root_tokens_close(struct root_tokens *tokens)
{
    if (tokens == NULL)
        return;
    pthread_mutex_destroy(&tokens->mutex);
    free(tokens->path);
    free(tokens);
}

static bool reload(struct root_tokens *tokens, struct error_text *why)
{
    struct root_digests fresh;
    if (!load(tokens->path, &fresh, &tokens->seen, why)) {
        log_error("the root tokens were not reloaded; the previous ones stay valid", "why=\"%s\"",
                  why->text);
        return false;
    }
    tokens->digests = fresh;
    if (fresh.n == 0)
        log_warn("no root tokens remain", "file=%s", tokens->path);
    else
        log_info("reloaded the root tokens", "file=%s tokens=%u", tokens->path, fresh.n);
    return true;
}

bool root_tokens_reload(struct root_tokens *tokens, struct error_text *why)
{
    pthread_mutex_lock(&tokens->mutex);
    bool good = reload(tokens, why);
    pthread_mutex_unlock(&tokens->mutex);
    return good;
}

static bool has_changed(const struct root_tokens *tokens)
{
    const struct stat *seen = &tokens->seen;
    struct stat now;
    if (file_user_stat(tokens->path, &now) != 0)
        return false;
    return now.st_ino != seen->st_ino || now.st_size != seen->st_size ||
           now.st_mtim.tv_sec != seen->st_mtim.tv_sec ||
           now.st_mtim.tv_nsec != seen->st_mtim.tv_nsec || now.st_mode != seen->st_mode;
}

void root_tokens_copy(struct root_tokens *tokens, uint64_t now_ms, struct root_digests *out)
{
    struct error_text why;
    pthread_mutex_lock(&tokens->mutex);
    if (now_ms - tokens->checked_ms >= CHECK_INTERVAL_MS) {
        tokens->checked_ms = now_ms;
        if (has_changed(tokens))
            (void)reload(tokens, &why);
    }
    *out = tokens->digests;
    pthread_mutex_unlock(&tokens->mutex);
}

bool root_tokens_have(struct root_tokens *tokens, const unsigned char digest[AUTH_DIGEST_SIZE],
                      uint64_t now_ms)
{
    struct root_digests digests;
    bool found = false;
    root_tokens_copy(tokens, now_ms, &digests);
    for (unsigned i = 0; i < digests.n; i++)
        found |= auth_same_digest(digest, digests.at[i]);
    return found;
}
