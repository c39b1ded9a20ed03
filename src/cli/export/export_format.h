/* export_format.h - writes and reads an export: one JSON object per line.
 *
 *     {"key":"a","value":"1"}
 *     {"key_b64":"/w==","value":"2","ttl_ms":30000}
 *     {"key":"c","value":"3","ttl_ms":10000,"lease":"4f1c09a2b7d3e655"}
 *     {"count":3,"revision":58,"sha256":"..."}
 *
 * The checksum is that of all bytes before the last line. */
#ifndef CLI_EXPORT_EXPORT_FORMAT_H
#define CLI_EXPORT_EXPORT_FORMAT_H

#include <holdfast/backup_checksums.h>
#include <holdfast/blob.h>
#include <holdfast/values.h>

#include <cjson/cJSON.h>

struct export_item {
    struct slice key, value;
    uint64_t ttl_ms; /* 0: it does not expire */
    uint64_t lease;  /* 0: its time to live is its own */
};

/* ---- writing, to standard output */

struct export_writer {
    struct checksums *sums; /* the caller's */
    uint64_t count;
};

void export_write_item(struct export_writer *writer, const struct export_item *item);
void export_write_end(struct export_writer *writer, uint64_t revision);

/* ---- reading */

struct export_reader {
    uint64_t line, count; /* lines and keys so far */
    bool has_end;         /* the last line was there, and matches */
    char why[WHY_MAX];    /* after EXPORT_INVALID */

    /* private */
    int fd, spool;
    char *buf;
    size_t start, size, capacity; /* the bytes from `start` to `size` are unread */
    bool at_eof;
    struct cJSON *tree;
    struct checksums *sums;
};

/* Borrows the descriptors.  All that is read is also written to `spool`, unless that is -1.
 * Without `verify` the checksum is not computed. */
void export_reader_init(struct export_reader *reader, int fd, int spool, bool verify);
void export_reader_fini(struct export_reader *reader);

enum export_next { EXPORT_ITEM, EXPORT_EOF, EXPORT_INVALID };
/* The item lives until the next call. */
enum export_next export_read(struct export_reader *reader, struct export_item *item);

#endif
