/* page_image.h - a compacted copy of an LMDB file, which is computed as it is read.
 *
 * The image is an LMDB file with the rows of its source and nothing else: no free pages, and zeros
 * in the unused bytes of each page, where the source may still have deleted rows.  It needs no disk
 * space, and three bits of memory for each page of the source.
 *
 * pages_check fills it.  The source's pages must stay in place for as long as the image is read: a
 * read transaction that began before the check ensures that. */
#ifndef STORAGE_SNAPSHOT_PAGE_IMAGE_H
#define STORAGE_SNAPSHOT_PAGE_IMAGE_H

#include <holdfast/err.h>

#include <stddef.h>
#include <stdint.h>

struct image;
struct meta;

struct image *image_new(void);
void image_free(struct image *image); /* NULL is fine */

uint64_t image_size(const struct image *image);
/* Any range within the image.  ERR_IO; ERR_CORRUPT: a page has changed since it was checked. */
MUST_CHECK enum err image_read(const struct image *image, uint64_t offset, void *out, size_t size);
/* Passes the whole image to `take`, in parts and in order, until that returns an error. */
typedef enum err image_part_fn(void *arg, uint64_t offset, const void *bytes, size_t size);
MUST_CHECK enum err image_read_all(const struct image *image, image_part_fn *take, void *arg);
/* Into an empty file, which is not flushed. */
MUST_CHECK enum err image_write(const struct image *image, int fd);

/* For page_check.c.  `fd` is borrowed.  A value has `size` bytes in `n` pages of its own. */
void image_begin(struct image *image, int fd, const struct meta *meta);
void image_add_page(struct image *image, uint64_t number);
void image_add_value(struct image *image, uint64_t first, uint64_t n, size_t size);
void image_finish(struct image *image);

#endif
