/* meta_rows.h - builds rows for the `meta` tables of the log and the state.  The rows are readable
 * text. */
#ifndef STORAGE_META_ROWS_H
#define STORAGE_META_ROWS_H

#include <raft/raft.h>
#include <storage/directory_identity.h>
#include <storage/meta_table.h>
#include <wire/node_identity.h>

/* At startup, a node normally computes the cluster id from its flags.  A restored or recovered
 * cluster has a different id, so a node that finds one of these rows in the log's `meta` table uses
 * the stored id instead. */
#define META_RESTORED_FROM "restored_from"   /* The checksum of the backup. */
#define META_RECOVERED_FROM "recovered_from" /* The id of the cluster before the recovery. */
#define META_RECOVERED_AT "recovered_at"     /* The index of the recovery's last entry. */

/* The log and the state each have a `meta` table.  After a restore or a recovery, both tables have
 * a row with this key.  It holds the id of the original cluster, from before any restore or
 * recovery.
 *   - The log's row also holds the time of the latest restore or recovery.
 *   - The state's row exists so that backups include the id. */
#define META_LINEAGE "lineage"
/* The name of the lineage's enum recovery_purpose.  Only the log has this row. */
#define META_PURPOSE "purpose"

/* This row exists only in the log of a witness. */
#define META_WITNESS "witness"

enum {
    IDENTITY_ROWS = 7,
    VOTE_ROWS = 2,
    BASE_ROWS = 2,
    INCARNATION_TEXT = 2 * INCARNATION_SIZE + 1
};

/* Fills in *row.  `key` and `text` must fit into it. */
void meta_put_text(struct meta_put *row, const char *key, const char *text);
void meta_put_number(struct meta_put *row, const char *key, uint64_t number);
void meta_put_id(struct meta_put *row, const char *key, uint64_t id);

/* Builds the rows `format`, `cluster`, `node_id`, `name`, `raft_addr`, `members` and `incarnation`,
 * in this order. */
void meta_of_identity(const struct identity *identity, struct meta_put rows[IDENTITY_ROWS]);
/* Builds the row `cluster`, with the id as 16 hexadecimal digits. */
void meta_of_cluster(uint64_t cluster, struct meta_put *row);
/* Builds the row `lineage` of the state's `meta` table.  It holds `lineage.origin` as 16
 * hexadecimal digits. */
void meta_of_origin(struct lineage lineage, struct meta_put *row);
/* Builds the rows `term`, in decimal, and `vote`, as 16 hexadecimal digits.  A `vote` of 0 means
 * that the node has not voted in this term. */
void meta_of_vote(raft_term term, raft_id vote, struct meta_put rows[VOTE_ROWS]);

/* Builds the rows `base_index` and `base_term`.  They hold the index and the term of the last
 * compacted log entry, as decimal text. */
void meta_of_base(raft_index base, raft_term base_term, struct meta_put rows[BASE_ROWS]);

void meta_incarnation_text(const unsigned char in[INCARNATION_SIZE], char out[INCARNATION_TEXT]);

/* Parses the hexadecimal text that meta_incarnation_text writes.  Returns false if it is
 * malformed. */
bool meta_parse_incarnation(const char *text, unsigned char out[INCARNATION_SIZE]);

#endif
