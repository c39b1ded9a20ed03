/* warm_rows.c - remembers which rows were recently in the page cache.
 *
 * Only a hash of each key is stored, so a collision can make a row seem cached. */
#include <storage/lmdb/state/warm_rows.h>

#include <wire/checksum.h>

void warm_rows_add(struct warm_rows *rows, enum state_table table, struct slice key,
                   uint64_t now_ms)
{
    uint64_t hash = checksum(table, key);
    rows->slots[hash % WARM_ROWS_MAX] = (struct warm_row){ hash, now_ms + WARM_ROW_MS };
}

bool warm_rows_has(const struct warm_rows *rows, enum state_table table, struct slice key,
                   uint64_t now_ms)
{
    uint64_t hash = checksum(table, key);
    const struct warm_row *slot = &rows->slots[hash % WARM_ROWS_MAX];
    return slot->hash == hash && now_ms < slot->until_ms;
}
