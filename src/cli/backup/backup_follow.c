/* backup_follow.c - the loop of a continuous backup.
 *
 * Several times a second, the loop fetches the newly committed entries and appends them to the
 * folder (run_writer.h).  Beside that, one job at a time downloads a checkpoint or checks the
 * folder (backup_job.h).
 *
 * The loop tells the cluster that entries are backed up only while the newest moment is known to be
 * restorable.  If a check finds a file missing or damaged, the loop makes a new checkpoint.
 *
 * The loop waits for an unreachable cluster.  It exits if it finds a rival (backup_endpoints.h), or
 * cannot write to the folder.  Functions that return an int return 0 or the errno value of a failed
 * write. */
#include <cli/backup/backup_follow.h>

#include <backup/backup_checksums.h>
#include <backup/backup_file.h>
#include <backup/backup_listing.h>
#include <backup/backup_segment.h>
#include <backup/run_writer.h>
#include <base/arithmetic.h>
#include <base/config/command_line.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/os/shortage.h>
#include <cli/backup/backup_endpoints.h>
#include <cli/backup/backup_fetch.h>
#include <cli/backup/backup_job.h>
#include <cli/backup/backup_save.h>
#include <cli/session/interrupt.h>
#include <cli/session/output.h>
#include <holdfast/client.h>
#include <raft/raft.h>
#include <tools/connect.h>
#include <wire/entry_block.h>

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    POLL_MS = 200, /* The time between two commits, and between two requests once caught up. */
    SURVEY_MS = 30 * 1000, /* How often to learn the members, and to look for other clusters. */
    /* How long to search for a member that still has dropped entries.  A gap is permanent, but
     * nothing is saved during the search. */
    SEARCH_S = 30,
    CHECKPOINT_EVERY_DEFAULT_MS = 24 * 3600 * 1000,
    /* A download puts load on the cluster, so the pause between downloads doubles until a
     * checkpoint passes its check. */
    DOWNLOAD_PAUSE_MIN_MS = 500,
    DOWNLOAD_PAUSE_MAX_MS = 10 * 60 * 1000,
    /* The pause after a check is so long that checking takes at most 2% of a processor. */
    CHECK_PAUSE_MIN_MS = 5000,
    CHECK_PAUSE_FACTOR = 50,
    STOP_S = 5, /* After a signal, the last entries are fetched for at most this long. */
};

/* The newest checkpoint of the current run. */
struct base {
    enum { BASE_NONE, BASE_DAMAGED, BASE_UNCHECKED, BASE_VERIFIED } state;
    raft_index index;
    bool is_new;      /* True until the first check of this checkpoint. */
    uint64_t time_ms; /* When the checkpoint was made, on the cluster's clock. */
    struct checkpoint_facts facts;
};

/* Times are on the monotonic clock. */
struct backup_loop {
    struct session *session;
    const char *folder;
    uint64_t keep_ms;
    int status; /* COMMAND_CONTINUE, or the exit status. */

    struct fetcher fetcher;
    struct connect_retry retry;
    enum fetch_outcome outcome; /* Of the last fetch. */
    unsigned explained;         /* A bit for each outcome since the current wait began. */
    bool has_more;
    uint64_t next_survey_ms, next_search_ms; /* The search is for a cluster that has taken over. */
    /* The time spent in search of dropped entries.  Only a block resets it, so a run that is
     * dropped before its first block does not wait for the same member again. */
    uint64_t searched_ms;

    struct run_writer writer;
    struct base base;
    uint64_t next_commit_ms;
    bool has_proved_space; /* See may_report_stored. */

    struct backup_job job;
    /* A finished download waits here until the run reaches its index.  Otherwise the index is 0. */
    struct backup_position download;
    uint64_t next_check_ms, next_download_ms, download_pause_ms;
    struct timespec run_changed; /* The modification time that we last gave the run's directory. */
};

static volatile sig_atomic_t is_stopping;

static void on_interrupt(int number)
{
    (void)number;
    if (!is_stopping)
        alarm(STOP_S);
    is_stopping = true;
}

/* A request to a hung node cannot be interrupted, but the folder is valid at every instant. */
static void on_stop_overdue(int number)
{
    (void)number;
    _exit(COMMAND_OK);
}

__attribute__((format(printf, 1, 2))) static void say(const char *format, ...)
{
    char line[ERROR_TEXT_MAX + SUMS_PATH_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    fprintf(stderr, "holdfast: %s\n", line);
    fflush(stderr);
}

static bool has_run(const struct backup_loop *loop)
{
    return loop->writer.fd >= 0;
}

/* ---- Checkpoints */

const char *backup_follow_why_checkpoint(const struct checkpoint_facts *facts)
{
    if (facts->version > facts->first_version)
        return "the cluster version has changed";
    if (facts->entries_bytes >= max_u64(facts->checkpoint_bytes, CHECKPOINT_ENTRIES_BYTES_MIN))
        return "the entries since the last one have become larger than it";
    return facts->age_ms >= facts->age_max_ms ? "the last one has reached its age" : NULL;
}

static const char *why_checkpoint(struct backup_loop *loop)
{
    struct base *base = &loop->base;
    const struct segment *head = &loop->writer.head;
    const uint64_t every_ms = loop->session->flags.checkpoint_every_ms;
    if (base->state == BASE_NONE || base->state == BASE_DAMAGED)
        return base->state == BASE_NONE ? "the run has none" : "files are missing or damaged";
    base->time_ms = min_u64(base->time_ms, head->end_ms); /* The clock may have been set back. */
    base->facts.age_ms = head->end_ms - base->time_ms;
    base->facts.age_max_ms = every_ms != 0 ? every_ms : CHECKPOINT_EVERY_DEFAULT_MS;
    base->facts.version = head->cluster_version;
    return backup_follow_why_checkpoint(&base->facts);
}

static void set_base(struct backup_loop *loop, raft_index index, char path[SUMS_PATH_MAX])
{
    const struct segment *head = &loop->writer.head;
    struct stat status;
    struct backup_position position;
    backup_listing_file_path(loop->folder, head->run, index, CHECKPOINT_SUFFIX, path);
    /* A segment records only the version at its end, so the checkpoint itself must tell. */
    if (!backup_file_read_position(path, &position) || position.cluster_version == 0)
        position.cluster_version = head->cluster_version;
    loop->base = (struct base){
        .state = loop->base.state == BASE_VERIFIED ? BASE_VERIFIED : BASE_UNCHECKED,
        .index = index,
        .is_new = true,
        .time_ms = head->end_ms,
        .facts = { .checkpoint_bytes = stat(path, &status) == 0 ? (uint64_t)status.st_size : 0,
                   .first_version = position.cluster_version },
    };
    loop->next_check_ms = 0;
}

static void drop_job(struct backup_loop *loop)
{
    char path[SUMS_PATH_MAX];
    backup_job_cancel(&loop->job);
    loop->job.kind = JOB_NONE;
    loop->download.index = 0;
    (void)unlink(backup_listing_path(loop->folder, CHECKPOINT_PART_NAME, path));
}

static int add_checkpoint(struct backup_loop *loop)
{
    char path[SUMS_PATH_MAX];
    int code = run_writer_add_checkpoint(&loop->writer, loop->download.index);
    if (code == 0) {
        set_base(loop, loop->download.index, path);
        loop->has_proved_space = true;
        say("saved the checkpoint %s at revision %" PRIu64, path, loop->download.revision);
    }
    drop_job(loop);
    return code == EEXIST ? 0 : code;
}

/* ---- Jobs */

/* Returns true if files were added to the run or removed from it since the last call. */
static bool has_run_changed(struct backup_loop *loop)
{
    char path[SUMS_PATH_MAX];
    struct stat status = { 0 };
    const struct timespec before = loop->run_changed;
    (void)stat(backup_listing_run_path(loop->folder, loop->writer.head.run, path), &status);
    loop->run_changed = status.st_mtim;
    return before.tv_sec != status.st_mtim.tv_sec || before.tv_nsec != status.st_mtim.tv_nsec;
}

static struct backup_job describe_job(const struct backup_loop *loop, enum job_kind kind)
{
    return (struct backup_job){
        .kind = kind,
        .session = loop->session,
        .folder = loop->folder,
        .node = loop->fetcher.node,
        .followed = loop->writer.head.end,
        .run = loop->writer.head.run.number,
        .keep_ms = loop->keep_ms,
        .checkpoint = loop->base.index,
    };
}

static int start_job(struct backup_loop *loop, enum job_kind kind)
{
    loop->job = describe_job(loop, kind);
    return backup_job_start(&loop->job);
}

static int start_job_if_due(struct backup_loop *loop, uint64_t now_ms)
{
    if (loop->job.kind != JOB_NONE || is_stopping)
        return 0;
    if (loop->base.state >= BASE_UNCHECKED && now_ms >= loop->next_check_ms) {
        loop->next_check_ms = UINT64_MAX;
        return start_job(loop, JOB_CHECK);
    }
    const char *why = why_checkpoint(loop);
    if (why == NULL || now_ms < loop->next_download_ms)
        return 0;
    say("making a checkpoint, because %s", why);
    /* The checkpoint then depends on no earlier file, which may be damaged or may expire. */
    int code = run_writer_finish_segment(&loop->writer);
    return code == 0 ? start_job(loop, JOB_DOWNLOAD) : code;
}

static void on_check_ended(struct backup_loop *loop, bool is_intact, uint64_t now_ms)
{
    char path[SUMS_PATH_MAX];
    uint64_t pause_ms = max_u64(CHECK_PAUSE_FACTOR * loop->job.cpu_ms, CHECK_PAUSE_MIN_MS);
    loop->next_check_ms = min_u64(loop->next_check_ms, now_ms + pause_ms);
    loop->job.kind = JOB_NONE;
    if (is_intact && loop->base.state != BASE_VERIFIED)
        say("following the cluster in %s",
            backup_listing_run_path(loop->folder, loop->writer.head.run, path));
    if (is_intact && loop->base.is_new) {
        loop->download_pause_ms = DOWNLOAD_PAUSE_MIN_MS;
        loop->next_download_ms = now_ms;
    }
    loop->base.is_new = false;
    loop->base.state = is_intact ? BASE_VERIFIED : BASE_DAMAGED;
}

static void on_download_ended(struct backup_loop *loop, bool is_complete, uint64_t now_ms)
{
    char path[SUMS_PATH_MAX];
    const struct log_place *end = &loop->writer.head.end;
    backup_listing_path(loop->folder, CHECKPOINT_PART_NAME, path);
    if (!is_complete || !backup_file_read_position(path, &loop->download) ||
        loop->download.cluster != end->cluster || loop->download.timeline != end->timeline) {
        drop_job(loop);
        backup_fetch_change_node(&loop->fetcher);
    }
    loop->download_pause_ms = min_u64(2 * loop->download_pause_ms, DOWNLOAD_PAUSE_MAX_MS);
    loop->next_download_ms = now_ms + loop->download_pause_ms;
}

static int poll_job(struct backup_loop *loop)
{
    int code = loop->job.pid != 0 ? backup_job_poll(&loop->job) : JOB_RUNNING;
    /* The job cannot tell whether the followed cluster still serves.  The next block shows that. */
    if (code == JOB_SAW_RIVAL) {
        loop->next_survey_ms = 0;
        code = 0;
    }
    if (code != 0 && code != JOB_FAILED)
        return code == JOB_RUNNING ? 0 : code;
    if (loop->job.kind == JOB_CHECK)
        on_check_ended(loop, code == 0, clock_monotonic_ms());
    else
        on_download_ended(loop, code == 0, clock_monotonic_ms());
    return 0;
}

/* ---- Entries and runs */

/* A hung endpoint delays a search.  A busy cluster could meanwhile drop the entries that a new run
 * needs, and so make each run fail before its first checkpoint. */
static bool has_time_to_search(const struct backup_loop *loop)
{
    return !has_run(loop) || loop->base.state != BASE_NONE;
}

/* `followed` has just answered at `node`.  If it has a rival or a twin, only a person can tell
 * which of the two is the real cluster. */
static bool exit_on_rival(struct backup_loop *loop, struct log_place followed, const char *node,
                          uint32_t timeout_ms)
{
    char rival[HOLDFAST_URL_MAX];
    const bool is_found =
        backup_endpoints_find_rival(loop->session->db, loop->folder, followed, node, timeout_ms,
                                    rival) ||
        (has_time_to_search(loop) &&
         backup_fetch_find_twin(&loop->fetcher, node, followed, timeout_ms, rival));
    if (!is_found)
        return false;
    loop->status = command_fail(COMMAND_FAILED,
                                "the cluster at %s has a run in %s, but another one answers at "
                                "%s; remove the addresses of the wrong one from --endpoints, and "
                                "start the backup again; until then, a restore needs --run",
                                rival, loop->folder, node);
    return true;
}

static int on_block(struct backup_loop *loop, const struct entry_block *block)
{
    const uint64_t now_ms = clock_monotonic_ms(), segment = loop->writer.head.number;
    if (has_run_changed(loop))
        loop->next_check_ms = 0;
    loop->searched_ms = 0;
    loop->has_more = !entry_block_is_complete(block);
    loop->base.facts.entries_bytes += block->records.size;
    int code = run_writer_append(&loop->writer, block, now_ms);
    if (code == 0 && (!loop->has_more || now_ms >= loop->next_commit_ms)) {
        code = run_writer_commit(&loop->writer);
        loop->next_commit_ms = clock_monotonic_ms() + POLL_MS;
    }
    /* This block was requested after the download ended.  So the cluster was not replaced during
     * the download, and its log must reach the download's index. */
    bool adds = code == 0 && loop->download.index != 0 && loop->download.index <= block->end.index;
    if (adds)
        code = add_checkpoint(loop);
    else if (loop->download.index > block->applied)
        drop_job(loop);
    if (adds || loop->writer.head.number != segment)
        has_run_changed(loop); /* Our own changes need no check. */
    if (code == 0 && now_ms >= loop->next_survey_ms) {
        if (exit_on_rival(loop, block->end, loop->fetcher.node, STATUS_SHORT_TIMEOUT_MS))
            return run_writer_end_run(&loop->writer);
        backup_fetch_learn_members(&loop->fetcher);
        loop->next_survey_ms = now_ms + SURVEY_MS;
    }
    return code == 0 ? start_job_if_due(loop, now_ms) : code;
}

static int begin_run(struct backup_loop *loop, const struct entry_block *start, const char *why)
{
    int code = run_writer_begin_run(&loop->writer, start);
    if (code == 0)
        say("beginning run %" PRIu64 ", because %s", loop->writer.head.run.number, why);
    loop->base.state = BASE_NONE;
    loop->next_download_ms = loop->next_survey_ms = loop->next_search_ms = 0;
    return code;
}

static int begin_run_and_download(struct backup_loop *loop, const struct entry_block *start,
                                  const char *why)
{
    drop_job(loop);
    int code = begin_run(loop, start, why);
    return code == 0 ? start_job_if_due(loop, clock_monotonic_ms()) : code;
}

/* Failed fetches do not count, so that an outage does not use up the search.  The last fetch begins
 * after SEARCH_S, so it reaches a member that has returned within that time. */
static int continue_search(struct backup_loop *loop, uint64_t fetch_ms)
{
    if (loop->searched_ms == 0)
        say("%s has dropped entries that were not saved yet; asking the other nodes, and giving "
            "them at least %d s to answer",
            loop->fetcher.node, SEARCH_S);
    loop->searched_ms += max_u64(fetch_ms, POLL_MS);
    return run_writer_commit(&loop->writer);
}

/* A running download is completed and kept.  Otherwise a backup that cannot keep up with the
 * writers would never get a checkpoint. */
static int on_entries_dropped(struct backup_loop *loop, const struct entry_block *log_end)
{
    static const char why[] = "the nodes have dropped entries that were not saved yet";
    const struct backup_position *download = &loop->download;
    if (loop->job.kind != JOB_DOWNLOAD)
        return begin_run_and_download(loop, log_end, why);
    if (download->index == 0)
        return 0;
    const struct entry_block start = {
        .end = { download->cluster, download->timeline, download->index, 0 },
        .latest = { download->revision, download->time_ms },
        .time_ms = max_u64(download->time_ms, loop->writer.head.end_ms),
        .cluster_version = log_end->cluster_version,
    };
    int code = download->index > loop->writer.head.end.index ? begin_run(loop, &start, why) : 0;
    return code == 0 ? add_checkpoint(loop) : code;
}

/* A supervisor restarts a backup that has ended its run on a rival.  The real cluster may be down
 * by then, so no run begins until one cluster answers at all endpoints. */
static bool may_begin_run(struct backup_loop *loop, struct log_place cluster, bool explains)
{
    char other[HOLDFAST_URL_MAX];
    if (exit_on_rival(loop, cluster, loop->fetcher.node, STATUS_LONG_TIMEOUT_MS))
        return false;
    if (!loop->writer.head.ends_run ||
        !backup_endpoints_find_other(loop->session->db, cluster, STATUS_LONG_TIMEOUT_MS, other))
        return true;
    if (explains)
        say("it is unclear which cluster to save, because the one at %s does not answer at %s; "
            "waiting for it; remove wrong addresses from --endpoints, and start the backup again",
            loop->fetcher.node, other);
    return false;
}

/* A recovery, a restore and `resume` make the revision jump.  So another cluster whose revision is
 * not above the run's has been replaced by the run's, or has started empty. */
static bool is_behind_run(const struct backup_loop *loop, const struct fetched *fetched)
{
    const struct segment *head = &loop->writer.head;
    return fetched->outcome == FETCH_OTHER_LOG && has_run(loop) &&
           fetched->block.end.cluster != head->end.cluster &&
           fetched->block.latest.revision <= head->last.revision;
}

/* The run's cluster may be merely down, unless the operator has left it no endpoint. */
static void judge_lower_cluster(struct backup_loop *loop, struct fetched *lower)
{
    char url[HOLDFAST_URL_MAX];
    if (backup_endpoints_find_other(loop->session->db, lower->block.end, STATUS_LONG_TIMEOUT_MS,
                                    url)) {
        lower->outcome = FETCH_LOWER;
        backup_fetch_change_node(&loop->fetcher); /* A successor may be at a later endpoint. */
    } else {
        say("an older or unrelated cluster answers at all endpoints; it lacks the writes of run "
            "%" PRIu64 ", which a restore then gives only with --run=%" PRIu64,
            loop->writer.head.run.number, loop->writer.head.run.number);
    }
}

static bool is_waiting(enum fetch_outcome outcome)
{
    return outcome == FETCH_FAILED || outcome == FETCH_STRAY || outcome == FETCH_COPY ||
           outcome == FETCH_LOWER;
}

static void say_change(const struct backup_loop *loop, const struct fetched *fetched)
{
    if (fetched->outcome == FETCH_STRAY)
        say("another cluster serves at %s; waiting for this backup's cluster, which answers at %s; "
            "remove the addresses of the wrong one from --endpoints, and start the backup again",
            loop->fetcher.node, fetched->own_node);
    else if (fetched->outcome == FETCH_COPY)
        say("only a test copy serves; waiting for this backup's cluster");
    else if (fetched->outcome == FETCH_LOWER)
        say("an older or unrelated cluster serves, at revision %" PRIu64
            "; waiting for this backup's cluster, which has reached %" PRIu64
            "; if that is gone for good, remove its addresses from --endpoints, and start the "
            "backup again",
            fetched->block.latest.revision, loop->writer.head.last.revision);
    else if (fetched->outcome == FETCH_FAILED)
        say("cannot fetch entries: %s; trying again",
            fetched->result->error != HOLDFAST_OK
                ? fetched->result->message
                : "the response is damaged, or comes from a later release of Holdfast");
    else if (fetched->outcome == FETCH_OK && (is_waiting(loop->outcome) || loop->searched_ms != 0))
        say("saving entries again");
}

static int on_fetched(struct backup_loop *loop, const struct fetched *fetched, uint64_t fetch_ms)
{
    const bool has_changed = fetched->outcome != loop->outcome;
    if (has_changed && fetched->outcome == FETCH_STRAY &&
        exit_on_rival(loop, loop->writer.head.end, fetched->own_node, STATUS_LONG_TIMEOUT_MS))
        return run_writer_end_run(&loop->writer);
    const unsigned bit = 1U << fetched->outcome;
    if (has_changed && (loop->explained & bit) == 0)
        say_change(loop, fetched);
    loop->explained = is_waiting(fetched->outcome) ? loop->explained | bit : 0;
    loop->outcome = fetched->outcome;
    if (is_waiting(fetched->outcome))
        return has_run(loop) ? run_writer_commit(&loop->writer) : 0;
    if (fetched->outcome == FETCH_OK)
        return on_block(loop, &fetched->block);
    if (is_stopping)
        return 0;
    if (fetched->may_be_elsewhere && loop->searched_ms < SEARCH_S * 1000)
        return continue_search(loop, fetch_ms);
    if (fetched->outcome == FETCH_DROPPED)
        return on_entries_dropped(loop, &fetched->block);
    if (!has_run(loop) && !may_begin_run(loop, fetched->block.end, has_changed))
        return 0;
    return begin_run_and_download(loop, &fetched->block,
                                  has_run(loop) ? "the cluster was restored, recovered or replaced"
                                                : "there is none to continue");
}

/* A follower whose disk has no space for the next checkpoint exits, and is started again.  It must
 * not end the alarm each time, so its first report waits for a checkpoint that is due. */
static bool may_report_stored(struct backup_loop *loop)
{
    if (loop->base.state != BASE_VERIFIED || loop->writer.committed_size < loop->writer.head.size)
        return false;
    loop->has_proved_space = loop->has_proved_space || why_checkpoint(loop) == NULL;
    return loop->has_proved_space;
}

static int poll_once(struct backup_loop *loop)
{
    loop->has_more = false;
    int code = poll_job(loop);
    if (code != 0)
        return code;
    const struct log_place *place = has_run(loop) ? &loop->writer.head.end : NULL;
    const uint64_t began_ms = clock_monotonic_ms();
    struct fetched fetched = backup_fetch(&loop->fetcher, place, may_report_stored(loop));
    if (!connect_should_retry(&loop->retry, fetched.result)) {
        loop->status = client_fail(loop->session, fetched.result);
        return 0;
    }
    if (fetched.outcome == FETCH_OK && began_ms >= loop->next_search_ms &&
        has_time_to_search(loop)) {
        backup_fetch_prefer_successor(&loop->fetcher, loop->fetcher.node, STATUS_SHORT_TIMEOUT_MS,
                                      &fetched);
        loop->next_search_ms = began_ms + SURVEY_MS;
    }
    if (is_behind_run(loop, &fetched))
        judge_lower_cluster(loop, &fetched);
    code = on_fetched(loop, &fetched, clock_monotonic_ms() - began_ms);
    holdfast_result_free(fetched.result);
    return code;
}

/* ---- Starting and stopping */

static void resume(struct backup_loop *loop, const struct backup_run *run)
{
    char path[SUMS_PATH_MAX];
    struct base *base = &loop->base;
    say("continuing run %" PRIu64 " after revision %" PRIu64, run->name.number, run->last.revision);
    if (run->n_checkpoints == 0)
        return;
    set_base(loop, run->checkpoints[run->n_checkpoints - 1].index, path);
    for (size_t i = run->n_segments; i-- > 0 && run->segments[i].end.index > base->index;) {
        base->facts.entries_bytes += run->segments[i].size;
        base->time_ms = run->segments[i].begin_ms;
    }
}

static int open_folder(struct backup_loop *loop)
{
    struct backup_listing listing;
    int code = backup_listing_read(loop->folder, &listing);
    loop->base.state = BASE_NONE;
    if ((listing.n_runs == 0 && listing.stray_name[0] != '\0') || listing.is_mixed)
        loop->status =
            usage_error("%s holds %s, and a continuous backup needs a directory of its "
                        "own; move that away, or name another directory",
                        loop->folder, listing.is_mixed ? "different backups" : listing.stray_name);
    else if (code == 0)
        code = run_writer_open(&loop->writer, &listing);
    if (code == 0 && has_run(loop))
        resume(loop, &listing.runs[listing.n_runs - 1]);
    backup_listing_fini(&listing);
    return code;
}

static int follow(struct backup_loop *loop)
{
    int code = open_folder(loop);
    if (code == EBUSY)
        loop->status = command_fail(COMMAND_FAILED,
                                    "another backup writes to %s, perhaps from another machine; "
                                    "stop it, or name another directory",
                                    loop->folder);
    if (loop->status != COMMAND_CONTINUE)
        return 0;
    drop_job(loop);
    while (code == 0 && loop->status == COMMAND_CONTINUE) {
        /* One fetch begins after the signal, to save the writes that were acknowledged before. */
        const bool is_last = is_stopping;
        const uint64_t due_ms = clock_monotonic_ms() + POLL_MS;
        code = poll_once(loop);
        if (is_last && !loop->has_more)
            break;
        if (code == 0 && !loop->has_more && !is_stopping)
            usleep((useconds_t)saturating_sub(due_ms, clock_monotonic_ms()) * 1000);
    }
    drop_job(loop);
    if (code == 0 && has_run(loop))
        code = run_writer_finish_segment(&loop->writer);
    run_writer_close(&loop->writer);
    return code;
}

static bool is_disk_full(int code)
{
    return code == ENOSPC || code == EDQUOT;
}

/* Returns true if the loop can start over after the error `code`. */
static bool try_to_clear_error(struct backup_loop *loop, int code)
{
    const struct backup_job job = describe_job(loop, JOB_CHECK);
    uint64_t removed = 0;
    if (is_disk_full(code))
        backup_job_remove_expired(&job, &removed);
    if (code == EIDRM)
        say("%s/" HEAD_NAME " has been deleted or replaced", loop->folder);
    return removed > 0 || code == EIDRM;
}

int backup_follow(struct session *session, const char *folder, uint64_t keep_ms)
{
    struct backup_loop loop = {
        .session = session,
        .folder = folder,
        .keep_ms = keep_ms,
        .status = COMMAND_CONTINUE,
        .outcome = FETCH_OK,
        .writer.fd = -1,
        .download_pause_ms = DOWNLOAD_PAUSE_MIN_MS,
    };
    int fd = -1, code = backup_save_lock_folder(folder, &fd);
    if (code == 0 && access(folder, W_OK) != 0)
        code = errno;
    if (code == 0) {
        backup_fetch_init(&loop.fetcher, session->db, session->connect.only_endpoints);
        is_stopping = false;
        signal(SIGALRM, on_stop_overdue);
        interrupt_catch(on_interrupt);
        do {
            code = follow(&loop);
        } while (try_to_clear_error(&loop, code));
        interrupt_restore();
        alarm(0);
    }
    if (fd >= 0)
        close(fd);
    if (code == 0)
        return loop.status == COMMAND_CONTINUE ? COMMAND_OK : loop.status;
    return command_fail(COMMAND_FAILED, "cannot write to %s: %s%s", folder,
                        shortage_strerror(code, folder),
                        is_disk_full(code) ? "; nothing more has expired, so enlarge the disk, or "
                                             "give a shorter --keep"
                                           : "");
}
