/* client_flags.h - the flags of all commands that talk to a cluster.
 *
 * All commands share one table of flags and one struct of values.  Each flag belongs to groups
 * (FLAG_...), and each command names the groups that it accepts. */
#ifndef CLI_SESSION_CLIENT_FLAGS_H
#define CLI_SESSION_CLIENT_FLAGS_H

#include <base/config/flags.h>
#include <base/config/values.h>
#include <holdfast/client.h>
#include <tools/connect.h>

enum { CLIENT_DEFAULT_TIMEOUT_MS = 5000 }; /* What libholdfast uses without --timeout. */

/* The flags of `holdfast bench`.  A flag that was not given and has no default is 0. */
struct bench_plan {
    size_t kind; /* The kind of requests to send, as an enum bench_kind. */
    uint64_t clients;
    /* The run ends at whichever of these two limits it reaches first.  0 means no limit. */
    uint64_t seconds, requests;
    /* The requests per second of all clients together.  0 means as fast as possible. */
    uint64_t rate;
    uint64_t reads; /* The percentage of reads in a mixed load. */
    uint64_t batch; /* The number of keys that each request of a batch load writes. */
    uint64_t keys, value_size, seed;
    bool keep; /* True if the written keys are not deleted at the end. */
};

struct announce_flags {
    uint64_t interval_ms, ttl_ms;
    uint64_t failures; /* 0 if the flag was not given. */
};

/* A flag whose absence differs from the value 0, such as --wait of `holdfast lock`. */
struct optional_duration {
    bool given;
    uint64_t ms;
};

struct words;

/* The value of a role's or a quota's limit that was given as "none". */
#define LIMIT_LIFTED UINT64_MAX

struct client_flags {
    /* The words that the flags and arguments point into.  They know each one's size and quotes. */
    const struct words *words;
    /* Call options, such as the value of --at.  The timeout and the consistency are not set here,
     * but in separate fields below.  So pass the library `session->call`, which combines them
     * all. */
    struct holdfast_call call;
    /* The endpoints and credentials.  The interactive shell takes them once at startup, not with
     * each command. */
    struct connect connect;
    /* `json` is true for --output=json.  `output_given` is true for any --output. */
    bool json, output_given;
    uint64_t timeout_ms; /* 0 means the library's default timeout. */
    /* An enum holdfast_consistency.  It is a size_t because flag_choice writes that type. */
    size_t consistency;
    uint64_t max_stale_ms;
    bool raw, percent, keys_only, count, reverse, force, learner, certificate;
    bool if_present, until_restart, slow;
    bool exact, initial, previous;
    struct optional_duration quiet;
    bool restart, keep_case;
    uint64_t from_revision; /* The revision at which a watch begins.  0 means the next revision. */
    char *prefix, *start, *end, *delimiter, *match;
    /* The most keys or changes to print, where 0 means all.  For `lock`, the most holders, where 0
     * means one. */
    uint64_t limit;
    /* The revision, time or age that `revert` or `compact` goes back to, or NULL. */
    const char *to;
    uint64_t undo; /* The revision that `revert` undoes, or 0. */
    bool dry_run, yes;
    bool all;       /* True if --all selects every key, instead of one key or a prefix. */
    uint64_t depth; /* The levels by which `usage` groups the keys, or 0. */
    uint64_t max_bytes, max_keys; /* The limits for `quota set`.  0 means none. */
    const char *file;
    const char *backup; /* The backup that is read instead of a cluster, or NULL. */
    /* If true, `import` accepts an export file that lacks its final checksum line. */
    bool partial;
    bool deletes, check, diff, in_parts;
    unsigned permissions;           /* Of the files that `pull` writes, or 0. */
    const char *role;               /* The roles for `token create`, separated by commas. */
    uint64_t role_rate, role_bytes; /* The limits for `role set`, or 0. */
    uint64_t ttl_ms;
    uint64_t lock_ttl_ms;
    uint64_t once_ms; /* The time to live of the marker of `lock --once`, or 0. */
    struct optional_duration wait;
    const char *value; /* The text that `lock` shows to other clients as the holder. */
    uint64_t run;      /* The run of a continuous backup to read, or 0. */
    const char *keep;  /* The value of --keep, whose meaning depends on --follow; or NULL. */
    /* --follow: `backup` keeps running, and continuously copies the cluster's new writes. */
    bool follow;
    uint64_t checkpoint_every_ms; /* 0 means the default. */
    struct bench_plan bench;
    struct announce_flags announce;
};

/* Each bit stands for a group of command-line flags.  For example, FLAG_RANGE stands for --start,
 * --end and others.  The table in client_flags.c assigns each flag to its groups.  The table in
 * commands.c lists the groups that each command accepts. */
#define FLAG_GROUP(bit) (UINT64_C(1) << (bit))
/* The endpoints and credentials.  Every command accepts them, except inside the shell. */
#define FLAG_CONNECTION FLAG_GROUP(0)
#define FLAG_COMMON FLAG_GROUP(1) /* Every command accepts --output and --timeout. */
#define FLAG_READ FLAG_GROUP(2)
#define FLAG_CONDITION FLAG_GROUP(3)
#define FLAG_RAW FLAG_GROUP(4)
#define FLAG_PERCENT FLAG_GROUP(5)
#define FLAG_PREFIX FLAG_GROUP(6)
#define FLAG_RANGE FLAG_GROUP(7)
#define FLAG_FILE FLAG_GROUP(8)
#define FLAG_MEMBER FLAG_GROUP(9)
#define FLAG_BACKUP FLAG_GROUP(10)
#define FLAG_BENCH FLAG_GROUP(11)
#define FLAG_TOKEN FLAG_GROUP(12)
#define FLAG_LOCK FLAG_GROUP(13)
#define FLAG_PUT FLAG_GROUP(14)
#define FLAG_WATCH FLAG_GROUP(15)
#define FLAG_WRITE FLAG_GROUP(16)
#define FLAG_AT FLAG_GROUP(17)
#define FLAG_TO FLAG_GROUP(18)
#define FLAG_DRY_RUN FLAG_GROUP(19)
/* The flags --dry-run and --yes, for commands that ask for confirmation before they act. */
#define FLAG_CONFIRM FLAG_GROUP(20)
#define FLAG_HISTORY FLAG_GROUP(21)
#define FLAG_REVERT FLAG_GROUP(22)
#define FLAG_ALL FLAG_GROUP(23)
#define FLAG_WAIT FLAG_GROUP(24)
#define FLAG_USAGE FLAG_GROUP(25)
#define FLAG_EXPORT FLAG_GROUP(26)
#define FLAG_IMPORT FLAG_GROUP(27)
#define FLAG_TOUCH FLAG_GROUP(28)
#define FLAG_ROLE FLAG_GROUP(29)
#define FLAG_TOP FLAG_GROUP(30)
#define FLAG_QUOTA FLAG_GROUP(31)
#define FLAG_FOLDER FLAG_GROUP(32) /* The flags that `push` and `pull` share. */
#define FLAG_PUSH FLAG_GROUP(33)
#define FLAG_PULL FLAG_GROUP(34)
#define FLAG_ANNOUNCE FLAG_GROUP(35)
#define FLAG_EXEC FLAG_GROUP(40)

/* The table of all flags.  Parsing with it fills a `struct client_flags`. */
extern const struct flag client_flags[];

#endif
