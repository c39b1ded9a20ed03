/* backup_segment.h - a *segment* is one file of log entries in a continuous backup.  It has a
 * header, and then blocks of entries (entry_block.h).
 *
 * The header says what the blocks hold, so a moment can be chosen without reading entries.  It also
 * says where the blocks end, so damage is never mistaken for an interrupted write. */
#ifndef BACKUP_BACKUP_SEGMENT_H
#define BACKUP_BACKUP_SEGMENT_H

#include <base/config/when.h>
#include <wire/entry_block.h>

enum {
    SEGMENT_HEADER_SIZE = 256, /* Less than a sector, so a disk writes it atomically. */
    /* A segment is finished at this size, or this long after its first entry was saved. */
    SEGMENT_BYTES = 32 * 1024 * 1024,
    SEGMENT_MS = 60 * 1000,
    SEGMENT_BYTES_MAX = 2 * SEGMENT_BYTES, /* The last block may extend beyond SEGMENT_BYTES. */
};

struct run_name {
    uint64_t number;
    /* Random, so that no path is used twice even if files are lost.  All runs of a folder share the
     * upper 32 bits. */
    uint64_t id;
};

static inline bool run_name_equal(struct run_name a, struct run_name b)
{
    return a.number == b.number && a.id == b.id;
}

/* The header.  It is stored as it is declared, so all its fields must be 64-bit numbers. */
struct segment {
    struct run_name run;
    uint64_t number; /* Counts from 1 in each run. */
    uint64_t size;   /* Includes the header.  Any further bytes are from an interrupted write. */
    struct log_place begin, end;
    struct moment first, last; /* The latest revisions known to be reached at `begin` and `end`. */
    struct moment highest;     /* The highest revision that the folder has seen, in any run. */
    /* The times that the segment covers.  The cluster's clock made no step between them. */
    uint64_t begin_ms, end_ms;
    /* The stamps of the first entry, and of the entry at `end`; or 0 without such an entry. */
    uint64_t first_entry_ms, last_entry_ms;
    uint64_t elapsed_ms; /* The sum of the entries' elapsed_ms, without elections. */
    uint64_t cluster_version;
    /* The timeline of the data that the folder was made for.  It differs from begin.timeline if an
     * unrelated cluster has taken the place of the real one. */
    uint64_t folder_timeline;
    uint64_t ends_run; /* 1 if the run ends with this segment, and otherwise 0. */
    uint64_t steps_ms; /* The sum of the clock's steps in the run up to begin_ms, modulo 2^64. */
    /* The revision of the node that sent the last entries.  It is above `last` if the segment ends
     * before that node's log did, and only a replay then shows which revision is reached. */
    struct moment reported;
};

static inline bool segment_has_entries(const struct segment *segment)
{
    return segment->end.index > segment->begin.index;
}

/* Returns true if neither a missing file nor a step of the clock lies between `a` and `b`. */
static inline bool segment_adjoins(const struct segment *a, const struct segment *b)
{
    return b->number == a->number + 1 && b->begin_ms == a->end_ms;
}

void segment_encode(const struct segment *segment, unsigned char out[SEGMENT_HEADER_SIZE]);
/* Opens a segment for reading, and reads its header.  Returns the descriptor, or -1 with errno set:
 * EBADMSG if the header is damaged, and ENOTSUP if it is from a later release. */
int segment_open(const char *path, struct segment *out);
/* Describes an errno value of segment_open, in words that follow the file's name. */
const char *segment_error_text(int code);

#endif
