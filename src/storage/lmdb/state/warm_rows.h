/* warm_rows.h - remembers the rows whose pages were recently found in the page cache.
 *
 * When the state's file is larger than memory, a get first asks the kernel whether the row's pages
 * are cached (prefetch.h).  That check costs about as much as the get.  A row that was cached a
 * moment ago almost certainly still is, so a frequently read row needs the check only now and then.
 *
 * This module's answers are only hints.  After a wrong one, the event loop waits for the disk
 * once. */
#ifndef STORAGE_LMDB_STATE_WARM_ROWS_H
#define STORAGE_LMDB_STATE_WARM_ROWS_H

#include <base/slice.h>
#include <storage/state_store.h>

enum {
    WARM_ROWS_MAX = 16 * 1024,
    /* Once a row was found in the page cache, we assume for this long that it is still there.  The
     * kernel evicts the least recently used pages first, and rarely replaces its whole cache so
     * quickly. */
    WARM_ROW_MS = 1000,
};

/* A hash table of rows that were recently found in the page cache.  Each slot holds one row, so on
 * a collision the older row is forgotten.  A zeroed struct is empty. */
struct warm_rows {
    struct warm_row {
        uint64_t hash; /* The hash of the row's table and key. */
        uint64_t until_ms;
    } slots[WARM_ROWS_MAX];
};

/* Records that all pages of the row were in the page cache at the monotonic time `now_ms`. */
void warm_rows_add(struct warm_rows *rows, enum state_table table, struct slice key,
                   uint64_t now_ms);
/* Returns true if warm_rows_add recorded the row less than WARM_ROW_MS ago, and no other row has
 * taken its slot in the hash table since. */
bool warm_rows_has(const struct warm_rows *rows, enum state_table table, struct slice key,
                   uint64_t now_ms);

#endif
