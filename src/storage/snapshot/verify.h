/* verify.h - decides whether a snapshot, a backup or a node's state is complete and undamaged.
 *
 * The verifier checks the structure of every page, the checksum of every row, the format, the
 * number of keys, and the digest.  Through `struct state_checks`, it also checks that the state
 * machine can read the contents.  It may run on any thread. */
#ifndef STORAGE_SNAPSHOT_VERIFY_H
#define STORAGE_SNAPSHOT_VERIFY_H

#include <base/err.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <storage/meta_table.h>
#include <storage/state_store.h>
#include <wire/row_stream.h>
#include <wire/snapshot_info.h>

/* The checks that need the state machine.  src/storage cannot call the state machine, so the caller
 * passes them in, usually by pointing to the global statemachine_checks. */
struct state_checks {
    bool (*row_decodes)(enum state_table table, struct slice key, struct slice content);
    /* Checks that a state machine can be loaded from the read-only `store`.  It is called after all
     * other checks have passed.  The in-memory snapshot store skips this check. */
    enum err (*load)(struct state_store *store);
};

struct verifier {
    /* An optional callback, which the caller may set after verifier_init.  The verifier calls it
     * for each row.  `damage` is NULL for an intact row, and otherwise a phrase such as "is
     * malformed". */
    void (*on_row)(void *arg, enum state_table table, struct slice key, const char *damage);
    /* An optional callback, which the caller may set after verifier_init.  The verifier calls it
     * before each LMDB page.  The callback may sleep, or return false to end the verification with
     * ERR_SHUTTING_DOWN. */
    bool (*proceed)(void *arg);
    void *arg;

    /* ---- What the state records about itself, mostly in its `meta` table */

    /* `info.size`, `info.checksum` and `info.space` are set only for a snapshot or a backup. */
    struct snapshot_info info;
    /* `cluster` is the id of the cluster that the state belongs to.  `origin` is the id of the
     * original cluster, before any restores or recoveries, or 0 if that is unknown. */
    uint64_t cluster, origin;
    bool has_digest, has_cluster;
    char format[META_TEXT_MAX], cluster_version[META_TEXT_MAX];

    /* ---- The outcome of the verification */

    /* The totals that the verifier has computed from the rows. */
    uint64_t keys, damaged_rows, digest;
    /* After an error, a phrase that describes it, such as "holds 31 keys, but the recorded count is
     * 30". */
    struct error_text fault;
    /* True if verification failed because the backup's format is too new for this program, and not
     * because of damage. */
    bool unsupported;

    /* This field and all following ones are private to the verifier. */
    const struct state_checks *checks;
    uint64_t sum, compacted, meta_digest;
    /* True if the state was flushed in the middle of a large log entry.  The key count and the
     * digest in `info` then describe the state before that entry, and do not match the tables.  The
     * verifier expects `unfinished_keys` and `unfinished_digest` instead. */
    bool is_unfinished;
    uint64_t unfinished_keys, unfinished_digest;
};

/* Prepares `verifier` for one verification.  If `checks` is NULL, the state machine's checks of the
 * rows' contents are skipped. */
void verifier_init(struct verifier *verifier, const struct state_checks *checks);

/* Call this after `verifier` has accepted a snapshot.  Compares `verifier->info` with what the
 * sender has `announced`.  Returns ERR_CORRUPT if they differ, and ERR_FOREIGN if the snapshot is
 * not from `cluster`. */
MUST_CHECK enum err verifier_match(struct verifier *verifier, const struct snapshot_info *announced,
                                   uint64_t cluster);

/* To verify a state that is not in a file, add all its rows in any order, and then call
 * verifier_compare.  For verifier_add, `stored` is the value followed by its checksum. */
void verifier_add(struct verifier *verifier, enum state_table table, struct slice key,
                  struct slice stored);
/* Adds a row from a snapshot's stream, where values have no checksum of their own. */
void verifier_add_row(struct verifier *verifier, const struct stream_row *row);
/* Returns ERR_CORRUPT if a row was damaged, or if the key count or the digest computed from the
 * rows differs from the one recorded in the state. */
MUST_CHECK enum err verifier_compare(struct verifier *verifier);
/* The last step of a verification: checks that the state machine can be loaded from `store`, which
 * holds the verified rows. */
MUST_CHECK enum err verifier_load(struct verifier *verifier, struct state_store *store);

#endif
