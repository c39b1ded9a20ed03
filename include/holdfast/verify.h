/* verify.h - the state verifier: is a snapshot, a backup or a node's state complete and undamaged?
 *
 * It checks the structure of every page, the checksum of every row, the format, the number of keys
 * and the digest; and, through `state_checks`, that the state machine can read the contents.  Any
 * thread. */
#ifndef HOLDFAST_VERIFY_H
#define HOLDFAST_VERIFY_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/row_stream.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

/* The checks that need the state machine, which storage does not know (node_state_checks). */
struct state_checks {
    bool (*row_decodes)(enum state_table table, struct slice key, struct slice content);
    /* Runs last, on a read-only store, if all else is in order.  Not in the in-memory store. */
    enum err (*load)(struct state_store *store);
};

struct verifier {
    /* Options, to be set after verifier_init. */
    /* Called for each row.  `damage` is NULL, or what is wrong with it: "is malformed". */
    void (*on_row)(void *arg, enum state_table table, struct slice key, const char *damage);
    /* Called for each page; may pause.  False ends the verification with ERR_SHUTTING_DOWN. */
    bool (*proceed)(void *arg);
    void *arg;

    /* What the state records about itself.  Size, checksum and space: only of a snapshot. */
    struct snapshot_info info;
    uint64_t cluster, origin; /* `origin`: see struct lineage; 0: unknown */
    bool has_digest, has_cluster;
    char format[META_TEXT_MAX], cluster_version[META_TEXT_MAX];

    /* What was found. */
    uint64_t keys, damaged_rows, digest;
    /* After an error: "holds 31 keys, but the recorded count is 30". */
    char fault[STORAGE_MESSAGE_MAX];
    bool unsupported; /* the fault is a version that this program cannot read */

    const struct state_checks *checks; /* private, like the rest */
    uint64_t sum, compacted, meta_digest;
    bool is_unfinished; /* the tables include part of an entry, and these totals apply: */
    uint64_t unfinished_keys, unfinished_digest;
};

/* A verifier is used once.  `checks` NULL: the contents of rows may be anything. */
void verifier_init(struct verifier *verifier, const struct state_checks *checks);

/* Verifies and opens a file that no process writes: a stream of rows, or the data file of a state.
 * ERR_NOT_FOUND, ERR_CORRUPT, ERR_IO.  For a running node's state, see readonly_verify. */
MUST_CHECK enum err snapshot_file_open(const char *path, struct verifier *verifier,
                                       struct snapshot_file *file);
/* The file is read in place, so what was read is valid only if this is false afterwards. */
bool snapshot_file_has_changed(const struct snapshot_file *file);
void snapshot_file_close(struct snapshot_file *file); /* also after an error */
MUST_CHECK enum err verify_snapshot(struct verifier *verifier, const char *path); /* both */
/* After a successful verification.  ERR_CORRUPT: it is not the snapshot that was announced;
 * ERR_FOREIGN: it is from another cluster. */
MUST_CHECK enum err verifier_match(struct verifier *verifier, const struct snapshot_info *announced,
                                   uint64_t cluster);

/* For a state that is not in a file: add all rows as stored, in any order; then compare them with
 * what the state records.  ERR_CORRUPT. */
void verifier_add(struct verifier *verifier, enum state_table table, struct slice key,
                  struct slice stored);
void verifier_add_row(struct verifier *verifier, const struct stream_row *row); /* no checksum */
MUST_CHECK enum err verifier_compare(struct verifier *verifier);
/* The last step: lets the state machine load the store that has these rows. */
MUST_CHECK enum err verifier_load(struct verifier *verifier, struct state_store *store);

#endif
