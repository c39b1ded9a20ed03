/* meta_rows.h - the rows of the log's `meta`, as readable text. */
#ifndef STORAGE_META_ROWS_H
#define STORAGE_META_ROWS_H

#include <holdfast/raft.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

/* Present after a restore or recovery: the cluster id does not derive from the initial members. */
#define META_ORIGIN "origin"
#define META_RECOVERED_AT "recovered at " /* and an index */
#define META_RECOVERED_FROM " from cluster " /* and its id */

/* Present after a restore or recovery: in the log as lineage_text, in the state as its origin, so
 * that backups have it. */
#define META_LINEAGE "lineage"

/* Present only on a witness. */
#define META_WITNESS "witness"

enum {
    IDENTITY_ROWS = 7,
    VOTE_ROWS = 2,
    BASE_ROWS = 2,
    INCARNATION_TEXT = 2 * INCARNATION_SIZE + 1
};

void meta_put_text(struct meta_put *row, const char *key, const char *text);

/* format, cluster, node_id, name, raft_addr, members, incarnation. */
void meta_of_identity(const struct identity *identity, struct meta_put rows[IDENTITY_ROWS]);
/* cluster: 16 hexadecimal digits. */
void meta_of_cluster(uint64_t cluster, struct meta_put *row);
/* lineage, for the state: 16 hexadecimal digits. */
void meta_of_origin(struct lineage lineage, struct meta_put *row);
/* term (decimal), vote (16 hexadecimal digits; all 0: no vote). */
void meta_of_vote(raft_term term, raft_id vote, struct meta_put rows[VOTE_ROWS]);

/* base_index, base_term: decimal. */
void meta_of_base(raft_index base, raft_term base_term, struct meta_put rows[BASE_ROWS]);

void meta_incarnation_text(const unsigned char in[INCARNATION_SIZE], char out[INCARNATION_TEXT]);

/* False: the text is malformed. */
bool meta_parse_incarnation(const char *text, unsigned char out[INCARNATION_SIZE]);

#endif
