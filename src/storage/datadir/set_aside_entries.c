/* set_aside_entries.c - saves a copy of the log entries that a snapshot installation is about to
 * erase.
 *
 * If other members have lost their disks, the leader's snapshot may lack committed writes.  This
 * node's log may then be the only place where those writes still exist.
 *
 * The copy is a new log, in a folder that is laid out like a data directory.  So `holdfast inspect`
 * and `holdfast recover` work on it. */
#include <storage/datadir/set_aside_entries.h>

#include <base/log.h>
#include <raft/raft.h>
#include <storage/datadir/create.h>
#include <storage/datadir/data_directory.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/log/log_row.h>
#include <storage/log_store.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/set_aside.h>
#include <storage/snapshot/snapshot_swap.h>
#include <wire/log_record.h>

#include <errno.h>
#include <inttypes.h>
#include <lmdb.h>
#include <stdio.h>

struct entry_copy {
    MDB_cursor *from;
    struct raft_position last; /* The index and the term of the last entry that has been copied. */
    uint32_t n_rows;
};

static void copy_entries(void *arg, struct lmdb_txn *txn, MDB_dbi entries, MDB_dbi meta)
{
    struct entry_copy *copy = arg;
    struct log_joiner joiner = { 0 };
    struct log_row row;
    int code;
    while ((code = log_joiner_read(&joiner, copy->from, copy->last.index + 1, &row)) == 0) {
        if (row.first > copy->last.index + 1 || row.last <= copy->last.index)
            break;
        while (row.first <= copy->last.index)
            log_row_take(&row);
        while (row.first <= row.last) {
            struct log_entry entry = { .record = log_row_take(&row) };
            copy->last.index++;
            const struct log_job job = { .first = copy->last.index, .n = 1, .entries = &entry };
            struct record record;
            log_rows_append(txn, entries, &copy->n_rows, &job, false);
            if (record_decode(job.first, entry.record, &record) == OK)
                copy->last.term = record.term;
        }
        log_joiner_clear(&joiner);
    }
    log_joiner_clear(&joiner);
    if (code != MDB_NOTFOUND)
        lmdb_txn_fail(txn, code != 0 ? code : MDB_CORRUPTED);

    struct meta_put rows[VOTE_ROWS + 1];
    meta_of_vote(copy->last.term, 0, rows);
    /* The folder with the copied entries looks like a data directory.  It has this node's identity
     * but not its Raft vote, so running a node on it would be unsafe.  Add the row `removed`, which
     * makes a node refuse to start. */
    meta_put_text(&rows[VOTE_ROWS], "removed", "this data was set aside for a snapshot");
    for (unsigned i = 0; i < VOTE_ROWS + 1; i++)
        lmdb_txn_put_meta(txn, meta, &rows[i]);
}

static enum err write_folder(const char *path, const char *folder, const struct creation *creation,
                             struct error_text *why)
{
    char log[32];
    int code = 0;
    snprintf(log, sizeof log, "%s/log", folder);
    files_make_directory(&code, path, folder);
    if (code == EEXIST)
        code = 0;
    enum err err = code == 0 ? create_log(path, log, creation, why) : OK;
    if (err != OK)
        return err;
    files_sync(&code, path, folder);
    files_sync(&code, path, ".");
    return code == 0 ? OK : storage_fail_code(why, code, "set entries aside in", path);
}

enum err set_aside_entries(const struct data_directory *dir, MDB_env *env, MDB_dbi entries,
                           const struct set_aside *aside, struct error_text *why)
{
    bool with_state = aside->what == SET_ASIDE_STATE;
    struct entry_copy copy = { .last = aside->after };
    const struct creation creation = {
        .identity = &dir->identity,
        .info = { .index = aside->after.index, .term = aside->after.term },
        .extend_log = copy_entries,
        .arg = &copy,
    };
    struct lmdb_txn source;
    lmdb_txn_begin(&source, env);
    copy.from = lmdb_txn_cursor(&source, entries);
    if (copy.from == NULL)
        return storage_fail_code(why, source.code, "read the log in", dir->path);
    enum err err =
        write_folder(dir->path, with_state ? SETTING_ASIDE_DIRECTORY : SET_ASIDE_ENTRIES_DIRECTORY,
                     &creation, why);
    /* The transaction on the node's log was only used for reading, so abort it. */
    lmdb_txn_fail(&source, ECANCELED);
    if (err == OK && !with_state)
        log_warn("set aside log entries that the snapshot does not include; they were never "
                 "acknowledged, unless a member has lost data",
                 "first=%" PRIu64 " last=%" PRIu64 " see=\"holdfast doctor --data-dir='%s'\"",
                 aside->after.index + 1, copy.last.index, dir->path);
    return err;
}
