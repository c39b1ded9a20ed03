/* digest.c - one number for the whole state: equal on nodes that have applied the same entries.
 *
 * A sum, modulo 2^64, of a hash of every item, so neither the order of changes nor of a walk
 * matters, and a change costs two hashes.  Revision and number of keys are mixed into the reported
 * digest.  It detects entries that were applied differently.  Later disk corruption shows only when
 * the whole state is walked. */
#include "statemachine_private.h"

uint64_t digest_counts(uint64_t revision, uint64_t keys)
{
    unsigned char bytes[8];
    little_endian_put(bytes, keys, sizeof bytes);
    return checksum(revision, slice_of(bytes, sizeof bytes));
}

uint64_t statemachine_digest(const struct statemachine *sm)
{
    return sm->sum + digest_counts(sm->revision, sm->keys);
}

static enum err walk_all(struct walk *walk, struct statemachine *sm, uint64_t *sum, uint64_t *keys)
{
    enum err err = walk_open(walk, sm, &(struct range){ .work = UINT64_MAX });
    while (err == OK && !walk->ended) {
        *sum += digest_item(TABLE_KV, walk->key, row_bytes(&walk->row));
        ++*keys;
        err = walk_next(walk);
    }
    return err;
}

enum err digest_walk(struct statemachine *sm, uint64_t *sum, uint64_t *keys)
{
    struct walk walk;
    *sum = members_sum(sm) + identities_sum(sm) + leases_sum(sm) + idempotency_sum(sm);
    *keys = 0;
    enum err err = walk_all(&walk, sm, sum, keys);
    walk_close(&walk);
    view_close_store(sm);
    return err;
}

enum err statemachine_walk_digest(struct statemachine *sm, uint64_t *out)
{
    uint64_t sum, keys;
    enum err err = digest_walk(sm, &sum, &keys);
    *out = sum + digest_counts(sm->revision, keys);
    return err;
}
