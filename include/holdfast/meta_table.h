/* meta_table.h - the table `meta`, which both the log and the state have.  Its rows are readable
 * text, such as the term or the applied index.  This header names the rows that several modules
 * share, and docs/internals/STORAGE_FORMATS.md lists all of them. */
#ifndef HOLDFAST_META_TABLE_H
#define HOLDFAST_META_TABLE_H

enum { META_KEY_MAX = 64, META_TEXT_MAX = 512 };

/* One row of the `meta` table.  Both strings end with a NUL. */
struct meta_put {
    char key[META_KEY_MAX];
    char text[META_TEXT_MAX];
};

/* This row of the state's `meta` table holds the cluster version of the last applied
 * configuration. */
#define META_CLUSTER_VERSION "cluster_version"
/* This row of the state's `meta` table holds a hash of the other replicated rows in `meta`.  That
 * hash is added to the digest, the checksum of the whole state.  A missing row means 0. */
#define META_DIGEST "meta_digest"
/* A large log entry may be written to the state in several transactions.  While the tables hold
 * only a part of an entry, these two `meta` rows have the tables' actual key count and digest. */
#define META_UNFINISHED_KEYS "unfinished_keys"
#define META_UNFINISHED_DIGEST "unfinished_digest"

/* A node is fenced, which means that it stops serving, when it meets a cluster that was restored or
 * recovered from its own.  This row of the log's `meta` table then holds a raft address of that
 * newer cluster.  The row is empty after the fence has ended. */
#define SUPERSEDED_ROW "superseded"
/* This row of the log's `meta` table holds the data directory's secret key, as DIRECTORY_KEY_SIZE
 * bytes in hexadecimal.  With this key, the node signs receipts for the entries that it has
 * acknowledged. */
#define DIRECTORY_KEY_ROW "receipt_key"

#endif
