/* Simulates a diverged node. `lose-key DIRECTORY KEY` deletes the key from the index of a
 * stopped node, and updates the counters and the digest to match. */
#include <base/error_text.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_compaction.h>
#include <storage/datadir/data_directory.h>
#include <storage/lmdb_stores.h>
#include <wire/checksum.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static struct state_store *open_store(const char *directory)
{
    struct error_text message;
    char path[4096];
    snprintf(path, sizeof path, "%s", directory);
    struct data_directory at = { .path = path };
    struct storage_options options = { 0 };
    struct state_store *store;
    if (state_lmdb_open(&at, &options, &store, &message) == OK)
        return store;
    fprintf(stderr, "lose-key: %s\n", message.text);
    exit(1);
}

static struct slice get(struct state_store *store, enum state_table table, const char *key)
{
    struct slice row;
    if (store->ops->get(store, table, slice_text(key), &row) == OK)
        return row;
    fprintf(stderr, "lose-key: there is no row %s\n", key);
    exit(1);
}

static uint64_t get_number(struct state_store *store, const char *name)
{
    struct slice row = get(store, TABLE_META, name);
    char text[32];
    snprintf(text, sizeof text, "%.*s", (int)row.size, (const char *)row.data);
    return strtoull(text, NULL, 10);
}

static struct state_change change_of(enum state_table table, const char *key, const char *value)
{
    return (struct state_change){ table, slice_text(key),
                                  value != NULL ? slice_text(value) : slice_of(NULL, 0) };
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: lose-key DIRECTORY KEY\n");
        return 2;
    }
    const char *key = argv[2];
    char keys_text[32], bytes_text[32], prepaid_text[32], digest_text[32];
    struct state_store *store = open_store(argv[1]);
    struct statemachine *sm;
    if (statemachine_new(store, &sm) != OK || store->ops->read_begin(store) != OK) {
        fprintf(stderr, "lose-key: the state cannot be read\n");
        return 1;
    }
    uint64_t revision = statemachine_revision(sm), compacted = statemachine_compacted(sm);
    uint64_t keys = statemachine_keys(sm);
    uint64_t sum = statemachine_digest(sm) - state_digest(0, revision, compacted, keys) -
                   row_checksum(TABLE_KEYS, slice_text(key), get(store, TABLE_KEYS, key));
    snprintf(keys_text, sizeof keys_text, "%" PRIu64, keys - 1);
    struct index_row row;
    if (!index_row_decode(get(store, TABLE_KEYS, key), &row))
        return 1;
    snprintf(bytes_text, sizeof bytes_text, "%" PRIu64,
             get_number(store, "data_bytes") - key_data_bytes(strlen(key), &row));
    snprintf(prepaid_text, sizeof prepaid_text, "%" PRIu64,
             get_number(store, "prepaid_bytes") - delete_charge(strlen(key)));
    snprintf(digest_text, sizeof digest_text, "%016" PRIx64,
             state_digest(sum, revision, compacted, keys - 1));
    store->ops->read_end(store);
    statemachine_free(sm);

    struct state_change changes[] = { change_of(TABLE_META, "data_bytes", bytes_text),
                                      change_of(TABLE_META, "digest", digest_text),
                                      change_of(TABLE_META, "keys", keys_text),
                                      change_of(TABLE_META, "prepaid_bytes", prepaid_text),
                                      change_of(TABLE_KEYS, key, NULL) };
    struct state_job job = { .changes = changes, .n = sizeof changes / sizeof changes[0] };
    store->ops->submit(store, &job);
    store->ops->close(store); /* writes it */
    return 0;
}
