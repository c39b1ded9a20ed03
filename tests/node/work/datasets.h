/* datasets.h - the keys that the requests work on.  Each dataset is hostile in another way. */
#ifndef TESTS_WORK_DATASETS_H
#define TESTS_WORK_DATASETS_H

#include "timed_node.h"

#define DATASET_PREFIX "d/"      /* of all keys of a dataset */
#define EMPTY_PREFIX "c/"        /* has no keys; the next key in the store is the dataset's first */
#define RESTRICTED_USER "tenant" /* has the most permissions that an identity can have */
enum { SHARED_LEASE = 7 }; /* exists in each dataset; some bind their keys to it */

struct dataset_shape {
    const char *name;
    uint32_t n_keys;
    uint32_t key_size;     /* the keys differ only in their last bytes; the rest is "aaa..." */
    uint32_t value_size;   /* a value of up to 18 bytes is a number */
    uint32_t rewrites;     /* how often each key was put again after the revision `past` */
    uint32_t n_deleted;    /* further keys, before the others, that were deleted after `past` */
    bool keeps_deletes;    /* those deletes stay in the write buffer */
    bool has_small_first;  /* the first key is short, and its value is small */
    bool had_small_values; /* all values were small at the revision `past` */
    bool has_folders;      /* each key is in a folder of its own */
    enum { NO_LEASES, ONE_LEASE, OWN_LEASES } leases;
};
extern const struct dataset_shape DATASET_SHAPES[];
extern const size_t N_DATASET_SHAPES;

struct dataset {
    const struct dataset_shape *shape;
    struct timed_node timed;
    uint64_t past; /* a revision at which all keys existed, also the deleted ones */
    uint64_t last_id;
    /* What a plain batch of new keys costs, for each byte of its command.  The second is for keys
     * next to the dataset: the store verifies the neighbours of an absent key, which may be long.
     */
    double units_per_byte, adjacent_units_per_byte;
    char *keys; /* the deleted ones, then the live ones */
};

void dataset_start(struct dataset *data, const struct dataset_shape *shape);
void dataset_stop(struct dataset *data);
/* Writes the keys and their history again, after requests have changed them. */
void dataset_restore(struct dataset *data);
/* Makes sure that deletes are in the write buffer, if the shape says so, and nothing else is. */
void dataset_settle(struct dataset *data);

struct slice dataset_key(const struct dataset *data, uint32_t i); /* a live key; `i` wraps around */
struct slice dataset_value(const struct dataset *data);
uint64_t dataset_new_id(struct dataset *data); /* for a lease, or for a unique name */
struct slice repeated_letter(size_t size);     /* "aaa...", of up to 1 MiB */

#endif
