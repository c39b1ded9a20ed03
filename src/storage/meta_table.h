/* meta_table.h - the `meta` tables.  The log's database has one, and the state's database has
 * another.  Their rows hold values such as the term or the applied index, as readable text.  This
 * header names the rows that several modules share, and docs/internals/STORAGE_FORMATS.md lists all
 * of them. */
#ifndef STORAGE_META_TABLE_H
#define STORAGE_META_TABLE_H

/* The longest text is the list of a cluster's first members, with seven of the longest addresses.
 */
enum { META_KEY_MAX = 64, META_TEXT_MAX = 2048 };

/* One row of the `meta` table.  Both strings end with a NUL. */
struct meta_put {
    char key[META_KEY_MAX];
    char text[META_TEXT_MAX];
};

/* This row of the state's `meta` table holds the cluster version of the last applied
 * configuration. */
#define META_CLUSTER_VERSION "cluster_version"
/* The row of the state's `meta` table that holds the checksum of the replicated settings such as
 * the quota, as computed by meta_digest_of().  The checksum of the whole state is this value plus
 * the checksum of the data in the tables.  A missing row counts as 0. */
#define META_DIGEST "meta_digest"
/* These two rows of `meta` exist only if the state was flushed to disk in the middle of applying
 * a large log entry.  They hold the key count and the checksum (digest) of that intermediate
 * state, which includes the changes that the entry has made so far. */
#define META_UNFINISHED_KEYS "unfinished_keys"
#define META_UNFINISHED_DIGEST "unfinished_digest"
/* The time stamp of an entry, and its index.  An older release applies entries without updating
 * these rows of the state, so they count only if the index is the applied one. */
#define META_STAMP "stamp_ms"
#define META_STAMP_INDEX "stamp_index"

/* `holdfast restore` or `recover` can replace a cluster by a new one.  An old node that detects the
 * new cluster stops serving.  This row of the log's `meta` table then holds the raft address of a
 * member of the new cluster.  The row is emptied if the node resumes serving. */
#define SUPERSEDED_ROW "superseded"
/* `holdfast resume` writes this row of the log's `meta` table: the revision, in decimal, that the
 * cluster must reach before it accepts writes again. */
#define REVISION_FLOOR_ROW "revision_floor"
/* This row of the log's `meta` table names an entry that the continuous backup has, and the time up
 * to which it is complete: "CLUSTER TERM INDEX TIME", with the cluster's id in hexadecimal. */
#define BACKUP_END_ROW "backup_end"
/* This row of the log's `meta` table has the text AUTH_ROW_ENABLED after `etcdctl auth enable`. */
#define AUTH_ROW "auth"
#define AUTH_ROW_ENABLED "enabled"
/* Both `meta` tables can have this row, with bits of enum recorded_protection. */
#define PROTECTIONS_ROW "protections"
/* The rows "peer.0", "peer.1", ... of the log's `meta` table list the other members. */
#define PEER_ROW_PREFIX "peer."

#endif
