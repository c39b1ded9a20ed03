/* connect.c - collects a command's connection settings, reads its token, and opens the client
 * handle. */
#include <tools/connect.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/config/paths.h>
#include <base/config/settings.h>
#include <base/config/variables.h>
#include <base/error_text.h>
#include <base/os/secret_file.h>
#include <base/os/text_file.h>

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PATH_SIZE_MAX = 4096, KEY_FILE_MAX = 64 * 1024, TOKEN_SIZE_MAX = 1024 };
enum { EMPTY_FILE_WAIT_MS = 10 * 1000, EMPTY_FILE_POLL_MS = 20 };
/* Few enough that a node does not lock the address out for guessing tokens. */
enum { REFUSALS_MAX = 5, REFUSAL_PAUSE_MS = 1000 };

/* ---- Reading the profile */

enum { PROFILE_SETTINGS = 6 };

struct profile {
    struct connect connect;
    /* Relative paths in the profile are resolved against `folder`, which contains it. */
    char folder[PATH_SIZE_MAX], path[PATH_SIZE_MAX];
    size_t lines[PROFILE_SETTINGS]; /* Of each setting, or 0. */
};

static const struct flag profile_settings[] = {
    CONNECT_FLAGS(struct profile, connect, 0),
    { .name = NULL },
};
static_assert(sizeof profile_settings / sizeof profile_settings[0] == PROFILE_SETTINGS + 1);

/* Builds the path of the profile, and returns true if that file exists.  The path is
 * $XDG_CONFIG_HOME/holdfast, or ~/.config/holdfast if that variable is not set. */
static bool find_profile(char folder[PATH_SIZE_MAX], char path[PATH_SIZE_MAX])
{
    enum { FILE_NAME_BYTES = 16 };
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
    int size;
    if (config != NULL && config[0] == '/')
        size = snprintf(folder, PATH_SIZE_MAX, "%s", config);
    else if (home != NULL && home[0] == '/')
        size = snprintf(folder, PATH_SIZE_MAX, "%s/.config", home);
    else
        return false;
    return size < PATH_SIZE_MAX - FILE_NAME_BYTES &&
           snprintf(path, PATH_SIZE_MAX, "%s/holdfast", folder) < PATH_SIZE_MAX &&
           access(path, F_OK) == 0;
}

static char *absolute(const char *folder, const char *path)
{
    char out[2 * PATH_SIZE_MAX];
    const char *home = getenv("HOME");
    if (strncmp(path, "~/", 2) == 0 && home != NULL)
        snprintf(out, sizeof out, "%s%s", home, path + 1);
    else if (path[0] == '/')
        snprintf(out, sizeof out, "%s", path);
    else
        snprintf(out, sizeof out, "%s/%s", folder, path);
    return memory_strdup(out);
}

static bool set_from_profile(void *arg, const char *where, size_t line, const char *name,
                             const char *value, struct error_text *why)
{
    struct profile *profile = arg;
    const char *rest;
    const struct flag *flag = flags_find(profile_settings, 0, name, &rest);
    if (flag == NULL || strcmp(flag->name, name) != 0)
        return reject(why,
                      "%.200s: there is no setting %.60s; a profile has endpoints, cacert, "
                      "cert, key, token-file and insecure",
                      where, name);
    profile->lines[flag - profile_settings] = line;
    bool is_path = flag->read == flag_path;
    const char *kept = is_path ? absolute(profile->folder, value) : memory_strdup(value);
    if (flag->read(flag, kept, (char *)profile + flag->at, why))
        return true;
    return reject(why, "%.200s: %s: %.400s", where, name, why->text);
}

static const char *value_of(const struct connect *connect, const struct flag *setting)
{
    static_assert(offsetof(struct profile, connect) == 0);
    return *(const char *const *)((const char *)connect + setting->at);
}

static bool is_about(const char *message, const struct flag *setting, const char *value)
{
    if (setting->read != flag_path)
        return strstr(message, "http://") != NULL || strstr(message, " endpoints; ") != NULL;
    return strstr(message, value) != NULL ||
           (flags_list_has("cert key", setting->name) && strstr(message, "cert and key") != NULL);
}

/* Reports a setting that was refused after the profile had been read, with its line there. */
static int refuse_setting(const struct connect *connect, const struct profile *profile,
                          const char *why)
{
    for (size_t i = 0; i < PROFILE_SETTINGS; i++) {
        const struct flag *setting = &profile_settings[i];
        if (profile->lines[i] == 0 || setting->read == flag_true)
            continue;
        const char *value = value_of(connect, setting);
        bool is_in_force = value == value_of(&profile->connect, setting);
        if (is_in_force && is_about(why, setting, value))
            return usage_error("%s:%zu: %s: %s", profile->path, profile->lines[i], setting->name,
                               why);
    }
    return usage_error("%s", why);
}

/* ---- Merging the flags, the environment and the profile */

/* A value that came from a file, as with $(cat FILE) or --env-file, may still have that file's mark
 * and line end.  It is cleaned in the environment, which owns the memory. */
static const char *variable(const char *name)
{
    struct error_text why;
    const char *text = getenv(name);
    if (text == NULL)
        return NULL;
    char *clean = memory_strdup(text);
    size_t size = strlen(clean);
    bool is_text = text_file_clean(name, clean, &size, &why);
    while (size > 0 && clean[size - 1] == '\n')
        clean[--size] = '\0';
    if (is_text && strcmp(clean, text) != 0)
        setenv(name, clean, true);
    explicit_bzero(clean, size);
    free(clean);
    text = getenv(name);
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static void fill(const char **setting, const char *value)
{
    if (*setting == NULL)
        *setting = value;
}

/* Fills the unset fields of `connect` from `from`.  A certificate and its key must come from the
 * same source, so neither is copied if `connect` has one of them.  The same holds for the token and
 * the token file. */
static void fill_all(struct connect *connect, const struct connect *from)
{
    bool has_certificate = connect->cert != NULL || connect->key != NULL;
    bool has_token = connect->token != NULL || connect->token_file != NULL;
    fill(&connect->endpoints, from->endpoints);
    fill(&connect->cacert, from->cacert);
    if (!has_certificate) {
        connect->cert = from->cert;
        connect->key = from->key;
    }
    if (!has_token) {
        connect->token = from->token;
        connect->token_file = from->token_file;
    }
    connect->insecure = connect->insecure || from->insecure;
}

/* Reads the token from the token file.  The token is the first line that is neither empty nor a
 * comment.  So a server's file of root tokens, which may have comments and several tokens, also
 * works as a client's token file. */
static bool read_token(const char *path, char text[TOKEN_FILE_MAX + 1], struct error_text *why)
{
    size_t size;
    if (!secret_file_read(path, TOKEN_FILE_MAX, text, &size, why))
        return false;
    size_t number = 0;
    const char *line = secret_file_next(&(char *){ text }, &number);
    if (line == NULL)
        return reject(why, "%s holds no token", path);
    if (strpbrk(line, " \t") != NULL)
        return reject(why, "%s:%zu: the token has spaces; put it on a line by itself", path,
                      number);
    for (size_t i = 0; line[i] != '\0'; i++)
        if (line[i] < '!' || line[i] > '~' || i == TOKEN_SIZE_MAX)
            return reject(why, "%s:%zu: a token has at most %d characters, all visible ASCII", path,
                          number, TOKEN_SIZE_MAX);
    memmove(text, line, strlen(line) + 1);
    return true;
}

bool connect_can_reread(const char *path)
{
    struct stat about;
    for (unsigned waited_ms = 0; waited_ms < EMPTY_FILE_WAIT_MS; waited_ms += EMPTY_FILE_POLL_MS) {
        if (stat(path, &about) != 0 || !S_ISREG(about.st_mode))
            return false;
        if (about.st_size > 0)
            return true;
        poll(NULL, 0, EMPTY_FILE_POLL_MS);
    }
    return false;
}

bool connect_reread_token(const char *path, char *out, size_t size)
{
    char text[TOKEN_FILE_MAX + 1];
    struct error_text why;
    if (!connect_can_reread(path))
        return false;
    bool is_read = read_token(path, text, &why);
    if (!is_read)
        print_failure("%s", why.text);
    bool fits = is_read && strlen(text) < size;
    if (fits)
        strcpy(out, text);
    explicit_bzero(text, sizeof text);
    return fits;
}

static bool on_token_refused(void *path, char *out, size_t size)
{
    return connect_reread_token(path, out, size);
}

/* Checks that the private key file at `path` is readable, is not too large, and has permissions
 * that secret_file_read accepts.  If not, returns false and describes the problem in `why`.  The
 * contents are discarded, because the client library loads the key itself. */
static bool check_key(const char *path, struct error_text *why)
{
    char *text = memory_new(KEY_FILE_MAX + 1);
    size_t size;
    bool ok = secret_file_read(path, KEY_FILE_MAX, text, &size, why);
    explicit_bzero(text, KEY_FILE_MAX);
    free(text);
    return ok;
}

static bool merge_sources(struct connect *connect, struct profile *profile, struct error_text *why)
{
    static const struct flag variables[] = {
        { .name = "endpoints" }, { .name = "token" }, { .name = "token-file" },
        { .name = "cacert" },    { .name = "cert" },  { .name = "key" },
        { .name = NULL },
    };
    if (!variables_check_names(variables, why))
        return false;
    struct connect environment = {
        .endpoints = variable("HOLDFAST_ENDPOINTS"),
        .cacert = variable("HOLDFAST_CACERT"),
        .cert = variable("HOLDFAST_CERT"),
        .key = variable("HOLDFAST_KEY"),
        .token = variable("HOLDFAST_TOKEN"),
    };
    if (environment.token == NULL)
        environment.token_file = variable("HOLDFAST_TOKEN_FILE");
    fill_all(connect, &environment);
    if (connect->endpoints == NULL && find_profile(profile->folder, profile->path)) {
        if (!settings_read(profile->path, set_from_profile, profile, why))
            return false;
        fill_all(connect, &profile->connect);
    }
    if (connect->endpoints == NULL && variable("ETCDCTL_ENDPOINTS") != NULL)
        fputs("holdfast: ETCDCTL_ENDPOINTS is ignored; set HOLDFAST_ENDPOINTS\n", stderr);
    fill(&connect->endpoints, "localhost:8001,8002,8003");
    const char *const files[][2] = { { "HOLDFAST_CACERT", connect->cacert },
                                     { "HOLDFAST_CERT", connect->cert },
                                     { "HOLDFAST_KEY", connect->key },
                                     { "HOLDFAST_TOKEN_FILE", connect->token_file } };
    /* Only a variable can fail here, because flag_path has checked the other sources. */
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        if (files[i][1] != NULL && !path_check_argument(files[i][1], why))
            return reject(why, "%s: %s", files[i][0], why->text);
    return true;
}

static bool read_secrets(struct connect *connect, struct error_text *why)
{
    static char token[TOKEN_FILE_MAX + 1];
    if (connect->token == NULL && connect->token_file != NULL) {
        if (!read_token(connect->token_file, token, why))
            return false;
        connect->token = token;
    }
    return connect->key == NULL || check_key(connect->key, why);
}

int connect_open(struct connect *connect, struct holdfast_options *options, struct holdfast **out)
{
    static struct profile profile;
    struct error_text why;
    if (!merge_sources(connect, &profile, &why))
        return usage_error("%s", why.text);
    if (!read_secrets(connect, &why))
        return refuse_setting(connect, &profile, why.text);
    options->user_agent = "holdfast";
    options->token = connect->token;
    options->read_token = connect->token_file != NULL ? on_token_refused : NULL;
    options->read_token_arg = (void *)(uintptr_t)connect->token_file;
    options->cacert = connect->cacert;
    options->cert = connect->cert;
    options->key = connect->key;
    options->insecure = connect->insecure;
    if (holdfast_open(connect->endpoints, options, out, why.text) != HOLDFAST_OK)
        return refuse_setting(connect, &profile, why.text);
    return COMMAND_OK;
}

/* ---- Telling lasting errors from outages */

bool connect_is_refusal(const struct holdfast_result *result)
{
    return result->error == HOLDFAST_UNAUTHENTICATED || result->error == HOLDFAST_FORBIDDEN ||
           result->error == HOLDFAST_UNTRUSTED;
}

static bool is_outage(enum holdfast_error error)
{
    return error == HOLDFAST_OVERLOADED || error == HOLDFAST_NO_LEADER ||
           error == HOLDFAST_TOO_STALE || error == HOLDFAST_NO_SPACE ||
           error == HOLDFAST_SHUTTING_DOWN || error == HOLDFAST_STATE_DIFFERS ||
           error == HOLDFAST_TIMEOUT || error == HOLDFAST_UNREACHABLE ||
           error == HOLDFAST_BROKEN_ANSWER || error == HOLDFAST_SERVER_ERROR;
}

bool connect_should_retry(struct connect_retry *retry, const struct holdfast_result *result)
{
    if (result->error == HOLDFAST_OK) {
        *retry = (struct connect_retry){ .has_worked = true };
        return true;
    }
    if (!connect_is_refusal(result) && !connect_is_foreign(result))
        return is_outage(result->error);
    if (!retry->has_worked || ++retry->refusals >= REFUSALS_MAX)
        return false;
    poll(NULL, 0, REFUSAL_PAUSE_MS);
    return true;
}

bool connect_is_foreign(const struct holdfast_result *result)
{
    return result->http_status == 404 && result->code[0] == '\0';
}
