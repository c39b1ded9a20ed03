/* snapshot_progress.c - writes and parses `info`, the text file with an incoming snapshot's
 * description and progress.  The file is replaced atomically, by a rename. */
#include <storage/snapshot/snapshot_progress.h>

#include <base/os/descriptors.h>
#include <storage/files.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define INFO_FILE INCOMING_DIRECTORY "/info"

enum { INFO_TEXT_MAX = 1024 };

#define INFO_LINES                                                                                 \
    "format " SNAPSHOT_INFO_FORMAT "\nindex %" PRIu64 "\nterm %" PRIu64 "\nrevision %" PRIu64      \
    "\nkeys %" PRIu64 "\ndigest %016" PRIx64 "\nsize %" PRIu64 "\nchecksum %016" PRIx64            \
    "\nspace %" PRIu64 "\nverified %d\n"

static size_t print(const struct snapshot_progress *progress, char out[INFO_TEXT_MAX])
{
    const struct snapshot_info *info = &progress->info;
    return (size_t)snprintf(out, INFO_TEXT_MAX, INFO_LINES, info->index, info->term, info->revision,
                            info->keys, info->digest, info->size, info->checksum, info->space,
                            progress->verified);
}

/* Parses the text of the progress file into `*out`.  To be strict about the format, it formats the
 * parsed values again, and returns false unless that reproduces `text`. */
static bool parse(const char *text, struct snapshot_progress *out)
{
    char again[INFO_TEXT_MAX];
    int verified = 0;
    struct snapshot_info *info = &out->info;
    memset(out, 0, sizeof *out);
    int n = sscanf(text,
                   "format " SNAPSHOT_INFO_FORMAT " index %" SCNu64 " term %" SCNu64
                   " revision %" SCNu64 " keys %" SCNu64 " digest %" SCNx64 " size %" SCNu64
                   " checksum %" SCNx64 " space %" SCNu64 " verified %d",
                   &info->index, &info->term, &info->revision, &info->keys, &info->digest,
                   &info->size, &info->checksum, &info->space, &verified);
    out->verified = verified == 1;
    print(out, again);
    return n == 9 && strcmp(again, text) == 0;
}

int snapshot_progress_write(const char *path, const struct snapshot_progress *progress)
{
    char text[INFO_TEXT_MAX];
    int fd = files_open(path, INFO_FILE ".new", O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW);
    if (fd < 0)
        return errno;
    int code = files_write(fd, text, print(progress, text), 0);
    if (code == 0 && fsync(fd) != 0)
        code = errno;
    close(fd);
    files_move(&code, path, INFO_FILE ".new", INFO_FILE);
    files_sync(&code, path, INCOMING_DIRECTORY);
    return code;
}

enum err snapshot_progress_read(const char *path, struct snapshot_progress *out)
{
    char text[INFO_TEXT_MAX];
    size_t size = 0;
    int fd = files_open(path, INFO_FILE, O_RDONLY);
    if (fd < 0)
        return errno == ENOENT || errno == ENOTDIR ? ERR_NOT_FOUND : ERR_IO;
    int code = descriptors_read_at(fd, text, sizeof text - 1, 0, &size);
    close(fd);
    text[size] = '\0';
    if (code != 0)
        return ERR_IO;
    return parse(text, out) ? OK : ERR_CORRUPT;
}

bool snapshot_info_equal(const struct snapshot_info *a, const struct snapshot_info *b)
{
    return a->index == b->index && a->term == b->term && a->revision == b->revision &&
           a->keys == b->keys && a->digest == b->digest && a->size == b->size &&
           a->checksum == b->checksum && a->space == b->space;
}
