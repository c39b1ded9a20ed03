/* log_lmdb.c - the log store on LMDB.  Its environment has two databases: `log` for the entries
 * (log_row.h), and `meta` for the term, the vote and other rows of text.  From format 10 on, a
 * third holds the slots that save an append its second flush (log_slots.h).
 *
 * The writer thread commits all queued jobs in one transaction, and completes them only when that
 * commit is on the disk.  The event loop reads only durable data, in a transaction that the writer
 * thread has begun for it (loop_reader.h). */
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/job_queue.h>
#include <base/log.h>
#include <base/os/memory_limit.h>
#include <base/os/shortage.h>
#include <base/panic.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/crash_point.h>
#include <storage/datadir/data_directory.h>
#include <storage/lmdb/committer.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/log/log_copy.h>
#include <storage/lmdb/log/log_row.h>
#include <storage/lmdb/log/log_slots.h>
#include <storage/lmdb/loop_reader.h>
#include <storage/lmdb/meta_read.h>
#include <storage/lmdb/page_waits.h>
#include <storage/lmdb/space/allocation.h>
#include <storage/lmdb/space/data_file.h>
#include <storage/lmdb/space/pinned_pages.h>
#include <storage/lmdb_internals/lmdb_numbers.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/lmdb_stores.h>
#include <storage/log_store.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/storage.h>
#include <storage/term_ranges.h>
#include <storage/writer_thread.h>
#include <wire/log_record.h>

#include <errno.h>
#include <lmdb.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

/* Several write jobs share one LMDB transaction, until their log entries reach this size.  The
 * limit keeps LMDB from spilling dirty pages to the file before we have checked for disk space.
 * Spilling would begin at about 512 MiB. */
enum { TRANSACTION_BYTES_MAX = 64 * 1024 * 1024 };

/* LMDB numbers the databases in the order of their opening, so these handles stay valid when a
 * defragmentation replaces the environment. */
enum { LOG_DBI = LMDB_RESERVED_HANDLES, META_DBI };

struct bounds {
    raft_index compacted; /* The index of the last entry that was compacted away, or 0. */
    /* The indexes of the first and the last stored entry. */
    raft_index first, last;
    /* The sequence number for the next LMDB value ("part") written to the log (log_row.h). */
    uint32_t next_part;
};

/* A request to defragment the log's file. */
struct rewrite {
    struct job_link link;
    bool pending;
    enum err err;
    enum shortage shortage;
    log_rewritten_fn *done;
    void *arg;
};

struct log_lmdb {
    struct log_store base;
    char path[ENV_PATH_MAX];
    /* The LMDB environment that the writer thread uses.  The event loop reads through `reading`.
     * The two differ after a defragmentation: `env` is then the new file, while `reading` stays on
     * the old file until the event loop next calls log_drain. */
    MDB_env *env;
    struct rewrite rewrite;
    /* `retire` is a job for the writer thread: close `retired`, the environment that a
     * defragmentation has replaced. */
    struct job_link retire;
    MDB_env *retired;
    struct writer *writer;
    struct commit_stats stats;
    struct committer committer;

    atomic_bool wants_slots;

    /* Only the writer thread uses the fields from here to `single_pages`. */
    struct bounds bounds;
    struct log_slots slots;
    struct slot_draft draft;
    /* True if the current transaction must split large rows into LMDB values of at most one page.
     * It is set when the file has too few adjacent free pages, which a larger value needs. */
    bool single_pages;

    struct pinned_pages pinned;
    /* The environment that the event loop reads.  Only the event loop uses this field and those
     * below. */
    MDB_env *reading;
    MDB_txn *txn;       /* The read transaction, which is valid only during a read. */
    MDB_cursor *cursor; /* A cursor on the database `log`, which is renewed for each read. */
};

static struct log_lmdb *self(struct log_store *store)
{
    return (struct log_lmdb *)store;
}

/* ---- Writing, on the writer thread */

static void erase_all(struct log_lmdb *log, struct lmdb_txn *txn)
{
    if (log->bounds.first <= log->bounds.last)
        lmdb_txn_clear(txn, LOG_DBI);
    log->slots.erasures++;
    log->bounds.first = log->bounds.compacted + 1;
    log->bounds.last = log->bounds.compacted;
}

static void erase_from(struct log_lmdb *log, struct lmdb_txn *txn, raft_index first)
{
    if (first > log->bounds.last)
        return;
    if (first <= log->bounds.first) {
        erase_all(log, txn);
        return;
    }
    log->bounds.next_part = log_rows_truncate(txn, LOG_DBI, first, log->bounds.last);
    log->bounds.last = first - 1;
    log->slots.erasures++;
}

/* Compacts the log up to job->base.  The file does not shrink, but new entries reuse the freed
 * pages. */
static void move_base(struct log_lmdb *log, struct lmdb_txn *txn, const struct log_job *job)
{
    if (job->base <= log->bounds.compacted)
        return;
    struct meta_put rows[BASE_ROWS];
    meta_of_base(job->base, job->base_term, rows);
    for (unsigned i = 0; i < BASE_ROWS; i++)
        lmdb_txn_put_meta(txn, META_DBI, &rows[i]);
    crash_point("log: base put, entries still there");
    log->bounds.compacted = job->base;
    if (job->base >= log->bounds.last) {
        erase_all(log, txn);
        return;
    }
    log_rows_drop(txn, LOG_DBI, job->base);
    log->bounds.first = job->base + 1;
    crash_point("log: head erased");
}

static void write_entries(struct log_lmdb *log, struct lmdb_txn *txn, const struct log_job *job,
                          uint64_t *bytes)
{
    erase_from(log, txn, job->first);
    ASSERT(job->first == log->bounds.last + 1);
    for (uint32_t i = 0; i < job->n; i++)
        *bytes += job->entries[i].record.size;
    log_rows_append(txn, LOG_DBI, &log->bounds.next_part, job, log->single_pages);
    log->bounds.last = job->first + job->n - 1;
}

static void write_job(struct log_lmdb *log, struct lmdb_txn *txn, const struct log_job *job,
                      uint64_t *bytes)
{
    move_base(log, txn, job);
    if (job->first > 0)
        write_entries(log, txn, job, bytes);
    crash_point("log: entries put");
    if (job->save_vote) {
        struct meta_put rows[VOTE_ROWS];
        meta_of_vote(job->term, job->vote, rows);
        lmdb_txn_put_meta(txn, META_DBI, &rows[0]);
        crash_point("log: term put, vote not yet");
        lmdb_txn_put_meta(txn, META_DBI, &rows[1]);
    }
    for (uint32_t i = 0; i < job->n_meta; i++)
        lmdb_txn_put_meta(txn, META_DBI, &job->meta[i]);
}

static bool is_log_job(const struct log_lmdb *log, const struct job_link *link)
{
    return link != NULL && link != &log->rewrite.link && link != &log->retire;
}

static bool only_appends(const struct log_lmdb *log, const struct log_job *job)
{
    return job->n > 0 && job->first == log->bounds.last + 1 && job->base == 0 && !job->save_vote &&
           job->n_meta == 0;
}

static uint64_t used_bytes(const struct log_lmdb *log, struct lmdb_txn *txn)
{
    const MDB_dbi dbis[] = { LOG_DBI, META_DBI, log->slots.dbi };
    return lmdb_txn_used_bytes(txn, dbis, log->slots.dbi != 0 ? 3 : 2);
}

static void make_fast(struct log_lmdb *log, struct lmdb_txn *txn)
{
    uint64_t offset;
    struct slice slot = slot_draft_finish(&log->draft, &log->slots, txn->txn, &offset);
    committer_make_fast(&log->committer, slot, offset);
}

/* The jobs that are written in one transaction (group commit): those from `first` up to, but
 * excluding, `end`. */
struct group {
    struct log_lmdb *log;
    struct bounds before;
    uint64_t erasures_before;
    bool is_replay; /* True if the entries come from a slot, and so may have been acknowledged. */
    const struct job_link *first, *end;
    uint64_t entries, bytes, used;
};

static uint64_t build_group(void *arg, struct lmdb_txn *txn, enum attempt attempt)
{
    struct group *group = arg;
    struct log_lmdb *log = group->log;
    log->bounds = group->before;
    log->slots.erasures = group->erasures_before;
    log->draft.count = 0;
    bool is_fast = log->slots.dbi != 0 && attempt == ATTEMPT_FIRST && !group->is_replay;
    log->single_pages = attempt >= ATTEMPT_SINGLE_PAGES;
    /* ATTEMPT_ALL_SPACE and later attempts are last resorts on a full disk.  In those attempts,
     * write only the group's first job, which may fit where the whole group does not. */
    bool alone = attempt >= ATTEMPT_ALL_SPACE;
    group->entries = group->bytes = 0;
    group->end = group->first;
    do {
        const struct log_job *job = (const struct log_job *)group->end;
        is_fast = is_fast && only_appends(log, job) && slot_draft_add(&log->draft, job);
        write_job(log, txn, job, &group->bytes);
        group->entries += job->n;
        group->end = STAILQ_NEXT(group->end, next);
    } while (is_log_job(log, group->end) && !alone &&
             group->bytes < memory_budget(TRANSACTION_BYTES_MAX));
    if (log->slots.dbi != 0 && log->slots.erasures != group->erasures_before)
        log_slots_save_erasures(&log->slots, txn, META_DBI);
    if (is_fast && txn->code == 0)
        make_fast(log, txn);
    group->used = used_bytes(log, txn);
    crash_point("log: before commit");
    /* A node must be able to vote and to compact even if its log is out of space.  The log's file
     * keeps a small reserve of space for that.  Returning MAY_USE_RESERVE lets a transaction
     * without new entries use it. */
    if (group->entries == 0 || group->is_replay)
        return MAY_USE_RESERVE;
    return group->used;
}

/* Returns false, with nothing changed, if there is no space. */
static bool commit_group(struct log_lmdb *log, struct group *group)
{
    group->log = log;
    group->before = log->bounds;
    group->erasures_before = log->slots.erasures;
    if (!committer_write(&log->committer, ATTEMPT_FIRST, build_group, group)) {
        log->bounds = group->before;
        log->slots.erasures = group->erasures_before;
        return false;
    }
    crash_point("log: after commit");
    commit_stats_add(&log->stats, group->entries, group->bytes, log->committer.commit_us,
                     group->used);
    return true;
}

static void write_jobs(struct log_lmdb *log, struct job_list *jobs, struct job_list *done)
{
    struct group group = { .first = STAILQ_FIRST(jobs) };
    if (!commit_group(log, &group))
        return;
    while (STAILQ_FIRST(jobs) != group.end) {
        struct job_link *link = job_list_pop(jobs);
        STAILQ_INSERT_TAIL(done, link, next);
    }
}

/* Opens the databases of log->env, and locates the slots.  Returns 0 or LMDB's error code. */
static int open_databases(struct log_lmdb *log)
{
    struct lmdb_txn txn;
    lmdb_txn_begin(&txn, log->env);
    MDB_dbi entries = lmdb_txn_database(&txn, "log", 0);
    MDB_dbi meta = lmdb_txn_database(&txn, "meta", 0);
    ASSERT(txn.code != 0 || (entries == LOG_DBI && meta == META_DBI));
    enum err err = txn.code == 0 ? log_slots_find(txn.txn, meta, &log->slots) : OK;
    if (err != OK)
        lmdb_txn_fail(&txn, err == ERR_CORRUPT ? MDB_CORRUPTED : EIO);
    log->stats.used_bytes = used_bytes(log, &txn);
    return lmdb_txn_commit(&txn);
}

/* Prepares log->env for reading and writing.  Returns 0 or LMDB's error code. */
static int attach(struct log_lmdb *log)
{
    int code = open_databases(log);
    if (code == 0)
        code = loop_reader_attach(log->env);
    if (code == 0)
        committer_attach(&log->committer, "log", log->env, log->stats.used_bytes);
    return code;
}

static enum err replace_file(struct log_lmdb *log)
{
    struct error_text why;
    enum err err =
        log_copy_replace(log->env, log->path, log->stats.used_bytes, &log->rewrite.shortage);
    if (err != OK)
        return err;
    if (lmdb_env_open(log->path, lmdb_map_bytes(log->env), false, &log->env, &why) != OK)
        panic(EXIT_STATUS_IO, "%s", why.text);
    int code = attach(log);
    if (code != 0)
        lmdb_txn_panic(log->env, code, "log");
    return OK;
}

static void work(void *arg, struct job_list *jobs, struct job_list *done)
{
    struct log_lmdb *log = arg;
    if (is_log_job(log, STAILQ_FIRST(jobs))) {
        write_jobs(log, jobs, done);
        return;
    }
    struct job_link *link = job_list_pop(jobs);
    if (link == &log->rewrite.link) {
        log->rewrite.err = replace_file(log);
    } else {
        /* The job is to close the old log file, which a defragmentation has replaced and unlinked.
         * Closing the file frees its disk blocks, which is too slow for the event loop. */
        lmdb_env_close(log->retired);
        log->retired = NULL;
    }
    STAILQ_INSERT_TAIL(done, link, next);
}

static uint64_t build_slots(void *arg, struct lmdb_txn *txn, enum attempt)
{
    const struct log_lmdb *log = arg;
    uint64_t others = used_bytes(log, txn);
    log_slots_create(txn, META_DBI);
    return others + LOG_SLOTS_FILE_BYTES;
}

/* Without space, the log stays as it is, and the next idle moment brings another attempt. */
static void add_slots(struct log_lmdb *log)
{
    if (!committer_try_write(&log->committer, build_slots, log))
        return;
    int code = open_databases(log);
    if (code != 0)
        lmdb_txn_panic(log->env, code, "log");
}

static void on_idle(void *arg)
{
    struct log_lmdb *log = arg;
    committer_maintain(&log->committer);
    if (log->wants_slots && log->slots.dbi == 0)
        add_slots(log);
}

static void log_upgrade(struct log_store *store)
{
    struct log_lmdb *log = self(store);
    if (log->wants_slots)
        return;
    log->wants_slots = true;
    writer_request_idle(log->writer);
}

static void log_allocate(struct log_store *store, uint64_t bytes)
{
    struct log_lmdb *log = self(store);
    if (log->rewrite.pending)
        return;
    allocation_request(&log->committer.allocation, bytes);
    writer_request_idle(log->writer);
}

static void log_submit(struct log_store *store, struct log_job *job)
{
    ASSERT(job->first > 0 || job->n == 0);
    writer_submit(self(store)->writer, &job->link);
}

static void log_submit_rewrite(struct log_store *store, log_rewritten_fn *done, void *arg)
{
    struct log_lmdb *log = self(store);
    ASSERT(!log->rewrite.pending);
    log->rewrite = (struct rewrite){ .pending = true, .done = done, .arg = arg };
    writer_submit(log->writer, &log->rewrite.link);
}

static void close_cursor(struct log_lmdb *log)
{
    if (log->cursor != NULL)
        mdb_cursor_close(log->cursor);
    log->cursor = NULL;
}

/* Calls `done` for each finished write, in the order in which the jobs finished. */
static void log_drain(struct log_store *store, log_done_fn *done, void *arg)
{
    struct log_lmdb *log = self(store);
    struct job_list ready = STAILQ_HEAD_INITIALIZER(ready);
    writer_drain(log->writer, &ready);
    for (struct job_link *link; (link = job_list_pop(&ready)) != NULL;) {
        if (is_log_job(log, link)) {
            done(arg, (struct log_job *)link);
        } else if (link == &log->rewrite.link && log->rewrite.err == OK) {
            /* A defragmentation has copied the log into a new file.  Later writes are only in the
             * new file, so read from that file from now on. */
            close_cursor(log);
            log->retired = log->reading;
            log->reading = log->env;
            log->pinned = (struct pinned_pages){ 0 };
            writer_submit(log->writer, &log->retire);
        } else {
            log->rewrite.pending = false;
            log->rewrite.done(log->rewrite.arg, log->rewrite.err, log->rewrite.shortage);
        }
    }
}

/* ---- Reading, on the event loop's thread */

static enum err begin(struct log_lmdb *log)
{
    log->txn = loop_reader_begin(log->reading);
    int code = log->cursor == NULL ? mdb_cursor_open(log->txn, LOG_DBI, &log->cursor)
                                   : mdb_cursor_renew(log->txn, log->cursor);
    if (code != 0)
        loop_reader_end(log->reading);
    return lmdb_err(code);
}

static enum err damaged(const struct log_lmdb *log, raft_index index)
{
    log_error("a log entry does not match its checksum", "path=%s index=%llu", log->path,
              (unsigned long long)index);
    return ERR_CORRUPT;
}

static enum err read_rows(struct log_lmdb *log, struct log_joiner *joiner, raft_index first,
                          log_read_fn *fn, void *arg)
{
    struct log_row row;
    raft_index index = first;
    page_waits_begin();
    int code = log_joiner_read(joiner, log->cursor, first, &row);
    for (; code == 0; code = log_joiner_read(joiner, log->cursor, 0, &row)) {
        /* The row should contain the entry `index`.  If the first requested entry is missing, it
         * has been compacted.  If a later entry is missing, the log has a gap. */
        if (row.first > index || row.last < index)
            return index == first ? ERR_NOT_FOUND : ERR_CORRUPT;
        while (row.first < index)
            log_row_take(&row);
        for (; index <= row.last; index++) {
            struct slice bytes = log_row_take(&row);
            if (record_decode(index, bytes, &(struct record){ 0 }) != OK)
                return damaged(log, index);
            log->base.waited_us += page_waits_note(bytes.data);
            if (!fn(arg, index, bytes))
                return OK;
        }
    }
    if (code == MDB_CORRUPTED)
        return damaged(log, index);
    return code == MDB_NOTFOUND && index > first ? OK : lmdb_err(code);
}

static enum err read_from(struct log_lmdb *log, raft_index first, log_read_fn *fn, void *arg)
{
    struct log_joiner joiner = { 0 };
    enum err err = read_rows(log, &joiner, first, fn, arg);
    log_joiner_clear(&joiner);
    return err;
}

static enum err log_read(struct log_store *store, raft_index first, log_read_fn *fn, void *arg)
{
    struct log_lmdb *log = self(store);
    enum err err = begin(log);
    if (err != OK)
        return err;
    err = read_from(log, first, fn, arg);
    loop_reader_end(log->reading);
    return err;
}

static bool take_term(void *term, raft_index index, struct slice bytes)
{
    *(raft_term *)term = record_parse(index, bytes).term;
    return false;
}

static enum err term_at(void *log, raft_index index, raft_term *term)
{
    enum err err = read_from(log, index, take_term, term);
    /* The index lies within the log's bounds, so a missing entry is damage. */
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

static enum err get_number(struct log_lmdb *log, const char *key, uint64_t *number)
{
    char text[META_TEXT_MAX];
    enum err err = meta_get_row(log->txn, META_DBI, key, text);
    if (err != OK)
        return err;
    return text_read_number(slice_text(text), number) ? OK : ERR_CORRUPT;
}

static enum err get_base(struct log_lmdb *log, raft_index *base, raft_term *base_term)
{
    *base = *base_term = 0;
    enum err err = get_number(log, "base_index", base);
    if (err == ERR_NOT_FOUND)
        return OK; /* The row is absent if the log was never compacted. */
    if (err == OK)
        err = get_number(log, "base_term", base_term);
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

/* Finds the first and the last entry, and checks that the first one directly follows `base`, the
 * last compacted entry. */
static enum err find_bounds(struct log_lmdb *log, raft_index base, raft_index *first,
                            raft_index *last, uint32_t *next_part)
{
    *first = base + 1;
    *last = base;
    int code = log_rows_bounds(log->cursor, first, last, next_part);
    if (code != 0 && code != MDB_NOTFOUND)
        return lmdb_err(code);
    return *first == base + 1 && *last >= base ? OK : ERR_CORRUPT;
}

static enum err boot_within(struct log_lmdb *log, struct log_boot *out)
{
    char text[META_TEXT_MAX];
    enum err err = get_number(log, "term", &out->term);
    if (err == OK)
        err = meta_get_row(log->txn, META_DBI, "vote", text);
    if (err == OK && !text_read_id(slice_text(text), &out->vote))
        err = ERR_CORRUPT;
    if (err == OK)
        err = get_base(log, &out->base, &out->base_term);
    if (err == OK)
        err = find_bounds(log, out->base, &out->first, &out->last, &(uint32_t){ 0 });
    if (err == OK)
        err = term_ranges_find(out, term_at, log);
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

static enum err log_boot(struct log_store *store, struct log_boot *out)
{
    struct log_lmdb *log = self(store);
    *out = (struct log_boot){ .first = 1 };
    enum err err = begin(log);
    if (err != OK)
        return err;
    err = boot_within(log, out);
    loop_reader_end(log->reading);
    return err;
}

static enum err log_meta_get(struct log_store *store, const char *key, char *out)
{
    struct log_lmdb *log = self(store);
    log->txn = loop_reader_begin(log->reading);
    enum err err = meta_get_row(log->txn, META_DBI, key, out);
    loop_reader_end(log->reading);
    /* Exit instead of returning an error, so that no caller can mistake a damaged row for an absent
     * one. */
    if (err != OK && err != ERR_NOT_FOUND)
        panic(err == ERR_IO ? EXIT_STATUS_IO : EXIT_STATUS_CORRUPT,
              "cannot read the row \"%s\" of meta in %s: %s; " DAMAGE_ADVICE, key, log->path,
              err_text(err));
    return err;
}

static void log_stats_get(struct log_store *store, struct log_stats *out)
{
    struct log_lmdb *log = self(store);
    out->commits = log->stats.commits;
    out->entries_written = log->stats.items;
    out->bytes_written = log->stats.bytes;
    out->commit_us_total = log->stats.commit_us_total;
    out->commit_us_max = log->stats.commit_us_max;
    out->map_bytes = lmdb_map_bytes(log->reading);
    out->used_bytes = log->stats.used_bytes;
    allocation_measure(&log->committer.allocation, log->reading, out->used_bytes, &out->space);
    pinned_pages_measure(&log->pinned, log->reading, out->used_bytes, &out->space);
    out->space.blocked = log->committer.blocked;
}

/* ---- Opening and closing */

static void log_close(struct log_store *store)
{
    struct log_lmdb *log = self(store);
    struct job_list left = STAILQ_HEAD_INITIALIZER(left);
    if (log->writer != NULL)
        writer_close(log->writer, &left);
    if (log->committer.env != NULL)
        committer_flush(&log->committer);
    for (struct job_link *link; (link = job_list_pop(&left)) != NULL;)
        if (is_log_job(log, link))
            log_job_free((struct log_job *)link);
    close_cursor(log);
    if (log->retired != NULL)
        lmdb_env_close(log->retired);
    /* If `reading` differs from `env`, the log was defragmented, and the event loop still has the
     * old file open. */
    if (log->reading != log->env)
        lmdb_env_close(log->reading);
    if (log->env != NULL)
        lmdb_env_close(log->env);
    committer_fini(&log->committer);
    free(log);
}

static const struct log_store_ops ops = {
    .submit = log_submit,
    .drain = log_drain,
    .read = log_read,
    .boot = log_boot,
    .meta_get = log_meta_get,
    .rewrite = log_submit_rewrite,
    .allocate = log_allocate,
    .upgrade = log_upgrade,
    .stats = log_stats_get,
    .close = log_close,
};

/* Commits a slot's entries again.  Returns false if there is no space. */
static bool replay(struct log_lmdb *log, struct log_row row)
{
    struct log_job *job = log_job_new((uint32_t)(row.last - row.first + 1), 0);
    job->first = row.first;
    for (uint32_t i = 0; i < job->n; i++)
        job->entries[i].record = log_row_take(&row);
    bool fits = commit_group(log, &(struct group){ .is_replay = true, .first = &job->link });
    if (fits)
        log_info("took entries from a slot of the log", "path=%s first=%llu entries=%u", log->path,
                 (unsigned long long)job->first, job->n);
    log_job_free(job);
    return fits;
}

/* Brings back the last commits, if a power loss has hidden them. */
static enum err replay_slots(struct log_lmdb *log, struct error_text *why)
{
    struct hidden_commits *hidden = memory_new(sizeof *hidden);
    enum err err = log_slots_read(&log->slots, log->env, log->bounds.last, hidden);
    int code = err == OK ? committer_flush_inherited(&log->committer) : 0;
    bool is_map_full = log->stats.used_bytes + DATA_FILE_INCREMENT_BYTES > lmdb_map_bytes(log->env);
    for (unsigned i = 0; err == OK && code == 0 && i < hidden->n; i++)
        if (!replay(log, hidden->rows[i]))
            code = is_map_full ? MDB_MAP_FULL : ENOSPC;
    free(hidden);
    if (err == ERR_CORRUPT)
        return storage_fail(why, err,
                            "the log in %.300s has lost entries after %llu; " DAMAGE_ADVICE,
                            log->path, (unsigned long long)log->bounds.last);
    if (err != OK)
        return storage_fail_code(why, EIO, "read", log->path);
    return code == 0 ? OK : storage_fail_code(why, code, "write", log->path);
}

/* Opens the databases, removes the leftovers of an interrupted defragmentation, and finds the log's
 * first and last entry. */
static enum err load(struct log_lmdb *log, struct error_text *why)
{
    int code = attach(log);
    if (code == 0)
        code = log_copy_remove(log->path);
    if (code != 0)
        return storage_fail_code(why, code, "read", log->path);

    enum err err = begin(log);
    if (err != OK)
        return storage_fail(why, err, "cannot read the log in %.300s: %s", log->path,
                            err_text(err));
    raft_term base_term;
    err = get_base(log, &log->bounds.compacted, &base_term);
    if (err == OK)
        err = find_bounds(log, log->bounds.compacted, &log->bounds.first, &log->bounds.last,
                          &log->bounds.next_part);
    loop_reader_end(log->reading);
    if (err != OK)
        return storage_fail(
            why, err, "the log in %.300s has a gap or a damaged page; " DAMAGE_ADVICE, log->path);
    return OK;
}

enum err log_lmdb_open(struct data_directory *dir, const struct storage_options *options,
                       struct log_store **out, struct error_text *why)
{
    struct log_lmdb *log = memory_new(sizeof *log);
    log->base.ops = &ops;
    log->committer.allocation.is_witness = dir->identity.witness;
    snprintf(log->path, sizeof log->path, "%s/log", dir->path);
    enum err err = lmdb_env_open(log->path, options->log_map_bytes, false, &log->env, why);
    log->reading = log->env;
    if (err == OK)
        err = load(log, why);
    if (err == OK && log->slots.dbi != 0)
        err = replay_slots(log, why);
    if (err == OK) {
        log->writer = writer_new("log-writer", work, on_idle, log, options);
        if (log->writer == NULL)
            err = storage_fail(why, ERR_IO, "cannot create the log writer thread");
    }
    if (err != OK) {
        log_close(&log->base);
        return err;
    }
    *out = &log->base;
    return OK;
}
