/* run_writer.c - writes the head.
 *
 * A commit flushes the new blocks, and only then the header that counts them.  To finish the head,
 * the writer gives it a second name in its run, and then renames a new head over the first name.
 * So a crash at any step leaves a valid head.
 *
 * A step of the cluster's clock ends a segment.  The headers alone then show which times occurred
 * twice, and which were skipped.  A time that a segment has covered is never taken back, because
 * the same time would then name another state. */
#include <backup/run_writer.h>

#include <backup/backup_checksums.h>
#include <backup/run_reader.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/error_text.h>
#include <base/os/random.h>
#include <base/os/secret_file.h>
#include <base/slice.h>
#include <storage/files.h>
#include <wire/log_record.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- Files */

/* On a network file system, the lock on the folder does not reach other machines, but a lock on a
 * file does.  The locked byte lies beyond the data, because SMB would keep readers from it. */
static int open_locked(struct run_writer *writer, const char *path, int flags)
{
    struct flock lock = { .l_type = F_WRLCK, .l_start = INT32_MAX, .l_len = 1 };
    writer->fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | flags, 0600);
    if (writer->fd < 0)
        return errno;
    if (fcntl(writer->fd, F_OFD_SETLK, &lock) == 0 || (errno != EAGAIN && errno != EACCES))
        return 0;
    run_writer_close(writer);
    return EBUSY;
}

static int write_header(struct run_writer *writer, bool must_flush)
{
    unsigned char bytes[SEGMENT_HEADER_SIZE];
    segment_encode(&writer->head, bytes);
    int code = files_write(writer->fd, bytes, sizeof bytes, 0);
    if (code == 0 && must_flush && fdatasync(writer->fd) != 0)
        code = errno;
    if (code == 0)
        writer->committed_size = writer->head.size;
    return code;
}

int run_writer_commit(struct run_writer *writer)
{
    char path[SUMS_PATH_MAX];
    struct stat opened, named;
    bool has_grown = writer->head.size > writer->committed_size;
    if ((has_grown && fdatasync(writer->fd) != 0) || fstat(writer->fd, &opened) != 0)
        return errno;
    if (stat(backup_listing_path(writer->folder, HEAD_NAME, path), &named) != 0)
        return errno == ENOENT ? EIDRM : errno;
    return named.st_ino == opened.st_ino ? write_header(writer, has_grown) : EIDRM;
}

void run_writer_close(struct run_writer *writer)
{
    if (writer->fd >= 0)
        close(writer->fd);
    writer->fd = -1;
}

/* Gives the file `name` its final name in the run, and never replaces a file there. */
static int link_into_run(struct run_writer *writer, const char *name, uint64_t number,
                         const char *suffix)
{
    char from[SUMS_PATH_MAX], to[SUMS_PATH_MAX];
    backup_listing_run_path(writer->folder, writer->head.run, to);
    int code = mkdir(to, 0700) == 0 || errno == EEXIST ? file_sync_directory(to) : errno;
    if (code != 0)
        return code;
    backup_listing_path(writer->folder, name, from);
    backup_listing_file_path(writer->folder, writer->head.run, number, suffix, to);
    code = link(from, to) == 0 ? 0 : errno;
    /* On a file system without hard links, the folder lacks its head for a moment. */
    if (code == EPERM || code == ENOTSUP || code == ENOSYS)
        code = rename(from, to) == 0 ? 0 : errno;
    return code == 0 ? file_sync_directory(to) : code;
}

static int archive_head(struct run_writer *writer)
{
    int code = run_writer_commit(writer);
    if (code == 0 && fdatasync(writer->fd) != 0)
        code = errno;
    run_writer_close(writer);
    return code == 0 ? link_into_run(writer, HEAD_NAME, writer->head.number, SEGMENT_SUFFIX) : code;
}

/* Replaces the head with an empty segment that begins where writer->head ends. */
static int create_head(struct run_writer *writer)
{
    char part[SUMS_PATH_MAX], path[SUMS_PATH_MAX];
    struct segment *head = &writer->head;
    head->number++;
    head->size = SEGMENT_HEADER_SIZE;
    head->begin = head->end;
    head->first = head->last;
    head->begin_ms = head->end_ms;
    head->first_entry_ms = head->elapsed_ms = 0;
    (void)unlink(backup_listing_path(writer->folder, HEAD_PART_NAME, part));
    backup_listing_path(writer->folder, HEAD_NAME, path);
    int code = open_locked(writer, part, O_CREAT | O_EXCL);
    if (code == 0)
        code = write_header(writer, true);
    if (code == 0 && rename(part, path) != 0)
        code = errno;
    return code == 0 ? file_sync_directory(path) : code;
}

int run_writer_finish_segment(struct run_writer *writer)
{
    if (!segment_has_entries(&writer->head))
        return run_writer_commit(writer);
    int code = archive_head(writer);
    return code == 0 ? create_head(writer) : code;
}

int run_writer_add_checkpoint(struct run_writer *writer, raft_index index)
{
    char part[SUMS_PATH_MAX];
    int code = run_writer_commit(writer);
    if (code == 0)
        code = link_into_run(writer, CHECKPOINT_PART_NAME, index, CHECKPOINT_SUFFIX);
    (void)unlink(backup_listing_path(writer->folder, CHECKPOINT_PART_NAME, part));
    return code;
}

/* ---- Runs */

static bool is_head_dispensable(const struct backup_listing *listing)
{
    struct error_text fault;
    const struct segment *head = &listing->head;
    if (listing->head_error != 0 || !segment_has_entries(head))
        return true;
    const struct backup_run *run = listing->runs;
    while (!run_name_equal(head->run, run->name))
        run++;
    return run->last_finished >= head->number &&
           run_reader_entries(listing->folder, run, head->begin.index, head->end.index, NULL, NULL,
                              &fault);
}

/* In an incomplete copy of a folder, only the listed head may have the last entries.  It is then
 * kept, but not under its segment's name, because the finished segment may be longer. */
static int replace_listed_head(struct run_writer *writer, const struct backup_listing *listing)
{
    struct run_writer old = { .folder = writer->folder, .head = listing->head };
    int code = is_head_dispensable(listing)
                   ? 0
                   : link_into_run(&old, HEAD_NAME, old.head.number, OLD_HEAD_SUFFIX);
    return code == 0 || code == EEXIST ? create_head(writer) : code;
}

int run_writer_open(struct run_writer *writer, const struct backup_listing *listing)
{
    char path[SUMS_PATH_MAX];
    const struct segment *head = &listing->head;
    *writer = (struct run_writer){ .folder = listing->folder, .fd = -1 };
    if (listing->head_error != 0)
        return listing->head_error == ENOENT || listing->head_error == EBADMSG
                   ? 0
                   : listing->head_error;
    const struct backup_run *run = &listing->runs[listing->n_runs - 1];
    if (!run_name_equal(head->run, run->name) || run->last_finished > head->number)
        return 0;
    writer->head = run->segments[run->n_segments - 1];
    writer->committed_size = head->size;
    if (run->last_finished == head->number) /* A crash came between link and rename. */
        return writer->head.ends_run ? 0 : replace_listed_head(writer, listing);
    int code = open_locked(writer, backup_listing_path(writer->folder, HEAD_NAME, path), 0);
    if (code != 0)
        return code;
    if (ftruncate(writer->fd, (off_t)head->size) != 0)
        return errno;
    return head->ends_run ? archive_head(writer) : 0;
}

/* The folder keeps its timeline while it has data of that timeline.  Otherwise it takes that of its
 * oldest data, or `timeline` if it has no data. */
static uint64_t folder_timeline(const struct backup_listing *listing, uint64_t timeline)
{
    uint64_t recorded = 0;
    for (size_t i = listing->n_runs; i-- > 0;) {
        const struct backup_run *run = &listing->runs[i];
        if (recorded == 0 && run->n_segments > 0)
            recorded = run->segments[0].folder_timeline;
        if (run->last.revision <= EMPTY_STORE_REVISION)
            continue;
        timeline = run->timeline;
        if (timeline == recorded)
            break;
    }
    return timeline;
}

static struct run_name next_run_name(const struct backup_listing *listing)
{
    struct run_name name = { .number = 1 };
    random_bytes(&name.id, sizeof name.id);
    if (listing->n_runs == 0)
        return name;
    const struct run_name last = listing->runs[listing->n_runs - 1].name;
    return (struct run_name){ last.number + 1, last.id ^ (name.id >> 32) };
}

int run_writer_end_run(struct run_writer *writer)
{
    writer->head.ends_run = 1;
    return writer->fd >= 0 ? archive_head(writer) : 0;
}

int run_writer_begin_run(struct run_writer *writer, const struct entry_block *start)
{
    struct backup_listing listing = { 0 };
    int code = run_writer_end_run(writer);
    if (code == 0)
        code = backup_listing_read(writer->folder, &listing);
    writer->head = (struct segment){
        .run = next_run_name(&listing),
        .end = start->end,
        .last = start->latest,
        .highest =
            listing.highest.revision > start->latest.revision ? listing.highest : start->latest,
        .end_ms = start->time_ms,
        .cluster_version = start->cluster_version,
        .folder_timeline = folder_timeline(&listing, start->end.timeline),
    };
    if (code == 0)
        code = writer->head.run.number > 0 ? replace_listed_head(writer, &listing) : EOVERFLOW;
    backup_listing_fini(&listing);
    return code;
}

/* ---- Entries, and steps of the clock */

/* The log records only steps back past its last entry.  But the head also covers the idle time
 * since, into which nodes that boot with slow clocks may return.  The first entry of their term, a
 * no-op, shows that.  Any other entry with an early stamp has merely been slow to commit. */
static bool follows_step(const struct segment *head, const struct record *entry)
{
    bool is_early = saturating_sub(head->end_ms, entry->time_ms) > CLOCK_STEP_MS;
    return record_is_step(entry) || (entry->kind == RAFT_NOOP && is_early);
}

static int begin_after_step(struct run_writer *writer, const struct record *step)
{
    /* A crash may have come after the new head was created, and before its first commit. */
    if (!segment_has_entries(&writer->head) && writer->head.begin_ms == step->time_ms)
        return 0;
    writer->head.end_ms = max_u64(writer->head.end_ms, step->stepped_from_ms);
    int code = archive_head(writer);
    writer->head.steps_ms += step->time_ms - writer->head.end_ms;
    writer->head.end_ms = step->time_ms;
    return code == 0 ? create_head(writer) : code;
}

/* Moves entries from `rest` into the head as one block, up to the next step of the clock. */
static int append_part(struct run_writer *writer, struct entry_block *rest, uint64_t now_ms)
{
    struct segment *head = &writer->head;
    struct entry_block part = *rest, ahead = *rest;
    struct record entry;
    struct slice last_record;
    entry_block_next(&ahead, &entry);
    int code = follows_step(head, &entry) ? begin_after_step(writer, &entry) : 0;
    if (code != 0)
        return code;
    if (!segment_has_entries(head)) {
        head->first_entry_ms = entry.time_ms;
        writer->finish_ms = now_ms + SEGMENT_MS;
    }
    do {
        last_record = slice_of((const char *)rest->records.data + ENTRY_SIZE_BYTES,
                               rest->records.size - ahead.records.size - ENTRY_SIZE_BYTES);
        *rest = ahead;
        head->last_entry_ms = entry.time_ms;
        head->end_ms = max_u64(head->end_ms, entry.time_ms);
        /* A leader's first entry takes an outage from the wall clocks, which may have jumped. */
        head->elapsed_ms += entry.kind != RAFT_NOOP ? entry.elapsed_ms : 0;
    } while (entry_block_next(&ahead, &entry) && !follows_step(head, &entry));
    rest->begin.fingerprint = entry_fingerprint(last_record);
    part.n -= rest->n;
    part.records.size -= rest->records.size;
    struct blob *bytes = entry_block_encode(&part);
    code = files_write(writer->fd, bytes->data, bytes->size, head->size);
    head->size += bytes->size;
    head->end = rest->begin;
    head->reported = rest->latest;
    blob_unref(bytes);
    return code;
}

int run_writer_append(struct run_writer *writer, const struct entry_block *block, uint64_t now_ms)
{
    struct segment *head = &writer->head;
    bool is_due = head->size >= SEGMENT_BYTES || now_ms >= writer->finish_ms;
    int code = is_due && segment_has_entries(head) ? run_writer_finish_segment(writer) : 0;
    if (block->latest.revision >= head->highest.revision)
        head->highest = block->latest;
    head->cluster_version = block->cluster_version;
    for (struct entry_block rest = *block; code == 0 && rest.n > 0;)
        code = append_part(writer, &rest, now_ms);
    if (code != 0 || !entry_block_is_complete(block))
        return code;
    head->last = block->latest;
    head->end_ms = max_u64(head->end_ms, block->time_ms);
    return 0;
}
