/* pull_write.c - changes the files of a pull, in two phases.
 *
 * The first does or checks whatever can fail.  It writes each new file under a hidden name, into
 * the nearest folder that exists on its path.  Then it adds the new names to the record, and
 * creates the missing folders.  After a failure or a signal, all of that is taken back.
 *
 * The second deletes files, and renames the new ones into place.  Only when that is durable does
 * the record lose the deleted names.  So after a crash, it has every file that a pull has left. */
#include <cli/folder/pull_write.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/descriptors.h>
#include <base/os/random.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <cli/folder/beneath.h>
#include <cli/folder/file_attributes.h>
#include <cli/folder/folder_read.h>
#include <cli/folder/listing.h>
#include <cli/session/interrupt.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PRIVATE = 0600, SYNCED_SINGLY_MAX = 200 };

struct writer {
    const struct comparison *comparison;
    int root;
    struct pull_record *record;
    /* What the record should say.  A name is dropped by making it foreign. */
    struct listing names;
    mode_t given_permissions, new_permissions;
    uint64_t id; /* Tells our temporary files from those of another pull. */
    /* For each put, the size of the part of its name that is the temporary file's folder. */
    size_t *staged_in;
    size_t n_staged, n_renamed;
    size_t n_other_owners, last_other_owner;
    dev_t synced_device;   /* The last file system that this step has synced, or 0. */
    struct error_text why; /* If a step fails and leaves this empty, the reason is in errno. */
};

static struct slice name_at(const struct writer *w, size_t i)
{
    return w->comparison->differences[i].name;
}

/* ---- the names for the record */

/* Returns NULL if `name` is not among the names. */
static struct listed *entry_of(const struct writer *w, struct slice name)
{
    return listing_find(&w->names, name) != NULL ? &w->names.items[listing_seek(&w->names, name)]
                                                 : NULL;
}

/* Our files are those that equal their keys, and the recorded ones that are still there.  Our
 * folders are the recorded ones, and those that we are about to create. */
static void list_names(struct writer *w)
{
    const struct listing *keys = &w->comparison->keys, *files = &w->comparison->files;
    listing_init(&w->names, blob_slice(keys->root));
    for (size_t i = 0; i < keys->n; i++) {
        struct slice name = keys->items[i].name;
        const struct listed *file = listing_find(files, name);
        listing_add(&w->names, LISTED_PLAIN, name)->stamp = file != NULL ? file->stamp : 0;
        while ((name = listing_folder_of(name)).size > 0 && listing_seek(keys, name) == i)
            if (listing_find(files, name) == NULL)
                listing_add(&w->names, LISTED_FOLDER, name);
    }
    for (size_t i = 0; i < w->record->own.n; i++) {
        const struct listed *own = &w->record->own.items[i], *file = listing_find(files, own->name);
        if (file != NULL && file->kind == own->kind && listing_find(keys, own->name) == NULL)
            listing_add(&w->names, own->kind, own->name)->stamp = file->stamp;
    }
    listing_sort(&w->names);
    for (size_t i = 0; i < w->comparison->n_puts; i++) {
        struct listed *entry = entry_of(w, name_at(w, i));
        if (!listing_has_stamp(&w->record->own, entry->name, entry->stamp))
            entry->stamp = 0;
    }
}

static bool remove_name(struct writer *w, struct slice name)
{
    if (!beneath_remove(w->root, name) && errno != ENOENT && errno != ENOTDIR)
        return false;
    struct listed *entry = entry_of(w, name);
    if (entry != NULL)
        entry->kind = LISTED_FOREIGN;
    return true;
}

/* ---- what the steps share */

static const char *temporary_name(const struct writer *w, size_t i, char out[FOLDER_TEMPORARY_MAX])
{
    snprintf(out, FOLDER_TEMPORARY_MAX, FOLDER_TEMPORARY_FORMAT, w->id, i);
    return out;
}
#define TEMPORARY_NAME(w, i) temporary_name(w, i, (char[FOLDER_TEMPORARY_MAX]){ 0 })

static int open_nearest(const struct writer *w, struct slice name)
{
    return beneath_open_nearest(w->root, name, BENEATH_CREATES_NOTHING, &(size_t){ 0 });
}

static int open_staging_folder(const struct writer *w, size_t i)
{
    return open_nearest(w, slice_of(name_at(w, i).data, w->staged_in[i]));
}

/* Each fsync waits for the disk, so for many files it is faster to sync their whole file system. */
static bool syncs_singly(const struct writer *w)
{
    return w->comparison->n <= SYNCED_SINGLY_MAX;
}

static bool sync_file_system(struct writer *w, int folder)
{
    struct stat status;
    if (fstat(folder, &status) != 0)
        return false;
    bool is_synced = status.st_dev == w->synced_device;
    w->synced_device = status.st_dev;
    return is_synced || syncfs(folder) == 0;
}

/* Visits the folders that stand where the file `name` belongs, the innermost first. */
static bool visit_folders_at(struct writer *w, struct slice name,
                             bool (*visit)(struct writer *w, struct slice folder))
{
    const struct listing *files = &w->comparison->files;
    char text[LISTING_NAME_MAX + sizeof "/"];
    struct slice folder =
        slice_of(text, (size_t)snprintf(text, sizeof text, "%s/", (const char *)name.data));
    size_t first = listing_seek(files, folder), end = first;
    while (listing_has_prefix_at(files, end, folder))
        end++;
    for (; end > first; end--)
        if (files->items[end - 1].kind == LISTED_FOLDER && !visit(w, files->items[end - 1].name))
            return false;
    return true;
}

/* ---- the steps.  Each handles the difference `i`. */

static bool check_name(struct writer *w, struct slice name, bool exists)
{
    const char *obstacle = beneath_obstacle(w->root, name, exists);
    return obstacle == NULL || reject(&w->why, "%s", obstacle);
}

static bool check_folder(struct writer *w, struct slice folder)
{
    return check_name(w, folder, true) ||
           reject(&w->why, "cannot remove a folder in its place: %s", w->why.text);
}

static bool check(struct writer *w, size_t i)
{
    return check_name(w, name_at(w, i), w->comparison->differences[i].before != NULL) &&
           visit_folders_at(w, name_at(w, i), check_folder);
}

static bool set_attributes(struct writer *w, size_t i, int folder, int fd)
{
    if (w->comparison->differences[i].before == NULL)
        return fchmod(fd, w->new_permissions) == 0;
    bool has_other_owner = false;
    int old = beneath_open_file(folder, (const char *)name_at(w, i).data + w->staged_in[i]);
    if (old < 0)
        return reject(&w->why, "cannot read it, to keep its attributes: %s", strerror(errno));
    bool ok = file_attributes_copy(old, fd, w->given_permissions, &has_other_owner, &w->why);
    if (has_other_owner) {
        w->n_other_owners++;
        w->last_other_owner = i;
    }
    return beneath_close(old, ok);
}

static bool stage(struct writer *w, size_t i)
{
    const struct blob *value = w->comparison->differences[i].after->value;
    int folder =
        beneath_open_nearest(w->root, name_at(w, i), BENEATH_CREATES_NOTHING, &w->staged_in[i]);
    int fd = folder < 0 ? -1
                        : openat(folder, TEMPORARY_NAME(w, i),
                                 O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, PRIVATE);
    struct listed *entry = entry_of(w, name_at(w, i));
    struct stat status;
    w->n_staged += fd >= 0;
    entry->former_stamp = fd >= 0 ? entry->stamp : 0;
    bool ok = fd >= 0 && descriptors_write_all(fd, value->data, value->size) == value->size &&
              set_attributes(w, i, folder, fd) && fstat(fd, &status) == 0;
    if (ok)
        entry->stamp = listing_stamp(&status);
    return beneath_close(folder, beneath_close(fd, ok));
}

/* Without this, a power failure could leave an empty file in the place of the old one. */
static bool sync_staged(struct writer *w, size_t i)
{
    int folder = open_staging_folder(w, i);
    if (folder < 0 || !syncs_singly(w))
        return beneath_close(folder, folder >= 0 && sync_file_system(w, folder));
    int fd = beneath_open_file(folder, TEMPORARY_NAME(w, i));
    return beneath_close(folder, beneath_close(fd, fd >= 0 && fsync(fd) == 0));
}

/* A folder in the place of a file has to wait until that file is deleted. */
static bool make_folders(struct writer *w, size_t i)
{
    struct slice name = name_at(w, i);
    if (w->staged_in[i] == listing_folder_of(name).size)
        return true;
    int folder = beneath_open_nearest(w->root, name, w->new_permissions, &(size_t){ 0 });
    return beneath_close(folder, folder >= 0);
}

static bool delete_file(struct writer *w, size_t i)
{
    return remove_name(w, name_at(w, i));
}

static bool rename_staged(struct writer *w, size_t i)
{
    char part[LISTING_PART_MAX + 1];
    if (!visit_folders_at(w, name_at(w, i), remove_name))
        return false;
    int from = open_staging_folder(w, i);
    int to = from < 0 ? -1 : beneath_open_parent(w->root, name_at(w, i), w->new_permissions, part);
    bool ok = to >= 0 && renameat(from, TEMPORARY_NAME(w, i), to, part) == 0;
    w->n_renamed += ok;
    if (ok)
        entry_of(w, name_at(w, i))->former_stamp = 0;
    return beneath_close(from, beneath_close(to, ok));
}

/* A folder that somebody else has made stays, with the permissions that it was given. */
static bool remove_emptied_folders(struct writer *w, size_t i)
{
    struct slice folder = listing_folder_of(name_at(w, i));
    while (listing_find(&w->record->own, folder) != NULL && remove_name(w, folder))
        folder = listing_folder_of(folder);
    return true;
}

/* Syncs the folders on the way to the name, except those that the previous name shares. */
static bool sync_folders(struct writer *w, size_t i)
{
    for (struct slice name = name_at(w, i); name.size > 0;) {
        name = listing_folder_of(name);
        if (i > 0 && slice_has_prefix(name_at(w, i - 1), name))
            break;
        int fd = open_nearest(w, name);
        bool ok = fd >= 0 && (syncs_singly(w) ? beneath_sync(fd) : sync_file_system(w, fd));
        if (!beneath_close(fd, ok))
            return false;
    }
    return true;
}

struct step {
    bool (*run)(struct writer *w, size_t i);
    const char *progress;
    bool is_for_puts, is_for_deletes;
    bool is_visible; /* A signal no longer stops the pull, and a failure leaves it half done. */
};

static const struct step BEFORE_RECORD[] = {
    { check, "checking", .is_for_puts = true, .is_for_deletes = true },
    { stage, "writing", .is_for_puts = true },
    { sync_staged, "syncing", .is_for_puts = true },
    {},
};

static const struct step AFTER_RECORD[] = {
    { make_folders, "creating folders", .is_for_puts = true },
    { delete_file, "deleting", .is_for_deletes = true, .is_visible = true },
    { rename_staged, "renaming", .is_for_puts = true, .is_visible = true },
    { remove_emptied_folders, "deleting", .is_for_deletes = true, .is_visible = true },
    { sync_folders, "syncing", .is_for_puts = true, .is_for_deletes = true, .is_visible = true },
    {},
};

/* ---- running them */

static int refuse(const struct writer *w, const char *verb, struct slice name, bool is_visible)
{
    const char *why = w->why.text[0] != '\0' ? w->why.text : strerror(errno);
    progress_line_clear();
    return usage_error("cannot %s %s: %s; %s", verb, QUOTED_PATH(&w->comparison->files, name), why,
                       is_visible ? "other files may have changed: correct this, and pull again"
                                  : "nothing was changed");
}

static int run_steps(struct writer *w, const struct step *step)
{
    const struct comparison *c = w->comparison;
    for (; step->run != NULL; step++) {
        size_t first = step->is_for_puts ? 0 : c->n_puts;
        size_t end = step->is_for_deletes ? c->n : c->n_puts;
        w->synced_device = 0;
        for (size_t i = first; i < end; i++) {
            if (!step->is_visible && interrupt_cancelled_by() != 0)
                return COMMAND_FAILED;
            progress_line_show(step->progress, i - first, end - first, "file");
            if (!step->run(w, i))
                return refuse(w, i < c->n_puts ? "write" : "delete", name_at(w, i),
                              step->is_visible);
        }
        progress_line_clear();
    }
    return COMMAND_OK;
}

static bool save_record(struct writer *w)
{
    return pull_record_save(w->record, w->root, &w->names);
}

/* After a failure, removes the temporary files and the new folders that are still empty. */
static void take_back(struct writer *w)
{
    progress_line_clear();
    for (size_t i = w->n_renamed; i < w->n_staged; i++) {
        int folder = open_staging_folder(w, i);
        beneath_close(folder, folder >= 0 && unlinkat(folder, TEMPORARY_NAME(w, i), 0) == 0);
        struct listed *entry = entry_of(w, name_at(w, i));
        entry->stamp = entry->former_stamp;
        entry->former_stamp = 0;
    }
    for (size_t i = w->names.n; i-- > 0;) {
        const struct listed *own = &w->names.items[i];
        if (own->kind == LISTED_FOLDER && listing_find(&w->comparison->files, own->name) == NULL)
            remove_name(w, own->name);
    }
}

static int change_files(struct writer *w)
{
    int status = run_steps(w, BEFORE_RECORD);
    if (status == COMMAND_OK && !save_record(w))
        status = refuse(w, "write", slice_text(PULL_RECORD_NAME), false);
    if (status == COMMAND_OK)
        status = run_steps(w, AFTER_RECORD);
    if (status == COMMAND_OK)
        return status;
    take_back(w);
    /* The record must not claim a file that we have not replaced after all. */
    if (w->record->was_saved)
        save_record(w);
    return status;
}

int pull_write(const struct comparison *c, int root, struct pull_record *record, mode_t permissions)
{
    struct writer w = { .comparison = c,
                        .root = root,
                        .record = record,
                        .given_permissions = permissions,
                        .new_permissions = permissions != 0 ? permissions : PRIVATE,
                        .staged_in = memory_new_array(c->n + 1, sizeof *w.staged_in) };
    random_bytes(&w.id, sizeof w.id);
    list_names(&w);
    int status = c->n > 0 ? change_files(&w) : COMMAND_OK;
    /* The files are right by now, so this is only a warning, as in a read-only folder. */
    if (status == COMMAND_OK && !save_record(&w)) {
        const char *why = strerror(errno);
        print_failure("cannot update %s: %s; the next pull tries again",
                      QUOTED_PATH(&c->files, slice_text(PULL_RECORD_NAME)), why);
    }
    if (status == COMMAND_OK && w.n_other_owners > 0)
        print_failure("could not keep the owner or group of %s, such as %s; nobody gains or loses "
                      "access",
                      COUNTED(w.n_other_owners, "file"),
                      QUOTED_PATH(&c->files, name_at(&w, w.last_other_owner)));
    listing_fini(&w.names);
    free(w.staged_in);
    return status;
}
