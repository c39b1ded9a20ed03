/* environment.c - the names, values and limits of the variables that `holdfast exec` sets. */
#include <cli/watch/environment.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <cli/session/output.h>

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    VARIABLES_MAX = 10 * 1000,
    VARIABLE_BYTES_MAX = 128 * 1024, /* Linux's limit for NAME=VALUE and its NUL. */
    /* Half of what Linux gives the arguments and the environment by default. */
    ALL_BYTES_MAX = 1024 * 1024,
    SHOWN_BYTES_MAX = 100,
};

/* With these, whoever may write a key could run code on every machine that reads it. */
static const char *const code_loading_names[] = {
    /* the dynamic linker and libraries */
    "LD_PRELOAD", "LD_AUDIT", "LD_LIBRARY_PATH*", "LD_ORIGIN_PATH", "LD_DEBUG*", "LD_PROFILE*",
    "GCONV_PATH", "GLIBC_TUNABLES", "LOCPATH", "NLSPATH", "OPENSSL_CONF*", "OPENSSL_ENGINES",
    "OPENSSL_MODULES", "KRB5_CONFIG", "GSS_MECH_CONFIG", "SASL_PATH", "GTK_MODULES",
    "GIO_EXTRA_MODULES", "QT_PLUGIN_PATH",
    /* shells, and where programs look for other programs and for their own settings */
    "PATH", "HOME", "SHELL", "BASH_ENV", "BASHOPTS", "SHELLOPTS", "PS[0124]", "PROMPT_COMMAND",
    "IFS", "CDPATH", "FPATH", "ZDOTDIR", "XDG_CONFIG_*", "XDG_DATA_*", "EDITOR", "VISUAL", "PAGER",
    "BROWSER", "LESSOPEN", "SSH_ASKPASS", "GIT_ASKPASS", "GIT_CONFIG*", "GIT_EDITOR",
    "GIT_EXEC_PATH", "GIT_EXTERNAL_DIFF", "GIT_PAGER", "GIT_PROXY_COMMAND", "GIT_SSH*",
    "GIT_TEMPLATE_DIR", "MAKEFILES", "MAKEFLAGS", "TAR_OPTIONS",
    /* language runtimes */
    "PYTHONPATH", "PYTHONHOME", "PYTHONSTARTUP", "PYTHONUSERBASE", "PYTHONWARNINGS",
    "PYTHONBREAKPOINT", "PYTHONINSPECT", "PYTHONPLATLIBDIR", "PYTHONPYCACHEPREFIX",
    "GUNICORN_CMD_ARGS", "PERL5*", "PERLLIB", "PERLIO*", "RUBYOPT", "RUBYLIB", "GEM_HOME",
    "GEM_PATH", "BUNDLE_GEMFILE", "NODE_OPTIONS", "NODE_PATH", "NPM_CONFIG_*", "*JAVA_OPTIONS",
    "JAVA_TOOL_OPTIONS", "JAVA_OPTS", "JAVA_HOME", "CLASSPATH", "DOTNET_STARTUP_HOOKS",
    "DOTNET_ADDITIONAL_DEPS", "DOTNET_ROOT*", "CORECLR_*", "LUA_INIT*", "LUA_PATH*", "LUA_CPATH*",
    "PHPRC", "PHP_INI_SCAN_DIR", "ERL_*FLAGS", "ERL_LIBS", "TCLLIBPATH", "R_PROFILE*"
};

/* A login, a container or a service manager sets these by itself.  So a value that is present is
 * not the user's choice to override a key, as it is for any other variable. */
static const char *const ambient_names[] = {
    /* logins and shells */
    "USER", "USERNAME", "LOGNAME", "MAIL", "LANG", "LANGUAGE", "LC_*", "TZ", "TERM", "COLORTERM",
    "DISPLAY", "PWD", "OLDPWD", "SHLVL", "TMPDIR", "SSH_AUTH_SOCK", "SSH_CLIENT", "SSH_CONNECTION",
    "SSH_TTY", "SUDO_*", "XDG_*",
    /* containers and systemd */
    "HOSTNAME", "container", "KUBERNETES_PORT*", "KUBERNETES_SERVICE_*", "INVOCATION_ID"
};

struct entry {
    char *key; /* Quoted and shortened, for messages. */
    char *name, *value;
};

static bool matches_any(const char *name, const char *const *patterns, size_t n, int flags)
{
    for (size_t i = 0; i < n; i++)
        if (fnmatch(patterns[i], name, flags) == 0)
            return true;
    return false;
}

/* Any letter case counts, because some programs, such as npm, accept any. */
static bool loads_code(const char *name)
{
    return matches_any(name, code_loading_names,
                       sizeof code_loading_names / sizeof code_loading_names[0], FNM_CASEFOLD);
}

static bool is_ambient(const char *name)
{
    return matches_any(name, ambient_names, sizeof ambient_names / sizeof ambient_names[0], 0);
}

static char *quoted(struct holdfast_bytes key)
{
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    text_quote(out, slice_of(key.data, key.size), SHOWN_BYTES_MAX);
    return text_stream_close(&stream);
}

/* Returns NULL if `rest` is not ASCII. */
static char *name_of(const unsigned char *rest, size_t size, bool keeps_case)
{
    char *name = memory_new(size + 1);
    for (size_t i = 0; i < size; i++) {
        if (!isascii(rest[i])) {
            free(name);
            return NULL;
        }
        int letter = keeps_case ? rest[i] : toupper(rest[i]);
        name[i] = (char)(isalnum(letter) ? letter : '_');
    }
    return name;
}

/* A value that was pushed as a file has what an editor puts around a line.  Returns NULL if it
 * contains a NUL. */
static char *value_of(const char *data, size_t size)
{
    static const char mark[] = "\xef\xbb\xbf";
    if (size > 0 && memchr(data, '\0', size) != NULL)
        return NULL;
    size_t start = size >= strlen(mark) && memcmp(data, mark, strlen(mark)) == 0 ? strlen(mark) : 0;
    while (size > start && (data[size - 1] == '\n' || data[size - 1] == '\r'))
        size--;
    char *value = memory_new(size - start + 1);
    if (size > start)
        memcpy(value, data + start, size - start);
    return value;
}

static bool is_overridden(const struct entry *entry)
{
    const char *present = getenv(entry->name);
    return present != NULL && strcmp(present, entry->value) != 0;
}

static bool add_entry(struct environment *out, size_t prefix_size, bool keeps_case,
                      const struct holdfast_kv *kv, struct error_text *why)
{
    const unsigned char *key = kv->key.data;
    bool is_folder = key[kv->key.size - 1] == '/' && kv->value.size == 0; /* Consul has these. */
    if (is_folder)
        return true;
    if (out->n_entries == VARIABLES_MAX)
        return reject(why, "the prefix has more than %d keys; choose a longer one", VARIABLES_MAX);
    struct entry *entry = &out->entries[out->n_entries++];
    *entry = (struct entry){ quoted(kv->key),
                             name_of(key + prefix_size, kv->key.size - prefix_size, keeps_case),
                             value_of(kv->value.data, kv->value.size) };
    if (entry->name == NULL || entry->name[0] == '\0' || isdigit((unsigned char)entry->name[0]))
        return reject(why,
                      "the key %s gives no name for a variable; after the prefix, it must be ASCII "
                      "that does not begin with a digit",
                      entry->key);
    if (loads_code(entry->name))
        return reject(why,
                      "the key %s would set %.*s, which makes programs load code; rename the key, "
                      "or delete it and set the variable yourself",
                      entry->key, SHOWN_BYTES_MAX, entry->name);
    if (entry->value == NULL)
        return reject(why,
                      "the value of %s has a NUL byte, which no variable can hold; if it is "
                      "UTF-16, save it as UTF-8",
                      entry->key);
    if (is_ambient(entry->name) && is_overridden(entry))
        return reject(why,
                      "the key %s would set %.*s, which has another value here, as logins and "
                      "containers set it; rename the key, or put this before holdfast: env -u %.*s",
                      entry->key, SHOWN_BYTES_MAX, entry->name, SHOWN_BYTES_MAX, entry->name);
    size_t bytes = strlen(entry->name) + strlen(entry->value) + sizeof "=";
    out->bytes += bytes;
    if (bytes > VARIABLE_BYTES_MAX || out->bytes > ALL_BYTES_MAX)
        return reject(why,
                      "the key %s does not fit: a variable may take %s, and all of them %s; "
                      "write large values to files with holdfast pull",
                      entry->key, SIZE_TEXT(VARIABLE_BYTES_MAX), SIZE_TEXT(ALL_BYTES_MAX));
    return true;
}

static bool read_entries(const struct session *session, struct holdfast_bytes prefix,
                         struct environment *out, struct holdfast_result **failure,
                         struct error_text *why)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    struct pager pager = { .range = &range };
    bool ok = true;
    range.prefix = prefix;
    while (ok && pager_next(session, &pager))
        for (size_t i = 0; ok && i < pager.page->n_kvs; i++)
            ok = add_entry(out, prefix.size, session->flags.keep_case, &pager.page->kvs[i], why);
    holdfast_result_free(pager.page);
    if (pager.failure != NULL) {
        *failure = pager.failure;
        return false;
    }
    if (ok && out->n_entries == 0) {
        char *shown = quoted(prefix);
        ok = reject(why, "no key begins with %s; to see which prefixes exist, run: holdfast usage",
                    shown);
        free(shown);
    }
    return ok;
}

static int compare_names(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = strcmp(x->name, y->name);
    return order != 0 ? order : strcmp(x->key, y->key);
}

static bool sort_distinct(struct environment *out, struct error_text *why)
{
    qsort(out->entries, out->n_entries, sizeof *out->entries, compare_names);
    for (const struct entry *entry = out->entries + 1; entry < out->entries + out->n_entries;
         entry++)
        if (strcmp(entry[-1].name, entry->name) == 0)
            return reject(why, "the keys %s and %s would both set %.*s; rename or delete one",
                          entry[-1].key, entry->key, SHOWN_BYTES_MAX, entry->name);
    return true;
}

static void choose_unset(struct environment *out)
{
    out->variables = memory_new_array(out->n_entries + 1, sizeof *out->variables);
    for (struct entry *entry = out->entries; entry < out->entries + out->n_entries; entry++) {
        if (getenv(entry->name) == NULL)
            out->variables[out->n++] = (struct subprocess_variable){ entry->name, entry->value };
        else if (is_overridden(entry))
            print_failure("%s is set already, so the key %s is ignored", entry->name, entry->key);
    }
}

bool environment_read(const struct session *session, struct holdfast_bytes prefix,
                      struct environment *out, struct holdfast_result **failure,
                      struct error_text *why)
{
    *out = (struct environment){ .entries = memory_new_array(VARIABLES_MAX, sizeof *out->entries) };
    *failure = NULL;
    bool ok = read_entries(session, prefix, out, failure, why) && sort_distinct(out, why);
    if (ok)
        choose_unset(out);
    else
        environment_fini(out);
    return ok;
}

bool environment_equals(const struct environment *a, const struct environment *b)
{
    bool equal = a->n == b->n;
    for (size_t i = 0; equal && i < a->n; i++)
        equal = strcmp(a->variables[i].name, b->variables[i].name) == 0 &&
                strcmp(a->variables[i].value, b->variables[i].value) == 0;
    return equal;
}

void environment_fini(struct environment *environment)
{
    for (size_t i = 0; i < environment->n_entries; i++) {
        free(environment->entries[i].key);
        free(environment->entries[i].name);
        free(environment->entries[i].value);
    }
    free(environment->entries);
    free(environment->variables);
}
