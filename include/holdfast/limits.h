/* limits.h - the limits that clients meet, and those that several modules share.
 *
 * Other limits are defined in their modules.  Sizes are in bytes unless the name says otherwise. */
#ifndef HOLDFAST_LIMITS_H
#define HOLDFAST_LIMITS_H

enum {
    KEY_SIZE_MAX = 8192, /* the minimum is 1 */
    /* --max-request-size, which only the APIs check.  All limits behind them carry its maximum, so
     * that nodes with different settings work together. */
    /* Of --write-buffer.  One flush takes at most three quarters of it, and LMDB writes a
     * transaction of more than 512 MiB in several pieces. */
    WRITE_BUFFER_BYTES_MAX = 640 * 1024 * 1024,
    /* Of --degraded-after, unless it is 0: a verdict needs twenty checks, 50 ms apart. */
    DEGRADED_AFTER_MIN_MS = 1000,
    REQUEST_SIZE_DEFAULT = 1536 * 1024,
    REQUEST_SIZE_MAX = 10 * 1024 * 1024,
    VALUE_SIZE_MAX = REQUEST_SIZE_MAX,
    REQUEST_HEADERS_MAX = 16 * 1024, /* without the request line */
    BATCH_OPS_MAX = 10 * 1024,       /* per batch or transaction, comparisons included */
    BATCH_OPS_ORDINARY = 1024,       /* a longer batch counts as an expensive write */
    BATCH_RESULT_MAX = VALUE_SIZE_MAX + 1024 * 1024, /* total returned by its gets and lists */
    PROGRAM_OPS_MAX = BATCH_OPS_MAX + 1, /* a transaction also has a skip between its branches */
    PROGRAM_RANGES_MAX = 256,            /* ranges that one program compares, lists or deletes */
    PROGRAM_READ_MAX = 10 * 1000 * 1000, /* units of work (docs/internals/WORK.md) */
    KEY_SEGMENT_SIZE = 448,       /* a longer key is stored in segments, and costs more to reach */
    PATTERN_SIZE_MAX = 1024,      /* of a pattern, and of a delimiter */
    PAGE_KEYS_MAX = 1000,         /* keys in one page of a list */
    PAGE_BYTES_MAX = 1024 * 1024, /* per page, which has at least one key */
    COMMAND_SIZE_MAX = REQUEST_SIZE_MAX + 1024 * 1024, /* one encoded command */
    HTTP_THREADS_MAX = 16,                             /* in addition to the main loop */
    HTTP_BUFFERED_MAX = 128 * 1024 * 1024, /* total of bodies and responses above 16 KiB */
    GRPC_STREAMS_MAX = 4096,               /* calls at a time on one connection */
    PEER_STREAMS_MAX = 4,                  /* from one node; each may hold most of a body */
    PEER_BUFFERED_MAX = 64 * 1024 * 1024,  /* HTTP_BUFFERED_MAX for non-members on the raft port */
    PEER_BODY_MAX = COMMAND_SIZE_MAX + 1024 * 1024, /* one exchange between nodes */
    MEMBERS_MAX = 16,                               /* voters and learners */
    VOTERS_MAX = 7,
    NODE_NAME_MAX = 64,      /* the human name of a node */
    IDENTITY_NAME_MAX = 128, /* of a token, a role, or a client certificate */
    ROLES_MAX = 4096,
    ROLE_PERMISSIONS_MAX = 64, /* in one role */
    TOKENS_MAX = 4096,         /* expired tokens do not count */
    PASSWORD_SIZE_MAX = 1024,
    LOGINS_MAX = 256,                  /* waiting for the cluster or for hashing */
    TOKEN_ROLES_MAX = 16,              /* of one token */
    LEASES_MAX = 256 * 1024,           /* keys with a time to live count, too */
    LOCK_NAME_MAX = KEY_SIZE_MAX - 32, /* its keys add a lease */
    LEASE_TTL_MIN_MS = 1000,
    IDEMPOTENCY_KEY_MAX = 64,
    IDEMPOTENCY_DONE_MAX = 16,                /* keys that one write acknowledges */
    IDEMPOTENCY_KEYS_MAX = 256 * 1024,        /* stored with their results, by number */
    IDEMPOTENCY_BYTES_MAX = 64 * 1024 * 1024, /* and by size; the last result may exceed it */
    IDEMPOTENCY_WINDOW_MAX_MS = 7 * 24 * 3600 * 1000,
    SENDERS_MAX = 16 * 1024,                /* identities and addresses with own rate limits */
    ADDRESS_MAX = 261,                      /* host:port as text: 255 + 1 + 5 */
    PROPOSALS_MAX = 16 * 1024,              /* writes waiting to commit, by number */
    PROPOSALS_BYTES_MAX = 64 * 1024 * 1024, /* the same, by size */
    EXPENSIVE_WRITES_MAX = 1024,            /* of these, expensive ones of each kind */
    EXPENSIVE_WRITES_BYTES_MAX = 16 * 1024 * 1024,
    LOG_KEEP_BYTES_MAX = 256 * 1024 * 1024, /* of entries kept for slow followers */
    SNAPSHOT_CHUNK_MAX = 1024 * 1024,       /* of a snapshot, in one frame */
    SNAPSHOT_RETRY_MS = 500,                /* a follower's retry delay */
    SNAPSHOT_CREATING_MS = 400,             /* the same while its snapshot is being created */
    BACKUPS_MAX = 64,                       /* being sent, or waiting for their turn */
    READS_MAX = 64 * 1024,                  /* reads waiting for their index */
    AUTH_RECHECKS_MAX = 1024,               /* of those, rechecks of a local access denial */
    PROBES_MAX = 256,                       /* connections to the plain port for probes */
    CERTIFICATE_WARN_DAYS = 14,             /* an alarm is raised this long before expiry */
    REVERT_LISTED_MAX = 100,                /* keys that a revert's result names for each action, */
    REVERT_LISTED_BYTES = 48 * 1024,        /* until they have this size in all */
    KEY_OVERHEAD = 80,                      /* counted for a key, besides its name and its value */
    IMPORT_ITEMS_MAX = 2000,                /* changes or leases in one step of an import */
    WATCHES_MAX = 64 * 1024,                /* open watches on one node */
    WATCH_BYTES = 256 * 1024,               /* whole revisions delivered to a watch at a time */
    WATCH_REVISION_BYTES = 1024 * 1024,     /* delivered at a time from one larger revision */
    WATCH_HEARTBEAT_MIN_MS = 100,
    WATCH_WAIT_MAX_MS = 10 * 60 * 1000, /* between heartbeats, and with ?wait= */
    WAITS_MAX = 1024,                   /* reads waiting for a future revision */
};

#define LEASE_TTL_MAX_MS 9000000000000ULL /* as in etcd: 285 years */
/* For a key that is brought back from the history after its lease has ended. */
#define LEASE_TTL_UNKNOWN_MS (60 * 1000ULL)
/* Of the revision after a restore.  Lua and JavaScript print numbers below it exactly. */
#define JUMP_REVISION_MAX 99999999999999ULL
#define IMPORT_REVISION_MAX (1ULL << 52) /* far below the last exact number in JSON */

/* The HTTP body that carries a request of `size`: a JSON escape takes six bytes for one, and the
 * rest is for names and punctuation. */
#define REQUEST_BODY_MAX(size) (6 * (size) + 512 * 1024)

#endif
