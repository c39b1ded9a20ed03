/* faults.h - the settings and counters of the preloaded library `faults.so`.
 *
 * A test makes a file of FAULT_SLOTS whole numbers of 64 bits and names it in HOLDFAST_FAULTS;
 * the library maps it, so a change takes effect with the next system call.  The slots stand in
 * tests/support/disk_faults.py once more. */
#ifndef TESTS_FAULTS_H
#define TESTS_FAULTS_H

#include <stdint.h>

enum fault_slot {
    /* settings */
    FAULT_SYNC_DELAY_MS, /* how long each flush (fdatasync, a write of O_DSYNC) takes at least */
    FAULT_CALLS,         /* which calls fail: sum of enum fault_call */
    FAULT_FILES,         /* of which files: sum of enum fault_file */
    FAULT_ERRNO,         /* how */
    FAULT_SKIP,          /* number of such calls that succeed first */
    FAULT_SHORT,      /* 1: a failing write writes the first half and says so, instead of errno */
    FAULT_SIZE_LIMIT, /* not 0: a write that would make a file larger than this is ENOSPC */
    FAULT_WALL_MS,    /* is added to CLOCK_REALTIME */
    FAULT_UNDO,       /* 1: what is written and not flushed is kept in the undo files */
    FAULT_LIE,        /* 1: a flush says that it is done and does nothing */
    /* counters */
    FAULT_SYNCS,
    FAULT_PAGE_WRITES,
    FAULT_META_WRITES,
    FAULT_FAILED,
    FAULT_WALL_READS,
    FAULT_CONNECTS,     /* that were led to another port */
    FAULT_SUSPENDED_MS, /* a setting: time spent suspended, which only CLOCK_BOOTTIME counts */
    /* settings: the disk itself, without faults */
    FAULT_FLUSH_US,     /* is added to FAULT_SYNC_DELAY_MS */
    FAULT_HICCUPS,      /* per mille of the flushes take twice FAULT_FLUSH_US, and 100 ms more */
    FAULT_BYTES_PER_MS, /* not 0: a flush also waits for all that was written to either file */
    FAULT_STATE_HOLD,   /* enum fault_hold */
    FAULT_DISK_BYTES,   /* not 0: write and pwrite keep HOLDFAST_FAULTS_DISK within this size */
    FAULT_SLOTS = 32,
};

/* Stops the state file between two commits.  The log is not affected. */
enum fault_hold {
    FAULT_HOLD_NONE,
    FAULT_HOLD_NEXT,    /* the next commit changes this to FAULT_HOLD_WAITING, */
    FAULT_HOLD_WAITING, /* and waits until the test changes it again */
};

enum fault_call {
    FAULT_CALL_SYNC = 1,   /* fdatasync, fsync */
    FAULT_CALL_PAGES = 2,  /* a write of LMDB's other pages, or of a slot of the log */
    FAULT_CALL_META = 4,   /* a write of LMDB's meta pages, with or without O_DSYNC */
    FAULT_CALL_READ = 8,   /* pread: LMDB's reading of the meta pages at the start */
    FAULT_CALL_RANGE = 16, /* sync_file_range: a step of a paced flush */
};

enum fault_file {
    FAULT_FILE_LOG = 1,   /* .../log/data.mdb */
    FAULT_FILE_STATE = 2, /* .../state/data.mdb */
};

enum { FAULT_UNDO_PAGE = 4096 };

/* A record of an undo file.  A node or a test may replace the data file, or write to it without
 * this library.  So a record counts only while the file has this inode, and holds the bytes
 * `after`. */
struct fault_undo {
    uint64_t inode, offset, size;
    unsigned char before[FAULT_UNDO_PAGE]; /* Bytes past the file's end are zero. */
    unsigned char after[FAULT_UNDO_PAGE];
};

#endif
