/* snapshot_info.h - the description of a snapshot, which the sender announces before the
 * transfer.  The snapshot itself is an encoded copy of all rows of the state (row_stream.h). */
#ifndef WIRE_SNAPSHOT_INFO_H
#define WIRE_SNAPSHOT_INFO_H

#include <raft/raft.h>

struct snapshot_info {
    raft_index index; /* The index and the term of the last log entry that the snapshot includes. */
    raft_term term;
    uint64_t revision, keys, digest;
    uint64_t size;     /* The size of the encoded snapshot in bytes. */
    uint64_t checksum; /* The XXH3 checksum of the whole encoded snapshot, with seed 0. */
    /* The number of bytes that the data occupies in the sender's state file.  The node that
     * receives the snapshot needs this much free disk space. */
    uint64_t space;
};

#endif
