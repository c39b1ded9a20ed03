/* memory_faults.c - fault injection for the simulated disk: delayed writes, crashes, a full disk
 * and flipped bits. */
#include "memory_faults.h"

#include <storage/memory/memory_disk.h>

void memory_disk_identity(const struct memory_disk *disk, struct identity *out)
{
    *out = disk->identity;
}

void memory_disk_hold(struct memory_disk *disk, bool held)
{
    disk->held = held;
    while (!held && memory_disk_write(disk, false))
        ;
    while (!held && memory_disk_write(disk, true))
        ;
    while (!held && memory_disk_write_snapshot(disk))
        ;
}

bool memory_disk_write(struct memory_disk *disk, bool state)
{
    if (state)
        return disk->state_store != NULL && state_memory_write_one(disk->state_store);
    return disk->log_store != NULL && log_memory_write_one(disk->log_store);
}

void memory_disk_crash(struct memory_disk *disk, size_t kept_log, size_t kept_state)
{
    if (disk->log_store != NULL)
        log_memory_crash(disk->log_store, kept_log);
    if (disk->state_store != NULL)
        state_memory_crash(disk->state_store, kept_state);
    if (disk->snapshot_store != NULL)
        snapshot_memory_crash(disk->snapshot_store);
    disk->log_store = NULL;
    disk->state_store = NULL;
    disk->snapshot_store = NULL;
    if (!disk->incoming.verified && disk->incoming.size > disk->incoming.synced)
        disk->incoming.size = disk->incoming.synced;
}

bool memory_disk_write_snapshot(struct memory_disk *disk)
{
    return disk->snapshot_store != NULL && snapshot_memory_write_one(disk->snapshot_store);
}

size_t memory_disk_unwritten_snapshot(const struct memory_disk *disk)
{
    return disk->snapshot_store != NULL ? snapshot_memory_unwritten(disk->snapshot_store) : 0;
}

void memory_disk_fill(struct memory_disk *disk, bool full)
{
    disk->full = full;
}

size_t memory_disk_unwritten(const struct memory_disk *disk, bool state)
{
    if (state)
        return disk->state_store != NULL ? state_memory_unwritten(disk->state_store) : 0;
    return disk->log_store != NULL ? log_memory_unwritten(disk->log_store) : 0;
}

static bool flip(unsigned char *bytes, size_t size, size_t bit)
{
    if (size == 0)
        return false;
    bytes[bit / 8 % size] ^= (unsigned char)(1u << (bit % 8));
    return true;
}

bool memory_disk_corrupt_log(struct memory_disk *disk, raft_index index, size_t bit)
{
    struct blob *entry = memory_log_at(&disk->log, index);
    return entry != NULL && flip(entry->data, entry->size, bit);
}

bool memory_disk_corrupt_state(struct memory_disk *disk, enum state_table table, struct slice key,
                               size_t bit)
{
    struct memory_row *row = memory_table_seek(&disk->tables[table], key);
    return row != NULL && slice_equal(row->key, key) && flip(row->stored, row->stored_size, bit);
}

bool memory_disk_check(struct memory_disk *disk)
{
    if (memory_verify_state(disk) != OK) {
        memory_tables_free(disk->tables);
        disk->state_bytes = 0;
        disk->damaged = true;
    }
    return disk->damaged;
}

bool memory_disk_corrupt_snapshot(struct memory_disk *disk, bool incoming, size_t bit)
{
    struct slice newest = { NULL, 0 };
    if (incoming)
        return !disk->incoming.verified && flip(disk->incoming.bytes, disk->incoming.size, bit);
    if (disk->snapshot_store != NULL)
        newest = snapshot_memory_newest(disk->snapshot_store);
    return flip((unsigned char *)(uintptr_t)newest.data, newest.size, bit);
}

bool memory_disk_truncate_snapshot(struct memory_disk *disk, size_t size)
{
    struct memory_incoming *in = &disk->incoming;
    if (!in->begun || in->verified || in->size <= size)
        return false;
    in->size = size;
    in->synced = in->synced < size ? in->synced : size;
    return true;
}
