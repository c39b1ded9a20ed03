/* unused_restore.c - recognizes a restored data directory on which no node has stored anything. */
#include <holdfast/unused_restore.h>

#include <holdfast/data_directory.h>
#include <holdfast/directory_identity.h>
#include <holdfast/directory_scan.h>
#include <holdfast/err.h>
#include <holdfast/meta_table.h>
#include <holdfast/readonly.h>
#include <holdfast/slice.h>
#include <holdfast/storage.h>

#include <stdio.h>
#include <string.h>

struct copy_rows {
    char term[META_TEXT_MAX], base_term[META_TEXT_MAX];
    bool has_configuration;
};

static bool on_meta_row(void *arg, struct slice key, struct slice text)
{
    struct copy_rows *rows = arg;
    const char *bytes = text.data;
    if (slice_equal(key, slice_text("term")))
        snprintf(rows->term, sizeof rows->term, "%.*s", (int)text.size, bytes);
    else if (slice_equal(key, slice_text("base_term")))
        snprintf(rows->base_term, sizeof rows->base_term, "%.*s", (int)text.size, bytes);
    else if (slice_equal(key, slice_text("configuration")))
        rows->has_configuration = true;
    return true;
}

/* Returns true if the data directory `path` was restored from a backup for a one-node cluster, and
 * no node has stored a log entry there since.  If so, *identity holds the directory's identity. */
bool directory_is_unused_restore(const char *path, struct identity *identity)
{
    char message[STORAGE_MESSAGE_MAX];
    struct directory_scan scan;
    struct copy_rows rows = { .has_configuration = false };
    if (directory_scan(path, &scan, message) != OK || scan.running || scan.restoring ||
        data_directory_identity(path, identity, message) != OK)
        return false;
    directory_scan_rows(path, READONLY_LOG, on_meta_row, &rows);
    directory_scan_rows(path, READONLY_STATE, on_meta_row, &rows);
    bool is_restored_alone = identity->lineage.founded_ms != 0 && identity->recovered_at == 0 &&
                             strcmp(identity->members, identity->raft_addr) == 0;
    /* Test that no node has stored a log entry since the restore.  A restore sets `term` equal to
     * `base_term`, the term just before the log's start.  A node raises `term` before it stores any
     * entry, so different terms mean that a node has run.
     *
     * A log compaction can make the terms equal again.  But a node that has compacted has a
     * configuration in its state, and a freshly restored state has none. */
    return is_restored_alone && !rows.has_configuration && rows.term[0] != '\0' &&
           strcmp(rows.term, rows.base_term) == 0;
}
