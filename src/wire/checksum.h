/* checksum.h - the checksum that protects log records, network frames, rows and backups.  This file
 * also declares the digest by which members compare their data. */
#ifndef WIRE_CHECKSUM_H
#define WIRE_CHECKSUM_H

#include <base/slice.h>

/* Returns the 64-bit XXH3 hash of `bytes`.  To cover several slices, pass the checksum of one as
 * the seed of the next. */
uint64_t checksum(uint64_t seed, struct slice bytes);

/* Returns the checksum that is stored with a row of the state.  The sum of these checksums over all
 * replicated rows is passed to state_digest. */
uint64_t row_checksum(unsigned table, struct slice key, struct slice content);
/* Returns the digest by which members compare their data.  `sum` is the sum of row_checksum over
 * the replicated tables, modulo 2^64.  The other arguments are the store's revision, its compacted
 * revision and its number of keys. */
uint64_t state_digest(uint64_t sum, uint64_t revision, uint64_t compacted, uint64_t keys);

/* A checksum_stream computes checksum() with seed 0 over bytes that arrive in pieces. */
struct checksum_stream;
struct checksum_stream *checksum_stream_new(void);
void checksum_stream_add(struct checksum_stream *stream, struct slice bytes);
/* Returns the checksum, and frees the stream. */
uint64_t checksum_stream_end(struct checksum_stream *stream);

#endif
