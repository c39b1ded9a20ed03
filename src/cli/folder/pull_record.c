/* pull_record.c - reads and replaces the record of a folder. */
#include <cli/folder/pull_record.h>

#include <base/encoding/percent.h>
#include <base/limits.h>
#include <base/os/descriptors.h>
#include <base/os/random.h>
#include <base/os/text_file.h>
#include <base/text_stream.h>
#include <cli/folder/beneath.h>
#include <cli/folder/file_attributes.h>
#include <cli/folder/folder_read.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    RECORD_LINE_MAX = sizeof "prefix /" + (size_t)3 * KEY_SIZE_MAX + sizeof " 0123456789abcdef" * 2
};

void pull_record_init(struct pull_record *record, struct slice prefix)
{
    *record = (struct pull_record){ .text = blob_new(0) };
    listing_init(&record->own, prefix);
    listing_init(&record->others, prefix);
}

void pull_record_fini(struct pull_record *record)
{
    listing_fini(&record->own);
    listing_fini(&record->others);
    blob_unref(record->text);
}

/* ---- the text */

static void print_words(FILE *out, const char *word, struct slice name)
{
    fputs(word, out);
    for (size_t i = 0; i < name.size; i++) {
        unsigned char byte = ((const unsigned char *)name.data)[i];
        if (byte <= ' ' || byte > '~' || byte == '%')
            fprintf(out, "%%%02X", byte);
        else
            putc_unlocked(byte, out);
    }
}

static void print_item(FILE *out, const struct listed *item, struct slice prefix,
                       struct slice *last_prefix)
{
    bool is_folder = listing_is_folder(item->name);
    if (!slice_equal(prefix, *last_prefix)) {
        print_words(out, "prefix ", prefix);
        putc_unlocked('\n', out);
    }
    *last_prefix = prefix;
    print_words(out, is_folder ? "folder " : "file ",
                slice_of(item->name.data, item->name.size - is_folder));
    if (item->stamp != 0)
        fprintf(out, " %" PRIx64, item->stamp);
    if (item->former_stamp != 0)
        fprintf(out, " %" PRIx64, item->former_stamp);
    putc_unlocked('\n', out);
}

static bool is_claimed(const struct listed *item)
{
    return item != NULL &&
           (item->kind == LISTED_FOLDER || (item->kind == LISTED_PLAIN && item->stamp != 0));
}

static struct blob *text_of(const struct pull_record *record, const struct listing *names)
{
    struct slice last_prefix = {};
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    for (size_t i = 0; i < names->n; i++)
        if (is_claimed(&names->items[i]))
            print_item(out, &names->items[i], blob_slice(record->own.root), &last_prefix);
    for (size_t i = 0; i < record->others.n; i++) {
        const struct listed *other = &record->others.items[i];
        if (!is_claimed(listing_find(names, other->name)))
            print_item(out, other, blob_slice(other->value), &last_prefix);
    }
    char *bytes = text_stream_close(&stream);
    struct blob *text = blob_copy(slice_of(bytes, stream.size));
    free(bytes);
    return text;
}

/* ---- reading */

/* Returns what is wrong with the line, or NULL. */
static const char *read_line(struct pull_record *record, const struct text_file *file,
                             struct blob **prefix)
{
    unsigned char bytes[RECORD_LINE_MAX + sizeof "/"];
    struct slice name = slice_of(bytes, 0);
    char *stamps = file->line, *word = strsep(&stamps, " "), *text = strsep(&stamps, " ");
    if (!file->has_line_end)
        return "it is cut off";
    if (text == NULL || !percent_decode(slice_text(text), false, bytes, &name.size))
        return "expected a word and a name";
    if (strcmp(word, "prefix") == 0) {
        blob_unref(*prefix);
        *prefix = blob_copy(name);
        return listing_is_folder(name) ? NULL : "the prefix lacks its final slash";
    }
    bool is_folder = strcmp(word, "folder") == 0;
    if (*prefix == NULL || (!is_folder && strcmp(word, "file") != 0))
        return "expected a prefix, and then its files and folders";
    const char *problem = listing_is_hidden(name) ? "it is hidden" : listing_name_problem(name);
    if (problem != NULL)
        return problem;
    if (is_folder)
        bytes[name.size++] = '/';
    enum listed_kind kind = is_folder ? LISTED_FOLDER : LISTED_PLAIN;
    bool is_own = slice_equal(blob_slice(*prefix), blob_slice(record->own.root));
    struct listed *item = listing_add(is_own ? &record->own : &record->others, kind, name);
    item->value = is_own ? NULL : blob_ref(*prefix);
    if (stamps != NULL) {
        item->stamp = strtoull(stamps, &stamps, 16);
        item->former_stamp = strtoull(stamps, &stamps, 16);
    }
    return is_claimed(item) ? NULL : "the file lacks its stamp";
}

static bool read_lines(struct pull_record *record, FILE *stream, struct error_text *why)
{
    struct text_file file = text_file_of_stream(stream, PULL_RECORD_NAME, RECORD_LINE_MAX);
    struct blob *prefix = NULL;
    const char *problem = NULL;
    while (problem == NULL && text_file_next(&file, why))
        problem = read_line(record, &file, &prefix);
    if (problem != NULL)
        error_text_set(why, "line %zu is invalid: %s", file.number, problem);
    bool ok = problem == NULL && !file.has_failed;
    blob_unref(prefix);
    text_file_fini(&file);
    return ok;
}

static bool check_file(struct pull_record *record, int root, int fd, struct error_text *why)
{
    struct stat folder, file;
    if (fstat(root, &folder) != 0 || fstat(fd, &file) != 0)
        return reject(why, "%s", strerror(errno));
    if (!S_ISREG(file.st_mode))
        return reject(why, "it is not a regular file");
    /* Its author could make us delete files that the sticky bit protects from that author. */
    record->is_foreign =
        (folder.st_mode & S_ISVTX) && file.st_uid != geteuid() && file.st_uid != folder.st_uid;
    return !record->is_foreign || reject(why, "it is another user's in a sticky folder");
}

bool pull_record_read(struct pull_record *record, int root, struct error_text *why)
{
    int fd = beneath_open_file(root, PULL_RECORD_NAME);
    record->is_foreign = fd < 0 && errno == EACCES;
    FILE *stream = fd < 0 ? NULL : fdopen(fd, "r");
    if (stream == NULL)
        return beneath_close(fd, errno == ENOENT || reject(why, "%s", strerror(errno)));
    bool ok = check_file(record, root, fd, why) && read_lines(record, stream, why);
    fclose(stream);
    listing_sort(&record->own);
    listing_sort(&record->others);
    blob_unref(record->text);
    record->text = text_of(record, &record->own);
    record->exists = true;
    return ok;
}

/* ---- writing */

/* Whoever may write to the folder may pull into it, and must then read the record.  The names are
 * hidden from everybody else. */
static bool share_with_writers(int root, int fd)
{
    struct stat folder;
    if (fstat(root, &folder) != 0)
        return false;
    mode_t mode = S_IRUSR | S_IWUSR;
    if (folder.st_mode & S_ISVTX)
        return fchmod(fd, mode) == 0;
    bool has_group =
        fchown(fd, folder.st_uid, folder.st_gid) == 0 || fchown(fd, (uid_t)-1, folder.st_gid) == 0;
    if (file_attributes_let_writers_read(root, &folder, fd))
        return true;
    if (folder.st_mode & S_IWOTH)
        mode |= S_IRGRP | S_IROTH;
    else if (has_group && (folder.st_mode & S_IWGRP))
        mode |= S_IRGRP;
    return fchmod(fd, mode) == 0;
}

static bool replace(int root, const struct blob *text)
{
    char name[FOLDER_TEMPORARY_MAX];
    if (text->size == 0)
        return unlinkat(root, PULL_RECORD_NAME, 0) == 0;
    if (beneath_obstacle(root, slice_text(PULL_RECORD_NAME), false) != NULL) {
        errno = EPERM;
        return false;
    }
    uint64_t id;
    random_bytes(&id, sizeof id);
    snprintf(name, sizeof name, FOLDER_TEMPORARY_FORMAT, id, (size_t)0);
    int fd = openat(root, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        return false;
    if (beneath_close(fd, descriptors_write_all(fd, text->data, text->size) == text->size &&
                              share_with_writers(root, fd) && fsync(fd) == 0) &&
        renameat(root, name, root, PULL_RECORD_NAME) == 0)
        return true;
    int error = errno;
    unlinkat(root, name, 0);
    errno = error;
    return false;
}

bool pull_record_save(struct pull_record *record, int root, const struct listing *names)
{
    if (record->is_foreign)
        return true;
    struct blob *text = text_of(record, names);
    bool is_same = slice_equal(blob_slice(text), blob_slice(record->text));
    if (is_same || !replace(root, text)) {
        blob_unref(text);
        return is_same;
    }
    blob_unref(record->text);
    record->text = text;
    record->was_saved = true;
    return beneath_sync(root);
}
