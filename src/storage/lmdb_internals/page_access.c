/* page_access.c - measures LMDB's pages, and reads its list of free pages directly.
 *
 * The free list is a database that maps a transaction id to the pages that the transaction has
 * freed.  Each value is an array of size_t: a count, and then the page numbers in descending
 * order. */
#include <storage/lmdb_internals/page_access.h>

#include <base/blob.h>
#include <base/os/descriptors.h>
#include <base/os/mapped_files.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/lmdb_numbers.h>
#include <storage/lmdb_internals/page_format.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

uint32_t page_capacity(uint32_t page_size)
{
    return page_size - PAGE_HEADER_SIZE;
}

static uint64_t database_bytes(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_stat stat;
    if (mdb_stat(txn, dbi, &stat) != 0)
        return 0;
    uint64_t pages = stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
    return pages * stat.ms_psize;
}

uint64_t lmdb_used_bytes(MDB_txn *txn, const MDB_dbi *dbis, size_t n)
{
    uint64_t bytes = database_bytes(txn, FREE_LIST_DBI) + database_bytes(txn, NAMES_DBI);
    for (size_t i = 0; i < n; i++)
        bytes += database_bytes(txn, dbis[i]);
    return bytes;
}

int lmdb_locate_large_value(int fd, uint32_t page_size, MDB_val value, uint64_t *offset)
{
    const struct page *page = (const void *)((const char *)value.mv_data - PAGE_HEADER_SIZE);
    unsigned char in_file[PAGE_HEADER_SIZE];
    size_t got;
    *offset = page->number * page_size + PAGE_HEADER_SIZE;
    if (page->flags != PAGE_OVERFLOW ||
        page->n != howmany(PAGE_HEADER_SIZE + value.mv_size, page_size) ||
        page->number >= INT64_MAX / page_size)
        return MDB_CORRUPTED;
    /* Only the page itself tells its number.  If that is damaged, it leads to another header. */
    int code = descriptors_read_at(fd, in_file, sizeof in_file, page->number * page_size, &got);
    if (code != 0)
        return code;
    return got == sizeof in_file && memcmp(in_file, page, sizeof in_file) == 0 ? 0 : MDB_CORRUPTED;
}

int lmdb_rewrite_meta_pages(int fd, uint32_t page_size)
{
    size_t size = (size_t)LMDB_META_PAGES * page_size, got;
    void *pages = memory_new(size);
    int code = descriptors_read_at(fd, pages, size, 0, &got);
    if (code == 0)
        code = files_write(fd, pages, got, 0);
    free(pages);
    return code;
}

/* ---- The list of free pages */

/* count_free uses this struct to count the pages beyond the end of the data file that are in LMDB's
 * free list. */
struct missing {
    MDB_env *env;
    MDB_txn *txn;
    MDB_cursor *cursor;
    size_t first;  /* The number of the first page that lies beyond the end of the file. */
    uint64_t free; /* How many pages from `first` on are in LMDB's free list. */
    int code;
};

/* Counts the pages that lie beyond the end of the file but are in LMDB's free list.  The free list
 * may itself be stored beyond the end, and reading it then raises SIGBUS.  So call this function
 * through mapped_files_try, which catches that signal and returns early.  The caller must close
 * `missing->cursor` and `missing->txn`. */
static void count_free(void *arg)
{
    struct missing *missing = arg;
    MDB_val key, value;
    int code = mdb_txn_begin(missing->env, NULL, MDB_RDONLY, &missing->txn);
    if (code == 0)
        code = mdb_cursor_open(missing->txn, FREE_LIST_DBI, &missing->cursor);
    while (code == 0) {
        code = mdb_cursor_get(missing->cursor, &key, &value, MDB_NEXT);
        if (code != 0)
            break;
        const size_t *pages = value.mv_data;
        for (size_t i = 1; i <= pages[0] && i < value.mv_size / sizeof *pages; i++)
            if (pages[i] >= missing->first)
                missing->free++;
    }
    missing->code = code == MDB_NOTFOUND ? 0 : code;
}

/* Even a healthy file may end before LMDB's last page, because LMDB does not write a page that was
 * allocated and freed within the same transaction.  So the file counts as truncated only if one of
 * the missing pages is not in the free list. */
int lmdb_check_length(MDB_env *env)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat file;
    int fd;
    int code = mdb_env_info(env, &info);
    if (code == 0)
        code = mdb_env_stat(env, &stat);
    if (code == 0)
        code = mdb_env_get_fd(env, &fd);
    if (code == 0 && fstat(fd, &file) != 0)
        code = errno;
    size_t file_pages = code == 0 ? (size_t)file.st_size / stat.ms_psize : 0;
    if (code != 0 || info.me_last_pgno < file_pages)
        return code;
    struct missing missing = { .env = env, .first = file_pages };
    bool read = mapped_files_try(count_free, &missing);
    if (missing.cursor != NULL)
        mdb_cursor_close(missing.cursor);
    if (missing.txn != NULL)
        mdb_txn_abort(missing.txn);
    if (!read || missing.free != info.me_last_pgno + 1 - file_pages)
        return LMDB_TRUNCATED;
    return missing.code;
}

uint64_t lmdb_count_freed(MDB_txn *txn, size_t *last)
{
    MDB_cursor *cursor;
    size_t from = *last + 1, pages = 0, count;
    MDB_val key = { sizeof from, &from }, value;
    if (mdb_cursor_open(txn, FREE_LIST_DBI, &cursor) != 0)
        return 0;
    int code = mdb_cursor_get(cursor, &key, &value, MDB_SET_RANGE);
    for (; code == 0; code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) {
        memcpy(&count, value.mv_data, sizeof count);
        memcpy(last, key.mv_data, sizeof *last);
        pages += count;
    }
    mdb_cursor_close(cursor);
    return pages;
}

/* Punches a hole for the pages from `first` up to, but excluding, `end`.  An earlier call may have
 * punched this hole already, so check with SEEK_DATA first, which is much cheaper than punching
 * again. */
static void punch(int fd, size_t page_size, size_t first, size_t end)
{
    off_t from = (off_t)(first * page_size), to = (off_t)(end * page_size);
    off_t data = from < to ? lseek(fd, from, SEEK_DATA) : -1;
    if (data >= 0 && data < to)
        fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from, to - from);
}

/* LMDB's free list holds page numbers in descending order.  So the loop below collects adjacent
 * free pages from the highest to the lowest, and punches one hole in the file for each such run. */
uint64_t lmdb_punch_free_pages(MDB_txn *txn, size_t oldest, int fd)
{
    MDB_cursor *cursor;
    MDB_envinfo info;
    MDB_stat stat;
    MDB_val key, value;
    struct stat file;
    mdb_env_info(mdb_txn_env(txn), &info);
    mdb_env_stat(mdb_txn_env(txn), &stat);
    if (info.me_last_txnid != mdb_txn_id(txn) || fstat(fd, &file) != 0 ||
        mdb_cursor_open(txn, FREE_LIST_DBI, &cursor) != 0)
        return 0;
    size_t first = info.me_last_pgno + 1;
    size_t end = (size_t)file.st_size / stat.ms_psize;
    while (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0) {
        const unsigned char *numbers = value.mv_data;
        size_t freed_by, count, page;
        memcpy(&freed_by, key.mv_data, sizeof freed_by);
        memcpy(&count, numbers, sizeof count);
        if (freed_by >= oldest)
            continue;
        for (size_t i = 1; i <= count && i < value.mv_size / sizeof page; i++) {
            memcpy(&page, numbers + i * sizeof page, sizeof page);
            if (page + 1 != first || first >= end) {
                punch(fd, stat.ms_psize, first, end);
                end = page + 1;
            }
            first = page;
        }
    }
    punch(fd, stat.ms_psize, first, end);
    mdb_cursor_close(cursor);
    size_t last_punched = oldest - 1;
    return lmdb_count_freed(txn, &last_punched) * stat.ms_psize;
}
