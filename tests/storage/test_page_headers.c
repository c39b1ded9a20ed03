/* test_page_headers.c - a wrong bit in the header of one of the state's pages never changes an
 * answer: each read is right, or reports the damage. */
#include "harness.h"
#include "tests/support/test.h"

#include <base/panic.h>
#include <storage/lmdb_internals/page_format.h>

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* Enough keys for three levels of pages.  A long key takes a row in a second database. */
enum { KEYS = 600, SHORT = 200, LONG = 600 };

static struct harness h;
static char keys[KEYS][LONG + 1];
static unsigned char *file;
static size_t file_size, page_size;

/* The order of the keys is that of their numbers.  */
static void fill(int key_size)
{
    static struct state_change changes[KEYS];
    char path[128];
    struct stat about;
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_int_eq(snprintf(keys[i], sizeof keys[i], "%0*u", key_size, i), key_size);
        memset(keys[i], 'k', (size_t)key_size - 4);
        changes[i] = set_text(TABLE_KEYS, keys[i], "value");
    }
    flush(&h, changes, KEYS);
    ck_assert_int_lt(snprintf(path, sizeof path, "%s/state/data.mdb", h.dir), sizeof path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    ck_assert_int_eq(fstat(fd, &about), 0);
    file_size = (size_t)about.st_size;
    page_size = (size_t)getpagesize();
    file = mmap(NULL, file_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(file, MAP_FAILED);
    close(fd);
}

static void set_up(void)
{
    harness_init(&h, KIND_LMDB);
}

static void tear_down(void)
{
    harness_fini(&h);
}

TEST_SETTINGS(.before_all = test_keep_files_in_ram, .set_up = set_up, .tear_down = tear_down);

static bool has_our_keys(const struct page *page)
{
    const unsigned char *key;
    struct page_entry last;
    size_t left;
    return node_at(page_size, page, node_count(page) - 1, &last, &key, &left) &&
           memmem(key, last.key_size, "kkkkkkkk", 8) != NULL;
}

/* Returns the next page after `page` that is of the kind `flags` and has our keys, or NULL. */
static struct page *next_page(struct page *page, uint16_t flags)
{
    unsigned char *at = (page != NULL ? (unsigned char *)page : file) + page_size;
    for (; at + page_size <= file + file_size; at += page_size) {
        page = (void *)at;
        if (page->flags == flags && has_our_keys(page))
            return page;
    }
    return NULL;
}

/* ---- Each of these reads returns OK with the right answer, or the store's error. */

static enum err get_each(void)
{
    struct slice value;
    enum err err = OK;
    for (unsigned i = 0; i < KEYS && err == OK; i++)
        err = h.state->ops->get(h.state, TABLE_KEYS, slice_text(keys[i]), &value);
    return err;
}

/* Seeks a place between each key and the one before it in that direction. */
static enum err seek_each(struct state_cursor *cursor, bool backward)
{
    char place[LONG + 2];
    struct slice found, value;
    for (unsigned i = 0; i + 1 < KEYS; i++) {
        ck_assert_int_gt(snprintf(place, sizeof place, "%.*s!", LONG, keys[i]), 0);
        enum err err = h.state->ops->seek(cursor, slice_text(place), backward, &found, &value);
        if (err != OK)
            return err;
        ck_assert(slice_equal(found, slice_text(keys[backward ? i : i + 1])));
    }
    return OK;
}

static enum err scan(struct state_cursor *cursor, bool backward)
{
    struct slice found, value;
    unsigned n = 0;
    enum err err = h.state->ops->seek(cursor, slice_of(NULL, 0), backward, &found, &value);
    for (; err == OK; err = h.state->ops->move(cursor, backward, &found, &value)) {
        ck_assert(n < KEYS && slice_equal(found, slice_text(keys[backward ? KEYS - 1 - n : n])));
        n++;
    }
    return err == ERR_NOT_FOUND && n == KEYS ? OK : err;
}

static enum err count(struct state_cursor *cursor)
{
    struct slice found;
    uint64_t n = 0;
    enum err err = h.state->ops->seek(cursor, slice_of(NULL, 0), false, &found, NULL);
    while (err == OK) {
        uint64_t skipped = KEYS;
        err = h.state->ops->skip(cursor, slice_of(NULL, 0), &skipped, &found);
        n += 1 + skipped;
        if (err == OK)
            err = h.state->ops->move(cursor, false, &found, NULL);
    }
    return err == ERR_NOT_FOUND && n == KEYS ? OK : err;
}

/* Returns how many kinds of read have reported damage. */
static unsigned read_in_every_way(const struct page *page)
{
    unsigned reports = 0;
    for (int way = 0; way < 6; way++) {
        /* LMDB may refuse to go on with a transaction that has met damage.  A flush renews it. */
        struct state_change elsewhere = set_text(TABLE_LEASES, "a", "b");
        flush(&h, &elsewhere, 1);
        ck_assert_int_eq(h.state->ops->read_begin(h.state), OK);
        struct state_cursor *cursor = h.state->ops->cursor_open(h.state, TABLE_KEYS);
        enum err err = way == 0   ? get_each()
                       : way == 1 ? count(cursor)
                       : way < 4  ? scan(cursor, way == 3)
                                  : seek_each(cursor, way == 5);
        ck_assert_msg(err == OK || err == ERR_CORRUPT, "read %d misses keys: page %u, %u to %u",
                      way, (unsigned)page->number, page->lower, page->upper);
        reports += err == ERR_CORRUPT;
        h.state->ops->cursor_close(cursor);
        h.state->ops->read_end(h.state);
    }
    return reports;
}

/* The count of a page's rows is in `lower`.  With no row left, LMDB itself would crash, which the
 * node treats as damage too. */
static void flip_each_bit_of_the_count(struct page *page)
{
    for (unsigned bit = 2; bit < 128; bit *= 2) {
        page->lower = (uint16_t)(page->lower ^ bit);
        bool has_fewer_rows = (page->lower & bit) == 0;
        bool lmdb_survives = page->flags == PAGE_LEAF
                                 ? page->lower > PAGE_HEADER_SIZE
                                 : has_fewer_rows && page->lower > PAGE_HEADER_SIZE + 2;
        if (lmdb_survives)
            ck_assert_uint_gt(read_in_every_way(page), 0);
        page->lower = (uint16_t)(page->lower ^ bit);
    }
}

LOOP_TEST(a_wrong_count_of_rows_hides_no_key, 0, 4)
{
    uint16_t kind = _i % 2 == 0 ? PAGE_LEAF : PAGE_BRANCH;
    unsigned pages = 0;
    fill(_i < 2 ? SHORT : LONG);
    for (struct page *page = next_page(NULL, kind); page != NULL; page = next_page(page, kind)) {
        /* All leaves are alike, except for the first and the last. */
        if (kind == PAGE_BRANCH || pages % 8 < 2 || next_page(page, kind) == NULL)
            flip_each_bit_of_the_count(page);
        pages++;
    }
    ck_assert_uint_gt(pages, 1);
    ck_assert_uint_eq(read_in_every_way(next_page(NULL, kind)), 0);
}

/* A split would give the rows that are left a header that agrees with them. */
TEST(a_flush_does_not_cover_up_a_wrong_count)
{
    static char larger[1000];
    int status;
    memset(larger, 'x', sizeof larger - 1);
    harness_close(&h);
    pid_t child = fork();
    if (child == 0) {
        harness_open(&h);
        fill(SHORT);
        for (struct page *page = NULL; (page = next_page(page, PAGE_LEAF)) != NULL;)
            page->lower = (uint16_t)(page->lower - 2);
        struct state_change change = set_text(TABLE_KEYS, keys[0], larger);
        flush(&h, &change, 1);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_STATUS_CORRUPT);
}
