/* backup_chain.c - the files of log entries that continue a full backup.
 *
 * The writer appends blocks of entries to the newest file, and flushes each block before it writes
 * the next.  So a crash can damage only the last block of that file, and the reader ignores such a
 * block.  Any other damage is reported as an error. */
#include <holdfast/backup_chain.h>

#include <holdfast/arithmetic.h>
#include <holdfast/backup_checksums.h>
#include <holdfast/blob.h>
#include <holdfast/descriptors.h>
#include <holdfast/err.h>
#include <holdfast/file_user.h>
#include <holdfast/log_record.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- listing the files */

/* Sorts files by the index of their first log entry. */
static int compare_files(const void *one, const void *other)
{
    const struct chain_file *a = one, *b = other;
    if (a->first != b->first)
        return a->first < b->first ? -1 : 1;
    /* Put a finished file before an unfinished one, whose `last` is 0. */
    return (a->last < b->last) - (a->last > b->last);
}

/* Returns 0 or an errno.  The caller frees *out. */
static int list_files(const char *path, struct chain_file **out, size_t *n)
{
    struct dirent **entries;
    file_user_suspend();
    int n_entries = scandir(path, &entries, NULL, NULL);
    file_user_resume();
    *out = NULL;
    *n = 0;
    if (n_entries < 0)
        return errno;
    *out = memory_new_array((size_t)n_entries + 1, sizeof **out);
    for (int i = 0; i < n_entries; i++) {
        if (chain_file_parse(entries[i]->d_name, *out + *n))
            *n += 1;
        free(entries[i]);
    }
    free(entries);
    qsort(*out, *n, sizeof **out, compare_files);
    return 0;
}

/* ---- reading */

struct chain_reader {
    char path[SUMS_PATH_MAX]; /* The folder that holds the files of log entries. */
    const struct backup_position *backup;
    chain_block_fn *fn;
    void *arg;
    struct chain_extent *extent;
    bool is_stopped; /* True after a fault, or after `fn` has returned false. */
};

/* Records a fault of the file `name`.  The message begins with that file's path. */
__attribute__((format(printf, 3, 4))) static void fail(struct chain_reader *reader,
                                                       const char *name, const char *format, ...)
{
    char what[BACKUP_MESSAGE_MAX / 4];
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof what, format, args);
    va_end(args);
    snprintf(reader->extent->fault, sizeof reader->extent->fault, "%.*s/%s %s",
             BACKUP_MESSAGE_MAX / 2, reader->path, name, what);
    reader->is_stopped = true;
}

/* Reads a whole file into a new blob.  Returns 0 or an errno.
 *
 * Do not use mmap here.  A backup process that restarts after a crash truncates the file that it
 * was writing.  If we had that file mapped, reading past its new end would raise SIGBUS. */
static int load_file(const char *folder, const char *name, struct blob **out)
{
    char path[SUMS_PATH_MAX + BACKUP_NAME_MAX];
    struct stat status;
    snprintf(path, sizeof path, "%s/%s", folder, name);
    file_user_suspend();
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    file_user_resume();
    if (fd < 0)
        return errno;
    int code = fstat(fd, &status) == 0 ? 0 : errno;
    if (code == 0 && status.st_size > CHAIN_FILE_BYTES_MAX)
        code = EFBIG;
    struct blob *blob = blob_new(code == 0 ? (size_t)status.st_size : 0);
    size_t got = 0;
    if (code == 0)
        code = descriptors_read_at(fd, blob->data, blob->size, 0, &got);
    blob->size = got;
    close(fd);
    *out = blob;
    return code;
}

/* Adds `block`, which takes `size` bytes in its file, to reader->extent, the summary of all blocks
 * read so far. */
static void extend(struct chain_reader *reader, const struct entry_block *block, size_t size)
{
    struct chain_extent *extent = reader->extent;
    struct entry_block rest = *block;
    struct record entry;
    if (extent->blocks == 0) {
        extent->cluster_version = block->cluster_version;
        extent->begin_ms = max_u64(extent->begin_ms, block->time_ms);
    }
    while (entry_block_next(&rest, &entry)) {
        /* A restore starts from the full backup, and cannot undo entries.  So the earliest time
         * that can be restored, `begin_ms`, is at least the time of the last entry that the full
         * backup includes. */
        if (entry.index == reader->backup->index)
            extent->begin_ms = max_u64(extent->begin_ms, entry.time_ms);
        extent->end_ms = entry.time_ms;
    }
    if (entry_block_is_complete(block) && block->applied >= reader->backup->index) {
        extent->latest = block->latest;
        extent->end_ms = max_u64(extent->end_ms, block->time_ms);
    }
    extent->end_ms = max_u64(extent->end_ms, extent->begin_ms);
    if (block->latest.revision > extent->newest.revision)
        extent->newest = block->latest;
    extent->blocks++;
    extent->bytes += size;
    extent->end = block->end;
}

/* Returns true if an intact block begins anywhere after the first byte of `bytes`. */
static bool has_later_block(struct slice bytes)
{
    const struct slice magic = slice_text(ENTRY_BLOCK_MAGIC);
    const char *end = (const char *)bytes.data + bytes.size, *at = bytes.data;
    struct entry_block block;
    while ((at = memmem(at + 1, (size_t)(end - at - 1), magic.data, magic.size)) != NULL) {
        struct slice rest = slice_of(at, (size_t)(end - at));
        if (entry_block_decode(&rest, &block) == OK)
            return true;
    }
    return false;
}

static void read_blocks(struct chain_reader *reader, const struct chain_file *file,
                        struct slice bytes)
{
    struct chain_extent *extent = reader->extent;
    struct slice rest = bytes;
    struct entry_block block;
    while (rest.size > 0 && !reader->is_stopped) {
        size_t offset = bytes.size - rest.size;
        enum err err = entry_block_decode(&rest, &block);
        if (err == ERR_CORRUPT && file->last == 0 && !has_later_block(rest))
            break;
        if (err == ERR_FOREIGN) {
            fail(reader, file->name, "was written by a later release of Holdfast");
        } else if (err != OK) {
            fail(reader, file->name, "is damaged or cut off at byte %zu", offset);
        } else if (!entry_block_continues(&block, extent->end)) {
            fail(reader, file->name, "does not continue this backup, at byte %zu", offset);
        } else {
            extend(reader, &block, bytes.size - rest.size - offset);
            reader->is_stopped = reader->fn != NULL && !reader->fn(reader->arg, &block);
        }
    }
    if (!reader->is_stopped && file->last != 0 && extent->end.index != file->last)
        fail(reader, file->name, "is cut off: it ends with entry %" PRIu64, extent->end.index);
    extent->open_file_first_index = file->last == 0 ? file->first : 0;
    extent->open_bytes = file->last == 0 ? bytes.size - rest.size : 0;
    extent->torn_bytes = file->last == 0 ? rest.size : 0;
}

/* Reads the log entries in `files`, skipping each file whose first log index is below `from`.
 * Normally returns 0.
 *
 * A running backup may have renamed a file since `files` was listed, say from 100.open to
 * 100-199.entries.  The function then returns that file's first index, 100.  The caller must list
 * the folder again, and continue from that index. */
static raft_index read_files(struct chain_reader *reader, const struct chain_file *files, size_t n,
                             raft_index from)
{
    struct log_place *end = &reader->extent->end;
    for (size_t i = 0; i < n && !reader->is_stopped; i++) {
        const struct chain_file *file = &files[i];
        /* A finished file is renamed, say from 100.open to 100-199.entries.  If the folder is
         * mirrored by a tool that never deletes, the mirror has both files.  Skip the .open file,
         * which sorts second. */
        bool is_open_file = file->last == 0;
        bool is_outdated = is_open_file && i > 0 && files[i - 1].first == file->first;
        if (file->first < from || is_outdated)
            continue;
        bool is_first_file = reader->extent->blocks == 0;
        /* The first file may begin with entries that the full backup already includes. */
        if (is_first_file)
            end->index = min_u64(end->index, file->first - 1);
        if (file->first > end->index + 1) {
            fail(reader, chain_file_of(end->index + 1, file->first - 1).name,
                 "is missing, or the files between those entries");
            break;
        }
        struct blob *bytes = NULL;
        int code = load_file(reader->path, file->name, &bytes);
        if (code == ENOENT && is_open_file && file->first != from)
            return file->first;
        if (code != 0)
            fail(reader, file->name, "cannot be read: %s", strerror(code));
        else
            read_blocks(reader, file, blob_slice(bytes));
        blob_unref(bytes);
    }
    return 0;
}

void chain_read(const char *folder, const struct stored_backup *backup, chain_block_fn *fn,
                void *arg, struct chain_extent *out)
{
    const struct backup_position *position = &backup->position;
    const struct moment latest = { position->revision, position->time_ms };
    struct chain_reader reader = { .backup = position, .fn = fn, .arg = arg, .extent = out };
    *out = (struct chain_extent){
        .end = { position->cluster, position->timeline, position->index, 0 },
        .begin_ms = latest.time_ms,
        .end_ms = latest.time_ms,
        .latest = latest,
        .newest = latest,
    };
    backup_folder_entries_path(folder, backup->name, reader.path);
    raft_index from = 0;
    do {
        struct chain_file *files;
        size_t n;
        int code = list_files(reader.path, &files, &n);
        if (code != 0 && code != ENOENT)
            fail(&reader, "", "cannot be listed: %s", strerror(code));
        from = read_files(&reader, files, n, from);
        free(files);
    } while (from != 0);
}

uint64_t chain_last_revision(const char *folder, const char *name)
{
    char path[SUMS_PATH_MAX];
    struct chain_file *files;
    struct entry_block block;
    size_t n;
    uint64_t revision = 0;
    backup_folder_entries_path(folder, name, path);
    list_files(path, &files, &n);
    for (size_t i = n; i-- > 0 && revision == 0;) {
        struct blob *bytes = NULL;
        if (load_file(path, files[i].name, &bytes) == 0)
            for (struct slice rest = blob_slice(bytes); entry_block_decode(&rest, &block) == OK;)
                revision = max_u64(revision, block.latest.revision);
        blob_unref(bytes);
    }
    free(files);
    return revision;
}

/* ---- writing */

int chain_writer_open(struct chain_writer *writer, const char *folder, const char *name,
                      const struct chain_extent *extent)
{
    char path[SUMS_PATH_MAX];
    backup_folder_entries_path(folder, name, path);
    *writer = (struct chain_writer){
        .folder_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
        .fd = -1,
        .first = extent->open_file_first_index != 0 ? extent->open_file_first_index
                                                    : extent->end.index + 1,
        .last = extent->end.index,
        .file_bytes = extent->open_bytes,
        .bytes = extent->bytes,
    };
    return writer->folder_fd >= 0 ? 0 : errno;
}

static void close_file(struct chain_writer *writer)
{
    if (writer->fd >= 0)
        close(writer->fd);
    writer->fd = -1;
}

/* Opens the file to which blocks are appended (<first index>.open), and creates it if necessary.  A
 * crash or a failed write may have left a partial block at its end, so the file is truncated to its
 * intact blocks.  Returns 0 or an errno value. */
static int open_file(struct chain_writer *writer)
{
    if (writer->fd >= 0)
        return 0;
    const int create = writer->file_bytes == 0 ? O_CREAT : 0;
    writer->fd = openat(writer->folder_fd, chain_file_of(writer->first, 0).name,
                        O_WRONLY | O_APPEND | O_CLOEXEC | O_NOFOLLOW | create, 0600);
    if (writer->fd >= 0 && ftruncate(writer->fd, (off_t)writer->file_bytes) == 0 &&
        fdatasync(writer->fd) == 0 && fsync(writer->folder_fd) == 0)
        return 0;
    int code = errno;
    close_file(writer);
    return code;
}

/* Finishes the current file by renaming it, say from 100.open to 100-199.entries, and then creates
 * the next one, 200.open.  An intact backup therefore ends with an .open file.  If a reader finds
 * none, files may be missing at the end. */
int chain_writer_finish_file(struct chain_writer *writer)
{
    int code = open_file(writer);
    if (code != 0 || writer->last < writer->first)
        return code;
    if (renameat(writer->folder_fd, chain_file_of(writer->first, 0).name, writer->folder_fd,
                 chain_file_of(writer->first, writer->last).name) != 0)
        return errno;
    close_file(writer);
    writer->first = writer->last + 1;
    writer->file_bytes = 0;
    return open_file(writer);
}

/* Returns 0 if the open file still has a name.  Writes to a deleted file would succeed, but would
 * save nothing. */
static int check_linked(int fd)
{
    struct stat status;
    if (fstat(fd, &status) != 0)
        return errno;
    return status.st_nlink > 0 ? 0 : ENOENT;
}

int chain_writer_append(struct chain_writer *writer, struct slice bytes, raft_index last,
                        uint64_t now_ms)
{
    bool is_due = writer->file_bytes >= CHAIN_FILE_BYTES || now_ms >= writer->finish_ms;
    int code = is_due ? chain_writer_finish_file(writer) : open_file(writer);
    if (code != 0)
        return code;
    bool is_written = descriptors_write_all(writer->fd, bytes.data, bytes.size) == bytes.size &&
                      fdatasync(writer->fd) == 0;
    code = is_written ? check_linked(writer->fd) : errno;
    if (code != 0) {
        /* After a failed fdatasync, the kernel may have dropped `bytes`, so a second fdatasync
         * could succeed without saving them.  So on any failure, close the file.  The next attempt
         * reopens it, cuts off the failed write, and writes `bytes` again. */
        close_file(writer);
        return code;
    }
    if (writer->last < writer->first)
        writer->finish_ms = now_ms + CHAIN_FILE_MS;
    writer->last = last;
    writer->file_bytes += bytes.size;
    writer->bytes += bytes.size;
    return 0;
}

void chain_writer_close(struct chain_writer *writer)
{
    close_file(writer);
    if (writer->folder_fd >= 0)
        close(writer->folder_fd);
    writer->folder_fd = -1;
}
