/* backup_source.c - chooses which backup in a folder to restore for --at, which names a time or a
 * revision.
 *
 * A chain is a full backup plus the log entries that follow it.  The search takes the newest intact
 * chain that begins before --at.  If that chain ends too early, or there is none, it tries the
 * first full backup made after --at.  A full backup includes the keys' recent history (MVCC), which
 * may reach back far enough.
 *
 * The search never silently settles for an earlier state.  If a file is missing or damaged, the
 * error names the file and the last revision that can be restored. */
#include <holdfast/backup_source.h>

#include <holdfast/arithmetic.h>
#include <holdfast/backup_chain.h>
#include <holdfast/clock.h>
#include <holdfast/entry_block.h>
#include <holdfast/slice.h>
#include <holdfast/statemachine_reads.h>
#include <holdfast/text.h>
#include <holdfast/values.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* The time in --at may lie this far in the future, because clocks differ between machines.  The
 * nodes use the same tolerance in backup_lag.c. */
enum { CLOCK_AHEAD_MAX_MS = 60 * 1000 };

/* The revision of a store before its first write. */
enum { EMPTY_STORE_REVISION = 1 };

struct search {
    struct backup_source *source;
    const char *at;
    struct stored_backup *backups; /* The folder's `n` backups, the newest first. */
    size_t n;
    /* The timeline of the newest readable backup.  A timeline is an id that changes when the
     * cluster is rebuilt from scratch. */
    uint64_t newest_timeline;
    /* The oldest backup that was made after the point to be restored, or NULL. */
    const struct stored_backup *next_backup;
    /* The backups may have a gap at the point to be restored: for example, --at is 12:00, but the
     * saved log entries end at 11:00.  `before_gap` then says where those entries end.  Otherwise
     * all its fields are 0. */
    struct {
        struct moment last_write;
        /* The time up to which the saved log entries reach, at or after `last_write`. */
        uint64_t end_ms;
        uint64_t timeline;
    } before_gap;
    /* The message and the error code for the first damaged or unreadable backup that the search has
     * found.  They are "" and OK if it has found none. */
    char fault[BACKUP_MESSAGE_MAX];
    enum err err;
};

int backup_source_list(const char *folder, struct stored_backup **out, size_t *n)
{
    int code = backup_folder_list(folder, out, n);
    struct stored_backup *all = *out;
    for (size_t i = 1; i < *n; i++) {
        const struct stored_backup moved = all[i];
        size_t at = i;
        for (; at > 0 && moved.is_readable && all[at - 1].is_readable &&
               moved.position.timeline == all[at - 1].position.timeline &&
               moved.position.revision > all[at - 1].position.revision;
             at--)
            all[at] = all[at - 1];
        all[at] = moved;
    }
    return code;
}

uint64_t backup_source_timeline(const struct stored_backup *backups, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (backups[i].is_readable)
            return backups[i].position.timeline;
    return 0;
}

/* ---- Refusing a time in the future, or before the first write
 *
 * Such an --at is almost always a mistake.  A time before the first write would give an empty
 * store.  A time in the future, such as a local time written with a Z, would give the newest data,
 * including what the operator wants to undo. */

static bool is_future(struct when when, uint64_t backup_end_ms)
{
    if (when.kind != WHEN_TIME)
        return false;
    /* A time before the backup's end is in the past, even if this machine's clock disagrees. */
    if (when.value <= backup_end_ms)
        return false;
    return when.value > clock_wall_ms() + CLOCK_AHEAD_MAX_MS;
}

/* Returns true if a time was asked for, and the store was still empty at that time. */
static bool is_before_first_write(const struct backup_source *source)
{
    return source->when.kind == WHEN_TIME && source->revision == EMPTY_STORE_REVISION;
}

/* Returns the revision and time of the oldest write in the history of `file`, or zeros if there is
 * no write. */
static struct moment first_in_file(const struct backup_file *file)
{
    struct moment first;
    uint64_t revision = max_u64(file->oldest.revision, EMPTY_STORE_REVISION + 1);
    const struct when when = { WHEN_REVISION, revision };
    return statemachine_resolve(file->sm, when, 0, &first) == OK ? first : (struct moment){ 0 };
}

/* A callback for chain_read that stops at the first complete block of log entries after which the
 * store has been written to.  Sets *arg to the revision and time at the end of that block. */
static bool find_first_write(void *arg, const struct entry_block *block)
{
    if (!entry_block_is_complete(block) || block->latest.revision <= EMPTY_STORE_REVISION)
        return true;
    *(struct moment *)arg = block->latest;
    return false;
}

/* Sets *first and *last to the earliest and the latest point (revision and time) that can be
 * restored from the backups in `folder`.  The caller must zero both beforehand.  They stay zero if
 * all backups are of a store that was never written to. */
static void find_folder_range(const char *folder, struct moment *first, struct moment *last)
{
    struct stored_backup *backups = NULL;
    struct chain_extent extent;
    size_t n = 0;
    if (backup_source_list(folder, &backups, &n) != 0)
        n = 0;
    for (size_t i = n; i-- > 0 && first->revision == 0;) {
        char path[SUMS_PATH_MAX];
        struct backup_file file;
        snprintf(path, sizeof path, "%s/%s", folder, backups[i].name);
        if (backup_file_open(path, &file) == OK && backups[i].is_readable) {
            *first = first_in_file(&file);
            if (first->revision == 0)
                chain_read(folder, &backups[i], find_first_write, first, &extent);
        }
        backup_file_close(&file);
    }
    for (size_t i = 0; i < n && last->revision == 0; i++) {
        if (!backups[i].is_readable)
            continue;
        chain_read(folder, &backups[i], NULL, NULL, &extent);
        if (extent.latest.revision > EMPTY_STORE_REVISION)
            *last = extent.latest;
    }
    free(backups);
}

enum err backup_source_refuse_time(struct backup_source *source)
{
    char *message = source->file.message, part[BACKUP_MESSAGE_MAX];
    const size_t size = sizeof source->file.message;
    const char *path = source->folder != NULL ? source->folder : source->file.path;
    const char *time = TIME_TEXT(source->when.value);
    struct moment first = { 0 }, last = { 0 };
    if (source->folder != NULL) {
        find_folder_range(source->folder, &first, &last);
    } else {
        first = first_in_file(&source->file);
        last = source->file.latest;
    }
    if (is_future(source->when, last.time_ms))
        snprintf(message, size,
                 "--at names %s, which is in the future: it is now %s, and Z means UTC", time,
                 TIME_TEXT(clock_wall_ms()));
    else
        snprintf(message, size,
                 "--at names %s, which is before the cluster's first write and would give no keys",
                 time);
    if (first.revision == 0)
        snprintf(part, sizeof part, "%s has no writes", path);
    else
        snprintf(part, sizeof part, "%s covers the revisions from %s to %s", path,
                 MOMENT_TEXT(first), MOMENT_TEXT(last));
    text_append(message, size, "; ", part);
    text_append(message, size, "; ", "for the newest data, give --at=now");
    return ERR_BAD_REQUEST;
}

/* ---- Searching a folder */

static void note_fault(struct search *search, enum err err, const char *message)
{
    if (search->err != OK)
        return;
    search->err = err;
    snprintf(search->fault, sizeof search->fault, "%s", message);
}

/* Opens and verifies the full backup file of `backup`.  Returns true if it is intact. */
static bool open_backup(struct search *search, const struct stored_backup *backup)
{
    struct backup_source *source = search->source;
    backup_file_close(&source->file);
    source->chain = *backup;
    snprintf(source->path, sizeof source->path, "%s/%s", source->folder, backup->name);
    enum err err = backup_file_open(source->path, &source->file);
    if (err != OK)
        note_fault(search, err, source->file.message);
    return err == OK;
}

static bool is_before(struct when when, uint64_t revision, uint64_t time_ms)
{
    return (when.kind == WHEN_REVISION && when.value < revision) ||
           (when.kind == WHEN_TIME && when.value < time_ms);
}

/* Returns true if a chain (a full backup plus the log entries after it) extends to `when`, the
 * point to be restored.  The caller has checked that the chain does not begin after `when`.
 *
 * `is_newest_intact` is true if this is the newest chain and it is undamaged.  Such a chain has the
 * latest data available, so it is accepted for "now", and even for a time after its end.  The
 * caller separately refuses a time that has not come yet. */
static bool reaches(struct when when, const struct chain_extent *extent, bool is_newest_intact)
{
    if (when.kind == WHEN_REVISION)
        return when.value <= extent->latest.revision;
    return is_newest_intact || (when.kind == WHEN_TIME && when.value <= extent->end_ms);
}

/* Warns that the backup may lack the latest changes, and says why.  Call this if --at is "now", or
 * a time after the backup's end. */
static void warn_of_end(const struct search *search, const struct chain_extent *extent)
{
    const struct backup_source *source = search->source;
    const char *end = TIME_TEXT(extent->end_ms);
    if (source->when.kind == WHEN_TIME)
        fprintf(stderr, "holdfast: %s ends at %s; it lacks any changes between that and --at=%s\n",
                source->folder, end, search->at);
    if (extent->blocks == 0)
        fprintf(stderr, "holdfast: %s has no log entries, so it ends at revision %s\n",
                source->path, MOMENT_TEXT(extent->latest));
    else if (extent->open_file_first_index == 0 || extent->torn_bytes > 0)
        fprintf(stderr, "holdfast: the entries of %s end %s, so changes after %s may be missing\n",
                source->path,
                extent->open_file_first_index == 0 ? "without their .open file"
                                                   : "with an incomplete block",
                end);
}

enum verdict { CHAIN_CHOSEN, CHAIN_ENDS_EARLIER, CHAIN_SKIPPED, TIME_REFUSED };

static enum verdict try_chain(struct search *search, const struct stored_backup *backup)
{
    struct backup_source *source = search->source;
    const struct backup_position *position = &backup->position;
    const struct when when = source->when;
    struct chain_extent extent = { 0 };
    if (!backup->is_readable) {
        open_backup(search, backup); /* This call finds out what is wrong with the file. */
        return CHAIN_SKIPPED;
    }
    /* A cluster that restarts without data gets a new `timeline` id, and its revision numbers start
     * over.  --at=REVISION means a revision of the newest timeline, so skip the backups of other
     * timelines. */
    if (when.kind == WHEN_REVISION && position->timeline != search->newest_timeline)
        return CHAIN_SKIPPED;
    bool begins_later = is_before(when, position->revision, position->time_ms);
    /* The restored cluster must not reuse a revision number from any backup, even from one made
     * after the point to be restored.  So read this backup's log entries even if `begins_later`,
     * unless a newer backup has already supplied the highest revision. */
    bool needs_highest_revision = source->newest.revision == 0;
    if (!begins_later || needs_highest_revision)
        chain_read(source->folder, backup, NULL, NULL, &extent);
    if (extent.newest.revision > source->newest.revision)
        source->newest = extent.newest;
    /* A cluster that has lost its data starts again empty.  A backup of an empty cluster has no
     * timestamp, so its `begin_ms` is 0, and it seems to cover any requested time.  Search on past
     * such a backup, because an older one may have the data. */
    bool is_undated = when.kind == WHEN_TIME && !begins_later && extent.begin_ms == 0;
    if (begins_later || is_undated || is_before(when, 0, extent.begin_ms)) {
        /* Remember this backup in case no backup covers the point to be restored.  try_history then
         * looks for that point in the old key versions that this backup contains.  That works only
         * if the backup was made after the point.  With `is_undated` this is uncertain, so prefer
         * any other backup. */
        if (!is_undated || search->next_backup == NULL)
            search->next_backup = backup;
        return CHAIN_SKIPPED;
    }
    bool is_newest_intact = backup == search->backups && extent.fault[0] == '\0';
    if (!reaches(when, &extent, is_newest_intact)) {
        if (extent.fault[0] != '\0')
            note_fault(search, ERR_CORRUPT, extent.fault);
        search->before_gap.last_write = extent.latest;
        search->before_gap.timeline = position->timeline;
        search->before_gap.end_ms = extent.end_ms;
        return CHAIN_ENDS_EARLIER;
    }
    if (!open_backup(search, backup))
        return CHAIN_SKIPPED;
    source->revision = position->revision;
    source->current_ms =
        when.kind == WHEN_TIME ? min_u64(when.value, extent.end_ms) : extent.end_ms;
    source->end = extent.end.index;
    source->replays = extent.end.index > position->index;
    if (is_future(when, extent.end_ms))
        return TIME_REFUSED;
    /* Refuse a requested time that is before the store's first write.  If there are log entries to
     * replay, the first write may be among them, so leave this check to backup_source_replay. */
    if (!source->replays && is_before_first_write(source))
        return TIME_REFUSED;
    if (when.kind == WHEN_NOW || (when.kind == WHEN_TIME && when.value > extent.end_ms))
        warn_of_end(search, &extent);
    return CHAIN_CHOSEN;
}

/* Returns true if the cluster may have lost all its data and started again empty, at some time
 * after the point to be restored (--at).  The caller must then not roll a later backup back to that
 * point.  Such a backup knows nothing of the lost keys, so the result would wrongly be an empty
 * store. */
static bool suggests_lost_data(const struct search *search)
{
    if (search->err != OK)
        return true; /* The data may be in the backup that could not be read. */
    bool had_data = search->before_gap.last_write.revision > EMPTY_STORE_REVISION;
    bool was_rebuilt_from_scratch =
        search->next_backup != NULL &&
        search->before_gap.timeline != search->next_backup->position.timeline;
    return had_data && was_rebuilt_from_scratch;
}

static enum err refuse(struct search *search)
{
    struct backup_source *source = search->source;
    char *message = source->file.message, part[BACKUP_MESSAGE_MAX];
    const size_t size = sizeof source->file.message;
    if (search->err != OK)
        snprintf(message, size, "%s", search->fault);
    else
        snprintf(message, size, "%s does not cover --at=%s", source->folder,
                 search->at != NULL ? search->at : "now");
    if (search->before_gap.last_write.revision != 0) {
        char revision[TEXT_NUMBER_MAX];
        /* Suggest a value of --at that restores the last saved write.  Normally that is its
         * revision.  But if the cluster has since been rebuilt from scratch, its revision numbers
         * have started over, and --at=REVISION would refer to the new ones.  So suggest a time in
         * that case. */
        bool was_rebuilt = search->before_gap.timeline != search->newest_timeline;
        const char *at = was_rebuilt
                             ? TIME_TEXT(search->before_gap.end_ms)
                             : text_number(search->before_gap.last_write.revision, revision).data;
        snprintf(part, sizeof part,
                 "the last moment that can be restored is revision %s, with --at=%s",
                 MOMENT_TEXT(search->before_gap.last_write), at);
        text_append(message, size, "; ", part);
    }
    snprintf(part, sizeof part, "see what is covered: holdfast doctor --backup=%s", source->folder);
    text_append(message, size, "; ", part);
    return search->err != OK ? search->err : ERR_BAD_REQUEST;
}

/* Returns true if no newer readable backup has the same timeline id as backup `i`.  That id changes
 * when a cluster is rebuilt from scratch.  Backup `i` must be readable. */
static bool is_newest_of_timeline(const struct search *search, size_t i)
{
    const struct stored_backup *backups = search->backups;
    for (size_t newer = 0; newer < i; newer++)
        if (backups[newer].is_readable &&
            backups[newer].position.timeline == backups[i].position.timeline)
            return false;
    return true;
}

/* Warns if the folder also has backups from another history of revisions (another `timeline`).
 * Suppose that a cluster loses all its disks and starts again empty, while the backups continue.
 * The newest backup then lacks the lost data, and the operator probably wants an older one.  So for
 * each other timeline that has any writes, print the --at value that restores its last state. */
static void warn_of_other_timelines(const struct search *search)
{
    for (size_t i = 0; i < search->n; i++) {
        const struct stored_backup *backup = &search->backups[i];
        struct chain_extent extent;
        if (!backup->is_readable || backup->position.timeline == search->newest_timeline ||
            !is_newest_of_timeline(search, i))
            continue;
        chain_read(search->source->folder, backup, NULL, NULL, &extent);
        if (extent.latest.revision > EMPTY_STORE_REVISION)
            fprintf(stderr,
                    "holdfast: %s also has data, up to revision %" PRIu64 ", from which the chosen "
                    "backup does not descend; the cluster may have started empty after losing "
                    "that data. To use that data instead, give --at=%s\n",
                    search->source->folder, extent.latest.revision, TIME_TEXT(extent.end_ms));
    }
}

/* Warns if the backup with the latest date in its name does not have the highest revision.  There
 * are two possible causes:
 *   - A clock was wrong.  The search assumes this, and goes by the revisions.
 *   - The nodes were rolled back to old disk images, which lowered the cluster's revision.  The
 *     backup with the latest date is then really the newest, and the operator may want that one. */
static void warn_of_later_name(const struct search *search)
{
    const struct stored_backup *first = search->backups, *latest = first;
    for (size_t i = 1; i < search->n; i++)
        if (strcmp(search->backups[i].name, latest->name) > 0)
            latest = &search->backups[i];
    if (latest != first)
        fprintf(stderr,
                "holdfast: %s counts as the newest backup, because %s has a later date but a lower "
                "revision; to use the latter, move its files to a directory of their own\n",
                first->name, latest->name);
}

static enum err choose(struct search *search)
{
    enum verdict verdict = CHAIN_SKIPPED;
    search->newest_timeline = backup_source_timeline(search->backups, search->n);
    if (search->source->when.kind != WHEN_TIME)
        warn_of_other_timelines(search);
    warn_of_later_name(search);
    for (size_t i = 0; i < search->n && verdict == CHAIN_SKIPPED; i++)
        verdict = try_chain(search, &search->backups[i]);
    if (verdict == TIME_REFUSED)
        return backup_source_refuse_time(search->source);
    if (verdict == CHAIN_CHOSEN)
        return OK;
    if (is_before_first_write(search->source) && !suggests_lost_data(search))
        return backup_source_refuse_time(search->source);
    return refuse(search);
}

static enum err open_folder(struct backup_source *source, const char *at)
{
    struct search search = { .source = source, .at = at };
    char *message = source->file.message;
    enum err err = ERR_IO;
    int code = backup_source_list(source->folder, &search.backups, &search.n);
    if (code != 0)
        snprintf(message, BACKUP_MESSAGE_MAX, "cannot read %s: %s", source->folder, strerror(code));
    else if (search.n == 0)
        snprintf(message, BACKUP_MESSAGE_MAX,
                 "%s is a directory without backups; give the path of a backup, or of a directory "
                 "that holdfast backup has written with --keep or --follow",
                 source->folder);
    else
        err = choose(&search);
    free(search.backups);
    return err;
}

static enum err open_file(struct backup_source *source, const char *path, const char *at)
{
    enum err err = backup_file_open(path, &source->file);
    source->newest = source->file.highest;
    source->current_ms = source->file.current_ms;
    if (err == OK)
        err = backup_file_revision(&source->file, at, &source->revision);
    if (err != OK)
        return err;
    if (is_future(source->when, source->newest.time_ms) || is_before_first_write(source))
        return backup_source_refuse_time(source);
    /* If --at names a time after the backup's last write, the backup lacks any changes between that
     * write and that time.  Only warn, because there may have been none. */
    if (source->when.kind == WHEN_TIME && source->revision == source->newest.revision)
        fprintf(stderr,
                "holdfast: %s ends at revision %s; it lacks any changes between that and "
                "--at=%s\n",
                path, MOMENT_TEXT(source->newest), at);
    return OK;
}

enum err backup_source_open(const char *path, const char *at, struct backup_source *out)
{
    char why[WHY_MAX];
    struct stat status;
    memset(out, 0, sizeof *out);
    if (at != NULL && !when_parse(slice_text(at), &out->when, why)) {
        snprintf(out->file.message, sizeof out->file.message, "--at: %s", why);
        return ERR_BAD_REQUEST;
    }
    if (out->when.kind == WHEN_AGE)
        out->when = (struct when){ WHEN_TIME, saturating_sub(clock_wall_ms(), out->when.value) };
    if (stat(path, &status) != 0 || !S_ISDIR(status.st_mode))
        return open_file(out, path, at);
    out->folder = path;
    return open_folder(out, at);
}

void backup_source_close(struct backup_source *source)
{
    backup_file_close(&source->file);
}
