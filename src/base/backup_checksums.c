/* backup_checksums.c - computes XXH3 and SHA-256 of a backup in one pass, and writes and verifies
 * the .sha256 file and the SHA-256 trailer of etcd's snapshots. */
#include <holdfast/backup_checksums.h>
#include <holdfast/blob.h>
#include <holdfast/hex.h>
#include <holdfast/panic.h>

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <sha256.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

struct checksums {
    SHA256_CTX sha256;
    XXH3_state_t *xxh3;
};

struct checksums *checksums_new(void)
{
    struct checksums *sums = memory_new(sizeof *sums);
    sums->xxh3 = XXH3_createState();
    require_memory(sums->xxh3 != NULL);
    checksums_reset(sums);
    return sums;
}

void checksums_free(struct checksums *sums)
{
    if (sums == NULL)
        return;
    XXH3_freeState(sums->xxh3);
    free(sums);
}

void checksums_reset(struct checksums *sums)
{
    SHA256_Init(&sums->sha256);
    XXH3_64bits_reset(sums->xxh3);
}

void checksums_add(struct checksums *sums, const void *data, size_t size)
{
    SHA256_Update(&sums->sha256, data, size);
    XXH3_64bits_update(sums->xxh3, data, size);
}

uint64_t checksums_xxh3(const struct checksums *sums)
{
    return XXH3_64bits_digest(sums->xxh3);
}

void checksums_sha256_bytes(const struct checksums *sums, unsigned char out[SHA256_SIZE])
{
    SHA256_CTX copy = sums->sha256;
    SHA256_Final(out, &copy);
}

void checksums_sha256(const struct checksums *sums, char out[SHA256_TEXT_MAX])
{
    unsigned char digest[SHA256_SIZE];
    checksums_sha256_bytes(sums, digest);
    hex_encode(slice_of(digest, sizeof digest), out);
}

int checksums_sync_directory(const char *file)
{
    char copy[SUMS_PATH_MAX];
    snprintf(copy, sizeof copy, "%s", file);
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int code = fsync(fd) == 0 ? 0 : errno;
    close(fd);
    return code;
}

static int sum_name(char out[SUMS_PATH_MAX], const char *file, const char *end)
{
    return snprintf(out, SUMS_PATH_MAX, "%s.sha256%s", file, end) < SUMS_PATH_MAX ? 0
                                                                                  : ENAMETOOLONG;
}

int checksums_write(const char *file, const char *sha256)
{
    char name[SUMS_PATH_MAX], part[SUMS_PATH_MAX];
    const char *slash = strrchr(file, '/');
    int code = sum_name(name, file, "");
    if (code == 0)
        code = sum_name(part, file, ".part");
    if (code != 0)
        return code;
    FILE *out = fopen(part, "we");
    if (out == NULL)
        return errno;
    fprintf(out, "%s  %s\n", sha256, slash != NULL ? slash + 1 : file);
    if (fflush(out) != 0 || fsync(fileno(out)) != 0)
        code = errno;
    if (fclose(out) != 0 && code == 0)
        code = errno;
    if (code == 0 && rename(part, name) != 0)
        code = errno;
    return code == 0 ? checksums_sync_directory(file) : code;
}

int checksums_read(const char *file, char sha256[SHA256_TEXT_MAX])
{
    char name[SUMS_PATH_MAX], line[SHA256_TEXT_MAX] = "";
    int code = sum_name(name, file, "");
    FILE *in = code == 0 ? fopen(name, "re") : NULL;
    if (in == NULL)
        return code != 0 ? code : errno;
    size_t got = fread(line, 1, sizeof line - 1, in);
    code = ferror(in) ? EIO : 0;
    fclose(in);
    if (code == 0 && (got != sizeof line - 1 || strspn(line, "0123456789abcdef") != got))
        code = EINVAL;
    memcpy(sha256, line, sizeof line);
    return code;
}

int checksums_of_file(const char *file, char sha256[SHA256_TEXT_MAX])
{
    static unsigned char bytes[256 * 1024];
    ssize_t got = -1;
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    struct checksums *sums = checksums_new();
    while ((got = read(fd, bytes, sizeof bytes)) > 0)
        checksums_add(sums, bytes, (size_t)got);
    int code = got == 0 ? 0 : errno;
    checksums_sha256(sums, sha256);
    checksums_free(sums);
    close(fd);
    return code;
}

int checksums_check_trailer(const char *file)
{
    unsigned char block[512], digest[SHA256_SIZE];
    struct stat found;
    if (stat(file, &found) == 0 && (size_t)found.st_size % sizeof block != SHA256_SIZE)
        return ENOENT;
    FILE *in = fopen(file, "re");
    if (in == NULL)
        return errno;
    struct checksums *sums = checksums_new();
    size_t got;
    while ((got = fread(block, 1, sizeof block, in)) == sizeof block)
        checksums_add(sums, block, got);
    checksums_sha256_bytes(sums, digest);
    checksums_free(sums);
    fclose(in);
    return got != SHA256_SIZE ? EIO : memcmp(block, digest, got) != 0 ? EINVAL : 0;
}
