/* value_checksum.h - the checksum after each stored value, and the rules for a valid batch. */
#ifndef STORAGE_VALUE_CHECKSUM_H
#define STORAGE_VALUE_CHECKSUM_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/storage.h>

/* In `meta`, which is for people to read, it is text: " #" and 16 hexadecimal digits. */
enum { VALUE_CHECKSUM_SIZE = 8, META_CHECKSUM_SIZE = 18 };

/* Bytes that follow the content. */
size_t value_overhead(enum state_table table);

/* Writes the checksum alone: value_overhead(table) bytes. */
void value_checksum(enum state_table table, struct slice key, struct slice content,
                    unsigned char *out);

/* Writes content and checksum to `out`: content.size + value_overhead(table) bytes. */
void value_store(enum state_table table, struct slice key, struct slice content,
                 unsigned char *out);

/* The content of stored bytes. ERR_CORRUPT if table, key and content are not what was stored. */
MUST_CHECK enum err value_load(enum state_table table, struct slice key, struct slice stored,
                               struct slice *content);

/* Asserts that the changes are sorted by table and key, without repetition, with keys of
 * 1 .. STATE_KEY_MAX bytes. */
void value_check_job(const struct state_job *job);

#endif
