/* folder_read.c - walks a folder, for a push or for a pull. */
#include <cli/folder/folder_read.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <cli/folder/beneath.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct walk {
    struct listing *out;
    const struct listing *keys; /* NULL for a push. */
    const struct listing *recorded;
    bool is_locked;
    struct survey *survey; /* NULL for a pull. */
    bool skips_content;
    char real_root[PATH_MAX]; /* For a push, the folder's path without links. */
    /* The name of the current file, or of the current folder with its slash. */
    char name[LISTING_NAME_MAX + sizeof "/" + LISTING_PART_MAX + sizeof "/"];
    size_t size;
};

/* A folder that is being read.  A link to one of them would make the walk endless. */
struct ancestor {
    struct stat status;
    const struct ancestor *parent;
};

static bool walk_folder(struct walk *walk, int fd, const struct ancestor *parent);

static struct slice name_of(const struct walk *walk)
{
    return slice_of(walk->name, walk->size);
}

static bool refuse(const struct walk *walk, const char *why)
{
    progress_line_clear();
    return print_failure("cannot read %s: %s; nothing was changed",
                         QUOTED_PATH(walk->out, name_of(walk)), why);
}

static bool refuse_errno(const struct walk *walk)
{
    return refuse(walk, strerror(errno));
}

/* Returns NULL, and sets *why, unless the file is readable and has exactly `size` bytes. */
static struct blob *read_file(int folder, const char *part, size_t size, const char **why)
{
    int fd = beneath_open_file(folder, part);
    struct blob *value = blob_new(size + 1);
    ssize_t n = fd < 0 ? -1 : 1;
    for (value->size = 0; n > 0 && value->size <= size; value->size += n > 0 ? (size_t)n : 0)
        n = read(fd, value->data + value->size, size + 1 - value->size);
    *why = n < 0 ? strerror(errno) : "it changed while it was being read";
    if (fd >= 0)
        close(fd);
    if (n == 0 && value->size == size)
        return value;
    blob_unref(value);
    return NULL;
}

static bool enter(struct walk *walk, int folder, const char *part, const struct ancestor *parent)
{
    return walk_folder(walk, openat(folder, part, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW),
                       parent);
}

/* ---- for a push */

/* Kubernetes keeps the files of a ConfigMap in a folder whose name begins with two dots, and links
 * to them.  A link must not publish any other hidden file, such as .git/config. */
static bool may_link_to(const char *name)
{
    const char *rest = strncmp(name, "..", 2) == 0 ? strchrnul(name, '/') : name;
    return !listing_is_hidden(slice_text(rest));
}

static bool add_source(struct walk *walk, int folder, const char *part,
                       const struct ancestor *parent);

static bool follow_link(struct walk *walk, const struct ancestor *parent)
{
    char *path = memory_new(strlen(walk->real_root) + 1 + walk->size + 1);
    slice_copy(stpcpy(stpcpy(path, walk->real_root), "/"), name_of(walk));
    char *target = realpath(path, NULL);
    size_t root_size = strcmp(walk->real_root, "/") == 0 ? 0 : strlen(walk->real_root);
    bool ok;
    if (target == NULL)
        ok = errno == ENOENT ? refuse(walk, "it is a link to nothing") : refuse_errno(walk);
    else if (strncmp(target, walk->real_root, root_size) != 0 ||
             (target[root_size] != '/' && target[root_size] != '\0'))
        ok = refuse(walk, "it is a link that leaves the folder; put a copy in its place");
    else if (target[root_size] == '/' && !may_link_to(target + root_size + 1))
        ok = refuse(walk, "it is a link to a hidden file; put a copy in its place");
    else
        ok = add_source(walk, AT_FDCWD, target, parent);
    free(target);
    free(path);
    return ok;
}

static bool add_source(struct walk *walk, int folder, const char *part,
                       const struct ancestor *parent)
{
    struct stat status;
    char text[128];
    const char *why = listing_name_problem(name_of(walk));
    if (why != NULL)
        return refuse(walk, why);
    if (fstatat(folder, part, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return refuse_errno(walk);
    if (S_ISLNK(status.st_mode))
        return follow_link(walk, parent);
    if (S_ISDIR(status.st_mode)) {
        walk->name[walk->size++] = '/';
        return enter(walk, folder, part, parent);
    }
    if (!S_ISREG(status.st_mode))
        return refuse(walk,
                      "it is a pipe, a socket or a device; move it, or give it a hidden name");
    if (status.st_size > VALUE_SIZE_MAX) {
        snprintf(text, sizeof text, "it is too large: no value can have more than %s",
                 EXACT_SIZE_TEXT(VALUE_SIZE_MAX));
        return refuse(walk, text);
    }
    survey_add(walk->survey, name_of(walk), &status);
    if (walk->skips_content)
        return true;
    struct blob *value = read_file(folder, part, (size_t)status.st_size, &why);
    if (value == NULL)
        return refuse(walk, why);
    listing_add(walk->out, LISTED_PLAIN, name_of(walk))->value = value;
    return true;
}

/* ---- for a pull */

/* Returns true if `listing` has a name in the folder that the current name would be. */
static bool has_names_below(struct walk *walk, const struct listing *listing)
{
    struct slice folder = slice_of(walk->name, walk->size + 1);
    walk->name[walk->size] = '/';
    return listing_has_prefix_at(listing, listing_seek(listing, folder), folder);
}

/* Returns true if the current name, or a folder above it, has a key. */
static bool is_in_place_of_key(const struct walk *walk)
{
    for (size_t size = 1; size <= walk->size; size++)
        if ((size == walk->size || walk->name[size] == '/') &&
            listing_find(walk->keys, slice_of(walk->name, size)) != NULL)
            return true;
    return false;
}

static bool add_foreign(struct walk *walk)
{
    listing_add(walk->out, LISTED_FOREIGN, name_of(walk));
    return true;
}

static bool add_target_folder(struct walk *walk, int folder, const char *part, bool is_needed,
                              const struct ancestor *parent)
{
    walk->name[walk->size++] = '/';
    struct slice name = name_of(walk);
    if (name.size > LISTING_NAME_MAX)
        return refuse(walk, strerror(ENAMETOOLONG));
    if (is_needed || faccessat(folder, part, R_OK | X_OK, AT_EACCESS) == 0) {
        listing_add(walk->out, LISTED_FOLDER, name);
        return enter(walk, folder, part, parent);
    }
    /* Assume that our files are still there.  Only an attempt to delete them fails. */
    const struct listing *own = walk->recorded;
    for (size_t i = listing_seek(own, name); listing_has_prefix_at(own, i, name); i++)
        listing_add(walk->out, own->items[i].kind, own->items[i].name)->stamp = own->items[i].stamp;
    return true;
}

/* What concerns neither a key nor the record is not even examined, so it cannot cause a failure. */
static bool add_target(struct walk *walk, int folder, const char *part,
                       const struct ancestor *parent)
{
    struct stat status;
    const char *why;
    bool has_key = listing_find(walk->keys, name_of(walk)) != NULL;
    bool may_be_own = has_key || listing_find(walk->recorded, name_of(walk)) != NULL;
    bool is_needed = has_key || has_names_below(walk, walk->keys) || is_in_place_of_key(walk);
    bool is_entered = is_needed || has_names_below(walk, walk->recorded);
    if (!may_be_own && !is_entered)
        return add_foreign(walk);
    if (fstatat(folder, part, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT || refuse_errno(walk);
    if (S_ISDIR(status.st_mode))
        return is_entered ? add_target_folder(walk, folder, part, is_needed, parent)
                          : add_foreign(walk);
    uint64_t stamp = listing_stamp(&status);
    if (S_ISREG(status.st_mode) && !has_key &&
        !listing_has_stamp(walk->recorded, name_of(walk), stamp))
        return add_foreign(walk);
    struct listed *file = listing_add(
        walk->out, S_ISREG(status.st_mode) ? LISTED_PLAIN : LISTED_PROTECTED, name_of(walk));
    file->permissions = status.st_mode & 07777;
    file->stamp = stamp;
    /* A file that cannot be read counts as different. */
    if (has_key && file->kind == LISTED_PLAIN && status.st_size <= VALUE_SIZE_MAX)
        file->value = read_file(folder, part, (size_t)status.st_size, &why);
    return true;
}

static bool is_temporary(const char *part)
{
    return fnmatch(".holdfast-????????????????[-][0-9]*", part, 0) == 0;
}

static void add_hidden_target(struct walk *walk, int folder, const char *part)
{
    if (!is_temporary(part))
        listing_add(walk->out, LISTED_HIDDEN, name_of(walk));
    else if (walk->is_locked)
        unlinkat(folder, part, 0);
}

/* ---- for both */

static bool add_entry(struct walk *walk, int folder, const char *part,
                      const struct ancestor *parent)
{
    if (strlen(part) > LISTING_PART_MAX)
        return refuse(walk, "a name in it is too long");
    walk->size = (size_t)(stpcpy(walk->name + walk->size, part) - walk->name);
    progress_line_show("reading", walk->out->n, 0, "file");
    if (part[0] != '.')
        return (walk->keys == NULL ? add_source : add_target)(walk, folder, part, parent);
    if (!listing_is_hidden(slice_text(part)))
        return true;
    walk->out->hidden++;
    if (walk->keys != NULL)
        add_hidden_target(walk, folder, part);
    else
        survey_add_hidden(walk->survey, name_of(walk));
    return true;
}

static bool is_own_ancestor(const struct ancestor *self)
{
    for (const struct ancestor *above = self->parent; above != NULL; above = above->parent)
        if (above->status.st_dev == self->status.st_dev &&
            above->status.st_ino == self->status.st_ino)
            return true;
    return false;
}

/* Closes `fd`.  If it is negative, reports errno. */
static bool walk_folder(struct walk *walk, int fd, const struct ancestor *parent)
{
    struct ancestor self = { .parent = parent };
    size_t size = walk->size;
    DIR *folder = fd >= 0 && fstat(fd, &self.status) == 0 ? fdopendir(fd) : NULL;
    if (folder == NULL) {
        refuse_errno(walk);
        if (fd >= 0)
            close(fd);
        return false;
    }
    bool ok = !is_own_ancestor(&self) || refuse(walk, "it is a link to a folder that contains it");
    while (ok) {
        errno = 0;
        const struct dirent *entry = readdir(folder);
        if (entry == NULL) {
            ok = errno == 0 || refuse_errno(walk);
            break;
        }
        ok = add_entry(walk, fd, entry->d_name, &self);
        walk->size = size;
    }
    if (walk->survey != NULL)
        survey_add(walk->survey, name_of(walk), &self.status);
    closedir(folder);
    return ok;
}

static bool walk_root(struct walk *walk, int folder, const char *path)
{
    bool ok = enter(walk, folder, path, NULL);
    progress_line_clear();
    listing_sort(walk->out);
    return ok;
}

bool folder_read_source(const char *path, struct listing *out, struct survey *survey)
{
    struct listing none = { .root = survey->stamps.root };
    struct walk walk = { .out = out != NULL ? out : &none,
                         .survey = survey,
                         .skips_content = out == NULL };
    return realpath(path, walk.real_root) != NULL ? walk_root(&walk, AT_FDCWD, walk.real_root)
                                                  : refuse_errno(&walk);
}

bool folder_read_target(int root, bool is_locked, const struct listing *keys,
                        const struct listing *recorded, struct listing *out)
{
    struct walk walk = { .out = out, .keys = keys, .recorded = recorded, .is_locked = is_locked };
    return walk_root(&walk, root, ".");
}
