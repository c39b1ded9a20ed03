/* backup_checksums.h - the checksums of backups: XXH3 as the nodes make it, SHA-256 for standard
 * tools. */
#ifndef HOLDFAST_BACKUP_CHECKSUMS_H
#define HOLDFAST_BACKUP_CHECKSUMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { SHA256_SIZE = 32, SHA256_TEXT_MAX = 65, SUMS_PATH_MAX = 4096 };

struct checksums;

struct checksums *checksums_new(void);
void checksums_free(struct checksums *sums); /* NULL is fine */
void checksums_reset(struct checksums *sums);
void checksums_add(struct checksums *sums, const void *data, size_t size);
uint64_t checksums_xxh3(const struct checksums *sums);
void checksums_sha256(const struct checksums *sums, char out[SHA256_TEXT_MAX]);
void checksums_sha256_bytes(const struct checksums *sums, unsigned char out[SHA256_SIZE]);

/* `<file>.sha256`, as `sha256sum -c` reads it in that directory; durable.  False with a message in
 * `why` (WHY_MAX bytes). */
bool checksums_write(const char *file, const char *sha256, char *why);
/* Reads `<file>.sha256`.  0; ENOENT: missing; EINVAL: malformed; or errno. */
int checksums_read(const char *file, char sha256[SHA256_TEXT_MAX]);
/* SHA-256 of what is in the file now. 0 or errno. */
int checksums_of_file(const char *file, char sha256[SHA256_TEXT_MAX]);
/* A file saved through etcd's API ends with the SHA-256 of the bytes before it.  0: it matches;
 * ENOENT: there is none; EINVAL: it differs; or errno. */
int checksums_check_trailer(const char *file);

#endif
