/* client_flags.c - the table of flags for all commands that talk to a cluster.  A name such as
 * --force or --ttl can have several rows, because its meaning and help text depend on the
 * command. */
#include <base/config/flags.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <cli/session/client_flags.h>
#include <holdfast/client.h>
#include <tools/connect.h>

#include <stdlib.h>
#include <string.h>

enum { TIMEOUT_MAX_MS = 3600 * 1000 };
#define JSON_NUMBER_MAX ((1ULL << 53) - 1)
#define TTL_MAX_MS (100ULL * 365 * 24 * 3600 * 1000)

static bool read_condition(const struct flag *flag, const char *text, void *at,
                           struct error_text *why)
{
    struct holdfast_call *call = at;
    (void)flag;
    call->conditional = true;
    return value_count(text, 0, UINT64_MAX, &call->if_revision, why);
}

static bool read_optional_duration(const struct flag *flag, const char *text, void *at,
                                   struct error_text *why)
{
    struct optional_duration *duration = at;
    duration->given = true;
    return flag_duration(flag, text, &duration->ms, why);
}

static bool read_key_ttl(const struct flag *flag, const char *text, void *at,
                         struct error_text *why)
{
    *(uint64_t *)at = HOLDFAST_TTL_KEEP;
    return strcmp(text, "keep") == 0 || flag_duration(flag, text, at, why);
}

static bool suggest_none(struct error_text *why)
{
    text_append(why->text, sizeof why->text, "; ", "to lift the limit, write none");
    return false;
}

static bool read_none(const char *text, uint64_t *limit)
{
    *limit = LIMIT_LIFTED;
    return value_is(slice_text(text), "none");
}

static bool read_count_limit(const struct flag *flag, const char *text, void *at,
                             struct error_text *why)
{
    return read_none(text, at) || flag_count(flag, text, at, why) || suggest_none(why);
}

static bool read_size_limit(const struct flag *flag, const char *text, void *at,
                            struct error_text *why)
{
    return read_none(text, at) || flag_size(flag, text, at, why) || suggest_none(why);
}

/* The owner must be able to read a file, or the next pull could not compare it. */
static bool read_permissions(const struct flag *flag, const char *text, void *at,
                             struct error_text *why)
{
    unsigned long permissions = strtoul(text, NULL, 8);
    (void)flag;
    if (text[strspn(text, "01234567")] != '\0' || permissions < 0400 || permissions > 0777)
        return reject(why, "expected an octal number from 400 to 777, such as 644");
    *(unsigned *)at = (unsigned)permissions;
    return true;
}

/* Parses --output.  It sets two members, so `at` points to the whole `struct client_flags`. */
static bool read_output(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    struct client_flags *flags = at;
    flags->output_given = true;
    return flag_output(flag, text, &flags->json, why);
}

#define AT(member) .at = offsetof(struct client_flags, member)
#define WORDS(...) ((const char *const[]){ __VA_ARGS__, NULL })

static bool flag_slow(const struct flag *flag, const char *text, void *at, struct error_text *why)
{
    if (flag_true(flag, text, at, why))
        return true;
    error_text_set(why, "the client is an argument of its own, as in: holdfast top --slow %s",
                   text[0] != '\0' ? SHELL_WORD(text) : "CLIENT");
    return false;
}

const struct flag client_flags[] = {
    { "prefix", "PREFIX", "select all keys with this prefix", flag_text, AT(prefix),
      .groups = FLAG_PREFIX },
    { "all", NULL, "select every key in the store", flag_true, AT(all), .groups = FLAG_ALL,
      .needs_full_name = true },
    { "start", "KEY", "begin at this key", flag_text, AT(start),
      .groups = FLAG_RANGE | FLAG_USAGE },
    { "depth", "N", "one row for each prefix of N levels, such as app/ for 1, with its quota",
      flag_count, AT(depth), .min = 1, .max = KEY_SIZE_MAX, .groups = FLAG_USAGE },
    { "end", "KEY", "stop before this key", flag_text, AT(end), .groups = FLAG_RANGE },
    { "delimiter", "TEXT", "list one level, like a directory, with this separator (such as /)",
      flag_text, AT(delimiter), .groups = FLAG_RANGE },
    { "match", "PATTERN", "only keys that match; * matches any bytes except /, and ** any bytes",
      flag_text, AT(match), .groups = FLAG_RANGE | FLAG_WATCH | FLAG_HISTORY | FLAG_EXPORT },
    { "limit", "N", "maximum number of keys (default: all)", flag_count, AT(limit), .min = 1,
      .max = UINT32_MAX, .groups = FLAG_RANGE },
    { "limit", "N", "maximum number of changes (default: all)", flag_count, AT(limit), .min = 1,
      .max = UINT32_MAX, .groups = FLAG_HISTORY },
    { "keys-only", NULL, "do not print the values", flag_true, AT(keys_only),
      .groups = FLAG_RANGE | FLAG_HISTORY },
    { "count", NULL, "print the number of keys, not the keys", flag_true, AT(count),
      .groups = FLAG_RANGE },
    { "reverse", NULL, "list the keys in descending order", flag_true, AT(reverse),
      .groups = FLAG_RANGE },
    { "at", "WHEN", "read the data as of a revision, a time (2026-12-25T09:30:00Z) or an age (15m)",
      flag_when, AT(call.at), .groups = FLAG_AT },
    { "to", "WHEN", "a revision, a time (2026-12-25T09:30:00Z), an age (15m) or now", flag_when,
      AT(to), .groups = FLAG_TO },
    { "undo", "REVISION", "undo only this revision, and skip keys that have changed since",
      flag_count, AT(undo), .min = 2, .max = INT64_MAX, .groups = FLAG_REVERT },
    { "dry-run", NULL, "only show what would happen", flag_true, AT(dry_run),
      .groups = FLAG_DRY_RUN | FLAG_CONFIRM },
    { "yes", NULL, "do not ask for confirmation", flag_true, AT(yes), .groups = FLAG_CONFIRM },
    { "force", NULL, "revert even if the keys have changed since the preview", flag_true, AT(force),
      .groups = FLAG_REVERT },
    { "if-revision", "N", "only if the key is at this revision (0: if it does not exist)",
      read_condition, AT(call), .groups = FLAG_CONDITION },
    { "idempotency-key", "KEY", "apply the write only once, however often it is run with this key",
      flag_text, AT(call.idempotency_key), .groups = FLAG_WRITE },
    { "raw", NULL, "print only the bytes of the value, without a newline", flag_true, AT(raw),
      .groups = FLAG_RAW },
    { "percent", NULL, "read and print keys percent-encoded, such as a%20b or %00", flag_true,
      AT(percent), .groups = FLAG_PERCENT },
    { "exact", NULL, "the argument is one key, not a prefix", flag_true, AT(exact),
      .groups = FLAG_WATCH },
    { "initial", NULL, "first print the keys that exist", flag_true, AT(initial),
      .groups = FLAG_WATCH },
    { "previous", NULL, "also print the values that are replaced", flag_true, AT(previous),
      .groups = FLAG_WATCH },
    { "from-revision", "N", "begin with the changes of this revision (default: the next)",
      flag_count, AT(from_revision), .min = 1, .max = UINT64_MAX - 1, .groups = FLAG_WATCH },
    { "quiet", "DURATION", "act once no key has changed for this long (default: 500ms)",
      read_optional_duration, AT(quiet), .max = TIMEOUT_MAX_MS, .groups = FLAG_WATCH | FLAG_EXEC },
    { "restart", NULL, "start the command again when its variables change", flag_true, AT(restart),
      .groups = FLAG_EXEC },
    { "keep-case", NULL, "do not turn the names into capitals, as for http_proxy", flag_true,
      AT(keep_case), .groups = FLAG_EXEC },
    { "interval", "DURATION", "how often the check runs, and how long it may take", flag_duration,
      AT(announce.interval_ms), .fallback = "3s", .min = 100, .max = TIMEOUT_MAX_MS,
      .groups = FLAG_ANNOUNCE },
    { "failures", "N", "remove the key after this many failed checks in a row (default: 2)",
      flag_count, AT(announce.failures), .min = 1, .max = 1000, .groups = FLAG_ANNOUNCE },
    { "ttl", "DURATION", "how long the key stays if this process dies", flag_duration,
      AT(announce.ttl_ms), .fallback = "10s", .min = LEASE_TTL_MIN_MS, .max = LEASE_TTL_MAX_MS,
      .groups = FLAG_ANNOUNCE },
    { "file", "FILE", "read the operations from a file", flag_path, AT(file), .groups = FLAG_FILE },
    { "wait", "DURATION",
      "wait at most this long until the comparisons hold, or each pop finds a key", flag_duration,
      AT(call.wait_ms), .max = INT64_MAX, .groups = FLAG_WAIT },
    { "force", NULL, "promote or replace even if the learner lags behind", flag_true, AT(force),
      .groups = FLAG_MEMBER },
    { "from", "DIRECTORY", "copy one moment of this continuous backup, instead of a cluster",
      flag_path, AT(backup), .groups = FLAG_BACKUP },
    { "force", NULL, "overwrite an existing file", flag_true, AT(force), .groups = FLAG_BACKUP },
    { "backup", "PATH", "read this backup, or directory of backups, instead of a cluster",
      flag_path, AT(backup), .groups = FLAG_EXPORT },
    { "partial", NULL, "accept a file without the final checksum line, such as a handwritten one",
      flag_true, AT(partial), .groups = FLAG_IMPORT },
    { "delete", NULL, "also delete the keys that have no file, except those with a lease",
      flag_true, AT(deletes), .groups = FLAG_PUSH, .needs_full_name = true },
    { "delete", NULL, "also delete the files that were pulled, and have lost their key", flag_true,
      AT(deletes), .groups = FLAG_PULL, .needs_full_name = true },
    { "yes", NULL, "let --delete remove everything that is there now", flag_true, AT(yes),
      .groups = FLAG_FOLDER },
    { "dry-run", NULL, "only name what would change; on a terminal, print a diff", flag_true,
      AT(dry_run), .groups = FLAG_FOLDER },
    { "diff", NULL, "with --dry-run or --check: print a diff, which shows stored values", flag_true,
      AT(diff), .groups = FLAG_FOLDER },
    { "check", NULL, "only name what would change, and exit with 1 if anything would", flag_true,
      AT(check), .groups = FLAG_FOLDER },
    { "in-parts", NULL, "use several revisions if the change is too large for one", flag_true,
      AT(in_parts), .groups = FLAG_PUSH },
    { "permissions", "OCTAL", "permissions of all files, such as 644 (default: 600 for new ones)",
      read_permissions, AT(permissions), .groups = FLAG_PULL },
    { "run", "N", "read this run of a continuous backup", flag_count, AT(run), .min = 1,
      .max = UINT32_MAX, .groups = FLAG_EXPORT | FLAG_BACKUP },
    { "keep", "N", "write into a directory, and keep N backups; with --follow, a time such as 7d",
      flag_text, AT(keep), .groups = FLAG_BACKUP },
    { "follow", NULL, "write into a directory, and add every write to it until a signal arrives",
      flag_true, AT(follow), .groups = FLAG_BACKUP },
    { "slow", NULL, "print the slowest recent requests, of all clients or of CLIENT", flag_slow,
      AT(slow), .groups = FLAG_TOP },
    { "checkpoint-every", "DURATION", "with --follow: make a checkpoint this often (default: 24h)",
      flag_duration, AT(checkpoint_every_ms), .min = 1000, .max = 30ULL * 24 * 3600 * 1000,
      .groups = FLAG_BACKUP },
    { "bytes", "SIZE", "with set: the most that the keys may take, such as 1GiB, or none",
      read_size_limit, AT(max_bytes), .min = 1, .max = JSON_NUMBER_MAX, .groups = FLAG_QUOTA },
    { "keys", "N", "with set: the most keys, or none", read_count_limit, AT(max_keys), .min = 1,
      .max = JSON_NUMBER_MAX, .groups = FLAG_QUOTA },
    { "learner", NULL, "with add: keep the new member a learner, which has no vote", flag_true,
      AT(learner), .groups = FLAG_MEMBER },
    { "until-restart", NULL, "with remove: let a rejoining node return at its next start",
      flag_true, AT(until_restart), .groups = FLAG_MEMBER },
    { "if-present", NULL, "with remove: skip the names that no member has", flag_true,
      AT(if_present), .groups = FLAG_MEMBER },
    { "rate", "N", "with set: requests per second for each identity at each node, or none",
      read_count_limit, AT(role_rate), .min = 1, .max = 1000 * 1000 * 1000, .groups = FLAG_ROLE },
    { "bytes", "SIZE", "with set: bytes per second for each identity at each node, or none",
      read_size_limit, AT(role_bytes), .min = 1, .max = UINT64_C(1) << 40, .groups = FLAG_ROLE },
    { "role", "ROLE", "with create: the token's roles, separated by commas", flag_text, AT(role),
      .groups = FLAG_TOKEN },
    { "ttl", "DURATION",
      "delete the key after this time, such as 30s; --ttl=keep leaves its expiry as it is",
      read_key_ttl, AT(call.ttl_ms), .min = LEASE_TTL_MIN_MS, .max = LEASE_TTL_MAX_MS,
      .groups = FLAG_PUT },
    { "ttl", "DURATION", "delete the key after this time, such as 30s", flag_duration,
      AT(call.ttl_ms), .min = LEASE_TTL_MIN_MS, .max = LEASE_TTL_MAX_MS, .groups = FLAG_TOUCH },
    { "lease", "LEASE", "delete the key when this lease ends", flag_text, AT(call.lease),
      .groups = FLAG_PUT },
    { "ttl", "DURATION", "how long the lock stays held if this process dies (default: 15s)",
      flag_duration, AT(lock_ttl_ms), .min = 1000, .max = LEASE_TTL_MAX_MS, .groups = FLAG_LOCK },
    { "wait", "DURATION", "wait at most this long for the lock; 0 tries once (default: no limit)",
      read_optional_duration, AT(wait), .max = LEASE_TTL_MAX_MS, .groups = FLAG_LOCK },
    { "once", "DURATION", "skip the command if any machine has started it within this time",
      flag_duration, AT(once_ms), .min = LEASE_TTL_MIN_MS, .max = LEASE_TTL_MAX_MS,
      .groups = FLAG_LOCK },
    { "limit", "N", "let up to N processes hold the lock together (default: 1)", flag_count,
      AT(limit), .min = 1, .max = LOCK_HOLDERS_MAX, .groups = FLAG_LOCK },
    { "value", "TEXT", "the holder's name that other clients see (default: host and process id)",
      flag_text, AT(value), .groups = FLAG_LOCK },
    { "ttl", "DURATION", "with create: how long the token is valid, such as 30d (default: forever)",
      flag_duration, AT(ttl_ms), .min = 1000, .max = TTL_MAX_MS, .groups = FLAG_TOKEN },
    { "certificate", NULL,
      "with create: authenticate by a client certificate with this name, not by a secret",
      flag_true, AT(certificate), .groups = FLAG_TOKEN },
    { "load", "KIND", "the requests to send: put, get, mixed or batch", flag_choice, AT(bench.kind),
      .fallback = "put", .words = WORDS("put", "get", "mixed", "batch"), .groups = FLAG_BENCH },
    { "clients", "N", "number of concurrent requests", flag_count, AT(bench.clients),
      .fallback = "64", .min = 1, .max = 1024, .groups = FLAG_BENCH },
    { "seconds", "N", "stop after this time (default: 10)", flag_count, AT(bench.seconds), .min = 1,
      .max = 7 * 24 * 3600, .groups = FLAG_BENCH },
    { "requests", "N", "stop after this many requests", flag_count, AT(bench.requests), .min = 1,
      .max = 1000 * 1000 * 1000, .groups = FLAG_BENCH },
    { "rate", "N", "total requests per second (default: unlimited)", flag_count, AT(bench.rate),
      .max = 1000 * 1000, .groups = FLAG_BENCH },
    { "reads", "PERCENT", "percentage of reads in a mixed load", flag_count, AT(bench.reads),
      .fallback = "90", .max = 100, .groups = FLAG_BENCH },
    { "batch", "N", "number of keys that each request of a batch load writes", flag_count,
      AT(bench.batch), .fallback = "100", .min = 1, .max = BATCH_OPS_ORDINARY,
      .groups = FLAG_BENCH },
    { "keys", "N", "number of keys", flag_count, AT(bench.keys), .fallback = "10000", .min = 1,
      .max = 10 * 1000 * 1000, .groups = FLAG_BENCH },
    { "value-size", "SIZE", "size of the values", flag_size, AT(bench.value_size),
      .fallback = "256", .max = HOLDFAST_VALUE_MAX, .groups = FLAG_BENCH },
    { "prefix", "PREFIX", "prefix of the keys; no other key is touched", flag_text, AT(prefix),
      .fallback = "bench/", .groups = FLAG_BENCH },
    { "keep-keys", NULL, "do not delete the keys at the end", flag_true, AT(bench.keep),
      .groups = FLAG_BENCH },
    { "force", NULL, "run even if keys with the prefix exist; they may be lost", flag_true,
      AT(force), .groups = FLAG_BENCH },
    { "seed", "N", "repeat the random choices of the run that printed this seed", flag_count,
      AT(bench.seed), .max = UINT32_MAX, .groups = FLAG_BENCH },
    { "consistency", "KIND", "consistency of reads: linearizable (default), lease or stale",
      flag_choice, AT(consistency), .words = WORDS("linearizable", "lease", "stale"),
      .groups = FLAG_READ | FLAG_BENCH },
    { "max-stale", "DURATION", "read the node's local data, if it is at most this much out of date",
      flag_duration, AT(max_stale_ms), .min = 1, .max = TIMEOUT_MAX_MS, .groups = FLAG_READ },
    { "min-revision", "N", "wait until the node has reached this revision", flag_count,
      AT(call.min_revision), .min = 1, .max = UINT64_MAX, .groups = FLAG_READ },
    CONNECT_FLAGS(struct client_flags, connect, FLAG_CONNECTION),
    { "only-endpoints", NULL, "in commands that visit each member, visit only the endpoints",
      flag_true, AT(connect.only_endpoints), .groups = FLAG_CONNECTION },
    { "output", "KIND", "output format: text (default) or json", read_output, .at = 0,
      .groups = FLAG_COMMON },
    { "timeout", "DURATION", "limit for each request (default: 5s, more for bulk work)",
      flag_duration, AT(timeout_ms), .min = 1, .max = TIMEOUT_MAX_MS, .groups = FLAG_COMMON },
    { .name = NULL },
};
