/* value_checksum.h - adds and verifies the checksums of stored values, because LMDB has no
 * checksums of its own.  A checksum follows each value in the state's tables and in the log's
 * `meta` table. */
#ifndef STORAGE_VALUE_CHECKSUM_H
#define STORAGE_VALUE_CHECKSUM_H

#include <base/err.h>
#include <base/slice.h>
#include <storage/state_store.h>

/* A checksum is normally 8 binary bytes.  In the `meta` table it is text, " #" and 16 hexadecimal
 * digits, because people read that table with mdb_dump. */
enum { VALUE_CHECKSUM_SIZE = 8, META_CHECKSUM_SIZE = 18 };

/* Returns the size of the checksum that follows each value in `table`. */
size_t value_overhead(enum state_table table);

/* Computes a row's checksum into `out`, which has value_overhead(table) bytes. */
void value_checksum(enum state_table table, struct slice key, struct slice content,
                    unsigned char *out);

/* Writes `content` and then its checksum to `out`, which has content.size + value_overhead(table)
 * bytes. */
void value_store(enum state_table table, struct slice key, struct slice content,
                 unsigned char *out);

/* Verifies a stored value, and sets *content to the value without its checksum.  Returns
 * ERR_CORRUPT if the checksum does not match the table, the key and the content. */
MUST_CHECK enum err value_load(enum state_table table, struct slice key, struct slice stored,
                               struct slice *content);

/* Asserts that the job's changes are sorted by table and key, that no key occurs twice, and that
 * each key has 1 to STATE_KEY_MAX bytes. */
void value_check_job(const struct state_job *job);

#endif
