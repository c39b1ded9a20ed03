/* backup_source.c - opens each of the three kinds of source.
 *
 * In a continuous backup, backup_choice_find says where the requested state is.  This file finds
 * the latest intact checkpoint before that target, and verifies the entries in between. */
#include <backup/backup_source.h>

#include <backup/backup_choice.h>
#include <backup/backup_folder.h>
#include <backup/backup_rotation.h>
#include <backup/backup_segment.h>
#include <backup/run_reader.h>
#include <backup/source_message.h>
#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <statemachine/statemachine_leases.h>
#include <wire/entry_block.h>
#include <wire/log_record.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static enum err refuse_folder(struct backup_source *source, int code)
{
    return source_message_add(source, ERR_IO, "cannot read %s: %s", source->folder, strerror(code));
}

static void close_file(struct backup_source *source)
{
    backup_file_close(&source->file);
    if (source->is_pinned)
        close(source->pin);
    source->is_pinned = false;
}

/* ---- A continuous backup */

struct time_search {
    struct backup_target *target;
    uint64_t time_ms;
};

static bool search_block(void *arg, const struct entry_block *block)
{
    const struct time_search *search = arg;
    struct backup_target *target = search->target;
    struct record entry;
    for (struct entry_block rest = *block; entry_block_next(&rest, &entry);) {
        if (entry.time_ms > search->time_ms) {
            target->high = target->low;
            return false;
        }
        target->low = entry.index;
    }
    if (entry_block_is_complete(block))
        target->before = block->latest;
    return true;
}

/* Narrows `target` to the last entry up to the requested time.  Damage leaves it a range. */
static void narrow(const struct backup_source *source, struct backup_target *target)
{
    struct error_text fault;
    struct time_search search = { target, source->when.value };
    run_reader_entries(source->folder, target->run, target->low, target->high, search_block,
                       &search, &fault);
}

/* Opens the latest intact checkpoint with at most this index and this revision.  Otherwise returns
 * the error of the last one tried, or ERR_NOT_FOUND if there was none to try. */
static enum err open_checkpoint(struct backup_source *source, raft_index index, uint64_t revision)
{
    const struct backup_run *run = source->chosen;
    enum err err = ERR_NOT_FOUND;
    close_file(source);
    for (size_t i = run->n_checkpoints; i-- > 0 && err != OK;) {
        const struct checkpoint *checkpoint = &run->checkpoints[i];
        if (checkpoint->index > index || checkpoint->latest.revision > revision)
            continue;
        close_file(source);
        source->pin = backup_listing_pin(backup_listing_file_path(
            source->folder, run->name, checkpoint->index, CHECKPOINT_SUFFIX, source->path));
        source->is_pinned = source->pin >= 0;
        err = run_reader_checkpoint(source->folder, run, checkpoint, source->path, &source->file);
    }
    return err;
}

/* How far the entries after the open checkpoint are intact. */
struct reach {
    uint64_t wanted_revision;
    struct moment moment;
    raft_index index;
    /* A block that is not complete gives only an upper bound for its revisions. */
    uint64_t revision_max;
    struct error_text fault;
};

static bool reach_block(void *arg, const struct entry_block *block)
{
    struct reach *reach = arg;
    reach->index = block->end.index;
    reach->revision_max = block->latest.revision;
    if (entry_block_is_complete(block))
        reach->moment = block->latest;
    return reach->moment.revision < reach->wanted_revision;
}

/* Returns true if the entries are intact up to `index` or `revision`, whichever comes first. */
static bool reaches(const struct backup_source *source, raft_index index, uint64_t revision,
                    struct reach *out)
{
    *out = (struct reach){ revision, source->file.latest, .index = source->file.info.index };
    return out->moment.revision == revision ||
           run_reader_entries(source->folder, source->chosen, out->index, index, reach_block, out,
                              &out->fault);
}

static enum err refuse_entries(struct backup_source *source, const struct reach *reach)
{
    source_message_add(source, ERR_CORRUPT, "%s", reach->fault.text);
    return source_message_offer(source, ERR_CORRUPT, reach->moment);
}

/* A revision names the state just after its write.  A checkpoint with that revision may also have
 * later changes to leases or roles, so it serves only if no replay leads to the revision. */
static enum err open_revision(struct backup_source *source, uint64_t revision)
{
    struct reach reach;
    if (open_checkpoint(source, UINT64_MAX, revision - 1) != OK ||
        !reaches(source, UINT64_MAX, revision, &reach)) {
        enum err err = open_checkpoint(source, UINT64_MAX, revision);
        if (err != OK)
            return err;
        /* If the intact entries may include the revision, the replay finds out. */
        if (!reaches(source, UINT64_MAX, revision, &reach) && reach.revision_max < revision)
            return refuse_entries(source, &reach);
    }
    source->end = reach.index;
    source->current_ms = source->file.latest.time_ms;
    return OK;
}

static enum err open_index(struct backup_source *source, const struct backup_choice *choice)
{
    const struct backup_target *target = &choice->targets[0];
    const int head_error = source->listing.head_error;
    struct reach reach;
    enum err err = open_checkpoint(source, target->low, UINT64_MAX);
    if (err != OK)
        return err;
    bool is_intact = reaches(source, target->high, UINT64_MAX, &reach);
    if (choice->verdict == CHOICE_END_UNKNOWN && head_error != 0)
        error_text_set(&reach.fault, "%s/" HEAD_NAME " %s, so it is unknown where the backup ends",
                       source->folder, segment_error_text(head_error));
    if (!is_intact)
        return refuse_entries(source, &reach);
    if (target->low != target->high)
        return source_message_add(source, ERR_IO, "%s changed while it was read; try again",
                                  source->folder);
    source->end = target->high;
    const struct segment *last = &target->run->segments[target->run->n_segments - 1];
    source->current_ms = source->when.kind == WHEN_TIME ? source->when.value : last->end_ms;
    source->is_dated = source->end <= last->end.index;
    if (!source->is_dated)
        source->current_ms = max_u64(last->end_ms, source->file.latest.time_ms);
    return OK;
}

static enum err open_continuous(struct backup_source *source)
{
    struct when *when = &source->when;
    struct backup_choice choice = backup_choice_find(&source->listing, *when, source->run);
    for (size_t i = 0; i < choice.n && when->kind == WHEN_TIME; i++)
        narrow(source, &choice.targets[i]);
    if (choice.verdict != CHOICE_FOUND && choice.verdict != CHOICE_END_UNKNOWN)
        return source_message_refuse(source, &choice);
    source->chosen = choice.targets[0].run;
    enum err err = when->kind == WHEN_REVISION ? open_revision(source, when->value)
                                               : open_index(source, &choice);
    if (err != OK && choice.same_state != NULL) {
        source->chosen = choice.same_state;
        err = open_revision(source, when->value);
    }
    source->run = source->chosen->name.number;
    if (err != OK && source->file.sm == NULL)
        return source_message_add(source, err == ERR_NOT_FOUND ? ERR_BAD_REQUEST : err,
                                  "run %" PRIu64 " has no intact checkpoint before that moment; "
                                  "see what is covered: holdfast doctor --backup=%s",
                                  source->run, SHELL_WORD(source->folder));
    source->revision = source->file.latest.revision;
    source->replays = source->end > source->file.info.index;
    source->newest = source->listing.highest;
    return err;
}

/* ---- A single file */

static enum err open_file(struct backup_source *source, const char *path, const char *at)
{
    struct backup_file *file = &source->file;
    enum err err = backup_file_open(path, file);
    source->newest = file->highest;
    source->current_ms = file->current_ms;
    if (err == OK)
        err = backup_file_revision(file, at, &source->revision);
    if (err != OK || at == NULL || source->when.kind != WHEN_TIME)
        return err;
    bool is_late =
        source->revision == file->latest.revision && source->when.value > file->current_ms;
    if (!is_late && source->revision > EMPTY_STORE_REVISION)
        return OK;
    return source_message_add(source, ERR_BAD_REQUEST,
                              "%s does not cover --at=%s, which is %s; it ends at revision %s, "
                              "with --at=%" PRIu64,
                              path, at, is_late ? "after its end" : "before its first write",
                              MOMENT_TEXT(file->latest), file->latest.revision);
}

/* ---- A folder of full backups */

/* The last name is the newest backup, unless another file has data that it does not continue. */
static enum err open_last(struct backup_source *source, const struct stored_backup *backups,
                          size_t n)
{
    const char *folder = source->folder;
    for (size_t i = 1; i < n && backups[0].is_readable; i++) {
        enum backup_fate fate = backup_rotation_compare(backups[i].position, backups[0].position);
        if (backups[i].is_readable && fate != BACKUP_EXPIRED &&
            backups[i].position.revision > EMPTY_STORE_REVISION)
            return source_message_add(
                source, ERR_BAD_REQUEST,
                "it is unclear which backup is the newest: %s/%s has the last date, but %s/%s has "
                "%s; name one of these files, or remove the one that is not needed",
                folder, backups[0].name, folder, backups[i].name,
                fate == BACKUP_LATER_REVISION ? "a higher revision" : "unrelated data");
    }
    return open_file(source, backup_listing_path(folder, backups[0].name, source->path), NULL);
}

static enum err open_full_backups(struct backup_source *source, const char *at)
{
    struct stored_backup *backups;
    size_t n;
    enum err err;
    int code = backup_folder_list(source->folder, &backups, &n);
    if (code != 0)
        err = refuse_folder(source, code);
    else if (n == 0)
        err = source_message_add(source, ERR_IO,
                                 "%s is a directory without backups; give the path of a backup, or "
                                 "of a directory that holdfast backup has written with --keep or "
                                 "--follow",
                                 source->folder);
    else if (source->when.kind != WHEN_NOW)
        err = source_message_add(source, ERR_BAD_REQUEST,
                                 "%s has only full backups, so name one of its files.  `holdfast "
                                 "export --backup=FILE --at=%s` reads the history in a later one; "
                                 "see what is covered: holdfast doctor --backup=%s",
                                 source->folder, SHELL_WORD(at), SHELL_WORD(source->folder));
    else
        err = open_last(source, backups, n);
    free(backups);
    return err;
}

/* ---- Any source */

/* An age that reaches back past a step has two meanings, as in mvcc/times.c. */
static enum err convert_age(struct backup_source *source, const char *at)
{
    const uint64_t now_ms = clock_wall_ms(), age_ms = source->when.value;
    const uint64_t local_ms = saturating_sub(now_ms, age_ms);
    const uint64_t cluster_ms = backup_choice_count_back(&source->listing, now_ms, age_ms);
    if (!when_times_agree(local_ms, cluster_ms))
        return source_message_add(
            source, ERR_BAD_REQUEST,
            "--at=%s is ambiguous, because the cluster's clock has been set since then, or is "
            "ahead of this machine's; give --at=%s if the two clocks agreed at that moment, "
            "and otherwise --at=%s",
            at, TIME_TEXT(local_ms), TIME_TEXT(cluster_ms));
    source->when = (struct when){ WHEN_TIME, cluster_ms };
    return OK;
}

enum err backup_source_open(const char *path, const char *at, uint64_t run,
                            struct backup_source *out)
{
    struct error_text why;
    struct stat status;
    *out = (struct backup_source){ .run = run };
    if (at != NULL && !when_parse(slice_text(at), &out->when, &why))
        return source_message_add(out, ERR_BAD_REQUEST, "--at: %s", why.text);
    if (stat(path, &status) == 0 && S_ISDIR(status.st_mode))
        out->folder = path;
    bool is_continuous = backup_listing_is_continuous(path);
    int code = is_continuous ? backup_listing_read(path, &out->listing) : 0;
    if (code != 0)
        return refuse_folder(out, code);
    if (out->when.kind == WHEN_AGE && convert_age(out, at) != OK)
        return ERR_BAD_REQUEST;
    if (is_continuous)
        return open_continuous(out);
    if (run != 0)
        return source_message_add(out, ERR_BAD_REQUEST,
                                  "--run needs a continuous backup, and %s is not one", path);
    return out->folder != NULL ? open_full_backups(out, at) : open_file(out, path, at);
}

void backup_source_close(struct backup_source *source)
{
    close_file(source);
    backup_listing_fini(&source->listing);
}

void backup_source_estimate_time(const struct backup_source *source, struct statemachine *sm)
{
    const struct backup_file *file = &source->file;
    uint64_t time_ms = file->has_labeled_time ? file->current_ms : 0;
    if (source->is_dated)
        time_ms = source->current_ms;
    /* The last revision is only a lower bound, because a touch makes none.  To count from it alone
     * would end a key that was touched long after. */
    statemachine_estimate_applied_time(sm,
                                       time_ms != 0 ? max_u64(time_ms, file->latest.time_ms) : 0);
}
