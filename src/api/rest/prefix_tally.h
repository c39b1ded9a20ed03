/* prefix_tally.h - finds the largest prefixes in one pass over sorted keys. */
#ifndef API_PREFIX_TALLY_H
#define API_PREFIX_TALLY_H

#include <holdfast/blob.h>
#include <holdfast/limits.h>

enum { TALLY_KEYS_MAX = 10 * 1000 * 1000, TALLY_ROWS_MAX = 20 };

struct tally_sum {
    uint64_t keys, bytes; /* bytes as the quota counts them */
};

struct tally_ranking { /* the largest first */
    size_t n;
    struct tally_row {
        struct blob *name; /* a key if sum.keys is 1, else a prefix */
        struct tally_sum sum;
        uint64_t score;
    } rows[TALLY_ROWS_MAX];
};

struct prefix_tally { /* zeros: empty */
    size_t base_size; /* all keys share this many bytes; only longer prefixes are ranked */
    struct tally_sum total;
    struct tally_ranking by_bytes, by_keys; /* only the first has single keys */

    /* private */
    struct open_prefix *stack;
    size_t depth, capacity;
    struct tally_sum before_last;
    size_t last_size;
    unsigned char last[KEY_SIZE_MAX];
};

/* Keys must ascend.  False: the tally already has TALLY_KEYS_MAX keys, and is unchanged. */
bool prefix_tally_add(struct prefix_tally *tally, struct slice key, uint32_t value_size);
/* Completes the rankings, after the last key. */
void prefix_tally_end(struct prefix_tally *tally);
void prefix_tally_fini(struct prefix_tally *tally);

#endif
