/* wrong_guesses.c - the words of other stores, each with the request that does the same here. */
#include <api/wrong_guesses.h>

#include <base/config/flags.h>
#include <base/encoding/text.h>

#include <ctype.h>
#include <string.h>

struct guess {
    const char *words; /* In lower case, and separated by spaces. */
    const char *hint;
};

static const char TTL_HINT[] = "for a key that expires, use PUT /kv/{key}?ttl=30s or POST "
                               "/touch?key=hello&ttl=30s; POST /leases and the operations of a "
                               "batch take \"ttl\" in the body";
static const char WATCH_HINT[] = "to wait for a change, use GET /watch?key=hello&wait=30s";
static const char LOCK_HINT[] = "POST /locks/{lock} takes a lock, and POST /leases grants a lease";

/* The words are the first segment of a path, after any version. */
static const struct guess paths[] = {
    { "kv key keys get set put del delete list scan",
      "GET, PUT and DELETE /kv/{key} work on one key, and GET /kv?prefix=app/ lists keys" },
    { "db query execute sql",
      "there is no SQL; keys are at /kv/{key}, transactions at POST /txn, and a backup at GET "
      "/snapshot" },
    { "mget mset multi incr incrby decr lpush rpush lpop rpop blpop",
      "POST /batch has the operations get, set, add (for counters), append and pop (for queues)" },
    { "expire setex ttl", TTL_HINT },
    { "subscribe publish", WATCH_HINT },
    { "session", LOCK_HINT },
    { "agent machines members nodes", "GET /cluster/info lists the members" },
    { "catalog", "each service puts a key with ?ttl=, and GET /kv?prefix= lists them" },
    { "ping", "use GET /health" },
};

static const struct guess parameters[] = {
    { "prefix recurse recursive dir",
      "select keys by their prefix, with no key and no slash after /kv, as in /kv?prefix=app/" },
    { "keys", "for keys without values, use GET /kv?prefix=app/&keys_only" },
    { "separator", "for one level of keys, use GET /kv?prefix=app/&delimiter=/" },
    { "pattern", "use GET /kv?match=app/*" },
    { "value", "a PUT has the value in its body, as in {\"value\":\"world\"}" },
    { "ttl ex px expire expires refresh", TTL_HINT },
    { "cas previndex", "to compare and swap, use ?if_revision= with the key's revision" },
    { "prevvalue", "to compare a value, use POST /txn" },
    { "prevexist nx xx", "with the header If-None-Match: * the key must not exist, and with "
                         "If-Match: * it must exist" },
    { "wait waitindex index watch", WATCH_HINT },
    { "acquire release", LOCK_HINT },
    { "stale consistent quorum level freshness",
      "reads are linearizable, unless they have ?consistency=lease or ?consistency=stale" },
    { "token", "send a token in the header Authorization: Bearer TOKEN" },
    { "pretty", "to indent a response, pipe it into jq" },
};

enum { WORD_MAX = 16 }; /* Above the size of every word, so a word that was cut off matches none. */

static const char *find_hint(const struct guess *guesses, size_t n, struct slice word)
{
    char lower[WORD_MAX];
    text_copy(lower, sizeof lower, word);
    for (char *c = lower; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    for (size_t i = 0; i < n; i++)
        if (flags_list_has(guesses[i].words, lower))
            return guesses[i].hint;
    return NULL;
}

/* Removes the first segment from `path`, and returns it without its slash. */
static struct slice take_segment(struct slice *path)
{
    if (path->size == 0)
        return *path;
    const char *start = (const char *)path->data + 1;
    size_t left = path->size - 1;
    const char *slash = memchr(start, '/', left);
    size_t size = slash != NULL ? (size_t)(slash - start) : left;
    *path = slice_of(start + size, left - size);
    return slice_of(start, size);
}

const char *wrong_guesses_path_hint(struct slice path)
{
    static const struct guess version = {
        "api v1 v2",
        "paths begin with no version, and GET / lists them; of etcd's APIs, only v3 is served"
    };
    const char *fallback = NULL;
    struct slice segment = take_segment(&path);
    while (find_hint(&version, 1, segment) != NULL) {
        fallback = version.hint;
        segment = take_segment(&path);
    }
    const char *hint = find_hint(paths, sizeof paths / sizeof paths[0], segment);
    return hint != NULL ? hint : fallback;
}

const char *wrong_guesses_parameter_hint(const char *name)
{
    return find_hint(parameters, sizeof parameters / sizeof parameters[0], slice_text(name));
}
