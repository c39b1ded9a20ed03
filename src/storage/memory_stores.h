/* memory_stores.h - the log, state and snapshot stores on a simulated disk in memory.  They are
 * used by --storage=memory, the tests and the simulator. */
#ifndef STORAGE_MEMORY_STORES_H
#define STORAGE_MEMORY_STORES_H

#include <storage/directory_identity.h>
#include <storage/log_store.h>
#include <storage/snapshot_store.h>
#include <storage/state_store.h>
#include <storage/storage.h>

/* A simulated disk.  It keeps its contents when the stores on it are closed, so a test can restart
 * a node. */
struct memory_disk;

struct memory_disk *memory_disk_new(const struct identity *identity);
/* Frees the disk, which may be NULL.  All its stores must be closed. */
void memory_disk_free(struct memory_disk *disk);

/* These functions open a store on `disk`, at most one of each kind.  `options` may be NULL. */
struct log_store *log_memory_open(struct memory_disk *disk, const struct storage_options *options);
struct state_store *state_memory_open(struct memory_disk *disk,
                                      const struct storage_options *options);
struct snapshot_store *snapshot_memory_open(struct memory_disk *disk,
                                            const struct storage_options *options);

#endif
