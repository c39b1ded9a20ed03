/* page_image.c - computes the pages of a compacted copy from those of its source.
 *
 * The pages in use keep their order, so the new number of a page is a count of bits, and large
 * values stay contiguous:
 *
 *     source   0 1 . 3 . . 6 7 . 9        0 and 1 are the meta pages
 *     image    0 1   2     3 4   5
 *
 * LMDB's own compacting copy cannot be used: it can only write a whole file in one go, and it keeps
 * the bytes after a large value, which may be those of a page that was freed. */
#include "page_image.h"
#include "../cancel.h"
#include "../files.h"
#include "../lmdb/lmdb_env.h"
#include "../lmdb/page_format.h"

#include <holdfast/panic.h>

#include <stdlib.h>
#include <sys/param.h>

enum { META_PAGES = 2, PART_SIZE = 256 * 1024 };

/* 64 pages of the source. */
struct group {
    uint64_t used;
    uint64_t headless; /* the second or a later page of a value */
    uint64_t first;    /* the new number of its first page in use */
};

/* A page of a large value whose unused bytes, from `from` on, are not all zero.  These are rare. */
struct residue {
    uint64_t page;
    size_t from;
};

struct image {
    int fd;
    size_t page_size;
    struct meta meta; /* the source's */
    uint64_t n_pages, n_groups;
    struct group *groups;
    struct residue *residues; /* by page */
    size_t n_residues;
};

static uint64_t bit_of(uint64_t page)
{
    return (uint64_t)1 << page % 64;
}

static int compare_residues(const void *a, const void *b)
{
    uint64_t left = ((const struct residue *)a)->page, right = ((const struct residue *)b)->page;
    return (left > right) - (left < right);
}

static bool read_source(const struct image *image, uint64_t number, size_t from, void *out)
{
    size_t size = image->page_size - from, got;
    return files_read(image->fd, out, size, number * image->page_size + from, &got) == 0 &&
           got == size;
}

/* ---- building */

struct image *image_new(void)
{
    return memory_new(sizeof(struct image));
}

void image_free(struct image *image)
{
    if (image == NULL)
        return;
    free(image->groups);
    free(image->residues);
    free(image);
}

void image_begin(struct image *image, int fd, const struct meta *meta)
{
    image->fd = fd;
    image->meta = *meta;
    image->page_size = meta->free.pad;
    image->n_groups = meta->last_page / 64 + 1;
    image->groups = memory_new_array(image->n_groups, sizeof *image->groups);
}

void image_add_page(struct image *image, uint64_t number)
{
    image->groups[number / 64].used |= bit_of(number);
}

static void note_residue(struct image *image, uint64_t page, size_t from)
{
    static const unsigned char zeros[PAGE_SIZE_MAX];
    unsigned char rest[PAGE_SIZE_MAX];
    size_t n = image->n_residues;
    if (read_source(image, page, from, rest) && memcmp(rest, zeros, image->page_size - from) == 0)
        return;
    if ((n & (n - 1)) == 0)
        image->residues = memory_grow(image->residues, MAX(2 * n, 1), sizeof *image->residues);
    image->residues[image->n_residues++] = (struct residue){ page, from };
}

void image_add_value(struct image *image, uint64_t first, uint64_t n, size_t size)
{
    size_t left = PAGE_HEADER_SIZE + size;
    for (uint64_t page = first; page < first + n; page++) {
        image_add_page(image, page);
        if (page > first)
            image->groups[page / 64].headless |= bit_of(page);
        if (left < image->page_size)
            note_residue(image, page, left);
        left -= MIN(left, image->page_size);
    }
}

void image_finish(struct image *image)
{
    image->n_pages = META_PAGES;
    for (uint64_t i = 0; i < image->n_groups; i++) {
        image->groups[i].first = image->n_pages;
        image->n_pages += (uint64_t)__builtin_popcountll(image->groups[i].used);
    }
    if (image->n_residues > 0)
        qsort(image->residues, image->n_residues, sizeof *image->residues, compare_residues);
}

uint64_t image_size(const struct image *image)
{
    return image->n_pages * image->page_size;
}

/* ---- page numbers */

/* From the source's number to the image's.  False: that page is not in use. */
static bool renumber(const struct image *image, uint64_t *page)
{
    if (*page > image->meta.last_page || (image->groups[*page / 64].used & bit_of(*page)) == 0)
        return false;
    const struct group *group = &image->groups[*page / 64];
    *page = group->first + (uint64_t)__builtin_popcountll(group->used & (bit_of(*page) - 1));
    return true;
}

/* The same for an unaligned number, which may also be the root of an empty tree. */
static bool renumber_at(const struct image *image, unsigned char *at)
{
    uint64_t page;
    memcpy(&page, at, sizeof page);
    bool good = page == UINT64_MAX || renumber(image, &page);
    memcpy(at, &page, sizeof page);
    return good;
}

static uint64_t source_of(const struct image *image, uint64_t number)
{
    uint64_t low = 0, high = image->n_groups;
    while (high - low > 1) {
        uint64_t middle = low + (high - low) / 2;
        *(image->groups[middle].first <= number ? &low : &high) = middle;
    }
    uint64_t used = image->groups[low].used;
    for (uint64_t i = image->groups[low].first; i < number; i++)
        used &= used - 1;
    return 64 * low + (uint64_t)__builtin_ctzll(used);
}

/* ---- pages */

/* Both meta pages name the same trees, so it does not matter which one LMDB takes. */
static bool make_meta(const struct image *image, uint64_t number, struct page *page)
{
    struct meta meta = image->meta;
    meta.address = 0;
    meta.free = (struct tree){ .pad = meta.free.pad, .flags = meta.free.flags, .root = UINT64_MAX };
    meta.last_page = image->n_pages - 1;
    meta.transaction = number;
    bool good = meta.names.root == UINT64_MAX || renumber(image, &meta.names.root);
    memset(page, 0, image->page_size);
    page->number = number;
    page->flags = PAGE_META;
    memcpy(page->rest, &meta, sizeof meta);
    return good;
}

static bool convert_node(const struct image *image, struct page *page, uint32_t i)
{
    struct node node;
    const unsigned char *content;
    size_t left;
    if (!node_at(image->page_size, page, i, &node, &content, &left) ||
        node_size(page, &node) > NODE_HEADER_SIZE + left)
        return false;
    unsigned char *at = (unsigned char *)page + image->page_size - left - NODE_HEADER_SIZE;
    unsigned char *value = at + NODE_HEADER_SIZE + node.key_size;
    bool has_value = page->flags == PAGE_LEAF && (node.flags & NODE_BIG) == 0;
    if ((node.key_size + (has_value ? value_size(&node) : 0)) % 2 != 0)
        at[node_size(page, &node) - 1] = 0; /* padding */
    if (page->flags == PAGE_BRANCH) {
        uint64_t child = value_size(&node) | (uint64_t)node.flags << 32;
        bool good = renumber(image, &child);
        node.low = (uint16_t)child;
        node.high = (uint16_t)(child >> 16);
        node.flags = (uint16_t)(child >> 32);
        memcpy(at, &node, sizeof node);
        return good;
    }
    if (node.flags == NODE_TREE)
        return value_size(&node) == sizeof(struct tree) &&
               renumber_at(image, value + offsetof(struct tree, root));
    return node.flags != NODE_BIG || renumber_at(image, value);
}

static bool convert_tree_page(const struct image *image, struct page *page)
{
    if (page->lower <= PAGE_HEADER_SIZE || page->lower > page->upper ||
        page->upper > image->page_size)
        return false;
    memset((unsigned char *)page + page->lower, 0, (size_t)(page->upper - page->lower));
    for (uint32_t i = 0; i < (page->lower - (uint32_t)PAGE_HEADER_SIZE) / 2; i++)
        if (!convert_node(image, page, i))
            return false;
    return true;
}

static void clear_residue(const struct image *image, uint64_t source, struct page *page)
{
    if (image->n_residues == 0)
        return;
    const struct residue *found = bsearch(&(struct residue){ .page = source }, image->residues,
                                          image->n_residues, sizeof *found, compare_residues);
    if (found != NULL)
        memset((unsigned char *)page + found->from, 0, image->page_size - found->from);
}

static enum err make_page(const struct image *image, uint64_t number, struct page *page)
{
    if (number < META_PAGES)
        return make_meta(image, number, page) ? OK : ERR_CORRUPT;
    uint64_t source = source_of(image, number);
    if (!read_source(image, source, 0, page))
        return ERR_IO;
    bool has_header = (image->groups[source / 64].headless & bit_of(source)) == 0;
    if (has_header && page->number != source)
        return ERR_CORRUPT;
    if (has_header)
        page->number = number;
    if (has_header && page->flags != PAGE_OVERFLOW)
        return convert_tree_page(image, page) ? OK : ERR_CORRUPT;
    clear_residue(image, source, page);
    return OK;
}

/* ---- reading */

enum err image_read(const struct image *image, uint64_t offset, void *out, size_t size)
{
    struct page page;
    ASSERT(offset <= image_size(image) && size <= image_size(image) - offset);
    for (size_t done = 0, n; done < size; done += n) {
        size_t from = (size_t)((offset + done) % image->page_size);
        enum err err = make_page(image, (offset + done) / image->page_size, &page);
        if (err != OK)
            return err;
        n = MIN(size - done, image->page_size - from);
        memcpy((unsigned char *)out + done, (unsigned char *)&page + from, n);
    }
    return OK;
}

enum err image_read_all(const struct image *image, image_part_fn *take, void *arg)
{
    void *part = memory_new(PART_SIZE);
    enum err err = OK;
    for (uint64_t offset = 0; err == OK && offset < image_size(image); offset += PART_SIZE) {
        size_t size = (size_t)MIN(PART_SIZE, image_size(image) - offset);
        err = is_cancelled() ? ERR_SHUTTING_DOWN : image_read(image, offset, part, size);
        if (err == OK)
            err = take(arg, offset, part, size);
    }
    free(part);
    return err;
}

static enum err write_part(void *arg, uint64_t offset, const void *bytes, size_t size)
{
    return lmdb_err(files_write_paced(*(int *)arg, bytes, size, offset));
}

enum err image_write(const struct image *image, int fd)
{
    return image_read_all(image, write_part, &fd);
}
