/* backup_listing.c - the names in the folder of a continuous backup. */
#include <backup/backup_listing.h>

#include <backup/backup_file.h>
#include <base/blob.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define RUN_FORMAT "run-%06" PRIu64 "-%016" PRIx64
#define FILE_FORMAT "%012" PRIu64 "%s"
enum { NAME_SIZE = 96 };

/* ---- Names */

char *backup_listing_path(const char *folder, const char *name, char out[SUMS_PATH_MAX])
{
    if (snprintf(out, SUMS_PATH_MAX, "%s/%s", folder, name) >= SUMS_PATH_MAX)
        out[0] = '\0';
    return out;
}

char *backup_listing_run_path(const char *folder, struct run_name run, char out[SUMS_PATH_MAX])
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, RUN_FORMAT, run.number, run.id);
    return backup_listing_path(folder, name, out);
}

char *backup_listing_file_path(const char *folder, struct run_name run, uint64_t number,
                               const char *suffix, char out[SUMS_PATH_MAX])
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, RUN_FORMAT "/" FILE_FORMAT, run.number, run.id, number, suffix);
    return backup_listing_path(folder, name, out);
}

static bool parse_run(const char *name, struct run_name *out)
{
    char expected[NAME_SIZE], *rest;
    out->number = strtoull(name + strcspn(name, "0123456789"), &rest, 10);
    out->id = *rest == '-' ? strtoull(rest + 1, NULL, 16) : 0;
    snprintf(expected, sizeof expected, RUN_FORMAT, out->number, out->id);
    return out->number > 0 && strcmp(name, expected) == 0;
}

/* Only a directory can be a run.  An entry that cannot be examined may be one. */
static bool find_run(const char *folder, const char *name, struct run_name *out)
{
    char path[SUMS_PATH_MAX];
    struct stat status;
    return parse_run(name, out) &&
           (stat(backup_listing_path(folder, name, path), &status) != 0 || S_ISDIR(status.st_mode));
}

static bool parse_file(const char *name, const char *suffix, uint64_t *number)
{
    char expected[NAME_SIZE];
    *number = strtoull(name, NULL, 10);
    snprintf(expected, sizeof expected, FILE_FORMAT, *number, suffix);
    return strcmp(name, expected) == 0;
}

static bool is_stray(const char *name)
{
    static const char *const known[] = { HEAD_NAME, HEAD_PART_NAME, CHECKPOINT_PART_NAME,
                                         "lost+found" };
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        if (strcmp(name, known[i]) == 0)
            return false;
    return name[0] != '.';
}

struct names {
    struct dirent **at;
    size_t n;
};

static int names_read(const char *path, struct names *out)
{
    *out = (struct names){ 0 };
    int n = scandir(path, &out->at, NULL, versionsort);
    if (n < 0)
        return errno;
    out->n = (size_t)n;
    return 0;
}

static void names_fini(struct names *names)
{
    for (size_t i = 0; i < names->n; i++)
        free(names->at[i]);
    free(names->at);
}

/* ---- Listing */

static void keep_higher(struct moment *kept, struct moment moment)
{
    if (moment.revision > kept->revision)
        *kept = moment;
}

static void extend_run(struct backup_run *run, struct moment first, struct moment last)
{
    if (run->first.revision == 0 || first.revision < run->first.revision)
        run->first = first;
    keep_higher(&run->last, last);
}

static void add_segment(struct backup_listing *listing, struct backup_run *run,
                        const struct segment *segment)
{
    size_t at = run->n_segments++;
    for (; at > 0 && run->segments[at - 1].number > segment->number; at--)
        run->segments[at] = run->segments[at - 1];
    run->segments[at] = *segment;
    run->timeline = segment->begin.timeline;
    extend_run(run, segment->first, segment->last);
    /* A step of the clock corrects the revision's time, so the later record counts. */
    if (segment->highest.revision >= listing->highest.revision)
        listing->highest = segment->highest;
    if (segment->last.revision == run->last.revision)
        run->last = segment->last;
}

static void list_segment(struct backup_listing *listing, struct backup_run *run, uint64_t number)
{
    char path[SUMS_PATH_MAX];
    struct segment segment;
    run->last_finished = number;
    backup_listing_file_path(listing->folder, run->name, number, SEGMENT_SUFFIX, path);
    int fd = segment_open(path, &segment);
    if (fd < 0)
        return;
    close(fd);
    if (run_name_equal(segment.run, run->name) && segment.number == number)
        add_segment(listing, run, &segment);
}

static void list_checkpoint(struct backup_listing *listing, struct backup_run *run,
                            raft_index index)
{
    char path[SUMS_PATH_MAX];
    struct backup_position position;
    struct checkpoint *checkpoint = &run->checkpoints[run->n_checkpoints++];
    checkpoint->index = index;
    backup_listing_file_path(listing->folder, run->name, index, CHECKPOINT_SUFFIX, path);
    if (!backup_file_read_position(path, &position) || position.index != index)
        return;
    if (run->n_segments > 0 &&
        (position.cluster != run->segments[0].begin.cluster || position.timeline != run->timeline))
        return;
    checkpoint->latest = (struct moment){ position.revision, position.time_ms };
    run->timeline = position.timeline;
    extend_run(run, checkpoint->latest, checkpoint->latest);
    keep_higher(&listing->highest, checkpoint->latest);
}

static bool has_segment(const struct backup_run *run, uint64_t number)
{
    for (size_t i = 0; i < run->n_segments; i++)
        if (run->segments[i].number == number)
            return true;
    return false;
}

static int list_run(struct backup_listing *listing, struct backup_run *run)
{
    char path[SUMS_PATH_MAX];
    struct names names;
    uint64_t number;
    int code = names_read(backup_listing_run_path(listing->folder, run->name, path), &names);
    run->segments = memory_new_array(names.n + 1, sizeof *run->segments);
    run->checkpoints = memory_new_array(names.n + 1, sizeof *run->checkpoints);
    for (size_t i = 0; i < names.n; i++)
        if (parse_file(names.at[i]->d_name, SEGMENT_SUFFIX, &number))
            list_segment(listing, run, number);
    /* The head may have been finished since it was read or copied. */
    if (listing->head_error == 0 && run_name_equal(listing->head.run, run->name) &&
        !has_segment(run, listing->head.number))
        add_segment(listing, run, &listing->head);
    for (size_t i = 0; i < names.n; i++)
        if (parse_file(names.at[i]->d_name, CHECKPOINT_SUFFIX, &number))
            list_checkpoint(listing, run, number);
    names_fini(&names);
    return code == ENOENT ? 0 : code;
}

static void add_run(struct backup_listing *listing, struct run_name name)
{
    for (size_t i = 0; i < listing->n_runs; i++) {
        const struct run_name other = listing->runs[i].name;
        if (run_name_equal(other, name))
            return;
        if (other.number == name.number || other.id >> 32 != name.id >> 32)
            listing->is_mixed = true;
    }
    size_t at = listing->n_runs++;
    for (; at > 0 && listing->runs[at - 1].name.number > name.number; at--)
        listing->runs[at] = listing->runs[at - 1];
    listing->runs[at].name = name;
}

int backup_listing_read(const char *folder, struct backup_listing *out)
{
    char path[SUMS_PATH_MAX];
    struct names names;
    struct run_name run;
    *out = (struct backup_listing){ .folder = folder };
    /* Read the head first: every file before it is then already in the directories. */
    int fd = segment_open(backup_listing_path(folder, HEAD_NAME, path), &out->head);
    out->head_error = fd < 0 ? errno : 0;
    int code = names_read(folder, &names);
    out->runs = memory_new_array(names.n + 1, sizeof *out->runs);
    if (fd >= 0) {
        close(fd);
        add_run(out, out->head.run);
    }
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.at[i]->d_name;
        if (find_run(folder, name, &run))
            add_run(out, run);
        else if (is_stray(name))
            snprintf(out->stray_name, sizeof out->stray_name, "%s", name);
    }
    names_fini(&names);
    for (size_t i = 0; i < out->n_runs && code == 0; i++)
        code = list_run(out, &out->runs[i]);
    return code;
}

void backup_listing_fini(struct backup_listing *listing)
{
    for (size_t i = 0; i < listing->n_runs; i++) {
        free(listing->runs[i].segments);
        free(listing->runs[i].checkpoints);
    }
    free(listing->runs);
    *listing = (struct backup_listing){ 0 };
}

bool backup_listing_is_continuous(const char *folder)
{
    struct names names;
    struct run_name run;
    bool is_found = false;
    names_read(folder, &names);
    for (size_t i = 0; i < names.n && !is_found; i++)
        is_found = strcmp(names.at[i]->d_name, HEAD_NAME) == 0 ||
                   find_run(folder, names.at[i]->d_name, &run);
    names_fini(&names);
    return is_found;
}

/* ---- Removing.  Some network file systems cannot lock.  A pin has no effect there. */

int backup_listing_pin(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd >= 0)
        (void)flock(fd, LOCK_SH | LOCK_NB);
    return fd;
}

static int remove_unless_pinned(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    bool is_pinned = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    int code = is_pinned || unlink(path) != 0 ? errno : 0;
    if (fd >= 0)
        close(fd);
    return code;
}

int backup_listing_remove(const char *folder, struct run_name run, const char *suffix,
                          uint64_t limit, uint64_t *removed)
{
    char path[SUMS_PATH_MAX];
    struct names names;
    uint64_t number;
    int code = names_read(backup_listing_run_path(folder, run, path), &names);
    for (size_t i = 0; i < names.n && code == 0; i++) {
        if (!parse_file(names.at[i]->d_name, suffix, &number) || number >= limit)
            continue;
        code = remove_unless_pinned(backup_listing_file_path(folder, run, number, suffix, path));
        if (code == 0)
            *removed += 1;
    }
    names_fini(&names);
    return code == ENOENT ? 0 : code;
}
