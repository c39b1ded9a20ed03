/* pull_command.c - holdfast pull: makes the files of a folder equal to the keys of a prefix.
 *
 * A pull locks the folder before it reads the keys.  So two pulls never mix their revisions, and
 * the later one has the later keys. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/folder/beneath.h>
#include <cli/folder/comparison.h>
#include <cli/folder/folder_read.h>
#include <cli/folder/listing.h>
#include <cli/folder/pull_record.h>
#include <cli/folder/pull_write.h>
#include <cli/session/client_flags.h>
#include <cli/session/session.h>
#include <cli/txn/interruptible.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LOCK_WAIT_MS = 30 * 1000, LOCK_POLL_MS = 20, KEPT_SHOWN_MAX = 20 };

struct pull {
    const struct comparison *comparison;
    int root; /* -1 while the folder is missing. */
    bool is_new, is_locked;
    struct pull_record record;
};

/* ---- reading */

/* Where the file system cannot lock a folder, as with NFS, the pull continues without the lock. */
static int lock_root(const struct session *session, struct pull *pull)
{
    uint64_t wait_ms = session->call.timeout_ms != 0 ? session->call.timeout_ms : LOCK_WAIT_MS;
    uint64_t deadline_ms = clock_monotonic_ms() + wait_ms;
    for (bool is_first = true;; is_first = false) {
        pull->is_locked = flock(pull->root, LOCK_EX | LOCK_NB) == 0;
        if (pull->is_locked || errno != EWOULDBLOCK)
            return COMMAND_OK;
        if (is_first)
            print_failure("waiting for another pull, or another process that has locked %s",
                          QUOTED_ROOT(&pull->comparison->files));
        if (clock_monotonic_ms() >= deadline_ms)
            return command_fail(COMMAND_FAILED, "the folder is still locked; nothing was changed; "
                                                "--timeout sets the time to wait");
        poll(NULL, 0, LOCK_POLL_MS);
    }
}

/* Makes the name of the new folder durable.  We may lack the right to read its parent. */
static bool sync_new_root(int root)
{
    int parent = openat(root, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return beneath_close(parent, parent >= 0 ? beneath_sync(parent) : syncfs(root) == 0);
}

static int read_record(struct pull *pull, bool deletes)
{
    struct error_text why;
    if (pull_record_read(&pull->record, pull->root, &why) || (pull->record.is_foreign && !deletes))
        return COMMAND_OK;
    return usage_error("cannot read %s: %s; nothing was changed; %s",
                       QUOTED_PATH(&pull->comparison->files, slice_text(PULL_RECORD_NAME)),
                       why.text,
                       pull->record.is_foreign
                           ? "pull as that file's owner or without --delete, or remove that file"
                           : "if you remove that file, the next pull starts a new record, with the "
                             "files that have keys");
}

/* Unless it `creates` the folder, a missing one is no error. */
static int open_root(const struct session *session, struct pull *pull, bool creates)
{
    const struct comparison *c = pull->comparison;
    mode_t permissions = session->flags.permissions;
    pull->is_new = creates && beneath_make_folder(AT_FDCWD, c->folder, permissions);
    if (creates && !pull->is_new && errno != EEXIST) {
        const char *why = errno == ENOENT ? "the folder above it does not exist" : strerror(errno);
        return usage_error("cannot create the folder %s: %s", QUOTED_ROOT(&c->files), why);
    }
    pull->root = open(c->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (pull->root < 0 && !creates && errno == ENOENT)
        return COMMAND_OK;
    if (pull->root < 0 || (pull->is_new && !sync_new_root(pull->root))) {
        const char *why = strerror(errno);
        return usage_error("cannot open %s: %s; nothing was changed", QUOTED_ROOT(&c->files), why);
    }
    int status = comparison_only_shows(&session->flags) ? COMMAND_OK : lock_root(session, pull);
    return status == COMMAND_OK ? read_record(pull, session->flags.deletes) : status;
}

static int read_keys(struct session *session, struct listing *keys)
{
    int status = comparison_read_keys(session, keys);
    if (status != COMMAND_OK)
        return status;
    if (keys->n == 0 && !session->flags.yes)
        return command_fail(COMMAND_FAILED,
                            "%s has the prefix %s; nothing was changed; holdfast list "
                            "--delimiter=/ shows the prefixes, and --yes accepts an empty one",
                            keys->hidden > 0 ? "no key without a hidden name" : "no key",
                            QUOTED_ROOT(keys));
    for (size_t i = 0; i < keys->n; i++) {
        const char *problem = listing_name_problem(keys->items[i].name);
        if (problem != NULL)
            return usage_error("the key %s cannot be a file: %s; nothing was changed; delete that "
                               "key, or pull another prefix",
                               QUOTED_PATH(keys, keys->items[i].name), problem);
    }
    return COMMAND_OK;
}

/* The keys were read without the lock.  If another pull has filled the folder since, its keys may
 * be newer. */
static int create_root(struct session *session, struct pull *pull, struct listing *keys)
{
    int status = open_root(session, pull, true);
    if (status != COMMAND_OK || !pull->record.exists)
        return status;
    listing_fini(keys);
    listing_init(keys, blob_slice(pull->record.own.root));
    return read_keys(session, keys);
}

static int read_both(struct session *session, struct comparison *c)
{
    struct pull *pull = c->ctx;
    const struct client_flags *flags = &session->flags;
    pull->comparison = c;
    pull_record_init(&pull->record, blob_slice(c->keys.root));
    int status = open_root(session, pull, false);
    if (status == COMMAND_OK)
        status = read_keys(session, &c->keys);
    if (status == COMMAND_OK && pull->root < 0 && !comparison_only_shows(flags))
        status = create_root(session, pull, &c->keys);
    if (status == COMMAND_OK && pull->root >= 0 &&
        !folder_read_target(pull->root, pull->is_locked, &c->keys, &pull->record.own, &c->files))
        status = COMMAND_USAGE;
    return status;
}

/* ---- the command */

static void name_replaced(const struct comparison *c, const struct pull_record *record)
{
    size_t n = 0, last = 0;
    for (size_t i = 0; i < c->n_puts && !record->is_foreign; i++) {
        const struct listed *file = c->differences[i].before;
        if (file != NULL && !listing_has_stamp(&record->own, file->name, file->stamp) &&
            (file->value == NULL ||
             !slice_equal(blob_slice(file->value), blob_slice(c->differences[i].after->value)))) {
            n++;
            last = i;
        }
    }
    if (n > 0)
        print_failure(
            "the keys replace %s whose content no pull of %s is known to have written, such as %s",
            COUNTED(n, "file"), QUOTED_ROOT(&c->keys),
            QUOTED_PATH(&c->files, c->differences[last].name));
}

/* Names the foreign files that keys replace, and those that --delete leaves.  Never refuses. */
static bool name_foreign(const struct session *session, const struct comparison *c)
{
    const struct pull *pull = c->ctx;
    name_replaced(c, &pull->record);
    uint64_t shown = 0;
    uint64_t shown_max = comparison_only_shows(&session->flags) ? c->kept : KEPT_SHOWN_MAX;
    for (size_t i = 0; i < c->files.n && shown < c->kept && shown < shown_max; i++) {
        const struct listed *file = &c->files.items[i];
        if (file->kind != LISTED_FOREIGN && file->kind != LISTED_PROTECTED)
            continue;
        print_failure("keeping %s, which no pull of %s has written, or which has changed since",
                      QUOTED_PATH(&c->files, file->name), QUOTED_ROOT(&c->keys));
        shown++;
    }
    if (shown < c->kept)
        print_failure("keeping %" PRIu64 " more; add --check to see all", c->kept - shown);
    return true;
}

static int write_files(struct session *session, struct comparison *c)
{
    struct pull *pull = c->ctx;
    interruptible_begin(session);
    int status = pull_write(c, pull->root, &pull->record, session->flags.permissions);
    interruptible_end(session);
    if (status == COMMAND_OK)
        name_foreign(session, c);
    return status;
}

int client_pull(struct session *session, int, char **argv)
{
    struct pull pull = { .root = -1 };
    const struct direction direction = { false, read_both, name_foreign, write_files, &pull };
    int status = comparison_run(session, &direction, argv[1], argv[0]);
    if (status != COMMAND_OK && pull.is_new)
        rmdir(argv[1]);
    beneath_close(pull.root, true);
    if (pull.comparison != NULL)
        pull_record_fini(&pull.record);
    interruptible_exit_if_signalled();
    return status;
}
