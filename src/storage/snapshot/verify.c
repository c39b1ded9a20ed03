/* verify.c - decides whether a state file is complete and undamaged.  Snapshot installation,
 * restore and `holdfast doctor` use it.
 *
 * page_check.c reads the file without LMDB, and passes each row to this module.  This module
 * validates the row, counts the keys, and adds up the rows' checksums.  The count and the sum must
 * match the totals recorded in the state's `meta` table.
 *
 * Only a file that has passed these checks is opened with LMDB.  As a last check, the state machine
 * then tries to load it. */
#include <storage/snapshot/verify.h>

#include <base/encoding/text.h>
#include <storage/format_version.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/meta_rows.h>
#include <storage/snapshot/snapshot_progress.h>
#include <storage/snapshot/verify_private.h>
#include <storage/value_checksum.h>
#include <wire/checksum.h>
#include <wire/formats.h>

#include <inttypes.h>
#include <string.h>

void verifier_init(struct verifier *verifier, const struct state_checks *checks)
{
    *verifier = (struct verifier){ .checks = checks, .info = { .revision = 1 } };
}

/* ---- Checking rows */

static bool is(struct slice key, const char *name)
{
    return slice_equal(key, slice_text(name));
}

/* Copies `text` to `out`, or returns false if it is too long.  No NUL is written, so `out` must
 * already be zeroed. */
static bool copy_text(struct slice text, char out[META_TEXT_MAX])
{
    if (text.size >= META_TEXT_MAX)
        return false;
    slice_copy(out, text);
    return true;
}

/* Copies a row of the `meta` table into the verifier's field for it, and ignores unknown rows.
 * Returns false if the row is malformed. */
static bool read_meta(struct verifier *verifier, struct slice key, struct slice text)
{
    struct snapshot_info *info = &verifier->info;
    if (is(key, "applied_index"))
        return text_read_number(text, &info->index);
    if (is(key, "applied_term"))
        return text_read_number(text, &info->term);
    if (is(key, "revision"))
        return text_read_number(text, &info->revision);
    if (is(key, "keys"))
        return text_read_number(text, &info->keys);
    if (is(key, "digest")) {
        verifier->has_digest = text_read_id(text, &info->digest);
        return verifier->has_digest;
    }
    if (is(key, META_DIGEST))
        return text_read_id(text, &verifier->meta_digest);
    if (is(key, "compacted"))
        return text_read_number(text, &verifier->compacted);
    if (is(key, META_UNFINISHED_KEYS)) {
        verifier->is_unfinished = text_read_number(text, &verifier->unfinished_keys);
        return verifier->is_unfinished;
    }
    if (is(key, META_UNFINISHED_DIGEST))
        return text_read_id(text, &verifier->unfinished_digest);
    if (is(key, META_LINEAGE))
        return text_read_id(text, &verifier->origin);
    if (is(key, "cluster")) {
        verifier->has_cluster = text_read_id(text, &verifier->cluster);
        if (verifier->origin == 0)
            verifier->origin = verifier->cluster;
        return verifier->has_cluster;
    }
    if (is(key, "format"))
        return copy_text(text, verifier->format);
    if (is(key, META_CLUSTER_VERSION))
        return copy_text(text, verifier->cluster_version);
    return true;
}

static void count_row(struct verifier *verifier, const struct stream_row *row, const char *damage)
{
    if (row->table == TABLE_KEYS)
        verifier->keys++;
    if (damage != NULL)
        verifier->damaged_rows++;
    if (verifier->on_row != NULL)
        verifier->on_row(verifier->arg, row->table, row->key, damage);
}

void verifier_add_row(struct verifier *verifier, const struct stream_row *row)
{
    const struct state_checks *checks = verifier->checks;
    bool decodes = row->table == TABLE_META
                       ? read_meta(verifier, row->key, row->value)
                       : checks == NULL || checks->row_decodes(row->table, row->key, row->value);
    if (state_table_is_replicated(row->table))
        verifier->sum += row_checksum(row->table, row->key, row->value);
    count_row(verifier, row, decodes ? NULL : "is malformed");
}

void verifier_add(struct verifier *verifier, enum state_table table, struct slice key,
                  struct slice stored)
{
    struct stream_row row = { .table = table, .key = key };
    if (value_load(table, key, stored, &row.value) == OK)
        verifier_add_row(verifier, &row);
    else
        count_row(verifier, &row, "does not match its checksum");
}

enum err verifier_compare(struct verifier *verifier)
{
    const struct snapshot_info *info = &verifier->info;
    uint64_t keys = verifier->is_unfinished ? verifier->unfinished_keys : info->keys;
    uint64_t digest = verifier->is_unfinished ? verifier->unfinished_digest : info->digest;
    verifier->digest =
        state_digest(verifier->sum, info->revision, verifier->compacted, verifier->keys) +
        (verifier->is_unfinished ? 0 : verifier->meta_digest);
    if (verifier->damaged_rows > 0)
        return FAULT(verifier, ERR_CORRUPT, "has %s",
                     COUNTED(verifier->damaged_rows, "damaged row"));
    if (verifier->keys != keys)
        return FAULT(verifier, ERR_CORRUPT, "holds %s, but the recorded count is %" PRIu64,
                     COUNTED(verifier->keys, "key"), keys);
    if (verifier->has_digest && verifier->digest != digest)
        return FAULT(verifier, ERR_CORRUPT,
                     "has the digest %016" PRIx64 ", but %016" PRIx64 " was recorded: data has "
                     "changed or is missing",
                     verifier->digest, digest);
    return OK;
}

enum err verifier_match(struct verifier *verifier, const struct snapshot_info *announced,
                        uint64_t cluster)
{
    if (!snapshot_info_equal(&verifier->info, announced))
        return FAULT(verifier, ERR_CORRUPT, "differs from what was announced");
    if (verifier->has_cluster && verifier->cluster != cluster)
        return FAULT(verifier, ERR_FOREIGN, "belongs to cluster %016" PRIx64 ", not %016" PRIx64,
                     verifier->cluster, cluster);
    return OK;
}

/* ---- Checking a data file */

struct scan {
    struct verifier *verifier;
    /* The index of the database that is being scanned, or STATE_DATABASES if its name is
     * unknown. */
    unsigned table;
    unsigned n_tables;
    struct long_keys_check long_keys;
};

static void on_database(void *arg, struct slice name)
{
    struct scan *scan = arg;
    scan->table = 0;
    while (scan->table < STATE_DATABASES && !is(name, state_table_names[scan->table]))
        scan->table++;
    if (scan->table < STATE_DATABASES)
        scan->n_tables++;
}

static bool proceed(void *arg)
{
    const struct verifier *verifier = ((struct scan *)arg)->verifier;
    return verifier->proceed == NULL || verifier->proceed(verifier->arg);
}

static void on_row(void *arg, struct slice key, struct slice stored)
{
    struct scan *scan = arg;
    struct table_row row;
    if (scan->table < STATE_DATABASES &&
        long_keys_check_row(&scan->long_keys, scan->table, key, stored, &row))
        verifier_add(scan->verifier, row.table, row.key, row.stored);
}

enum err verify_format(struct verifier *verifier, const char *format)
{
    struct error_text refusal;
    verifier->unsupported =
        format_check("it", STATE_FORMAT, format, verifier->cluster_version, &refusal) != OK;
    return verifier->unsupported ? FAULT(verifier, ERR_CORRUPT, "%s", refusal.text + strlen("it "))
                                 : OK;
}

enum err verify_pages(struct verifier *verifier, int fd)
{
    struct scan scan = { .verifier = verifier };
    const struct page_visitor visitor = {
        .database = on_database, .row = on_row, .proceed = proceed, .arg = &scan
    };
    enum err err = pages_check(fd, &visitor);
    bool is_linked = long_keys_check_finish(&scan.long_keys);
    if (err != OK)
        return FAULT(verifier, err, "cannot be read after its first %s: %s",
                     COUNTED(verifier->keys, "key"),
                     err == ERR_CORRUPT ? "a page is damaged or missing" : err_text(err));
    /* The row "format", which identifies the file as Holdfast's, was not found.  But the file has
     * all our databases, and some of its rows are damaged.  So assume that "format" is one of the
     * damaged rows, and report damage rather than a foreign file. */
    if (verifier->format[0] == '\0' && verifier->damaged_rows > 0 &&
        scan.n_tables == STATE_DATABASES)
        return verifier_compare(verifier);
    if (verifier->format[0] == '\0')
        return FAULT(verifier, ERR_CORRUPT, "is an LMDB environment, but not Holdfast's");
    if (verify_format(verifier, verifier->format) != OK)
        return ERR_CORRUPT;
    if (scan.n_tables != STATE_DATABASES)
        return FAULT(verifier, ERR_CORRUPT, "lacks one of its databases");
    if (!is_linked)
        return FAULT(verifier, ERR_CORRUPT,
                     "has a long key or a large value whose rows are damaged or missing");
    return verifier_compare(verifier);
}

enum err verifier_load(struct verifier *verifier, struct state_store *store)
{
    enum err err = verifier->checks != NULL ? verifier->checks->load(store) : OK;
    /* All checksums have already matched.  So ERR_CORRUPT here means that the rows were wrong when
     * they were written, and not that the disk has damaged them. */
    if (err == ERR_CORRUPT)
        return FAULT(verifier, err, "cannot be loaded: its rows are malformed or inconsistent");
    return err == OK ? OK : FAULT(verifier, err, "cannot be loaded: %s", err_text(err));
}
