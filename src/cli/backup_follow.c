/* backup_follow.c - the loop of a continuous backup.
 *
 * A *chain* is a full backup plus the log entries that were committed after it (backup_chain.h).
 * Several times a second, the loop fetches the newly committed entries, and appends them durably to
 * the *current* chain.
 *
 * From time to time, the loop begins the *next* chain:
 *
 *   1. A child process starts to download a full backup.
 *   2. During the download, the loop appends each new entry to both chains.  The next chain needs
 *      the entries now, because the nodes may have dropped them by the end of the download.  The
 *      current chain needs them in case the download fails.
 *   3. When the download is complete, the next chain becomes the current one.
 *
 * Once the loop is running, no error ends it.  The loop reports the error and tries again. */
#include "backup_follow.h"

#include "backup_fetch.h"
#include "backup_save.h"
#include "interrupt.h"
#include "output.h"

#include <holdfast/arithmetic.h>
#include <holdfast/backup_chain.h>
#include <holdfast/backup_checksums.h>
#include <holdfast/backup_file.h>
#include <holdfast/backup_folder.h>
#include <holdfast/backup_source.h>
#include <holdfast/client.h>
#include <holdfast/clock.h>
#include <holdfast/command_line.h>
#include <holdfast/connect.h>
#include <holdfast/entry_block.h>
#include <holdfast/shortage.h>
#include <holdfast/slice.h>

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    POLL_MS = 200, /* The time between two requests, unless the backup is catching up. */
    /* While the cluster is idle, the backup stores an empty, timestamped block of log entries this
     * often.  The block proves that the backup was still up to date at that time. */
    IDLE_BLOCK_MS = 60 * 1000,
    LEARN_MEMBERS_MS = 30 * 1000,
    CHAIN_AGE_DEFAULT_MS = 24 * 3600 * 1000,
    /* Downloading a full backup puts load on the cluster.  So the pause before the next attempt
     * doubles with each failure, for example while the backup disk is full. */
    DOWNLOAD_PAUSE_MIN_MS = 1000,
    DOWNLOAD_PAUSE_MAX_MS = 10 * 60 * 1000,
};

/* A full backup, plus the log entries that were committed after it. */
struct chain {
    /* The file name of the full backup.  Empty if this struct holds no chain. */
    char name[BACKUP_NAME_MAX];
    struct chain_writer writer; /* The writer is closed once the chain takes no more entries. */
    /* The position in the cluster's log at which this chain's entries begin.  Set only for a chain
     * that this process began. */
    struct log_place begin;
    uint64_t began_ms; /* When the chain began, on the wall clock. */
    uint64_t cluster_version, backup_bytes;
    /* The highest revision that the cluster reported while the full backup was being downloaded. */
    uint64_t revision;
};

static const struct chain NO_CHAIN = { .writer = { .folder_fd = -1, .fd = -1 } };

struct backup_loop {
    struct session *session;
    const char *folder;
    struct fetcher fetcher;
    struct chain current, next;
    pid_t download; /* The process that downloads the next chain's full backup, or 0. */
    /* The position in the cluster's log up to which entries have been fetched.  The next fetch
     * continues from there.  Valid only while `current.writer` or `next.writer` is open. */
    struct log_place place;
    struct connect_retry retry;
    /* The earliest time for the next download of a full backup.  Like the next two times, it is on
     * the monotonic clock. */
    uint64_t next_download_ms;
    /* The time at which the next block (a batch of fetched log entries) is due even if it is
     * empty.  An empty block records that the backup of an idle cluster is still up to date. */
    uint64_t next_idle_block_ms;
    uint64_t next_refresh_ms; /* The earliest time to fetch the list of members again. */
    uint64_t download_pause_ms;
    /* The kind of error that was last printed.  An error that persists is printed only once. */
    enum error_kind { ERROR_KIND_NONE, ERROR_KIND_CLUSTER, ERROR_KIND_DISK } error_kind;
};

static volatile sig_atomic_t is_stopping;

static void on_interrupt(int number)
{
    (void)number;
    is_stopping = true;
}

__attribute__((format(printf, 1, 2))) static void say(const char *format, ...)
{
    char line[BACKUP_MESSAGE_MAX + SUMS_PATH_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    fflush(stdout);
    fprintf(stderr, "holdfast: %s\n", line);
    fflush(stderr);
}

static bool error_kind_changed(struct backup_loop *loop, enum error_kind error_kind)
{
    bool differs = loop->error_kind != error_kind;
    loop->error_kind = error_kind;
    return differs;
}

static bool is_open(const struct chain *chain)
{
    return chain->writer.folder_fd >= 0;
}

static bool has_open_chain(const struct backup_loop *loop)
{
    return is_open(&loop->current) || is_open(&loop->next);
}

/* Finishes the chain's last file, and closes the writer.  A failure to finish the file is ignored:
 * the file then keeps its ".open" name, and a restore reads such a file too. */
static void end_chain(struct chain *chain)
{
    if (is_open(chain))
        chain_writer_finish_file(&chain->writer);
    chain_writer_close(&chain->writer);
}

static void path_of(const struct backup_loop *loop, const char *name, char out[SUMS_PATH_MAX])
{
    snprintf(out, SUMS_PATH_MAX, "%s/%s", loop->folder, name);
}

static uint64_t size_of(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? (uint64_t)status.st_size : 0;
}

/* ---- Continuing the newest chain after a restart */

static void resume_chain(struct backup_loop *loop, const struct stored_backup *backup)
{
    struct chain *chain = &loop->current;
    struct chain_extent extent;
    char path[SUMS_PATH_MAX];
    chain_read(loop->folder, backup, NULL, NULL, &extent);
    if (extent.fault[0] != '\0') {
        say("%s; that chain cannot be continued", extent.fault);
        return;
    }
    if (extent.blocks == 0 ||
        chain_writer_open(&chain->writer, loop->folder, backup->name, &extent) != 0)
        return;
    path_of(loop, backup->name, path);
    snprintf(chain->name, sizeof chain->name, "%s", backup->name);
    chain->began_ms = extent.begin_ms;
    chain->cluster_version = extent.cluster_version;
    chain->backup_bytes = size_of(path);
    loop->place = extent.end;
    say("continuing %s after revision %" PRIu64, path, extent.latest.revision);
}

static void resume(struct backup_loop *loop)
{
    struct stored_backup *backups;
    size_t n;
    if (backup_source_list(loop->folder, &backups, &n) == 0 && n > 0 && backups[0].is_readable)
        resume_chain(loop, &backups[0]);
    free(backups);
}

/* ---- Beginning a new chain */

const char *backup_follow_why_new_chain(const struct chain_facts *facts)
{
    if (facts->version != facts->first_version)
        return "the cluster version has changed";
    if (facts->entries_bytes >= max_u64(facts->backup_bytes, CHAIN_ENTRIES_BYTES_MIN))
        return "the entries have become larger than their full backup";
    return facts->age_ms >= facts->age_max_ms ? "the current chain has reached its age" : NULL;
}

static const char *why_new_chain(const struct backup_loop *loop, const struct entry_block *block)
{
    const struct chain *current = &loop->current;
    uint64_t age_max_ms = loop->session->flags.chain_age_ms;
    if (!is_open(current))
        return "there is none to continue";
    return backup_follow_why_new_chain(&(struct chain_facts){
        .backup_bytes = current->backup_bytes,
        .entries_bytes = current->writer.bytes,
        .age_ms = saturating_sub(block->time_ms, current->began_ms),
        .age_max_ms = age_max_ms != 0 ? age_max_ms : CHAIN_AGE_DEFAULT_MS,
        .first_version = current->cluster_version,
        .version = block->cluster_version,
    });
}

/* Runs in the child process: downloads a full backup, and exits.  The child inherits the lock on
 * the backup folder.  If the child outlived a killed parent, it would block other backups, so it
 * asks the kernel to kill it when the parent dies. */
static _Noreturn void run_download(struct backup_loop *loop, pid_t parent)
{
    struct backup_position position;
    char path[SUMS_PATH_MAX];
    interrupt_restore();
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent || is_stopping)
        _exit(COMMAND_NOT_FOUND);
    path_of(loop, loop->next.name, path);
    int status = backup_save_file(loop->session, path, &position);
    fflush(NULL);
    _exit(status);
}

static void discard_next_chain(struct backup_loop *loop)
{
    chain_writer_close(&loop->next.writer);
    if (loop->next.name[0] != '\0')
        backup_folder_remove_entries(loop->folder, loop->next.name);
    loop->next = NO_CHAIN;
    loop->next_download_ms = clock_monotonic_ms() + loop->download_pause_ms;
    loop->download_pause_ms = min_u64(2 * loop->download_pause_ms, DOWNLOAD_PAUSE_MAX_MS);
}

/* Begins a new chain, which is a full backup plus the log entries that a restore replays on top of
 * it.  Stores `block` as the chain's first entries, and then forks a child that downloads the full
 * backup.  Because the entries are stored first, no gap can open between the full backup and the
 * entries.  Returns 0 or an errno. */
static int begin_next_chain(struct backup_loop *loop, const struct entry_block *block,
                            struct slice bytes)
{
    struct chain *next = &loop->next;
    const struct chain_extent empty = { .end = block->begin };
    next->begin = block->begin;
    next->began_ms = block->time_ms;
    next->cluster_version = block->cluster_version;
    int code = backup_folder_new_name(clock_wall_ms(), next->name);
    if (code == 0)
        code = backup_folder_create_entries(loop->folder, next->name);
    if (code == 0)
        code = chain_writer_open(&next->writer, loop->folder, next->name, &empty);
    if (code == 0)
        code = chain_writer_append(&next->writer, bytes, block->end.index, clock_monotonic_ms());
    if (code != 0)
        return code;
    fflush(NULL);
    pid_t parent = getpid(), child = fork();
    if (child == 0)
        run_download(loop, parent);
    if (child < 0)
        return errno;
    loop->download = child;
    return 0;
}

/* Returns true if the log entries collected in `loop->next` can be replayed on top of the
 * downloaded backup, whose data ends at `position`.  Both must come from the same cluster and
 * history, with no gap between them.  The check fails if the cluster was replaced during the
 * download. */
static bool belongs_to_next_chain(const struct backup_loop *loop,
                                  const struct backup_position *position)
{
    const struct log_place *begin = &loop->next.begin;
    return position->cluster == begin->cluster && position->timeline == begin->timeline &&
           position->index >= begin->index;
}

/* Called when the child process that downloads a new full backup has ended.  On success, the new
 * backup and its log entries (`loop->next`) replace `loop->current`.  On failure, they are
 * discarded. */
static void on_download_ended(struct backup_loop *loop)
{
    struct stored_backup newest = { .is_readable = true };
    char path[SUMS_PATH_MAX];
    loop->download = 0;
    memcpy(newest.name, loop->next.name, sizeof newest.name);
    path_of(loop, newest.name, path);
    /* The child process creates `path` only after it has downloaded and verified the backup.  So
     * the file, not the child's exit status, shows whether the download succeeded. */
    if (!backup_file_read_position(path, &newest.position) ||
        !belongs_to_next_chain(loop, &newest.position)) {
        discard_next_chain(loop);
        return;
    }
    backup_folder_confirm_entries(loop->folder, newest.name);
    end_chain(&loop->current);
    loop->current = loop->next;
    loop->current.backup_bytes = size_of(path);
    loop->next = NO_CHAIN;
    loop->download_pause_ms = DOWNLOAD_PAUSE_MIN_MS;
    loop->next_download_ms = clock_monotonic_ms() + DOWNLOAD_PAUSE_MIN_MS;
    /* backup_save_rotate keeps an old backup if the log entries saved after it reach a higher
     * revision than `newest`.  Entries that arrived during the download were saved after both the
     * old backup and `newest`.  So count them for `newest` too: `loop->current.revision` is the
     * revision that they reach. */
    newest.position.revision = max_u64(newest.position.revision, loop->current.revision);
    if (loop->session->flags.backups_kept > 0)
        backup_save_rotate(&loop->session->flags, loop->folder, &newest);
    if (is_open(&loop->current))
        say("following the cluster in %s", path);
}

static void cancel_download(struct backup_loop *loop)
{
    if (loop->download == 0)
        return;
    kill(loop->download, SIGKILL);
    while (waitpid(loop->download, NULL, 0) < 0 && errno == EINTR)
        continue;
    on_download_ended(loop);
    backup_folder_remove_unfinished(loop->folder);
}

/* ---- Storing entries */

static void report_disk(struct backup_loop *loop, int code)
{
    if (error_kind_changed(loop, ERROR_KIND_DISK))
        say("cannot write to %s: %s; the backup lags until that is fixed", loop->folder,
            shortage_strerror(code, loop->folder));
}

/* Appends a block of log entries to the current chain (a full backup plus the entries after it).
 * While a new full backup is being downloaded, also appends the block to that backup's chain,
 * `next`.
 *
 * Returns false if the append to the current chain fails.  The caller must then fetch the block
 * again.  If only the append to `next` fails, cancels the download and returns true. */
static bool store(struct backup_loop *loop, const struct entry_block *block, struct slice bytes)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct chain *current = &loop->current, *next = &loop->next;
    int code = 0;
    if (is_open(current))
        code = chain_writer_append(&current->writer, bytes, block->end.index, now_ms);
    /* ENOENT means that someone has deleted files of the current chain (a full backup plus the log
     * entries after it).  Stop appending to the chain, because a restore could not get past the
     * missing entries. */
    if (code == ENOENT)
        chain_writer_close(&current->writer);
    if (code != 0) {
        report_disk(loop, code);
        return false;
    }
    if (is_open(next))
        code = chain_writer_append(&next->writer, bytes, block->end.index, now_ms);
    if (code != 0) {
        report_disk(loop, code);
        chain_writer_close(&next->writer);
        cancel_download(loop);
    }
    loop->next_idle_block_ms = now_ms + IDLE_BLOCK_MS;
    return true;
}

/* Saves a block of log entries that was fetched from a node.  The block is appended to the current
 * *chain*: a full backup plus the log entries saved for it (backup_chain.h).  If a new full backup
 * is due, the block also becomes the first block of a new chain.
 *
 * Returns true if the node has more entries to fetch.  Returns false if it has none, or if saving
 * has failed. */
static bool on_block(struct backup_loop *loop, const struct entry_block *block, struct slice bytes)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (loop->download != 0)
        loop->next.revision = max_u64(loop->next.revision, block->latest.revision);
    bool may_begin = loop->download == 0 && now_ms >= loop->next_download_ms && !is_stopping;
    const char *why = may_begin ? why_new_chain(loop, block) : NULL;
    bool is_worth_storing =
        block->n > 0 || now_ms >= loop->next_idle_block_ms || why != NULL || is_stopping;
    if (is_worth_storing && !store(loop, block, bytes))
        return false;
    loop->place = block->end;
    if (why != NULL) {
        say("beginning a new chain, because %s", why);
        int code = begin_next_chain(loop, block, bytes);
        if (code != 0) {
            report_disk(loop, code);
            discard_next_chain(loop);
            return false;
        }
    }
    if (has_open_chain(loop) && error_kind_changed(loop, ERROR_KIND_NONE))
        say("saving entries again");
    if (now_ms >= loop->next_refresh_ms) {
        backup_fetch_learn_members(&loop->fetcher);
        loop->next_refresh_ms = now_ms + LEARN_MEMBERS_MS;
    }
    return !entry_block_is_complete(block);
}

/* Stops saving log entries, because the cluster can no longer supply the ones that come next.
 *
 * A running download of a full backup is deliberately not cancelled.  Otherwise, if such gaps were
 * frequent, no full backup would ever complete. */
static void on_gap(struct backup_loop *loop, const struct holdfast_result *result)
{
    if (result->error == HOLDFAST_COMPACTED)
        say("the nodes have dropped the entries after %" PRIu64 ", so the chain ends there",
            loop->place.index);
    else
        say("the cluster was restored, recovered or replaced, so the chain ends");
    end_chain(&loop->current);
    end_chain(&loop->next);
}

/* Ends the current chain (a full backup and the log entries after it) if the file of its full
 * backup has been deleted.  The entries cannot be restored without that file, so we must stop
 * reporting them to the cluster as backed up. */
static void check_full_backup(struct backup_loop *loop)
{
    char path[SUMS_PATH_MAX];
    path_of(loop, loop->current.name, path);
    if (!is_open(&loop->current) || access(path, F_OK) == 0 || errno != ENOENT)
        return;
    say("%s has been deleted or moved, so its chain ends", path);
    end_chain(&loop->current);
}

/* Fetches the next block of committed log entries from the cluster, and stores it.  Sets *has_more
 * if further entries are waiting.
 *
 * Normally returns COMMAND_CONTINUE, even after a failure, so that the caller tries again.  After
 * an error that waiting will not fix, returns the exit status. */
static int step(struct backup_loop *loop, bool *has_more)
{
    const struct log_place *place = has_open_chain(loop) ? &loop->place : NULL;
    struct fetched fetched = backup_fetch(&loop->fetcher, place, is_open(&loop->current));
    struct holdfast_result *result = fetched.result;
    *has_more = false;
    if (fetched.outcome != FETCH_GAP && !connect_should_retry(&loop->retry, result))
        return client_fail(loop->session, result);
    if (fetched.outcome == FETCH_OK)
        *has_more = on_block(loop, &fetched.block, slice_of(result->json.data, result->json.size));
    else if (fetched.outcome == FETCH_GAP && place != NULL)
        on_gap(loop, result);
    else if (error_kind_changed(loop, ERROR_KIND_CLUSTER))
        say("cannot fetch entries: %s; trying again",
            result->error != HOLDFAST_OK
                ? result->message
                : "the response is damaged, or comes from a later release of Holdfast");
    holdfast_result_free(result);
    return COMMAND_CONTINUE;
}

/* Leaves the child to be reaped by cancel_download, so that its process id stays valid. */
static bool has_download_exited(const struct backup_loop *loop)
{
    siginfo_t info = { 0 };
    return waitid(P_PID, (id_t)loop->download, &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
           info.si_pid != 0;
}

/* The new full backup may contain writes that came after the last fetch.  Fetches them before the
 * current chain ends, or no chain would cover their revisions. */
static void end_download(struct backup_loop *loop)
{
    struct backup_position position = { 0 };
    char path[SUMS_PATH_MAX];
    path_of(loop, loop->next.name, path);
    bool has_more = loop->download != 0 && backup_file_read_position(path, &position);
    while (has_more && is_open(&loop->current) && loop->place.index < position.index)
        step(loop, &has_more);
    cancel_download(loop);
}

static int follow(struct backup_loop *loop)
{
    int status = COMMAND_CONTINUE;
    bool has_more;
    while (status == COMMAND_CONTINUE && !is_stopping) {
        uint64_t due_ms = clock_monotonic_ms() + POLL_MS;
        if (loop->download != 0 && has_download_exited(loop))
            end_download(loop);
        check_full_backup(loop);
        status = step(loop, &has_more);
        if (status == COMMAND_CONTINUE && !has_more && !is_stopping)
            usleep((useconds_t)saturating_sub(due_ms, clock_monotonic_ms()) * 1000);
    }
    end_download(loop);
    /* Fetch once more, to save the writes that were acknowledged just before the signal. */
    if (status == COMMAND_CONTINUE && is_open(&loop->current))
        status = step(loop, &has_more);
    end_chain(&loop->current);
    return status == COMMAND_CONTINUE ? COMMAND_OK : status;
}

int backup_follow(struct session *session, const char *folder)
{
    struct backup_loop loop = {
        .session = session,
        .folder = folder,
        .fetcher.db = session->db,
        .current = NO_CHAIN,
        .next = NO_CHAIN,
        .download_pause_ms = DOWNLOAD_PAUSE_MIN_MS,
    };
    int fd = -1, status;
    int code = backup_save_lock_folder(folder, &fd);
    if (code == 0 && access(folder, W_OK) != 0)
        code = errno;
    if (code == 0) {
        is_stopping = false;
        interrupt_catch(on_interrupt);
        resume(&loop);
        status = follow(&loop);
        interrupt_restore();
    } else {
        status = command_fail(COMMAND_NOT_FOUND, "cannot use the directory %s: %s", folder,
                              shortage_strerror(code, folder));
    }
    if (fd >= 0)
        close(fd);
    return status;
}
