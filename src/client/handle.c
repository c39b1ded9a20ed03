/* handle.c - opens and closes a library handle: its options, its credentials, and the pool of
 * idle connections that its threads share. */
#include <client/handle.h>

#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <client/buffer.h>
#include <client/fork.h>
#include <client/tls_errors.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* A handle keeps at most this many unused `struct connection`s for later calls. */
    CONNECTIONS_IDLE_MAX = 16,
    DEFAULT_TIMEOUT_MS = 5000,
    DEFAULT_ANSWER_MAX = 128 * 1024 * 1024,
};

static pthread_once_t curl_once = PTHREAD_ONCE_INIT;
static bool has_fork_handlers;

static void init_curl(void)
{
    /* This function can run twice despite pthread_once: if another thread forks in the middle of
     * it, pthread_once starts over in the child process.  So register the fork handlers only if the
     * first run has not done so. */
    if (!has_fork_handlers)
        has_fork_handlers = fork_init();
    fork_block();
    curl_global_init(CURL_GLOBAL_DEFAULT);
    fork_allow();
}

/* Before 7.87, libcurl lets OpenSSL write to the socket, so a node that goes away would kill the
 * application with SIGPIPE.  The loaded library can be older than the one that configure saw. */
static bool curl_is_recent(struct error_text *why)
{
    const curl_version_info_data *loaded = curl_version_info(CURLVERSION_NOW);
    if (loaded->version_num >= CURL_VERSION_BITS(7, 87, 0))
        return true;
    return reject(why, "libcurl %s is too old; install libcurl 7.87 or newer", loaded->version);
}

static void handle_free(struct holdfast *db)
{
    if (db == NULL)
        return;
    pthread_mutex_destroy(&db->lock);
    wipe_secret(db->token, sizeof(db->token));
    free(db->user_agent);
    free(db->cacert);
    free(db->cert);
    free(db->key);
    free(db);
}

static enum holdfast_error open_fail(struct holdfast *db, enum holdfast_error error,
                                     const char *why, char *message)
{
    if (message != NULL)
        text_copy(message, HOLDFAST_MESSAGE_MAX, slice_text(why));
    handle_free(db);
    return error;
}

/* Stores a copy of `text` in *out, or NULL if `text` is NULL or empty.  Returns false if memory ran
 * out. */
static bool copy_text(const char *text, char **out)
{
    *out = text != NULL && text[0] != '\0' ? strdup(text) : NULL;
    return text == NULL || text[0] == '\0' || *out != NULL;
}

enum holdfast_error holdfast_open(const char *endpoints, const struct holdfast_options *options,
                                  struct holdfast **out, char message[HOLDFAST_MESSAGE_MAX])
{
    struct holdfast_options o = HOLDFAST_OPTIONS_INIT;
    struct buffer agent = { 0 };
    struct error_text why;
    *out = NULL;
    if (options != NULL)
        memcpy(&o, options, options->size < sizeof(o) ? options->size : sizeof(o));
    struct holdfast *db = calloc(1, sizeof(*db));
    if (db == NULL)
        return open_fail(db, HOLDFAST_NO_MEMORY, "out of memory", message);
    pthread_mutex_init(&db->lock, NULL);
    if (!copy_text(o.cacert, &db->cacert) || !copy_text(o.cert, &db->cert) ||
        !copy_text(o.key, &db->key))
        return open_fail(db, HOLDFAST_NO_MEMORY, "out of memory", message);
    if (o.token != NULL && !token_is_valid(o.token)) {
        error_text_set(&why, "the token has spaces or line breaks, or is longer than %d characters",
                       TOKEN_MAX);
        return open_fail(db, HOLDFAST_BAD_ARGUMENT, why.text, message);
    }
    snprintf(db->token, sizeof(db->token), "%s", o.token != NULL ? o.token : "");
    db->read_token = o.read_token;
    db->read_token_arg = o.read_token_arg;
    db->nodes.protect_token = db->token[0] != '\0' && !o.insecure;
    if (!tls_check_files(db, &why) ||
        !nodes_init(&db->nodes, endpoints, db->cacert != NULL || db->cert != NULL, &why))
        return open_fail(db, HOLDFAST_BAD_ARGUMENT, why.text, message);
    if (o.user_agent != NULL) {
        buffer_text(&agent, o.user_agent);
        buffer_text(&agent, " ");
    }
    buffer_text(&agent, "libholdfast/" PACKAGE_VERSION);
    db->user_agent = agent.data;
    pthread_once(&curl_once, init_curl);
    if (!curl_is_recent(&why))
        return open_fail(db, HOLDFAST_BAD_ARGUMENT, why.text, message);
    if (agent.failed || !has_fork_handlers)
        return open_fail(db, HOLDFAST_NO_MEMORY, "out of memory", message);
    db->timeout_ms = o.timeout_ms == 0 ? DEFAULT_TIMEOUT_MS : o.timeout_ms;
    db->no_idempotency_keys = (o.flags & HOLDFAST_NO_IDEMPOTENCY_KEYS) != 0;
    db->answer_max = o.answer_max == 0 ? DEFAULT_ANSWER_MAX : o.answer_max;
    fork_add_handle(db);
    *out = db;
    return HOLDFAST_OK;
}

void leftover_free(struct leftover *leftover)
{
    wipe_secret(leftover->token, sizeof leftover->token);
    free(leftover);
}

void handle_add_leftover(struct holdfast *db, struct leftover *leftover)
{
    pthread_mutex_lock(&db->lock);
    bool fits = db->n_leftovers < LEFTOVERS_MAX;
    if (fits) {
        leftover->serial = ++db->last_serial;
        leftover->next = db->leftovers;
        db->leftovers = leftover;
        db->n_leftovers++;
    }
    pthread_mutex_unlock(&db->lock);
    if (!fits)
        leftover_free(leftover);
}

bool handle_copy_leftover(struct holdfast *db, struct leftover **copy)
{
    pthread_mutex_lock(&db->lock);
    bool exists = db->n_leftovers > 0;
    *copy = exists ? malloc(db->leftovers->size) : NULL;
    if (*copy != NULL)
        memcpy(*copy, db->leftovers, db->leftovers->size);
    pthread_mutex_unlock(&db->lock);
    return exists;
}

void handle_remove_leftover(struct holdfast *db, uint64_t serial)
{
    pthread_mutex_lock(&db->lock);
    struct leftover **link = &db->leftovers;
    for (uint32_t i = 0; i < db->n_leftovers; i++, link = &(*link)->next) {
        struct leftover *leftover = *link;
        if (leftover->serial == serial) {
            *link = leftover->next;
            db->n_leftovers--;
            leftover_free(leftover);
            break;
        }
    }
    pthread_mutex_unlock(&db->lock);
}

void handle_close(struct holdfast *db)
{
    fork_remove_handle(db);
    while (db->leftovers != NULL) {
        struct leftover *leftover = db->leftovers;
        db->leftovers = leftover->next;
        leftover_free(leftover);
    }
    while (db->idle != NULL) {
        struct connection *connection = db->idle;
        db->idle = connection->next;
        curl_handles_free(connection);
    }
    handle_free(db);
}

bool handle_start_thread(pthread_t *thread, void *(*run)(void *arg), void *arg)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(thread, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error == 0;
}

enum holdfast_error holdfast_set_token(struct holdfast *db, const char *token)
{
    if (token == NULL || token[0] == '\0' || !token_is_valid(token))
        return HOLDFAST_BAD_ARGUMENT;
    pthread_mutex_lock(&db->lock);
    /* Refuse a handle that was opened without a token.  For such a handle, holdfast_open has not
     * checked that it is safe to send a token to the endpoints. */
    bool had = db->token[0] != '\0';
    if (had && strcmp(db->token, token) != 0) {
        db->token_version++;
        memset(db->token, 0, sizeof(db->token));
        memcpy(db->token, token, strlen(token));
    }
    pthread_mutex_unlock(&db->lock);
    return had ? HOLDFAST_OK : HOLDFAST_BAD_ARGUMENT;
}

unsigned handle_token_version(struct holdfast *db)
{
    pthread_mutex_lock(&db->lock);
    unsigned version = db->token_version;
    pthread_mutex_unlock(&db->lock);
    return version;
}

bool handle_renew_token(struct holdfast *db, const struct holdfast_result *result, unsigned version)
{
    bool is_refused =
        result->error == HOLDFAST_UNAUTHENTICATED || result->error == HOLDFAST_FORBIDDEN;
    if (!is_refused || db->read_token == NULL)
        return false;
    char token[TOKEN_MAX + 1] = "";
    if (db->read_token(db->read_token_arg, token, sizeof(token)))
        holdfast_set_token(db, token);
    wipe_secret(token, sizeof(token));
    return handle_token_version(db) != version;
}

size_t holdfast_nodes(struct holdfast *db, char (*urls)[HOLDFAST_URL_MAX], size_t max)
{
    for (size_t i = 0; i < db->nodes.n_endpoints && i < max; i++)
        memcpy(urls[i], db->nodes.slots[i].url, HOLDFAST_URL_MAX);
    return db->nodes.n_endpoints;
}

struct connection *connection_take(struct holdfast *db)
{
    pthread_mutex_lock(&db->lock);
    struct connection *connection = db->idle;
    if (connection != NULL) {
        db->idle = connection->next;
        db->n_idle--;
    }
    pthread_mutex_unlock(&db->lock);
    return connection != NULL ? connection : curl_handles_new();
}

void connection_return(struct holdfast *db, struct connection *connection)
{
    pthread_mutex_lock(&db->lock);
    if (db->n_idle < CONNECTIONS_IDLE_MAX) {
        connection->next = db->idle;
        db->idle = connection;
        db->n_idle++;
        connection = NULL;
    }
    pthread_mutex_unlock(&db->lock);
    curl_handles_free(connection);
}
