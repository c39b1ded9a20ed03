/* descriptors.h - how the file descriptors of the process are divided, and writing to them. */
#ifndef HOLDFAST_DESCRIPTORS_H
#define HOLDFAST_DESCRIPTORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    DESCRIPTORS_OWN = 28,        /* files, the event loop, listeners, name lookups, spares */
    DESCRIPTORS_HTTP_THREAD = 5, /* its loop, its inbox, its listeners */
    DESCRIPTORS_CLIENTS_MIN = 8,
    DESCRIPTORS_NON_MEMBERS = 8, /* on the raft port, in addition to the peers' */
    DESCRIPTORS_PEERS_MAX = 256,
};

struct descriptors {
    uint64_t needed;     /* with fewer the node does not start */
    uint32_t clients;    /* concurrent client connections */
    uint32_t from_peers; /* connections to the raft port */
};

/* Divides up `limit`.  False if it is too low. */
bool descriptors_share(uint64_t limit, uint32_t n_peers, uint32_t http_threads,
                       uint32_t clients_wanted, struct descriptors *out);

/* Raises the limit to its maximum, and returns the new limit. */
uint64_t descriptors_limit(void);

/* Grows the kernel's descriptor table to n entries now.  Once there are threads, each growth stalls
 * the accepting thread for tens of milliseconds. */
void descriptors_reserve(uint64_t n);

/* Occupies those of the descriptors 0 to 2 that the parent process has left closed.  Otherwise the
 * next file to be opened would become standard error, and the log would be written into that file.
 * Reading and writing them still fails with EBADF. */
void descriptors_occupy_standard(void);

/* Continues after short writes and signals.  Returns the number of bytes written; if that is less
 * than `size`, errno says why. */
size_t descriptors_write_all(int fd, const void *data, size_t size);

#endif
